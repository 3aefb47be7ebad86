"""The lanes and the table of faults for real nodes, which have polls and probes instead of traces."""

import json
import re
from collections.abc import Callable
from itertools import groupby
from pathlib import Path
from typing import Any

import pytest
from truth_of_scene import figures_of, lanes_of

from capsize.history.formats import read_history
from capsize.report.html.page import render, write_html
from capsize.report.html.timeline.faults import fault_rows

Line = dict[str, Any]
NODES = ("n1", "n2", "n3")
CUTS = {"n1": ["n2", "n3"], "n2": ["n1"], "n3": ["n1"]}


def ns(seconds: float) -> int:
    return round(seconds * 1e9)


def nemesis(at_s: float, f: str, **value: Any) -> Line:
    return {"time_ns": ns(at_s), "process": "nemesis", "type": "info", "f": f, "value": value}


def fault(name: str, node: str, intend: float, inject: float, heal: float, **details: Any) -> list[Line]:
    common = {"id": f"{name} {intend}", "targets": [node], "fault": {"fault": name}}
    return [
        nemesis(intend, name, **common, phase="intend", detail=details.get("intended", {})),
        nemesis(inject, name, **common, phase="inject"),
        nemesis(inject, name, **common, phase="probe", landed=True, detail=details.get("probed", {})),
        nemesis(heal, name, **common, phase="heal"),
    ]


def poll(at_s: float, node: str, role: str, term: int, last_s: float = 0) -> Line:
    return nemesis(at_s, "status", node=node, role=role, term=term, call_ns=ns(at_s), last_call_ns=ns(last_s))


def store(folder: Path, lines: list[Line], events: tuple[Line, ...] = (), **meta: Any) -> Path:
    """Write a run whose anomaly is a write on n2 from 5.0 s to 5.4 s. n1 leads term 2 at first."""
    write = {"process": 0, "f": "write", "key": 0, "value": 1, "node": "n2"}
    lines = [
        *(poll(1, node, "leader" if node == "n1" else "follower", 2) for node in NODES),
        write | {"time_ns": ns(5), "type": "invoke"},
        write | {"time_ns": ns(5.4), "type": "ok"},
        *lines,
        nemesis(20, "phase", phase="done"),
    ]
    ordered = [{"capsize": "history", "version": 1}, *sorted(lines, key=lambda line: line["time_ns"])]
    (folder / "history.jsonl").write_text("".join(json.dumps(line) + "\n" for line in ordered))
    operation = write | {"call_ns": ns(5), "return_ns": ns(5.4), "outcome": "ok", "meta": meta}
    anomaly = {"name": "acknowledged-before-durable", "because": ["x."], "operations": [operation], "events": events}
    verdict = {"valid": False, "axes": {"safety": {"valid": False}}, "anomalies": [anomaly]}
    (folder / "verdict.json").write_text(json.dumps(verdict))
    (folder / "run.json").write_text(json.dumps({"nodes": NODES}))
    return folder


def lanes(folder: Path) -> dict[str, list[str]]:
    """Return the states on each node's lane from top to bottom, without the times of polls."""
    bands = lanes_of(figures_of(render(folder))[0])
    return {node: [state for state, _ in groupby(text.partition(";")[0] for *_, text in bands[node])] for node in bands}


def test_a_role_that_no_later_poll_confirms_says_when_it_was_polled(tmp_path: Path) -> None:
    polls = [poll(5.6, "n2", "leader", 3, last_s=4.9), poll(5.6, "n3", "follower", 2, last_s=4.9)]
    shown = lanes_of(figures_of(render(store(tmp_path, polls)))[0])
    assert [shown[node][0][2] for node in ("n2", "n3")] == ["follower, term 2; last polled at 4.900 s", "follower"]


@pytest.mark.parametrize(("name", "text"), [("kill", "down"), ("kill-again", "down at times")])
def test_a_lane_has_the_role_that_a_kill_met_and_then_the_downtime(name: str, text: str, tmp_path: Path) -> None:
    kill = fault(name, "n1", 3, 3.1, 8, probed={"n1": {"alive": False}})
    assert lanes(store(tmp_path, [*kill, poll(9, "n1", "follower", 3, last_s=2.9)]))["n1"] == ["leader, term 2", text]


def test_a_downtime_between_two_rows_is_drawn(tmp_path: Path) -> None:
    lines = [*fault("kill", "n2", 3, 3.1, 4, probed={"n2": {"alive": False}}), poll(4.5, "n2", "leader", 3, last_s=2.9)]
    assert lanes(store(tmp_path, lines))["n2"] == ["follower", "down", "leader, term 3"]


