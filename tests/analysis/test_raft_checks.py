"""What a stored run's files show of elections, and when the times in them may be compared."""

import json
from pathlib import Path
from typing import Any

import pytest
from mentions import mentions_only
from nemesis_lines import skip

from capsize.analysis.evidence import Evidence
from capsize.analysis.raft_checks import check_invariants
from capsize.diagnosis.suspect_scenarios import shown_ns, with_time
from capsize.history.verdict import Facts, Verdict

HEADER = {"capsize": "history", "version": 1}
MS = 10**6
MIDNIGHT = 1_767_312_000 * 1000 * MS
"""2026-01-02, when the monotonic clock of these runs is at 0."""
RUN: dict[str, Any] = {
    "nodes": ["n1", "n2"], "origin_ns": 5 * MS, "wall_offsets_ns": [MIDNIGHT, MIDNIGHT + 50], "durable": True,
    "election_log": "node.log", "config": {"system": "mine:Etcd"}, "backend": {"name": "local"},
}  # fmt: skip
LOGS: dict[str, tuple[tuple[int, str], ...]] = {
    "n1": (
        (10, "a1 switched to configuration voters=(161 162)"), (20, "a1 became candidate at term 2"),
        (21, "a1 received MsgVoteResp from a1 at term 2"), (40, "a1 received MsgVoteResp from a2 at term 2"),
        (40, "a1 has received 2 MsgVoteResp votes and 0 vote rejections"), (41, "a1 became leader at term 2"),
    ),
    "n2": (
        (30, "a2 [logterm: 1, index: 5, vote: 0] cast MsgVote for a1 [logterm: 1, index: 5] at term 2"),
    ),
}  # fmt: skip
"""Milliseconds after midnight, and what the nodes logged: n2 votes at 30 ms, and n1 gets the vote at 40 ms."""


def judged(folder: Path, *fsyncs: tuple[int, int], fault: str = "", **run: Any) -> dict[str, Verdict]:
    """Judge a run in which n2 synced at these times what it had written at these times, in milliseconds."""
    for node, lines in LOGS.items():
        (folder / "nodes" / node).mkdir(parents=True)
        log = "".join(f'{{"ts":"2026-01-02T00:00:00.{ms:03}Z","logger":"raft","msg":"{text}"}}\n' for ms, text in lines)
        (folder / "nodes" / node / "node.log").write_text(log)
        synced = [{"at_ns": done * MS, "last_ns": written * MS} for done, written in fsyncs]
        (folder / "nodes" / node / "disk.jsonl").write_text("".join(json.dumps(line) + "\n" for line in synced))
    does = {"bit-flip": ["damages"], "wipe-rejoin": ["restarts", "ends", "forgets"]}.get(fault, [])
    value = {"id": 0, "phase": "inject", "targets": ["n2"], "does": does}
    events = [{"time_ns": 1, "process": "nemesis", "type": "info", "f": fault, "value": value}] if fault else []
    (folder / "history.jsonl").write_text("".join(json.dumps(event) + "\n" for event in [HEADER, *events]))
    return {verdict.checker: verdict for verdict in check_invariants(Evidence(folder, {**RUN, **run}))}


@pytest.mark.parametrize(("fault", "found"), [("wipe-rejoin", []), ("kill", ["forgot-a-promise"])])
def test_only_a_node_that_capsize_removed_may_start_with_an_empty_disk(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, fault: str, found: list[str]
) -> None:
    start = "newRaft a2 [peers: [], term: 0, commit: 0, applied: 0, lastindex: 0, lastterm: 0]"
    monkeypatch.setitem(LOGS, "n2", ((1, start), *LOGS["n2"], (90, start)))
    anomalies = judged(tmp_path, fault=fault)["raft-invariants"].anomalies
    assert [anomaly.name for anomaly in anomalies] == found


def test_a_log_without_timestamps_gives_its_anomaly_no_time(tmp_path, monkeypatch):
    start = "newRaft a2 [peers: [], term: 0, commit: 0, applied: 0, lastindex: 0, lastterm: 0]"
    monkeypatch.setitem(LOGS, "n2", ((1, start), *LOGS["n2"], (90, start)))
    assert "at_s" in judged(tmp_path)["raft-invariants"].anomalies[0].details
    (tmp_path / "nodes/n2/node.log").write_text("".join(f"INFO: {text}\n" for _, text in LOGS["n2"]))
    (anomaly,) = check_invariants(Evidence(tmp_path, RUN))[0].anomalies
    assert "at_s" not in anomaly.details


