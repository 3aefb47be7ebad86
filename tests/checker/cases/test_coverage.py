"""A combination counts only if the history shows it."""

import json

import pytest
from leases import Lease

from capsize.checker.cases.coverage import count_combinations
from capsize.checker.cases.script import Event
from capsize.history.formats import read_history
from capsize.history.verdict import Verdict
from capsize.report.cases import case_notes, case_table
from capsize.workloads.framework.spec_workload import workload_of

HOUR, HELD, FREE = {"ttl": 3600}, {"token": 7}, {"token": 0}


def op(at_s, f, value, result, node="n1", outcome="ok", takes_s=0.01, **more):
    line = {"process": int(at_s * 1000), "f": f, "key": 5, "value": value, "node": node}
    return [(at_s, {**line, "type": "invoke"}), (at_s + takes_s, {**line, "type": outcome, "result": result, **more})]


def note(at_s, f, **value):
    return [(at_s, {"process": "nemesis", "type": "info", "f": f, "value": value})]


def fault(name, start_s, end_s, node="n1", landed=True, targets=None, leader="n1"):
    phases = {"intend": start_s, "probe": start_s + 0.001, "heal": end_s, "heal-probe": end_s + 0.001}
    others = sorted({"n1", "n2", "n3"} - {node})
    cuts = {"cuts": {node: others} | {each: [node] for each in others}, "leaders_possible": others}
    detail = {"leader": leader, **(cuts if name == "partition" else {})}
    facts = {"id": name, "targets": targets or [node], "landed": landed, "detail": detail}
    return [line for phase, at_s in phases.items() for line in note(at_s, name, phase=phase, **facts)]


def status(at_s, **indexes):
    return note(at_s, "status", node="n1", role="leader", call_ns=int(at_s * 1e9), **indexes)


@pytest.fixture(scope="module")
def workload():
    return workload_of(Lease)(1, 1)


def figures_of(workload, folder, lines):
    lines = sorted([*note(0, "scripts", first_key=5, names=["collision:get#1.1"]), *lines], key=lambda each: each[0])
    events = [{"index": index, "time_ns": int(at_s * 1e9), **line} for index, (at_s, line) in enumerate(lines)]
    path = folder / "history.jsonl"
    path.write_text("".join(json.dumps(each) + "\n" for each in [{"capsize": "history", "version": 6}, *events]))
    return count_combinations(read_history(path), workload.model(), workload.exploration, list(Event))


