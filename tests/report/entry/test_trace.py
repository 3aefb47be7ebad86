"""The trace of one entry shows the steps of Raft's log replication, and an overwritten tail."""

import json
import re
from pathlib import Path
from typing import Any

import pytest
from directed import SCENARIOS, play
from directed.manual import ManualSimulation

from capsize.cli import invoke
from capsize.report.entry.output import as_html, as_json, as_text, diagram, phase_rows, summary
from capsize.report.entry.trace import EntryTrace, commands, trace_entry
from capsize.trace.events import TraceEvent, parse_trace


def events_of(scenario: str) -> list[TraceEvent]:
    played = play(SCENARIOS[scenario])
    return [event for sim in played.simulations for event in sim.recorded]


def traced_in(scenario: str, index: int | None = None) -> EntryTrace:
    events = events_of(scenario)
    traced = trace_entry(events, commands(events)[-1][0] if index is None else index)
    assert traced is not None
    return traced


def order(traced: EntryTrace, *wanted: tuple[str, str]) -> list[int]:
    """Return where these (node, words) stand; each must be there."""
    return [
        next(place for place, step in enumerate(traced.steps) if step.node == node and words in step.text)
        for node, words in wanted
    ]


def test_a_write_through_five_servers_goes_as_the_article_tells_it() -> None:
    traced = traced_in("write_through_five_servers")
    places = order(
        traced,
        ("n1", "receives put 'x'"),
        ("n1", "appends (term 1, index 2"),
        ("n1", "has synced its log up to index 2"),
        ("n1", "sends AppendEntries to n2: prev (index 1, term 1), 1 entry"),
        ("n2", "looks for index 1 of term 1"),
        ("n2", "its log fits: appends index 2"),
        ("n2", "has synced its log"),
        ("n2", "acknowledges its log up to index 2"),
        ("n1", "counts n2's copy"),
        ("n1", "counts n3's copy"),
        ("n1", "commits index 2: 3 of 5 servers hold it"),
        ("n1", "answers the client: ok"),
        ("n1", "sends AppendEntries to n2: prev (index 2, term 1), no entries, commit 2"),
        ("n2", "learns that index 2 is committed"),
        ("n2", "applies index 2"),
    )
    assert places == sorted(places)
    assert sum(step.kind == "apply" for step in traced.steps) == 5


def test_a_follower_with_another_term_at_prev_refuses_and_is_overwritten() -> None:
    traced = traced_in("prev_50_of_term_4_meets_term_3", 50)
    places = order(
        traced,
        ("n1", "looks for index 50 of term 4"),
        ("n1", "refuses at index 50: its log holds term 3 there"),
        ("n3", "receives the refusal of n1, and goes back"),
        ("n3", "sends AppendEntries to n1: prev (index 49, term 3), 2 entries"),
        ("n1", "truncates its log after index 49"),
        ("n1", "its log fits: appends index 50 of term 4"),
    )
    assert places == sorted(places)


def test_a_write_that_nobody_else_got_is_told_as_not_committed() -> None:
    events = events_of("leader_dies_right_after_append")
    traced = trace_entry(events, 2, 1)
    assert traced is not None
    assert not traced.committed
    assert "not committed" in as_text(traced)


def test_earlier_entries_on_their_way_are_no_part_of_it() -> None:
    """An AppendEntries with the entry before, which arrives as it should, is no probe of a log that does not fit."""
    sim = ManualSimulation(3)
    sim.elect("n1")
    sim.settle()
    sim.node("n1").disk.range_ms = (5.0, 5.0)
    sim.write("n1", "x", 1)
    sim.write("n1", "y", 2)  # appended while the disk is busy with x, which leaves first
    sim.pass_ms(20)
    sim.settle()
    events = sim.recorded
    traced = trace_entry(events, 3)
    assert traced is not None
    append = next(place for place, event in enumerate(events) if event.ev == "append" and event.e[0]["i"] == 3)
    assert [
        event
        for event in events[append:]
        if event.ev == "send" and event.msg.get("n") == 1 and event.msg["prev"] == [1, 1]
    ]
    assert not [step for step in traced.steps if step.phase in ("back-up", "catch-up")]
    assert not [step for step in traced.steps if "prev (index 1, term 1)" in step.text and "1 entry" in step.text]


