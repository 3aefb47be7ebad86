"""The checker of a `Spec` against brute force, which tries every order and every value for every new id."""

import copy
import itertools
import random
from collections import Counter
from dataclasses import replace

import pytest

from capsize.checker.linearizability import check_linearizable
from capsize.checker.spec.model import model_of
from capsize.history import History
from capsize.history.operation import Operation, freeze
from capsize.spec import Spec, command, query, seen


class Fifo(Spec):
    """Depends on the order of a dict."""

    def __init__(self):
        self.jobs = {}

    @command(tag=[1, 2])
    def create(self, tag):
        job = self.new_id("job")
        self.jobs[job] = [tag]
        return job

    @command
    def take(self):
        job = next(iter(self.jobs), None)
        self.jobs.pop(job, None)
        return job

    @command(job=seen("job"))
    def change(self, job):
        return self.jobs.pop(job, None)

    @query
    def show(self):
        return len(self.jobs)

    @query(job=seen("job"))
    def find(self, job):
        return self.jobs.get(job)


class Table(Fifo):
    """Never iterates over its dict, changes values in place, and answers with ids as keys."""

    def take(self):
        return len(self.jobs)

    def change(self, job):
        self.jobs.get(job, []).append(0)

    def show(self):
        return self.jobs


class Lottery(Fifo):
    """The server chooses a job and does not say which, and lists jobs in any order."""

    def take(self):
        if self.jobs:
            del self.jobs[self.choose(self.jobs)]

    def show(self):
        return set(self.jobs)


def run(state, f, arguments, new_id, choice):
    """Return the next state, the answer, and the new ids, for one decision of the server."""
    state, made = copy.deepcopy(state), []
    state.new_id = lambda _: made.append(new_id) or new_id
    state.choose = lambda options: list(options)[choice % len(options)]
    answer = getattr(state, f)(**arguments)
    return state, freeze(sorted(answer) if isinstance(answer, set) else answer), made


def is_linearizable(state, left, free_ids):
    if all(op.outcome == "info" for op in left):
        return True
    for op in left:
        if any(other.return_ns is not None and other.return_ns < op.call_ns for other in left):
            continue
        ids = [*free_ids, f"never shown {len(left)}"] if op.f == "create" else [None]
        choices = range(len(state.jobs) or 1) if op.f == "take" and isinstance(state, Lottery) else [0]
        for new_id, choice in itertools.product(ids, choices):
            after, answer, made = run(state, op.f, dict(op.value), new_id, choice)
            rest = [other for other in left if other is not op]
            if (op.outcome == "info" or answer == op.result) and is_linearizable(after, rest, free_ids - {*made}):
                return True
    return False


def random_history(cls, rng):
    """Return a correct server's history, mostly with one answer replaced, and whether an answer shows a lost id."""
    state, operations, ids, lost, answers = cls(), [], iter("abcdefgh"), [], {}
    for number in range(rng.randint(4, 8)):
        f = rng.choice(["create", "create", "take", "change", "show", "find"]) if number else "create"
        job = {"job": rng.choice("abc")}
        arguments = {"create": {"tag": rng.choice([1, 2])}, "change": job, "find": job}.get(f, {})
        after, answer, made = run(state, f, arguments, next(ids) if f == "create" else None, rng.randrange(6))
        answers.setdefault(f, [None]).append(answer)
        now = 1000 + 10 * number
        op = Operation(
            number, f, 0, freeze(arguments), now - rng.randint(1, 12), now + rng.randint(1, 12), "ok", answer
        )
        if sum(each.outcome == "info" for each in operations) < 3 and rng.random() < (0.5 if made else 0.15):
            op = replace(op, outcome="info", result=None, return_ns=None, call_ns=now - rng.randint(1, 50))
            lost += made
        state = after if op.outcome == "ok" or rng.random() < 0.7 else state
        operations.append(op)
    index = rng.randrange(len(operations))
    if operations[index].outcome == "ok":
        op = operations[index]
        other = run(state, op.f, dict(op.value), rng.choice("abc"), 0)[1]
        operations[index] = replace(op, result=rng.choice([other, other, *answers[op.f]]))
    return operations, any(repr(each) in repr(op.result) for op in operations for each in lost)


@pytest.mark.parametrize("cls", [Fifo, Table, Lottery])
@pytest.mark.parametrize(
    "count", [pytest.param(200, marks=pytest.mark.slow), pytest.param(3000, marks=[pytest.mark.slow, pytest.mark.long])]
)
def test_the_checker_agrees_with_brute_force(cls, count):
    cases = Counter()
    for seed in range(count):
        operations, shows_lost_id = random_history(cls, random.Random(seed))
        shown = {each for each in "abcdefgh" if any(repr(each) in repr((op.value, op.result)) for op in operations)}
        expected = is_linearizable(cls(), operations, shown)
        assert check_linearizable(History.of(operations), model_of(cls)()).valid is expected, seed
        cases[expected, shows_lost_id] += 1
    assert len(cases) == 4, cases
