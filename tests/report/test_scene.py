"""The small timeline of simulated runs: what a reader sees of it is compared with what the simulator recorded."""

from __future__ import annotations

import html
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cache
from itertools import pairwise
from pathlib import Path

import pytest
from simulated import Simulated, keep, simulated

from capsize.checker.invariants.trace import TraceEvent
from capsize.report.page.html import render
from capsize.report.page.scene_bands import _cut_text

MS = 1_000_000
BAND = re.compile(r'left:([\d.]+)%;width:([\d.]+)%" title="([^"]*), ([\d.]+) s to ([\d.]+) s"')
STEP = re.compile(r'class="step (\w+) \w+" style="--x:([\d.]+)%.*?<p>(.*?)<b>(.*?)</b> <small>([\d.]+) s(.*?)</small>')
EVENTS = {
    "sends": "send", "receives from": "recv", "receives a request": "client_submit", "becomes leader": "become_leader",
    "becomes follower": "become_follower", "becomes": "become_candidate", "restarts": "recover", "starts": "recover",
    "syncs": "persist", "applies": "apply", "appends": "append", "commits": "commit", "truncate": "truncate",
    "accepts a read": "read_index", "serves": "read_served", "answers": "client_reply", "stops": "stop",
    "votes": "vote_granted", "installs": "snapshot_installed",
}  # fmt: skip
CLAIMS = {
    r"its log ends at entry (\d+) of term (\d+)": lambda event: event.state.last,
    r"(?:on its disk|syncs its log) up to entry (\d+) of term (\d+)": lambda event: event.state.dur,
    r"(?:its commit index is|commits up to) (\d+)": lambda event: [event.state.commit],
    r"applied up to (\d+)": lambda event: [event.state.applied],
    r"its vote: (\w+)": lambda event: [event.state.vote or "none"],
    r"(?:starts in term|than its own,|becomes \w+, term) (\d+)": lambda event: [event.state.term],
    r"^syncs term (\d+)": lambda event: [event.x["term"]],
    r"^sends (\w+):.*?, term (\d+)": lambda event: [event.msg["to"], event.msg["term"]],
    r"^receives from (\w+):.*?, term (\d+)": lambda event: [event.msg["from"], event.msg["term"]],
    r"\(after entry (\d+) of term (\d+)\)": lambda event: event.msg.get("prev", ()),
    r"^app(?:lies|ends) entry (\d+) of term (\d+)": lambda event: event.entries()[0][:2],
}


@cache
def run_of(mutant: str) -> Simulated:
    return simulated([mutant], 1)


def page_of(mutant: str, folder: Path) -> str:
    run = run_of(mutant)
    keep(replace(run, history=run.run.history()), folder)  # with the lines of the nemesis
    return render(folder)


def first_screen(page: str) -> str:
    """Return the words from the verdict to the end of the small timeline."""
    return html.unescape(re.sub(r"<[^>]+>", "", page[page.index("<h1>") : page.index("<figcaption>Time runs")]))


def untrue(page: str, run: Simulated) -> list[str]:
    """Return what the small timeline shows that did not happen, or not in that order."""
    drawn = page[page.index('<figure class="scene"') : page.index("<figcaption>Time runs")]
    wrong: list[str] = []
    placed: list[tuple[float, float]] = []
    for lane in html.unescape(drawn).split('<div class="node"><b>')[1:]:
        node = lane.partition("<")[0]
        its = [event for event in run.recorded if event.node == node]
        for x, _, text, start, end in BAND.findall(lane):
            wrong += _untrue_band(text, round(float(start) * 1e9) + MS, round(float(end) * 1e9) - MS, its, run)
            placed += [(float(start), float(x))] if float(x) else []
        for _, x, link, text, at, facts in STEP.findall(lane):
            wrong += _untrue_step(link, text.removeprefix("✗ "), at, facts, its, run)
            placed.append((float(at), float(x)))
    assert len(placed) > 1
    return wrong + ["out of order"] * ([x for _, x in sorted(placed)] != sorted(x for _, x in placed))


