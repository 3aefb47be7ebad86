"""A node at a crash point is hit only if that is fair, and otherwise goes on at once."""

import json
import threading

import pytest
from fake_cluster import FakeNode, World

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.agent.results import ReachedPoint
from capsize.history.clock import MonotonicClock
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.executor import Nemesis
from capsize.nemesis.faults.membership import MembershipNotes
from capsize.nemesis.schedule import parse

WAIT_S = 60
POINT = "after rename state.tmp"


class NodeWithPoints(FakeNode):
    def __init__(self, world, name):
        super().__init__(world, name)
        self.armed, self.halted_for, self.lock = set(), None, threading.Lock()
        self.start(None)

    def arm(self, fault, *points):
        self.trap = points
        self.armed.add(fault)

    def disarm(self, fault):
        with self.lock:
            self.armed.discard(fault)
            self.halted_for = None if self.halted_for == fault else self.halted_for

    def reached_point(self, fault, *, wait_s):
        wait_until(lambda: self.halted_for == fault or fault not in self.armed, wait_s, 0.005)
        return ReachedPoint(fault, POINT, ["rename state.tmp"]) if self.halted_for == fault else None

    def take_counts(self):
        return {"write *.log": 1}

    def listeners(self):
        return []

    def is_killed_at_point(self, meanwhile=lambda: None):
        def halts():
            with self.lock:
                if self.armed:
                    meanwhile()
                    self.halted_for = min(self.armed)
                return bool(self.armed)

        assert wait_until(halts, WAIT_S, 0.005)
        assert wait_until(lambda: self.halted_for is None, WAIT_S, 0.005)
        return f"kill {self.name}" in self.world.orders


class Bench:
    def __init__(self, steps=1, **more):
        world, self.lines = World(3), []
        self.active = ActiveFaults([NodeWithPoints(world, name) for name in world.names], lambda node: node.start(None))
        self.node = self.active.node("n1")
        step = {"duration_s": WAIT_S, "queue": "points", "fault": {"fault": "crash-point"}, **more}
        self.nemesis = Nemesis(
            parse(json.dumps({"steps": [step] * steps}), where="test"),
            self.active,
            record=lambda word, value: self.lines.append(value),
            leader=lambda: (None, None),
            clock=MonotonicClock(),
        )

    def __enter__(self):
        self.nemesis.start()
        return self

    def __exit__(self, *_):
        self.nemesis.stop()
        assert not any(self.active.node(name).armed for name in self.active.names)


def test_the_history_has_nothing_until_the_point_and_then_an_ordinary_kill():
    with Bench() as bench:
        assert wait_until(lambda: bench.node.armed, WAIT_S)
        assert not bench.lines
        assert not bench.active.may_have_ended("n1")  # its own crash would still be reported
        assert bench.node.is_killed_at_point()
    *phases, operations = bench.lines
    assert [line["phase"] for line in phases] == ["intend", "inject", "probe", "heal", "heal-probe"]
    assert (phases[0]["targets"], phases[0]["detail"]["crash_point"]["point"]) == (["n1"], POINT)
    assert "rename state.tmp" in operations["seen"]


def test_the_next_step_is_armed_before_the_node_starts_again():
    with Bench(steps=2) as bench:
        assert bench.node.is_killed_at_point()
        assert wait_until(lambda: bench.node.armed == {2}, WAIT_S)
        assert not bench.node.process().alive


@pytest.mark.parametrize(
    "obstacle",
    [
        pytest.param(lambda bench: bench.nemesis.clock.hold(), id="a stall is tested"),
        pytest.param(lambda bench: bench.nemesis._shared.unproven.add(9), id="a required fault has yet to land"),
        pytest.param(lambda bench: bench.active.hold("down", 9, ["n2"]), id="the quorum must be kept"),
        pytest.param(lambda bench: bench.active.hold("paused", 9, ["n1"]), id="another fault has the node"),
        pytest.param(lambda bench: bench.active.links.cut(9, {"n1": ["n2", "n3"]}), id="it is cut off"),
        pytest.param(lambda bench: bench.active.notes(MembershipNotes).rejoining.add("n1"), id="it is being set up"),
    ],
)
def test_the_node_goes_on_if(obstacle):
    with Bench(quorum="keep") as bench:
        assert not bench.node.is_killed_at_point(lambda: obstacle(bench))
    assert [line["phase"] for line in bench.lines if "phase" in line] == ["skip"]


@pytest.mark.parametrize(
    ("when", "patterns", "points"),
    [
        ({"failpoint": "after rename *.tmp"}, ["after rename *.tmp"], []),
        ({"point": "after rename *.tmp"}, [], ["after rename *.tmp"]),
        ({"failpoint": "after write <log>"}, [], ["after write *.log"]),
        ({"failpoint": "after rename <log>"}, [], ["after rename *.log", "after rename *.log to **"]),
    ],
)
def test_a_recorded_name_is_never_armed_as_a_pattern(when, patterns, points):
    with Bench(when={**when, "node": "one"}) as bench:
        assert wait_until(lambda: bench.node.armed, WAIT_S)
        assert bench.node.trap == (patterns, dict.fromkeys(points, True), 1)