def test_a_fault_that_found_a_leader_between_two_polls_shows_it_as_one(tmp_path: Path) -> None:
    assert lanes(store(tmp_path, fault("slow-disk", "n3", 3, 3.1, 8, intended={"leader": "n3"})))["n3"][0] == "leader"


@pytest.mark.parametrize(("fault_s", "tails"), [(4.9, 0), (5.1, 1)])
def test_an_operation_has_a_tail_beside_the_rows_since_its_call(fault_s: float, tails: int, tmp_path: Path) -> None:
    page = render(store(tmp_path, fault("slow-disk", "n2", fault_s, fault_s, 8)))
    assert figures_of(page)[0].count('class="running"') == tails


def test_a_pause_ends_when_the_node_answers_although_its_heal_is_recorded_later(tmp_path: Path) -> None:
    lines = [*fault("pause-process", "n3", 2, 2.1, 8), poll(4, "n3", "follower", 2, last_s=1.9)]
    assert lanes(store(tmp_path, lines))["n3"][-1] == "follower"
    assert lanes(store(tmp_path, lines[:-1]))["n3"][-1] == "follower, paused"


def test_an_experiment_is_listed_with_its_probes(tmp_path: Path) -> None:
    suspects = [{"name": "node-stalled", "nodes": ["n3"]}]
    lines = [nemesis(at_s, "write-probe", node="n3", call_ns=ns(at_s), outcome="fail") for at_s in (2, 7, 8)]
    lines.append(nemesis(9, "liveness-mode", call_ns=ns(6), suspects=suspects, outcome="stalled"))
    row = re.findall(r"<tr>.*?</tr>", render(store(tmp_path, lines)).partition('id="experiments"')[2])[1]
    assert re.findall(r">([^<]+)<", row) == ["node-stalled of n3", "6.000 s", "9.000 s", "0 of 2", "stalled"]


def test_a_step_that_names_its_time_shows_it_once(tmp_path: Path) -> None:
    synced = {"node": "n3", "ev": "had last synced at 5.299 s", "at_s": 5.299}
    assert figures_of(render(store(tmp_path, [], (synced,))))[0].count("5.299 s") == 1


@pytest.mark.parametrize(
    ("name", "inject_s", "details"),
    [
        ("power-loss:isolated", 7, {"intended": {"cuts": CUTS}, "probed": {"dropped": CUTS}}),
        ("kill:isolated", 4, {"intended": {"cuts": CUTS}}),
        ("flapping", 4, {"probed": {"dropped": CUTS}}),
    ],
)
def test_a_cut_is_shown_although_no_probe_lists_its_links_for_that_time(
    name: str, inject_s: float, details: Line, tmp_path: Path
) -> None:
    later = fault("partition", "n3", 12, 12.1, 13, probed={"dropped": CUTS})
    shown = lanes(store(tmp_path, [*fault(name, "n1", 3, inject_s, 8, **details), *later]))
    assert f"leader, term 2, {name}" in shown["n1"]
    assert shown["n3"] == ["follower"]


def test_a_probed_partition_is_shown_on_its_smaller_side(tmp_path: Path) -> None:
    partition = fault("partition", "n1", 3, 3.1, 8, intended={"cuts": CUTS}, probed={"dropped": CUTS})
    assert (lanes(store(tmp_path, partition))["n1"]) == ["leader, term 2", "leader, term 2, cut off"]


def test_a_node_that_responds_in_a_newer_term_is_not_shown_in_the_polled_one(tmp_path: Path) -> None:
    assert (lanes(store(tmp_path, [], term=3))["n2"]) == ["term 3"]
    assert (lanes(store(tmp_path, [], term=2))["n2"]) == ["follower, term 2"]
    assert (lanes(store(tmp_path, [], term=3, served_by="n3"))["n2"]) == ["follower"]


def test_a_role_that_changed_in_a_gap_between_polls_is_not_shown_in_the_gap(tmp_path: Path) -> None:
    shown = lanes(store(tmp_path, [poll(6, "n2", "leader", 3, last_s=4), poll(6, "n3", "follower", 2, last_s=4)]))
    assert shown["n2"] == ["role unknown"]
    assert shown["n3"] == ["follower"]


