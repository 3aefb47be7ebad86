"""The real poller and its checker on simulated runs, where it is known whether the Raft is sound."""

from types import SimpleNamespace

import pytest

from capsize.checker.cluster.polled_status import check_polls
from capsize.cluster.cluster import Poll
from capsize.cluster.system import NodeStatus
from capsize.history.columns import History
from capsize.raft.quirks import catalogue
from capsize.run.testbeds.simulated import simulated_testbed
from capsize.simulator.batch import SideBySide
from capsize.simulator.drivers.reference import ReferenceRaft
from capsize.test.monitors.status_poller import POLL_S, StatusPoller

pytestmark = pytest.mark.slow
FIELDS = ("node", "role", "term", "vote", "leader", "commit_index", "applied_index", "last_index", "base_index")
ONE_NODE = {"term-went-back", "applied-below-snapshot", "apply-stalled", "committed-entries-dropped"}


def polled(seed, **fixed):
    """Return what the rules about one node find in a generated run."""
    testbed = simulated_testbed("raft", fixed={"quirk": "", **fixed}, operations=500)
    start, runs, lines = testbed.start(testbed.generate(seed)), SideBySide(ReferenceRaft), []

    def start_polled(handle):
        run = start(handle)
        world = run.world

        def record(word, value):
            lines.append({"time_ns": world.now * 1000, "process": "nemesis", "type": "info", "f": word, "value": value})

        def answer(node):
            if not node.up or node.paused or node.role is None:
                return None
            status = runs.core.core(node.id).status()
            return Poll(NodeStatus(**{name: status[name] for name in FIELDS}), world.now * 1000, world.now * 1000)

        def poll():
            for node in world.nodes.values():
                if incarnations.setdefault(node.name, node.incarnation or 1) < node.incarnation:
                    incarnations[node.name] = node.incarnation
                    record("crash", {"node": node.name})  # the simulator also restarts nodes outside its faults
            poller.hear({node.name: answer(node) for node in world.nodes.values()})
            world.call_later(POLL_S, poll)

        poller, incarnations = StatusPoller(None, None, SimpleNamespace(nemesis=record), origin_ns=0), {}
        world.call_later(POLL_S, poll)
        return run

    (run,) = runs.execute([start_polled])
    faults = [event for event in run.nemesis.log.events if event["f"] != "status"]
    events = sorted([*faults, *lines], key=lambda event: event["time_ns"])
    verdict = check_polls(History.from_events(events))
    assert verdict.figures["polls"] > 10
    return {anomaly.name for anomaly in verdict.anomalies} & ONE_NODE, verdict.figures.get("notes", [])


@pytest.mark.parametrize("quirk", ["", *(each.name for each in catalogue() if not each.real_only)])
def test_a_sound_raft_breaks_no_rule(quirk):
    assert polled(1, quirk=quirk)[0] == set()
