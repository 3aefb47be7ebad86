"""The check of timers agrees with the definition: an independent search over every tick of the clock."""

import copy
import functools
import random
from dataclasses import dataclass, replace

import pytest
from timed_histories import Story

from capsize.checker.linearizability import check_linearizable
from capsize.checker.spec.model import model_of
from capsize.checker.timers import clock
from capsize.spec import Spec, command, query

LAST_TICK = 14
LEAST_REFUSED = {"early": 0.9, "late": 0.5, "answer": 0.9, "event": 0.5}
"""By the kind of bug. The checker gives a server more time after faults and skips than the definition here does."""


class Leases:
    """Two leases that expire, and a cleaner that an expiry starts."""

    def __init__(self):
        self.live, self.is_dirty = set(), False

    @command(name=["a", "b"], ttl=[2, 50])
    def grant(self, name, ttl):
        was_live = name in self.live
        self.live.add(name)
        self.after(ttl, self.expire, name, late=1)
        return was_live

    @command(name=["a", "b"])
    def revoke(self, name):
        self.cancel_timer(self.expire, name)
        if name not in self.live:
            return False
        self.live.remove(name)
        self.emit(f"revoked {name}")
        return True

    def expire(self, name):
        self.live.remove(name)
        self.is_dirty = True
        self.emit(f"expired {name}")
        self.after(1, self.clean)

    def clean(self):
        self.is_dirty = False

    @query
    def look(self):
        return [sorted(self.live), self.is_dirty]


class Checked(Leases, Spec):
    pass


@dataclass
class Call:
    f: str
    arguments: dict
    call: int
    end: int | None
    result: object = None


@dataclass
class Case:
    calls: list
    skips: dict
    """The nodes' clocks gain this many seconds half a tick after the key."""
    faults: list
    received: list
    """(tick, event) in order."""

    def node_time(self, tick):
        return tick + sum(seconds for at, seconds in self.skips.items() if at < tick)

    def deadline(self, tick, seconds):
        """Return the last tick for a timer. Each fault starts it again."""
        for now in range(tick, LAST_TICK + 1):
            if any(begin <= now <= end for begin, end in self.faults):
                tick = now
            if self.node_time(now + 1) - self.node_time(tick) > seconds:
                is_skipped_over = self.node_time(now) - self.node_time(tick) < seconds
                return now + 1 if is_skipped_over else now
        return LAST_TICK + 1


class Server(Leases):
    """The class as an ordinary program with a clock."""

    def __init__(self):
        super().__init__()
        self.now, self.timers, self.events = 0, {}, []

    def after(self, seconds, method, *arguments, late=None):
        self.timers[method.__name__, arguments] = self.now, seconds, late

    def cancel_timer(self, method, *arguments):
        self.timers.pop((method.__name__, arguments), None)

    def emit(self, event):
        self.events.append((self.now, event))

    def due(self, case):
        return [
            name
            for name, (start, seconds, _) in self.timers.items()
            if case.node_time(self.now) - case.node_time(start) >= seconds
        ]

    def overdue(self, case):
        """Return the timers that must run before the next tick."""
        return [
            name
            for name, (start, seconds, late) in self.timers.items()
            if late is not None and case.deadline(start, seconds + late) <= self.now
        ]

    def fire(self, name):
        del self.timers[name]
        getattr(self, name[0])(*name[1])

    def copy(self):
        other = copy.copy(self)
        other.live, other.timers, other.events = set(self.live), dict(self.timers), list(self.events)
        return other


def is_possible(case):
    stack, seen = [(Server(), frozenset())], set()
    while stack:
        server, done = stack.pop()
        events = tuple(event for _, event in server.events)
        key = server.now, done, frozenset(server.live), server.is_dirty, frozenset(server.timers.items()), events
        if key in seen or any(mine != theirs for mine, (_, theirs) in zip(events, case.received, strict=False)):
            continue
        seen.add(key)
        for number, call in enumerate(case.calls):
            if number not in done and call.call <= server.now:
                after = server.copy()
                if getattr(after, call.f)(**call.arguments) == call.result or call.end is None:
                    stack.append((after, done | {number}))
        for name in server.due(case):
            after = server.copy()
            after.fire(name)
            stack.append((after, done))
        must_end = any(call.end == server.now and number not in done for number, call in enumerate(case.calls))
        is_missing = any(tick <= server.now for tick, _ in case.received[len(events) :])
        if not must_end and not is_missing and not server.overdue(case):
            if server.now == LAST_TICK:
                return True
            after = server.copy()
            after.now += 1
            stack.append((after, done))
    return False