ACQUIRED, SHORT, RELEASED = (
    op(1, "acquire", HOUR, HELD),
    op(1, "acquire", {"ttl": 1}, HELD),
    op(9, "release", HELD, True),
)
ELECTION = note(0.1, "leader", leader="n2") + note(3, "leader", leader=None)
AWAY = ACQUIRED + fault("partition", 2, 6, "n3") + status(3, commit_index=10) + op(9, "get", {}, HELD, "n3")
ELSEWHERE = ACQUIRED + op(3, "release", HELD, True, "n2")
REPLACED, EVERY = ELSEWHERE + note(2.9, "leader", leader="n2"), ["n1", "n2", "n3"]
AT_N1, AT_N3 = (op(4, "get", {}, None, node, "fail") for node in ("n1", "n3"))
KILLED = ELSEWHERE + fault("kill", 2, 3.9, "n3")
HISTORIES = {
    "no event": (ACQUIRED + RELEASED, ""),
    "a restart": (ACQUIRED + fault("kill", 2, 3) + RELEASED, "restart:release#2"),
    "another case": (ACQUIRED + fault("kill", 2, 3) + op(9, "release", {"token": 3}, False), "restart:release#1"),
    "a restart of another node": (ACQUIRED + fault("kill", 2, 3, "n2") + RELEASED, ""),
    "a restart before the state": (fault("kill", 0.2, 0.5) + ACQUIRED + RELEASED, ""),
    "a kill that did not land": (ACQUIRED + fault("kill", 2, 3, landed=False) + RELEASED, ""),
    "a refusal after it": (ACQUIRED + fault("kill", 2, 3) + op(9, "release", HELD, None, outcome="fail"), ""),
    "a snapshot": (
        ACQUIRED + fault("snapshot", 2, 2.1) + fault("kill", 3, 4) + RELEASED,
        "restart:release#2 snapshot-restart:release#2",
    ),
    "an older snapshot": (fault("snapshot", 0.2, 0.3) + ACQUIRED + fault("kill", 3, 4) + RELEASED, "restart:release#2"),
    "an upgrade": (ACQUIRED + fault("upgrade", 2, 3) + RELEASED, "upgrade:release#2"),
    "a new leader": (ACQUIRED + ELECTION + note(4, "leader", leader="n1") + RELEASED, "leader-change:release#2"),
    "the same leader": (ACQUIRED + ELECTION + note(4, "leader", leader="n2") + op(9, "get", {}, HELD, "n2"), ""),
    "a compacted log": (AWAY + status(5, commit_index=40, base_index=30), "installed-snapshot:get#1"),
    "a log that is long enough": (AWAY + status(5, commit_index=40, base_index=8), ""),
    "a timer across a restart": (SHORT + fault("kill", 1.5, 3) + op(9, "get", {}, FREE), "restart:expire#1"),
    "a timer before a restart": (SHORT + fault("kill", 6, 7) + op(9, "get", {}, FREE), "restart:get#1"),
    "a deposed leader": (
        REPLACED + fault("partition", 2, 6) + op(4, "release", HELD, None, outcome="fail"),
        "deposed-leader:release#1 deposed-leader:release#2",
    ),
    "a leader that has caught up": (REPLACED + fault("partition", 2, 6) + op(8, "get", {}, None, outcome="fail"), ""),
    "a leader that is still paused": (
        REPLACED + fault("pause-process", 2, 6) + op(4, "get", {}, None, outcome="fail"),
        "",
    ),
    "a follower": (
        ELSEWHERE + fault("partition", 2, 6, "n3") + op(4, "get", {}, None, "n3", "fail"),
        "lagging-follower:get#1",
    ),
    "a leader without a successor": (ELSEWHERE + fault("partition", 2, 6) + AT_N1, ""),
    "a paused leader without a successor": (ELSEWHERE + fault("pause-process", 2, 3.9) + AT_N1, ""),
    "a paused leader": (REPLACED + fault("pause-process", 2, 3.9) + AT_N1, "deposed-leader:get#1"),
    "a new leader after the heal": (
        ELSEWHERE + fault("partition", 2, 6) + AT_N1 + note(7, "leader", leader="n2"),
        "",
    ),
    "the side of a leader that is cut off": (ELSEWHERE + fault("partition", 2, 6) + AT_N3, ""),
    "the leader, while a follower is cut off": (ELSEWHERE + fault("partition", 2, 6, "n3", targets=EVERY) + AT_N1, ""),
    "that follower": (ELSEWHERE + fault("partition", 2, 6, "n3", targets=EVERY) + AT_N3, "lagging-follower:get#1"),
    "that follower, without statuses": (
        ELSEWHERE + fault("partition", 2, 6, "n3", targets=EVERY, leader=None) + AT_N3,
        "lagging-follower:get#1",
    ),
    "a follower without clients": (
        ELSEWHERE + fault("partition", 2, 6, "n3") + fault("cut-clients", 2, 6, "n3") + AT_N3,
        "",
    ),
    "a follower that has crashed": (
        ELSEWHERE + fault("partition", 2, 6, "n3") + note(3, "crash", node="n3") + AT_N3,
        "",
    ),
    "a follower that does not listen yet": (KILLED + AT_N3, ""),
    "a follower that listens again": (
        KILLED + note(3.95, "status", node="n3", role="follower", call_ns=3_940_000_000) + AT_N3,
        "lagging-follower:get#1",
    ),
    "a follower that names the leader": (
        KILLED + op(4, "get", {}, None, "n3", "fail", meta={"not_leader": True}),
        "lagging-follower:get#1",
    ),
    "a collision": (ACQUIRED + op(0.995, "acquire", HOUR, FREE), "collision:acquire#1 collision:acquire#2"),
    "just before a deadline": (SHORT + op(1.9, "release", HELD, True), "deadline:release#2"),
    "just after a deadline": (SHORT + op(2.1, "release", HELD, False), "deadline:release#1"),
    "long before a deadline": (SHORT + op(1.2, "release", HELD, True), ""),
    "a lost answer": (op(1, "acquire", HOUR, None, outcome="info") + op(3, "get", {}, HELD), "lost-answer:acquire#2"),
    "a lost answer without a query": (op(1, "acquire", HOUR, None, outcome="info"), ""),
}


@pytest.mark.parametrize(("lines", "expected"), HISTORIES.values(), ids=HISTORIES)
def test_the_history_decides_what_was_tested(workload, tmp_path, lines, expected):
    figures = figures_of(workload, tmp_path, lines)
    tested = {f"{event}:{case['name']}" for case in figures["cases"] for event, met in case["events"].items() if met}
    assert tested == set(expected.split())
    assert figures["tested"] == len(tested)


def test_a_report_has_the_lines_of_the_class_and_advice_for_each_gap(workload, tmp_path):
    verdict = Verdict("run", {}, figures={"cases": figures_of(workload, tmp_path, HISTORIES["a restart"][0])})
    table = case_table(verdict)
    assert case_notes(verdict)[0].startswith("1 of 52 combinations of cases and events were tested")
    assert " ".join(table.rows[2].source.split()) == "20 if token != self.token: 21 return False"
    assert "--aim restart" in dict(table.gaps)["restart"]
    assert "log entries behind a snapshot" in dict(table.gaps)["installed snapshot"]
