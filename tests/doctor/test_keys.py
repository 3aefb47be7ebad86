"""The doctor notices a client that mixes up keys, also if only a follower's does."""

import itertools
from types import SimpleNamespace

import pytest
from answering import Answering

from capsize.doctor import keys
from capsize.errors import NotLeader
from capsize.test.clients.worker import Worker


class Node(str):
    name = property(str)


def mistake(on_follower):
    """`on_follower` returns the key that the client of n2 uses for an operation."""
    values, numbers = {}, iter(range(1_000_001, 2_000_000))

    def answer(node, op):
        key = on_follower(op) if node == "n2" else op.key
        if op.f == "write":
            values[key] = op.value
        return values.get(key)

    def worker(node):
        return Worker.bounded(node, lambda *_: Answering(node, answer), 30, itertools.count())

    cluster = SimpleNamespace(is_map=True, serving_nodes=[Node("n1"), Node("n2")], worker=worker)
    cluster.number, cluster.key = numbers.__next__, lambda: f"doctor-{next(numbers)}"
    cluster.until = lambda condition, within_s: condition()
    return keys.mixed_up_keys(cluster)


def refuses(op):
    raise NotLeader("ask n1")


@pytest.mark.parametrize(
    "on_follower",
    [lambda op: op.key, refuses, lambda op: op.key if op.f == "write" else "not applied yet"],
    ids=["forwards", "refuses", "lags"],
)
def test_a_right_client_is_not_accused(on_follower):
    assert mistake(on_follower) == ""


@pytest.mark.parametrize(
    ("on_follower", "words"),
    [
        (lambda op: "", "the value of"),
        (lambda op: str(op.key)[:7], "the value of"),
        (lambda op: str(op.key)[-2:], "the value of"),
        (lambda op: op.key if op.f == "read" else "", "no node has it"),
    ],
    ids=["drops it", "keeps its start", "keeps its end", "drops it in writes"],
)
def test_a_client_that_loses_a_part_of_the_key_is_named(on_follower, words):
    assert all(fact in mistake(on_follower) for fact in ("n2", words, keys.MIXED_UP))
