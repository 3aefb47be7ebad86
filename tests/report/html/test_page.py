"""The page without a browser: it always comes, says what is missing, and lets nothing out of its quotes."""

import html
import json
import re
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from capsize.cli import invoke
from capsize.diagnosis.root_cause.parts import parts_of
from capsize.history.columns import History
from capsize.history.formats import read_history
from capsize.report.html.page import embedded, render, write_html
from capsize.report.html.timeline.faults import fault_rows
from capsize.report.html.timeline.lanes import lay_out
from capsize.text.formatting import duration, moment
from capsize.trace.node_timeline import node_timelines
from capsize.trace.reader import origin_ns
from capsize.trace.seeking_reader import open_traces

HOSTILE = '</script><script>alert(1)</script><img src=x onerror="alert(2)">\u202e\u2028\x00\x1b[31m../../etc/passwd'


def test_an_empty_folder_still_gives_a_report_that_names_what_is_missing(tmp_path: Path) -> None:
    page = write_html(tmp_path).read_text()
    for name in ("run.json", "verdict.json", "schedule.json", "history.jsonl"):
        assert f"{name} is missing" in page
    assert "<h1>unknown</h1>" in page


@pytest.mark.parametrize("content", ["", "{", "[1, 2", "null", "[]", '"x"', "\ud800".encode("utf-8", "surrogatepass")])
def test_broken_files_never_stop_the_report(tmp_path: Path, content: str | bytes) -> None:
    data = content if isinstance(content, bytes) else content.encode()
    for name in ("run.json", "verdict.json", "schedule.json", "history.jsonl", "nodes/n1/trace.jsonl"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_bytes(data)
    assert "<h1>unknown</h1>" in render(tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["valid", "invalid", "unknown"])
def test_the_verdict_is_the_first_heading(reports: dict[str, Path], kind: str) -> None:
    first = re.search(r"<h1>(.*?)</h1>", reports[kind].read_text())
    assert first is not None
    assert first.group(1) == kind


def test_a_cut_last_line_is_counted_and_the_rest_is_shown(build: Callable[..., Path], tmp_path: Path) -> None:
    folder = build(tmp_path, "valid", pace_s=0.5)
    path = folder / "history.jsonl"
    path.write_text(path.read_text()[:-20])
    assert "history.jsonl ends in an incomplete line" in render(folder)


def test_hostile_values_stay_inside_their_quotes(build: Callable[..., Path], tmp_path: Path) -> None:
    folder = build(tmp_path, "invalid", pace_s=0.5)
    lines = (folder / "history.jsonl").read_text().splitlines()
    for position in range(5, 60):
        event = json.loads(lines[position])
        if event["process"] != "nemesis":
            event |= {"key": HOSTILE, "value": HOSTILE, "error": HOSTILE, "result": [HOSTILE], "node": HOSTILE}
            lines[position] = json.dumps(event | {"f": HOSTILE, "meta": {HOSTILE: HOSTILE, "served_by": HOSTILE}})
    (folder / "history.jsonl").write_text("\n".join(lines))
    verdict = json.loads((folder / "verdict.json").read_text())
    verdict["anomalies"][0] |= {"name": HOSTILE, "because": [HOSTILE], "details": {HOSTILE: [{HOSTILE: HOSTILE}]}}
    verdict["figures"] = {HOSTILE: {HOSTILE: HOSTILE}}
    (folder / "verdict.json").write_text(json.dumps(verdict))
    run = {"config": {"system": HOSTILE, "workload": HOSTILE}, "argv": [HOSTILE], "nodes": [HOSTILE, "../../x"]}
    (folder / "run.json").write_text(json.dumps(run))
    (folder / "schedule.json").write_text(json.dumps([{HOSTILE: HOSTILE}]))
    page = render(folder)
    assert len(re.findall(r"<script", page)) == 2
    assert "<img" not in page
    assert not re.search("[\x00\x1b\u202e\u2028]", page)


def test_embedded_data_holds_no_markup_and_reads_back() -> None:
    data = {"a": HOSTILE, "b": ["<!--", "]]>", "&amp;"]}
    text = embedded(data)
    assert not set("<>&") & set(text)
    assert json.loads(text) == data


def test_a_renamed_client_keeps_its_lane(build: Callable[..., Path], tmp_path: Path) -> None:
    history = read_history(build(tmp_path, "valid", pace_s=0.1) / "history.jsonl")
    lanes = lay_out(history, ["n1", "n2", "n3", "n4", "n5"])
    assert len(set(history.columns.process.tolist())) > 15
    assert not lanes.shared
    assert len(lanes.node_of_lane) <= 15
    assert lanes.node_of_lane == sorted(lanes.node_of_lane)


@pytest.mark.slow
def test_a_fault_says_what_the_clients_felt(build: Callable[..., Path], tmp_path: Path) -> None:
    kill, cut, disk = fault_rows(read_history(build(tmp_path, "valid") / "history.jsonl"))
    assert [fault.state for fault in (kill, cut, disk)] == ["healed"] * 3
    assert kill.targets == ["n2"]
    assert kill.silence_us is not None
    assert kill.silence_us > 300_000
    assert kill.writes.ok < kill.writes.called
    assert kill.recovery_us is not None
    assert kill.recovery_us < 500_000
    assert kill.leader_after_us == 410_000, "from the line `intend`, 10 ms before `inject`"


def test_a_skipped_fault_has_not_landed(build: Callable[..., Path], tmp_path: Path) -> None:
    rows = fault_rows(read_history(build(tmp_path, "unknown", pace_s=0.5) / "history.jsonl"))
    assert [row.state for row in rows] == ["healed", "skipped", "skipped"]
    assert not rows[1].landed


def applied(history: History, began: int) -> list[str]:
    """Return the lines of a trace whose node applied every write in the middle between its call and its answer."""
    return [
        json.dumps({"ev": "apply", "mono": began + (op.call_ns + op.return_ns) // 2, "e": [entry]}) + "\n"
        for op in history
        if op.outcome == "ok" and op.value is not None and op.return_ns is not None
        for entry in [{"i": op.meta["log_index"], "t": op.meta["term"]}]
    ]


def test_without_an_origin_the_answers_place_the_traces(build: Callable[..., Path], tmp_path: Path) -> None:
    folder = build(tmp_path, "valid", pace_s=0.5)
    run = json.loads((folder / "run.json").read_text())
    began = run.pop("origin_ns")
    history = read_history(folder / "history.jsonl")
    path = tmp_path / "trace.jsonl"
    path.write_text("".join(applied(history, began)))
    found = origin_ns(run, history, {"n1": [path]}, {})
    assert found is not None
    assert abs(found - began) < 500_000
    assert origin_ns(run, history, {}, {}) is None


def test_a_system_that_never_served_again_is_argued_from_the_recording(reports: dict[str, Path]) -> None:
    page = reports["unavailable"].read_text()
    article = page[page.index("<h1>") : page.index('id="timeline"')]
    text = re.sub(r"<[^>]+>", "", article)
    assert re.search(r'<p class="headline[^>]*>No node answered\D*30 s after[^<]*healed', page)
    last = re.search(r"The last answer was given at (\d+\.\d{3}) s to p\d+ \(#(\d+), by n5 in term 3\)", text)
    assert last is not None
    assert 19.5 < float(last.group(1)) < 20.1
    assert f'href="#op-{last.group(2)}"' in article
    assert re.search(r"\d+ operations\D*none succeeded\D*\d+ × timeout", text)
    assert re.search(r"last fault\D*pause-disk\D*n4\D*19\.990 s\D*healed\D*24\.000 s\D*all faults\D*26", text)
    assert "n5 was leader in term 3" in text
    assert "the last leader" not in text, "it still leads"


def test_a_broken_harness_is_told_apart_from_a_broken_system(reports: dict[str, Path]) -> None:
    page = reports["harness"].read_text()
    assert "<h1>unknown</h1>" in page
    assert "<dt>Why</dt>" in page
    assert "the tool was killed or broke" in page
    assert 'id="anomalies"' not in page


@pytest.mark.slow
def test_sentences_link_to_their_operations(reports: dict[str, Path]) -> None:
    page = reports["invalid"].read_text()
    links: Any = re.findall(r'<a class="jump" href="#op-(\d+)">(#\d+|[\d.]+ s)</a>', page)
    assert len(links) >= 4


def test_a_time_before_the_load_or_before_a_call_is_no_moment_of_the_timeline() -> None:
    for sentence in (moment(-1_178_000_000), f"n1 reported it {duration(2_300_000_000)} before #9 was called"):
        assert not any(part.kind == "time" for part in parts_of(sentence))
    assert ("0.178 s", "time", "0.178") in parts_of("answered at 0.178 s, before #9")


def test_a_nodes_own_event_is_told_in_words_and_linked_to_its_moment(
    build: Callable[..., Path], tmp_path: Path
) -> None:
    folder = build(tmp_path, "valid", pace_s=0.5)
    verdict = json.loads((folder / "verdict.json").read_text())
    origin = json.loads((folder / "run.json").read_text())["origin_ns"]
    state = {"term": 1, "role": "L", "commit": 7, "last": [8, 1]}
    event = {"node": "n3", "mono": origin + 12_345_000_000, "ev": "commit", "st": state, "msg": {}, "x": {"by": 2}}
    verdict |= {
        "valid": False,
        "anomalies": [{"name": "committed-without-a-majority", "because": ["x"], "events": [event]}],
    }
    (folder / "verdict.json").write_text(json.dumps(verdict))
    page = render(folder)
    assert '<a class="jump" href="#at-12.345">12.345 s</a>' in page
    assert "leader, term 1, commit 7, last entry 8 of term 1" in page


def test_the_command_to_repeat_stands_in_the_report(reports: dict[str, Path]) -> None:
    assert "capsize run --system raft " in reports["valid"].read_text()


def test_over_ssh_every_node_is_placed_by_its_own_answers(build: Callable[..., Path], tmp_path: Path) -> None:
    """Each host has a clock of its own: one origin for all would draw them hours apart."""

    folder = build(tmp_path, "valid", pace_s=0.3)
    run = json.loads((folder / "run.json").read_text()) | {"backend": {"name": "ssh"}}
    history = read_history(folder / "history.jsonl")
    clocks = {"n2": 10**15, "n3": 5 * 10**12, "n5": 77}
    for name, began in clocks.items():
        start = json.dumps({"ev": "recover", "mono": began, "st": {"term": 1, "role": "F", "commit": 0}}) + "\n"
        (folder / "nodes" / name / "trace.jsonl").write_text(start + "".join(applied(history, began)))
    notes: list[str] = []
    traces = open_traces(folder, run, history)
    lanes, origin = node_timelines(traces, notes), traces.origin
    assert origin is None
    for lane in lanes:
        if lane.name in clocks:
            assert lane.source == "trace"
            assert abs(lane.marks[0][0]) < 2_000, (lane.name, lane.marks[0])
        else:
            assert any(lane.name in note and "nor an answer places its clock" in note for note in notes)


def test_without_traces_the_lanes_show_what_the_nodes_said_when_polled(
    build: Callable[..., Path], tmp_path: Path
) -> None:

    folder = build(tmp_path, "valid", pace_s=0.5)
    shutil.rmtree(folder / "nodes")
    polls = [
        (1, "n2", "leader", 1, 5), (1, "n1", "follower", 1, 4), (1.2, "n2", "leader", 1, 9),
        (7, "n3", "leader", 2, 30), (7, "n1", "follower", 2, 30), (9.5, "n2", "follower", 2, 31),
    ]  # fmt: skip
    with (folder / "history.jsonl").open("a") as file:
        for at, node, role, term, commit in polls:
            value = {"node": node, "role": role, "term": term, "commit_index": commit, "seen": 1}
            line = {"time_ns": int(at * 1e9), "process": "nemesis", "type": "info", "f": "status", "value": value}
            file.write(json.dumps(line) + "\n")
    history = read_history(folder / "history.jsonl")
    lanes = {lane.name: lane for lane in node_timelines(open_traces(folder, {}, history), [])}
    assert lanes["n1"].spans == [
        (1_000_000, 7_000_000, "follower", 1),
        (7_000_000, history.last_ns // 1000, "follower", 2),
    ]
    assert lanes["n1"].commits == [(1_000_000, 4), (7_000_000, 30)]
    assert [span[2] for span in lanes["n2"].spans] == ["leader", "down", "unknown", "follower"]
    assert lanes["n2"].spans[1][:2] == (6_000_000, 9_000_000)
    assert lanes["n2"].marks[0][1] == "become_leader"
    assert "<h1>valid</h1>" in render(folder)


def test_of_a_node_that_was_silent_for_long_nobody_says_that_it_still_leads(
    build: Callable[..., Path], tmp_path: Path
) -> None:

    folder = build(tmp_path, "valid", pace_s=0.5)
    shutil.rmtree(folder / "nodes")
    with (folder / "history.jsonl").open("a") as file:
        for at, last, role, term in ((21, 20, "leader", 4), (28, 22, "follower", 9)):
            value = {"node": "n1", "role": role, "term": term, "call_ns": at * 10**9, "last_call_ns": last * 10**9}
            line = {"time_ns": at * 10**9, "process": "nemesis", "type": "info", "f": "status", "value": value}
            file.write(json.dumps(line) + "\n")
    history = read_history(folder / "history.jsonl")
    lanes = {lane.name: lane for lane in node_timelines(open_traces(folder, {}, history), [])}
    assert lanes["n1"].spans[:2] == [(21_000_000, 22_000_000, "leader", 4), (22_000_000, 28_000_000, "unknown", -1)]


def test_a_skipped_fault_stands_where_it_was_given_up(tmp_path: Path) -> None:
    value = {"id": 3, "phase": "skip", "targets": [], "detail": {"reason": "no node is 'leader' now"}}
    line = {"time_ns": 44_000_000_000, "process": "nemesis", "type": "info", "f": "partition", "value": value}
    path = tmp_path / "history.jsonl"
    path.write_text(f'{{"capsize": "history", "version": 1}}\n{json.dumps(line)}\n')
    (row,) = fault_rows(read_history(path))
    assert (row.state, row.start_us) == ("skipped", 44_000_000)


def test_what_a_node_said_when_it_was_polled_leads_to_its_moment(build: Callable[..., Path], tmp_path: Path) -> None:
    folder = build(tmp_path, "valid", pace_s=0.5)
    verdict = json.loads((folder / "verdict.json").read_text())
    said = {"node": "n2", "ev": "was polled at 9.161 s", "st": {"role": "L", "term": 2}}
    verdict |= {"valid": False, "anomalies": [{"name": "two-leaders-in-a-term", "because": ["x"], "events": [said]}]}
    (folder / "verdict.json").write_text(json.dumps(verdict))
    page = render(folder)
    assert '<a class="jump" href="#at-9.161">9.161 s</a>' in page
    assert 'data-show="0"' in page
    assert "split brain" in page


def test_a_client_of_another_tools_history_stands_in_a_lane_of_its_own(tmp_path: Path) -> None:
    """Two clients, one after the other, are two lanes; a client that ended without an answer goes on in its own."""
    path = tmp_path / "history.jsonl"
    lines: list[dict[str, object]] = [{"capsize": "history", "version": 1}]
    for time, process, end in ((1, 0, "ok"), (10, 1, "info"), (20, 5, "ok")):
        lines.append({"time_ns": time * 1_000_000, "process": process, "type": "invoke", "f": "read"})
        lines.append({"time_ns": (time + 1) * 1_000_000, "process": process, "type": end, "f": "read"})
    path.write_text("".join(json.dumps(line) + "\n" for line in lines))
    lane = lay_out(read_history(path), []).lane_of_row
    assert lane[0] != lane[1]
    assert lane[2] == lane[1]


@pytest.mark.slow
def test_a_run_that_nobody_judged_says_so_and_complains_of_nothing_else(
    build: Callable[..., Path], tmp_path: Path
) -> None:
    folder = build(tmp_path, "valid")
    (folder / "verdict.json").unlink()
    page = render(folder)
    assert "This run has not been checked yet" in page
    assert "<dt>Why</dt>" not in page
    assert "could not be drawn" not in page


@pytest.mark.parametrize("key", ["k", "shelf #2", "after 3.000 s"])
def test_values_and_keys_that_look_like_references_stay_as_they_are(tmp_path, key):
    rows = [("write", "wait 1.250 s", 0.0, 1.25), ("write", "order #1", 2.0, 3.0), ("read", "wait 1.250 s", 4.0, 5.0)]
    lines = [
        {"process": 0, "f": f, "key": key, "value": value, "start": 1.7e9 + start, "end": 1.7e9 + end, "status": "ok"}
        for f, value, start, end in rows
    ]
    (tmp_path / "log.jsonl").write_text("".join(json.dumps(line) + "\n" for line in lines))
    assert invoke(["check", str(tmp_path / "log.jsonl"), "--report", str(tmp_path / "log.html")]) == 1
    page = re.sub(r"(?s)<(script|style)\b.*?</\1>", "", (tmp_path / "log.html").read_text())
    text = html.unescape(re.sub(r"<[^>]+>", "", page))
    assert set(re.findall(r'"((?:wait|order) [^"\n]*)"', text)) == {"wait 1.250 s", "order #1"}
    assert "shelf #2 (line" not in text
    assert "key after 17" not in text