def test_a_forwarded_write_goes_to_the_leader_and_its_outcome_back() -> None:
    sim = ManualSimulation(3)
    sim.elect("n1")
    sim.settle()
    sim.heartbeat("n1")
    sim.settle()
    sim.write("n2", "x", 42)
    sim.settle()
    traced = trace_entry(sim.recorded, 2)
    assert traced is not None
    places = order(
        traced,
        ("n2", "receives put 'x' = 42 from a client"),
        ("n2", "forwards the request to n1"),
        ("n1", "receives the request"),
        ("n1", "appends (term 1, index 2, put 'x' = 42"),
        ("n1", "sends the outcome back to n2"),
        ("n2", "receives the outcome from n1"),
        ("n2", "answers the client: ok"),
    )
    assert places == sorted(places)
    rows = {row["phase"]: row["nodes"] for row in phase_rows(traced)}
    assert rows["check"] == "n2, n3"  # the leader, which counts, is no follower


@pytest.mark.slow
def test_a_follower_that_missed_entries_gets_them_batch_after_batch() -> None:
    events = events_of("follower_500_entries_behind")
    traced = trace_entry(events, 501, 1)
    assert traced is not None
    caught_up = [step for step in traced.steps if step.phase == "catch-up" and step.node == "n3"]
    appends = [step.text for step in caught_up if step.kind == "append"]
    assert [re.findall(r"(\d+) entries\D*index (\d+)", text) for text in appends] == [
        [("128", index)] for index in ("129", "257", "385")
    ]
    assert all("fits" in text for text in appends)
    refused = order(
        traced,
        ("n3", "refuses at index 501: its log ends before index 2"),
        ("n2", "receives the refusal of n3, and goes back"),
        ("n3", "appends index 501 of term 1"),
    )
    assert refused == sorted(refused)


def test_the_json_carries_every_step() -> None:
    traced = traced_in("write_through_five_servers")
    told = json.loads(json.dumps(as_json(traced)))
    assert told["committed"] is True
    assert len(told["steps"]) == len(traced.steps)


def test_the_diagram_has_a_lane_for_every_node_and_an_arrow_for_every_message_that_arrived() -> None:
    traced = traced_in("write_through_five_servers")
    svg = diagram(traced)
    assert all(f">{name}" in svg for name in traced.nodes)
    assert svg.count("marker-end") == sum(step.kind == "recv" for step in traced.steps)
    assert svg.count('class="row"') == as_html(traced).count("<li ") == len(traced.steps)


def test_the_page_has_the_articles_steps_in_their_order_with_what_happened_here() -> None:
    traced = traced_in("write_through_five_servers")
    rows = phase_rows(traced)
    assert [row["phase"] for row in rows] == ["ask", "append", "send", "check", "commit", "reply", "learn"]
    begins = [row["first"] for row in rows]
    assert begins == sorted(begins, key=lambda number: int(str(number)))
    assert "committed 0.0" in summary(traced)
    assert "applied on 5 of 5 servers" in summary(traced)
    overwritten = traced_in("prev_50_of_term_4_meets_term_3", 50)
    assert "entries in the log of n1 were overwritten" in summary(overwritten)
    back_up = [step.text for step in overwritten.steps if step.phase == "back-up"]
    assert any("refuses at index 50" in text for text in back_up)
    assert any("truncates its log after index 49" in text for text in back_up)
    cut = trace_entry(events_of("prev_50_of_term_4_meets_term_3"), 50, 3)
    assert cut is not None
    (row,) = [row for row in phase_rows(cut) if row["phase"] == "back-up"]
    assert row["nodes"] == cut.leader == "n1"  # it led when it appended the entry, and follows when that is cut off
    lost = trace_entry(events_of("leader_dies_right_after_append"), 2, 1)
    assert lost is not None
    assert "No client got an answer" in summary(lost)


