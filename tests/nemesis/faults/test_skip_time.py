"""The order of a skip, on nodes that only note their requests."""

import random
from types import SimpleNamespace

import pytest

from capsize.errors import BackendError, UsageError
from capsize.history.clock import MonotonicClock
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.executor import Nemesis
from capsize.nemesis.faults import fault_from_json
from capsize.nemesis.faults.skip_time import SkipTime
from capsize.nemesis.schedule import Schedule, Step

WITH_SKIPS = Schedule((Step(1000.0, 0.0, "skip-time", 0, SkipTime()),), 1)


class Cluster:
    def __init__(self, schedule=WITH_SKIPS, *, fails_in="", has_seen=True):
        self.requests, self.phases = [], []

        def node(name):
            def request(what):
                self.requests.append(what)
                if (name, what) == ("n2", fails_in):
                    raise BackendError("n2: no")

            clock = SimpleNamespace(
                stand_still=lambda: request("stop"),
                go_on=lambda: request("go"),
                has_seen_skip=lambda: has_seen if name == "n2" else True,
            )
            return SimpleNamespace(name=name, agent=SimpleNamespace(clock=clock), skip_time=lambda _: request("skip"))

        self.nemesis = Nemesis(
            schedule,
            ActiveFaults([node(name) for name in ("n1", "n2", "n3")], print),
            record=lambda _, value: self.phases.append(value["phase"]),
            leader=lambda: (None, None),
            clock=MonotonicClock(),
        )


@pytest.mark.parametrize("has_seen", [True, None], ids=["up", "down"])
def test_all_nodes_stop_before_any_skips_and_all_skip_before_any_goes_on(has_seen):
    cluster = Cluster(has_seen=has_seen)
    cluster.nemesis.stop()
    assert cluster.nemesis.skip_time(60.0)
    assert cluster.requests == ["stop"] * 3 + ["skip"] * 3 + ["go"] * 3


def test_if_one_node_cannot_stop_none_skips_and_all_go_on(monkeypatch):
    monkeypatch.setattr("capsize.nemesis.injection.ASKED", 1)
    cluster = Cluster(fails_in="stop")
    assert not cluster.nemesis.skip_time(60.0)
    assert cluster.requests == ["stop"] * 3 + ["go"] * 3
    assert cluster.phases[:2] == ["intend", "skip"]


def test_a_skip_that_fails_half_way_is_an_error_of_capsize():
    cluster = Cluster(fails_in="skip")
    assert not cluster.nemesis.skip_time(60.0)
    assert cluster.requests[-3:] == ["go"] * 3
    assert "error" in cluster.phases


def test_a_skip_has_not_landed_if_a_running_node_reads_no_clock(monkeypatch):
    monkeypatch.setattr("capsize.nemesis.faults.skip_time.SEEN_WITHIN_S", 0)
    assert not Cluster(has_seen=False).nemesis.skip_time(60.0)


def test_a_run_without_skips_gets_none_at_its_end():
    cluster = Cluster(Schedule((), 1))
    assert not cluster.nemesis.skip_time(60.0)
    assert not cluster.requests


def test_most_skips_end_shortly_before_or_after_a_long_timer():
    lengths_s = [SkipTime.for_timers(random.Random(seed), (2, 3600, 1e9)).seconds for seed in range(200)]
    assert sum(3595 < seconds < 3600 for seconds in lengths_s) > 60
    assert sum(3600 < seconds <= 3605 for seconds in lengths_s) > 30
    assert max(lengths_s) <= 3605


def test_an_adapter_may_allow_skips_beyond_the_timers():
    assert max(SkipTime.for_timers(random.Random(seed), (2,), may_go_further=True).seconds for seed in range(99)) > 3600


@pytest.mark.parametrize("fields", [{"seconds": 0}, {"seconds": -5}, {"seconds": 1e12}, {"target": "n1"}])
def test_a_skip_that_is_not_forward_or_not_of_all_nodes_is_refused(fields):
    with pytest.raises(UsageError, match="skip-time"):
        fault_from_json({"fault": "skip-time", **fields})