def test_an_election_stands_only_beside_the_fault_that_led_to_it(tmp_path: Path) -> None:
    lines = [
        nemesis(1, "leader", leader="n1", term=2),
        *fault("snapshot", "n1", 2, 2, 2.1),
        *fault("slow-disk", "n3", 3, 3, 10),
        *fault("kill", "n1", 7, 7, 9),
        *fault("snapshot", "n1", 8, 8, 8.5),
        nemesis(8.2, "leader", leader="n2", term=3),
        *fault("pause-process", "n3", 11, 11, 13),
        nemesis(12, "leader", leader=None, term=None),
        nemesis(12.5, "leader", leader="n2", term=3),
    ]
    rows = fault_rows(read_history(store(tmp_path, lines) / "history.jsonl"))
    assert {row.name: row.leader_after_us for row in rows if row.leader_after_us} == {"kill": 1_200_000}


@pytest.mark.slow
@pytest.mark.browser
def test_no_marker_covers_the_label_of_a_role(tmp_path: Path, open_page: Callable[..., Any]) -> None:
    events = tuple({"node": node, "ev": "was polled", "at_s": 1.7} for node in NODES)
    page = open_page(write_html(store(tmp_path, [], events)))
    page.locator("#fit").click()
    page.evaluate("capsize.paint()")
    rows = page.evaluate("capsize.rows.filter((row) => row.node).map((row) => [row.labels, row.markers])")
    assert len(rows) == len(NODES)
    for ((start, end),), markers in rows:
        assert markers
        assert all(right <= start or end <= left for left, right in markers)


def test_a_leader_that_answered_only_one_poll_is_the_leader_on_its_lane_too(tmp_path):
    lines = [poll(5.2, "n3", "leader", 3, last_s=4.95), poll(9, "n3", "follower", 4, last_s=5.19)]
    lines += [nemesis(1, "leader", leader="n1", term=2), nemesis(5.3, "leader", leader="n3", term=3)]
    assert "new leader of term 3" in figures_of(render(store(tmp_path, lines)))[0]
    assert lanes(tmp_path)["n3"] == ["leader, term 3"]


def test_the_leader_of_another_group_is_no_leader_on_these_lanes(tmp_path):
    lines = fault("slow-disk", "n3", 3, 3.1, 8, intended={"leader": "n3", "group": "other"})
    assert lanes(store(tmp_path, lines))["n3"] == ["follower"]


def table(page, name):
    rows = re.findall(r"<tr>.*?</tr>", page.partition(f'id="{name}"')[2].partition("</table>")[0], re.S)
    titles, *cells = (re.findall(r">([^<\n]+)<", row) for row in rows)
    return [dict(zip(titles, row, strict=True)) for row in cells]


def test_each_group_has_its_own_writes_elections_and_faults(tmp_path):
    lines = [
        nemesis(0.5, "groups", node="n1", groups={name: {"voters": NODES} for name in ("busy", "idle")}),
        nemesis(0.5, "key-group", key=0, name="busy"),
        nemesis(1, "leader", leader="n1", term=2, group="busy"),
        nemesis(1, "leader", leader="n3", term=1, group="idle"),
        *fault("kill", "n3", 3, 3.1, 8, intended={"leader": "n3", "group": "idle"}),
        nemesis(3.2, "leader", leader=None, term=None, group="idle"),
        nemesis(5, "leader", leader="n2", term=2, group="idle"),
    ]
    page = render(store(tmp_path, lines))
    groups = [[row[title] for title in ("group", "writes ok", "elections", "faults")] for row in table(page, "groups")]
    assert groups == [["busy", "1 of 1", "0", "0"], ["idle", "none sent", "1", "1"]]
    (kill,) = table(page, "faults")
    assert (kill["group"], kill["writes ok"], kill["… in its group"]) == ("idle", "1 of 1", "none sent")
    assert kill["new leader after"].startswith("2")


def test_the_queries_that_a_run_names_count_as_reads(tmp_path):
    query = {"process": 1, "f": "stats", "key": 0, "node": "n1"}
    lines = [query | {"time_ns": ns(6), "type": "invoke"}, query | {"time_ns": ns(7), "type": "fail"}]
    store(tmp_path, [*lines, *fault("kill", "n3", 3, 3.1, 8)])
    (tmp_path / "run.json").write_text(json.dumps({"nodes": NODES, "reads": ["stats"]}))
    (kill,) = table(render(tmp_path), "faults")
    assert (kill["writes ok"], kill["reads ok"]) == ("1 of 1", "0 of 1")


def test_an_event_from_a_log_without_times_gets_no_row(tmp_path):
    store(tmp_path, [], ({"node": "n1", "mono": 0, "ev": "recover", "st": {"term": 2}},))
    (tmp_path / "run.json").write_text(json.dumps({"nodes": NODES, "origin_ns": ns(1816)}))
    assert "restarts" not in figures_of(render(tmp_path))[0]