def _untrue_band(text: str, start: int, end: int, its: Sequence[TraceEvent], run: Simulated) -> Iterator[str]:
    inside = [event for event in its if start < event.mono < end]
    if start >= end:
        return
    if role := re.fullmatch(r"([a-z-]+), term (\d+)", text):
        known = [*[event for event in its if event.mono <= start][-1:], *inside]
        last = {event.mono: event for event in known}.values()  # a role of no duration has no band
        if {(event.state.role, event.state.term, event.ev == "stop") for event in last} != {
            (role[1][0].upper(), int(role[2]), False)
        }:
            yield f"not {text} from {start} to {end}"
    elif text.startswith(("down", "paused")) and any(event.ev not in ("recover", "stop") for event in inside):
        yield f"not {text} from {start} to {end}"
    elif deaf := re.search(r"(?:cut off|hears nothing) from ([^;]*)", text):
        sent = {event.msg["id"] for event in run.recorded if event.ev == "send" and start < event.mono < end}
        if any(event.ev == "recv" and event.msg["id"] in sent and event.msg["from"] in deaf[1] for event in inside):
            yield f"not {text} from {start} to {end}"


def _untrue_step(link: str, text: str, at: str, facts: str, its: Sequence[TraceEvent], run: Simulated) -> Iterator[str]:
    if row := re.search(r"#(\d+)<", link):
        op = run.history[int(row[1])]
        if (op.node, f"{op.call_ns / 1e9:.3f}") != (its[0].node, at) or f"p{op.process} · {op.outcome}" not in facts:
            yield f"#{row[1]} is {op}"
    elif fell := re.fullmatch(r"its commit index falls from (\d+) to (\d+)", text):
        changes = [(a.state.commit, b.state.commit) for a, b in pairwise(its) if f"{b.mono / 1e9:.3f}" == at]
        yield from [f"{text} at {at}: {changes}"] * ((int(fell[1]), int(fell[2])) not in changes)
    elif word := next((word for verb, word in EVENTS.items() if text.startswith(verb)), None):
        claims = [(found.groups(), of) for claim, of in CLAIMS.items() if (found := re.search(claim, text + facts))]
        then = [event for event in its if event.ev == word and f"{event.mono / 1e9:.3f}" == at]
        if not any(all(tuple(map(str, of(event))) == said for said, of in claims) for event in then):
            yield f"{text}{facts} at {at}: {then}"
        if word == "apply":
            yield from _untrue_command(text, facts, then, its, run)
    elif not text.startswith(("has ", "must not count", "cannot start", "is ended and started")):
        yield f"not understood: {text}"


def _untrue_command(
    text: str, facts: str, then: Sequence[TraceEvent], its: Sequence[TraceEvent], run: Simulated
) -> Iterator[str]:
    index, term = map(int, re.findall(r"\d+", text)[:2])
    if named := re.search(r": (\w+) .*on key (\S+) \(#(\d+)\)", text):
        op, entry = run.history[int(named[3])], next(e.entries()[0] for e in then if e.entries()[0][0] == index)
        asked = next(e for e in run.recorded if e.ev == "client_submit" and (e.x["cid"], e.x["seq"]) == entry[4:6])
        if (op.f, op.key, op.call_ns) != (*named.groups()[:2], asked.mono):
            yield f"{text}: {op}"
    appended = [e for e in its if e.ev == "append" and (index, term) in [one[:2] for one in e.entries()]]
    if "replayed" in facts and appended[-1].inc >= then[0].inc:
        yield f"{text} was not replayed"


