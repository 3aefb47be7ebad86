"""What a scenario says about a node is in that node's own log, on real servers. Those logs are the judge."""

import json
import re
from pathlib import Path

import pytest
from retry import Inconclusive

from capsize.analysis.evidence import Evidence
from capsize.config import RunConfig
from capsize.history.cluster.scenarios import is_reached
from capsize.history.cluster.timeline import SCENARIO
from capsize.test.runner import run
from capsize.trace.packed import open_trace

pytestmark = [pytest.mark.slow, pytest.mark.realtime]
PLANTED = Path(__file__).resolve().parents[3] / "bench" / "planted"
BUILT = [pytest.mark.long, pytest.mark.fuse, pytest.mark.download, pytest.mark.program("go")]
SLACK_NS = 300_000_000
"""A line may reach its log a little later than its event."""

CLAIMS = {
    "installed a snapshot": "installed",
    "restarted from a snapshot": "saved",
    "was elected|had led before|led again": "elected",
    "last entries were overwritten|came back to other entries": "overwritten",
}
"""By an event of a scenario, what its node must have logged. A server that logs no such thing cannot judge it."""
LOGGED = {
    "raft": {
        "installed": "snapshot_installed",
        "saved": "snapshot_taken",
        "elected": "become_leader",
        "overwritten": '"truncate"',
    },
    "etcd": {"installed": "applied snapshot", "saved": "saved snapshot", "elected": "became leader"},
    "zookeeper": {"installed": "Getting a snapshot from leader", "elected": "LEADING"},
    "raftkv": {"installed": "installed a snapshot", "saved": "saved a snapshot", "elected": "became leader"},
    "hashikv": {"installed": "Installed remote snapshot", "saved": "snapshot complete", "elected": "entering leader"},
}
FEW = ("installed-snapshot", "restart:snapshot", "second-term")
ALL = (*FEW, "new-leader", "old-leader:cut-off", "broken-transfer", "follower/paused/snapshot/few/plain/leads")


def play(tmp_path, server, scenarios, disk="fuse", seed=1, **options):
    system = str(PLANTED / server / "system.toml") if (PLANTED / server).is_dir() else server
    config = RunConfig(seed=seed, system=system, nodes=3, backend="local", disk=disk, faults=scenarios, options=options)
    finished = run(config, tmp_path)
    assert finished.verdict.valid is not False, finished.verdict.anomalies
    evidence = Evidence(finished.folder, json.loads((finished.folder / "run.json").read_text()))
    played = [each for each in evidence.timeline.faults.values() if each.step == SCENARIO and each.name in scenarios]
    return evidence, played


def logged(evidence, node, scenario):
    """Return what a node has logged during a scenario; for the reference Raft, its trace."""
    start_ns, end_ns = scenario.start_ns - SLACK_NS, scenario.over_ns + SLACK_NS
    if (trace := evidence.folder / "nodes" / node / "trace.jsonl").exists():
        with open_trace(trace) as file:
            lines = [line for line in file.read().decode().splitlines() if line.endswith("}")]
        return "\n".join(line for line in lines if start_ns <= json.loads(line)["mono"] - evidence.origin_ns <= end_ns)
    logs = [log for log in evidence.log_files() if log.node == node and log.path.suffix == ".log"]
    timed = [line for log in logs for line in log.read(0, log.size) if line.time_ns is not None]
    return "\n".join(line.text for line in timed if start_ns <= line.time_ns <= end_ns)


@pytest.mark.parametrize(
    ("server", "scenarios", "options"),
    [
        pytest.param("raft", (*FEW, "old-leader:cut-off"), {"snapshot_every": "200"}, marks=pytest.mark.fuse),
        pytest.param("raft", ALL, {"disk": "plain", "snapshot_every": "200"}, marks=pytest.mark.long),
        pytest.param("etcd", ALL, {"snapshot_count": "20"}, marks=BUILT),
        pytest.param("raftkv", ALL, {"snapshot_every": "20", "keep_entries": "5"}, marks=BUILT),
        pytest.param("hashikv", ALL, {"snapshot_every": "30", "trailing_logs": "8"}, marks=BUILT),
        pytest.param(
            "zookeeper",
            ("installed-snapshot", "second-term"),  # it takes a new snapshot before it leads: no restart:snapshot
            {"properties": "snapCount=100,commitLogCount=10,snapshotSizeFactor=-1"},
            marks=[*BUILT[:3], pytest.mark.program("java")],
        ),
    ],
)
def test_the_logs_confirm_each_event(tmp_path, server, scenarios, options):
    confirmed = set()
    for seed in range(1, 5):  # a server's own snapshot may come at the wrong time
        evidence, played = play(tmp_path, server, scenarios, seed=seed, **options)
        for scenario in filter(is_reached, played):
            confirmed.update(confirm_events(server, evidence, scenario))
        if confirmed >= {"installed", "saved", "elected"} & LOGGED[server].keys():
            return
        scenarios = tuple(each.name for each in played if not is_reached(each)) or scenarios
    raise Inconclusive(f"only {confirmed}: {[each.skipped for each in played]}")


def confirm_events(server, evidence, scenario):
    """Yield the kinds of events that the scenario has claimed; each must be in its node's log."""
    for line in (line for line in scenario.lines if line.value["phase"] == "inject"):
        kinds = [kind for event, kind in CLAIMS.items() if re.search(event, line.detail["event"])]
        for kind in set(kinds) & LOGGED[server].keys():
            assert LOGGED[server][kind] in logged(evidence, line.detail["node"], scenario), (scenario.name, kind)
            if (scenario.name, kind) == ("installed-snapshot", "installed"):
                assert line.detail["is_late"], "it is only proved when the node has caught up"
            yield kind


@pytest.mark.parametrize(
    ("server", "options"),
    [
        pytest.param("etcd", {"snapshot_count": "5000"}, marks=BUILT[1:3]),
        pytest.param("raftkv", {"snapshot_every": "20", "keep_entries": "10000"}, marks=BUILT),
        pytest.param("hashikv", {"snapshot_every": "30", "trailing_logs": "10000"}, marks=BUILT),
        pytest.param("hashikv", {"snapshot_every": "30", "trailing_logs": "10000", "disk": "plain"}, marks=BUILT),
    ],
)
def test_a_nodes_own_snapshot_is_no_received_one(tmp_path, server, options):
    evidence, (scenario,) = play(tmp_path, server, ("installed-snapshot",), **options)
    has_installed = any(LOGGED[server]["installed"] in logged(evidence, node, scenario) for node in evidence.nodes)
    assert is_reached(scenario) == has_installed


@pytest.mark.fuse
def test_a_crash_point_that_never_comes_is_missed_even_if_the_scenario_does_not_ask(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("typo.py").write_text('def play(session):\n    with session.arm("n1", "after rename *.tpm"):\n        pass\n')
    _, (scenario,) = play(tmp_path / "store", "raft", ("typo:play",))
    assert scenario.skipped == "n1 did not come after rename *.tpm"
