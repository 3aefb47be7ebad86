"""A node that gives its old clients no final read gets a new, patient one."""

import itertools
import sys
import threading
from collections import Counter

import pytest
from virtual_time import VirtualWaiter

from capsize.cluster.client import Client
from capsize.cluster.protocols.json_lines import ProgramClient
from capsize.cluster.protocols.program_pool import PooledClient, ProgramPool
from capsize.errors import NotLeader
from capsize.history.clock import MonotonicClock
from capsize.history.operation import Invocation, Reply
from capsize.history.recorder import Recorder
from capsize.test.clients import final_reads
from capsize.test.clients.load import Load
from capsize.test.clients.worker import Worker
from capsize.waiter import Waiter
from capsize.workloads.register import Registers

PROGRAM = """
import json, os, sys
is_stuck = not os.path.exists(sys.argv[1])
open(sys.argv[1], "w").close()
for asked in map(json.loads, sys.stdin):
    print(json.dumps({"id": asked["id"], "type": "info" if is_stuck and asked["f"] != "open" else "ok"}), flush=True)
"""


@pytest.fixture
def count_missing(tmp_path, monkeypatch):
    monkeypatch.setattr(final_reads, "SILENT_S", 0.0)
    clock = MonotonicClock()
    recorder = Recorder(tmp_path / "history.jsonl", clock)

    def count_missing(make):
        load = Load(
            Registers(1, 1),
            ["n1"],
            make=lambda *_: make(),
            recorder=recorder,
            clock=clock,
            rate=1.0,
            timeout_s=5.0,
            processes=itertools.count(),
        )
        return load.read_finally([1, 2], timeout_s=60.0, waiter=Waiter())

    yield count_missing
    recorder.close()


def test_a_slow_node_answers_the_client_that_waits(count_missing):
    class Slow(Client):
        def invoke(self, op):
            if self.timeout_s < 20:
                raise TimeoutError
            return Reply(1)

    assert count_missing(Slow) == 0


def test_a_stuck_program_that_is_kept_running_does_not_hide_its_node(count_missing, tmp_path):
    pool, program = ProgramPool(), ProgramClient([sys.executable, "-S", "-c", PROGRAM, str(tmp_path / "started")])
    stuck = PooledClient(pool, program)
    stuck.open()
    stuck.close()
    assert count_missing(lambda: PooledClient(pool, program)) == 0


def test_a_patient_client_that_still_waits_in_the_end_is_closed(count_missing):
    waiting, closed = threading.Event(), threading.Event()

    class Late(Client):
        def invoke(self, op):
            if self.timeout_s > 5:
                waiting.set()
                closed.wait(60)
            waiting.wait(60)
            return Reply(1)

        def close(self):
            closed.set()

    assert count_missing(Late) == 0
    assert closed.wait(30)


@pytest.mark.parametrize(
    ("leader_reads", "refusals", "asked"),
    [
        (["get"], 999, {1: 1, 2: 1}),  # the load has shown that only leaders serve it
        ([], 999, {1: 4, 2: 1}),  # the node gets its time once, not for each key
        ([], 2, {1: 3, 2: 1}),  # it forwards reads as soon as it knows the leader
    ],
)
def test_a_follower_that_serves_other_reads_is_not_asked_again_and_again(
    tmp_path, monkeypatch, leader_reads, refusals, asked
):
    monkeypatch.setattr(final_reads, "SILENT_S", 999.0)
    monkeypatch.setattr(final_reads, "RETRY_S", 0.0)
    clock, gets, processes = VirtualWaiter(), Counter(), itertools.count()
    recorder = Recorder(tmp_path / "history.jsonl", clock)
    requests = [Invocation(f, key) for key in (1, 2) for f in ("get", "local")]

    class Node(Client):
        def __init__(self, node, process):
            self.follows = node == "n2"

        def invoke(self, op):
            if self.follows and op.f == "get":
                assert Waiter().until(lambda: recorder.outcomes["ok"] >= len(requests), 60, "the leader")
                clock.advance(1.1)
                gets[op.key] += 1
                if gets.total() <= refusals:
                    raise NotLeader("ask n1")
            return Reply(1)

    workers = [
        Worker(node, processes=processes, make=Node, recorder=recorder, reads=(), timeout_s=999, clock=clock)
        for node in ("n1", "n2")
    ]
    reads = final_reads.FinalReads(
        requests,
        workers,
        clock,
        Waiter(),
        timeout_s=999,
        first_within_s=0,
        one_refusal=False,
        leader_reads=leader_reads,
    )
    assert reads.run(60, print, tuple) == 0
    assert gets == asked