CAUSES = {
    "commit.regress": ["✗ its commit index falls from", r"receives from n\d: AppendEntries.* ms under way"],
    "log.no_prev_check": [r"receives from n\d: AppendEntries.*\(after entry.*its log ends at", "✗ appends entry"],
    "vote.reply_before_persist": [r"(?s)✗ sends n\d: vote granted.*syncs term \d+ and its vote", "Synced too late"],
    "term.no_persist": ["Not late, but missing: n2 never stored term 1 with its vote", "in memory it has term 1"],
    "vote.write_error_ignored": ["while it was starting", r"made to fail .* reported \d+ syncs", "is ended and start"],
    "read.quorum_minus_one": ["Also, perhaps from the same bug: n2 served reads under a lease"],
    "read.follower_local": ["as a follower", r"#\d+ ✗ read → "],
    "quorum.minority": [r"with only \d of \d votes", "✗ becomes leader", "later lost", 'wrote "a" at'],
    "term.accept_stale_ae": ["it accepts the message of an older term"],
    "apply.leader_only": [r"(?s)cas .* on key \S+ \(#\d+\).*hash A.*replayed from its log.*hash B", "0 changed its"],
    "disk.leader_no_fsync": [r"must not count for entry \d+ .* held its log durably"],
    "disk.rename_unsynced": ["cannot start again"],
    "quorum.unsorted_match": ["n2 and n3, a majority .* had entry 469 of its own term 4, but .* stayed at 145"],
    "vote.prevote_counts": [r"(?s)becomes candidate.*pre-vote granted.*✗ becomes leader"],
    "dedup.none": [r"(?s)(\w+ \S+ on key \S+ \(#\d+\)) \d.*✗ applies entry \d+ of term \d+: \1 "],
}
"""What the first screen must show of a mutant."""
QUICK = ("commit.regress", "log.no_prev_check", "vote.reply_before_persist")


@pytest.mark.parametrize("bug", [pytest.param(bug, marks=[] if bug in QUICK else pytest.mark.slow) for bug in CAUSES])
def test_the_first_screen_shows_the_cause_and_nothing_untrue(bug: str, tmp_path: Path) -> None:
    page = page_of(bug, tmp_path)
    words = first_screen(page)
    assert [shown for shown in CAUSES[bug] if not re.search(shown, words)] == [], words
    assert untrue(page, run_of(bug)) == []
    assert not re.search(r'0x[0-9a-f]|[{}]|":', words), "a hash or JSON"
    assert 'id="notes"' not in page
    assert len(page.encode()) < 340_000
    assert "not judged" not in page[: page.index("<script")]
    assert ("two leaders of one term.</strong>" in page) == ("leader rival" in page) == (bug == "quorum.minority")


def test_a_page_that_is_too_large_loses_folded_proofs_only(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    whole = page_of("commit.regress", tmp_path)
    monkeypatch.setattr("capsize.report.page.html.LARGEST_SIMULATED", len(whole.encode()) - 1)
    smaller = render(tmp_path)
    assert len(smaller) < len(whole)
    assert smaller.partition("</article>")[0] == whole.partition("</article>")[0]
    assert re.findall(r'id="anomaly-\d+"', smaller) == re.findall(r'id="anomaly-\d+"', whole)


@pytest.fixture(scope="module")
def true_page(tmp_path_factory: pytest.TempPathFactory) -> str:
    return page_of("log.no_prev_check", tmp_path_factory.mktemp("true"))


@pytest.mark.parametrize(
    ("said", "instead"),
    [
        (r'title="leader, term', 'title="follower, term'),
        (r'title="follower, term \d+', 'title="down'),
        (r'title="leader, term \d+', 'title="cut off from n1, n2 and n3'),
        (r"its commit index is ", "its commit index is 1"),
        (r"receives from n\d", "receives from n9"),
        (r"--x:10\.00%", "--x:99.00%"),
        (r'">#(\d+)</a> <b>', r'">#1</a> <b>'),
    ],
)
def test_a_false_role_fact_or_place_is_noticed(said: str, instead: str, true_page: str) -> None:
    page = re.sub(said, instead, true_page)
    assert untrue(page, run_of("log.no_prev_check")) != []


@pytest.mark.slow
def test_a_follower_that_keeps_conflicting_entries_is_seen_to(tmp_path: Path) -> None:
    run = simulated(["log.never_truncate"], 13)
    keep(replace(run, history=run.run.history()), tmp_path)
    page = render(tmp_path)
    assert re.search(r"✗ appends entry \d+ of term \d+: it keeps its own entries \d+ to \d+", first_screen(page))
    assert untrue(page, run) == []


def test_only_the_side_without_a_majority_counts_as_cut_off() -> None:
    nodes = ["n1", "n2", "n3"]
    deaf = frozenset({("n1", "n2"), ("n3", "n2")})
    assert [_cut_text(node, nodes, deaf) for node in nodes] == ["", "cut off: hears nothing from n1 and n3", ""]
    bridge = frozenset({("n1", "n3"), ("n3", "n1")})
    assert [_cut_text(node, nodes, bridge) for node in nodes] == ["cut off from n3", "", "cut off from n1"]