def generate(rng, bug):
    """Return the run of a server that is right, or that has one of several bugs."""
    skips = {rng.randrange(LAST_TICK): rng.choice([1, 47, 60]) for _ in range(rng.choice([0, 1, 2]))}
    faults = [(begin := rng.randrange(LAST_TICK - 2), begin + rng.randrange(3)) for _ in range(rng.choice([0, 0, 1]))]
    case, server = Case([], skips, faults, []), Server()
    ticks = [rng.randrange(1, LAST_TICK) for _ in range(rng.randint(5, 9))]
    for server.now in range(LAST_TICK + 1):
        for name in list(server.timers):
            is_due = name in server.due(case) or (bug == "early" and rng.random() < 0.3)
            if bug != "late" and is_due and (name in server.overdue(case) or rng.random() < 0.5):
                server.fire(name)
        for _ in range(ticks.count(server.now)):
            f = rng.choice(["grant", "grant", "revoke", "look", "look"])
            arguments = {} if f == "look" else {"name": rng.choice("ab")}
            arguments |= {"ttl": rng.choice([2, 2, 50])} if f == "grant" else {}
            call = Call(f, arguments, server.now - rng.choice([0, 0, 1]), server.now + rng.choice([0, 0, 1]))
            if f != "look" and rng.random() < 0.2:
                call = replace(call, call=max(0, call.call - rng.choice([0, 4])), end=None)
            if call.end is not None or rng.random() < 0.7:
                call.result = getattr(server, f)(**arguments)
            if bug == "answer" and f != "look" and rng.random() < 0.3:
                call.result = not call.result
            case.calls.append(call)
    if rng.random() < 0.5:
        lag = rng.choice([0, 1, 3])
        case.received = [(tick + lag, event) for tick, event in server.events if tick + lag <= LAST_TICK]
        if bug == "event" and case.received:
            del case.received[rng.randrange(len(case.received))]
    return case


def history_of(case):
    story = Story()
    story.leader(-10, "n1")
    for call in case.calls:
        story.call(call.call, call.f, call.arguments, call.result, end_s=call.end, is_lost=call.end is None)
    for number, (tick, event) in enumerate(case.received, 1):
        story.watch(tick, number, [[number, event]])
    for tick, seconds in case.skips.items():
        story.skip(tick + 0.5, seconds)
    for begin, end in case.faults:
        story.fault(begin, end)
    return story.history()


@functools.cache
def judged(seed, bug):
    case = generate(random.Random(seed), bug)
    return history_of(case), is_possible(case)


def refused_share(seeds, bug):
    """Return the share of the impossible histories that the checker refuses. It must accept all others."""
    model, refused = model_of(Checked)(), []
    for seed in seeds:
        history, possible = judged(seed, bug)
        valid = check_linearizable(history, model).valid
        if possible:
            assert valid is True, (seed, bug)
        else:
            refused.append(valid is False)
    assert bool(refused) == (bug is not None)
    return sum(refused) / max(1, len(refused))


@pytest.mark.parametrize(
    "seeds", [range(20), pytest.param(range(20, 220), marks=[pytest.mark.slow, pytest.mark.long])], ids=["few", "many"]
)
def test_no_possible_history_is_refused_and_most_impossible_ones_are(seeds):
    assert refused_share(seeds, None) == 0
    for bug, least in LEAST_REFUSED.items():
        assert refused_share(seeds, bug) >= least, bug


@pytest.mark.parametrize(
    ("bug", "change"),
    [
        ("late", (clock.Deadlines, "latest_ns", lambda *_: clock.NEVER_NS)),
        ("early", (clock.RunClock, "earliest_ns", lambda _, start_ns, delay: start_ns)),
    ],
)
def test_the_judge_notices_if_a_rule_is_missing(monkeypatch, bug, change):
    monkeypatch.setattr(*change)
    assert refused_share(range(20), bug) < 0.25