@pytest.mark.slow
@pytest.mark.browser
@pytest.mark.parametrize(("width", "scheme"), [(1440, "light"), (360, "dark")])
def test_the_page_in_a_browser(width: int, scheme: Any, tmp_path: Path, browser: Any) -> None:
    """Fits its width, shows steps in both places, goes from step to step by keyboard and by click, logs no error."""
    page_file = tmp_path / "story.html"
    page_file.write_text(as_html(traced_in("prev_50_of_term_4_meets_term_3", 50)), encoding="utf-8")
    page = browser.new_context(viewport={"width": width, "height": 800}, color_scheme=scheme).new_page()
    problems: list[str] = []
    page.on("console", lambda message: problems.append(message.text) if message.type == "error" else None)
    page.on("pageerror", lambda error: problems.append(str(error)))
    page.goto(page_file.as_uri())
    assert page.evaluate("document.documentElement.scrollWidth") <= width
    page.focus("#w1")
    for key in ("ArrowDown", "ArrowDown", "ArrowUp"):
        page.keyboard.press(key)
    assert page.evaluate("document.activeElement.id") == "w2"
    assert page.get_attribute("rect.row[data-step='2']", "class") == "row here"
    page.keyboard.press("End")
    last = page.evaluate("document.activeElement.id")
    assert last == f"w{page.locator('#steps li').count()}"
    page.locator("rect.row[data-step='1']").click()
    assert page.evaluate("document.activeElement.id") == "w1"
    assert problems == []


def test_the_command_tells_a_scenarios_story(capsys: pytest.CaptureFixture[str], tmp_path: Path) -> None:
    page = tmp_path / "story.html"
    assert invoke(["trace", "--script", "write_through_five_servers", "--html", str(page)]) == 0
    assert "Entry 2 of term 1, appended by n1: committed" in capsys.readouterr().out
    assert "<svg" in page.read_text(encoding="utf-8")


def test_an_index_that_nobody_wrote_is_a_usage_error(capsys: pytest.CaptureFixture[str]) -> None:
    assert invoke(["trace", "--script", "first_election", "--index", "77"]) == 254
    assert "no leader appended an entry at index 77" in capsys.readouterr().err


def test_what_was_sent_again_and_again_to_a_dead_server_is_one_step(tmp_path: Path) -> None:
    """A leader sends the entry to a follower that is down every few milliseconds; all of it would bury the tale."""
    lines = [
        {"ev": "append", "mono": 1_000_000, "st": {"role": "L", "term": 1, "cfg": ["n1", "n2"]},
         "e": [{"i": 5, "t": 1, "h": "ab"}]},
    ]  # fmt: skip
    probe = {"type": "AE", "from": "n1", "to": "n2", "term": 1, "prev": [3, 1], "n": 2}
    for number in range(40):
        message = {**probe, "id": f"m{number}", "commit": 3}
        lines.append({"ev": "send", "mono": 2_000_000 + number * 3_000_000, "msg": message})
    events = list(parse_trace(json.dumps({"node": "n1", "lc": n, **line}).encode() for n, line in enumerate(lines)))
    traced = trace_entry(events, 5)
    assert traced is not None
    (probes,) = [step for step in traced.steps if step.to == "n2"]
    assert re.search(r"\b39 more\D*117 ms.*no arrival", probes.text)


def test_a_run_of_several_hosts_has_its_times_on_one_clock(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    ahead = {"n1": 0, "n2": 10**15, "n3": 10**12}
    for where, clocks in (("one", dict.fromkeys(ahead, 0)), ("several", ahead)):
        for node, extra in clocks.items():
            path = tmp_path / where / "nodes" / node / "trace.jsonl"
            path.parent.mkdir(parents=True)
            mine = [event.to_json() for event in events_of("figure_8") if event.node == node]
            path.write_text("".join(json.dumps(line | {"mono": line["mono"] + extra}) + "\n" for line in mine))
        (tmp_path / where / "run.json").write_text("{}")
    assert invoke(["trace", str(tmp_path / "one")]) == 0
    one = capsys.readouterr().out
    assert invoke(["trace", str(tmp_path / "several")]) == 0
    several = capsys.readouterr().out
    assert "All nodes share one clock." in one
    assert re.search(r"hosts.*aligned.*messages", several)
    times = [[float(line.split()[1]) for line in text.splitlines()[3:-2]] for text in (one, several)]
    assert max(abs(a - b) for a, b in zip(*times, strict=True)) < 50