@pytest.mark.parametrize(("stamp", "shown_ms"), [("02:00:00.{:03}", 85), ("02:00:01", 1994)])
def test_timestamps_without_a_zone_date_an_anomaly_only_for_display(tmp_path, monkeypatch, stamp, shown_ms):
    start = "newRaft a2 [peers: [], term: 0, commit: 0, applied: 0, lastindex: 0, lastterm: 0]"
    monkeypatch.setitem(LOGS, "n2", ((6, start), *LOGS["n2"], (90, start)))
    judged(tmp_path)
    lines = (f"2026/01/02 {stamp.format(ms)} INFO: {text}\n" for ms, text in LOGS["n2"])
    (tmp_path / "nodes/n2/node.log").write_text("".join(lines))
    done = {"time_ns": 3000 * MS, "process": "nemesis", "type": "info", "f": "phase", "value": {"phase": "done"}}
    (tmp_path / "history.jsonl").write_text(f"{json.dumps(HEADER)}\n{json.dumps(done)}\n")
    (anomaly,) = check_invariants(Evidence(tmp_path, RUN))[0].anomalies
    assert shown_ns(with_time(anomaly, RUN["origin_ns"])) == shown_ms * MS
    assert not any("mono" in event for event in anomaly.events)


def test_logs_that_show_no_election_say_so(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for node in LOGS:
        monkeypatch.setitem(LOGS, node, ((1, "only warnings are logged"),))
    verdict = judged(tmp_path)["elections"]
    assert (dict(verdict.axes), list(verdict.figures["unchecked"])) == ({}, ["Raft's rules for elections"])


@pytest.mark.parametrize("landed", [True, False])
def test_skips_are_taken_out_of_the_times_of_votes(tmp_path, monkeypatch, landed):
    for node, lines in LOGS.items():
        monkeypatch.setitem(LOGS, node, tuple((ms + 500 * (ms >= 20), text) for ms, text in lines))
    judged(tmp_path, (25, 24), (38, 20), (50, 45))
    events = [HEADER, *skip(0.008, 0.009, 0.5, landed=landed)]
    (tmp_path / "history.jsonl").write_text("".join(json.dumps(event) + "\n" for event in events))
    verdicts = check_invariants(Evidence(tmp_path, RUN))
    assert [anomaly.details["at_s"] for verdict in verdicts for anomaly in verdict.anomalies] == [0.035] * landed


def test_a_vote_that_its_candidate_gets_before_an_fsync_is_found(tmp_path: Path) -> None:
    (anomaly,) = judged(tmp_path, (25, 24), (38, 20), (50, 45))["votes-on-disk"].anomalies
    assert anomaly.name == "vote-before-durable"
    assert anomaly.facts == Facts("vote-before-sync", nodes=("n2",), term=2, time_ns=25_000_000)
    assert mentions_only(
        anomaly.because[0], "n2", "voted", "n1", "term 2", "0.025 s", "n1", "0.035 s", "n2", "synced nothing"
    )
    assert anomaly.details["nodes"] == ["n2"]
    assert anomaly.details["at_s"] == 0.035


@pytest.mark.parametrize(
    "fsyncs",
    [
        pytest.param([(39, 31), (50, 45)], id="synced"),
        pytest.param([(25, 24)], id="nothing is known of its disk afterwards"),
    ],
)
def test_a_vote_that_may_have_been_on_disk_accuses_no_node(tmp_path: Path, fsyncs: list[tuple[int, int]]) -> None:
    assert judged(tmp_path, *fsyncs)["votes-on-disk"].anomalies == ()


@pytest.mark.parametrize(
    "run",
    [
        {"durable": False}, {"wall_offsets_ns": [MIDNIGHT, MIDNIGHT + 5 * MS]}, {"wall_offsets_ns": [MIDNIGHT]},
        {"backend": {"name": "ssh"}}, {"fault": "clock-jump"},
    ],
)  # fmt: skip
def test_without_a_promise_or_a_common_clock_votes_are_not_compared_with_disks(
    tmp_path: Path, run: dict[str, Any]
) -> None:
    verdicts = judged(tmp_path, (25, 24), (50, 45), **run)
    assert "votes-on-disk" not in verdicts
    assert verdicts["raft-invariants"].valid is True


def test_damaged_disks_and_other_systems_are_not_judged_by_their_logs(tmp_path: Path) -> None:
    assert "raft-invariants" not in judged(tmp_path / "damaged", (25, 24), (50, 45), fault="bit-flip")
    assert "raft-invariants" not in judged(tmp_path / "other", (25, 24), (50, 45), election_log="")


@pytest.mark.parametrize(("stopped_ms", "found"), [(50, []), (200, ["two-leaders-in-a-term"])])
def test_a_new_cluster_may_elect_another_leader_in_the_same_term(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, stopped_ms: int, found: list[str]
) -> None:
    monkeypatch.setitem(LOGS, "n2", (*LOGS["n2"], (90, "a2 became leader at term 2")))
    judged(tmp_path)
    line = {"time_ns": stopped_ms * MS, "process": "nemesis", "type": "info", "f": "rollback", "value": {}}
    (tmp_path / "history.jsonl").write_text(f"{json.dumps(HEADER)}\n{json.dumps(line)}\n")
    verdict = check_invariants(Evidence(tmp_path, RUN))[0]
    assert [anomaly.name for anomaly in verdict.anomalies] == found
    (unsplit,) = check_invariants(Evidence(tmp_path, {**RUN, "wall_offsets_ns": []}))
    assert (unsplit.axes, list(unsplit.figures)) == ({}, ["unchecked"])
