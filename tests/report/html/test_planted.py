"""Reports of mutants: the witness is small, nodes and times are right, and the violated invariant is shown."""

import json
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from directed import SCENARIOS, play
from simulated import keep, keep_simulation
from stored_trials import stored_run

from capsize.checker.budget import Budget
from capsize.history.verdict import Anomaly
from capsize.report.html.page import render, write_html

LONG = pytest.mark.long
CLIENTS = [
    ("read.follower_local", None),
    ("reply.before_commit", None),
    ("dedup.none", None),
    pytest.param("sm.random", None, marks=LONG),
    pytest.param("apply.twice_after_restart", "wrong-response", marks=LONG),
    pytest.param("reply.index_only", None, marks=LONG),
    pytest.param("reply.lost_as_fail", None, marks=LONG),
]
"""Mutants, each with a stored trial in which it reaches a client."""
INVARIANTS = {"quorum.minority": "I16", "vote.cleared_on_stepdown": "I9", "commit.old_term": "I7"}
"""Mutants, and an invariant that they violate."""
MAX_OPERATIONS = 12


def clients_met(verdict: dict[str, Any]) -> list[dict[str, Any]]:
    return [anomaly for anomaly in verdict["anomalies"] if anomaly["operations"]]


@pytest.mark.slow
@pytest.mark.parametrize(("bug", "case"), CLIENTS)
def test_a_bug_that_reaches_a_client_is_told_with_few_operations_and_the_right_nodes(
    bug: str, case: str | None, tmp_path: Path
) -> None:
    outcome = stored_run(bug, case)
    verdict = keep(outcome, tmp_path)
    found = clients_met(verdict)
    assert found, [anomaly["name"] for anomaly in verdict["anomalies"]]
    history = {(op.process, op.call_ns): op for op in outcome.history}
    for anomaly in found:
        operations = anomaly["operations"]
        assert 0 < len(operations) <= MAX_OPERATIONS, (anomaly["name"], len(operations))
        told = " ".join(anomaly["because"])
        served: set[str] = set()
        for shown in operations:
            op = history[shown["process"], shown["call_ns"]]
            assert (op.f, op.outcome, op.node) == (shown["f"], shown["outcome"], shown["node"])
            served |= {str(op.meta.get("served_by")), str(op.node)}
        times = {f"{ns / 1e9:.3f}" for op in outcome.history for ns in (op.call_ns, op.return_ns) if ns is not None}
        events = {f"{event.mono / 1e9:.3f}" for event in outcome.recorded}
        for who, term, index in re.findall(r"served by (n\d) in term (\d+) at log index (\d+)", told):
            assert who in served
            told_so = [op.meta for op in outcome.history if op.meta.get("log_index") == int(index)]
            assert any((meta.get("served_by"), meta.get("term")) == (who, int(term)) for meta in told_so)
        for moment in re.findall(r"(\d+\.\d{3}) s\b", told):
            assert moment in times | events, (anomaly["name"], moment)
        first = min(shown["call_ns"] for shown in operations)
        assert any(f"{shown['call_ns'] / 1e9:.3f}" in told or f"{(shown['return_ns'] or 0) / 1e9:.3f}" in told
                   for shown in operations), first  # fmt: skip
    page = render(tmp_path)
    assert page.index('id="anomaly-1"') < page.index('id="timeline"')
    assert "could not be drawn" not in page
    assert "no messages drawn" not in page


def test_a_deposed_leaders_read_names_the_deposed_leader(tmp_path: Path) -> None:
    played = play(SCENARIOS["reads_on_both_sides"], ["read.leader_local"])
    sim = played.simulations[0]
    stale = next(one for one in keep_simulation(sim, tmp_path)["anomalies"] if one["name"] == "stale-read")
    read = max((one for one in stale["operations"] if one["f"] == "get"), key=lambda one: one["call_ns"])
    events = sim.recorded
    server = read["node"]
    terms = {event.state.term: event.node for event in events if event.ev == "become_leader"}
    newest = max(event.state.term for event in events if event.ev == "become_leader" and event.mono < read["call_ns"])
    assert terms[newest] != server, "somebody else led when it was answered"
    assert server in terms.values()
    told = " ".join(stale["because"])
    assert f"on {server} read 1" in told
    assert re.search(rf"on {terms[newest]} (?:wrote|changed|called)", told)
    assert len(stale["operations"]) <= MAX_OPERATIONS


@pytest.mark.slow
@pytest.mark.parametrize("bug", INVARIANTS)
def test_a_violated_invariant_is_shown_with_its_events_its_node_and_its_source(bug: str, tmp_path: Path) -> None:
    rule = INVARIANTS[bug]
    outcome = stored_run(bug)
    verdict = keep(outcome, tmp_path)
    broken = [anomaly for anomaly in verdict["anomalies"] if anomaly["details"].get("invariant") == rule]
    assert broken, [anomaly["name"] for anomaly in verdict["anomalies"]]
    recorded = {(event.node, event.inc, event.lc): event for event in outcome.recorded}
    for anomaly in broken:
        assert anomaly["events"]
        for event in anomaly["events"]:
            seen = recorded[event["node"], event["inc"], event["lc"]]
            assert (seen.ev, seen.mono) == (event["ev"], event["mono"])
        assert anomaly["details"]["node"] == anomaly["events"][-1]["node"]
        assert anomaly["details"]["node"] in anomaly["because"][0]
    page = render(tmp_path)
    assert f"Violated invariant {rule}" in page
    assert 'class="dot' in page
    assert 'class="row wrong"' in page


@pytest.mark.slow
def test_the_clean_system_has_nothing_to_tell(tmp_path: Path) -> None:
    verdict = keep(stored_run("clean"), tmp_path)
    assert verdict["anomalies"] == []
    assert verdict["valid"] is not False
    assert "What is wrong" not in render(tmp_path)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.browser
def test_pointing_at_an_operation_shows_the_longest_order_that_holds_it(
    tmp_path: Path, open_page: Callable[..., Any]
) -> None:
    keep(stored_run("read.follower_local", "stale-register"), tmp_path)
    page = open_page(write_html(tmp_path), 1440, 1400)
    page.evaluate("document.querySelectorAll('#proof, .order').forEach((fold) => { fold.open = true; })")
    article = page.locator("#proof")
    chain = article.locator(".chain li")
    before = chain.all_inner_texts()
    assert before[0].startswith("initial value")
    assert "cannot follow" in before[-1]
    assert article.locator(".point").count() >= 2
    assert article.locator(".through polyline").count() >= 1
    for number in range(article.locator(".track").count()):
        article.locator(".track").nth(number).hover()
        held = page.evaluate("n => capsize.orders(0).line_of[n]", number)
        if held >= 0:
            assert chain.count() == page.evaluate("n => 1 + capsize.orders(0).lines[n].flat().length", held)
    page.locator("h1").hover()
    assert chain.all_inner_texts() == before
    link = article.locator(".who a.jump").first
    link.focus()
    assert chain.count() >= 2
    assert not page.locator("svg.messages").first.is_visible()
    page.locator("details.talk summary").first.focus()
    page.keyboard.press("Enter")
    assert page.locator("svg.messages").first.is_visible()


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.browser
def test_a_violated_invariant_is_found_on_the_timeline(tmp_path: Path, open_page: Callable[..., Any]) -> None:
    keep(stored_run("vote.cleared_on_stepdown"), tmp_path)
    verdict = json.loads((tmp_path / "verdict.json").read_text())
    place = next(k for k, one in enumerate(verdict["anomalies"]) if not one["operations"])
    page = open_page(write_html(tmp_path), 1440, 1200)
    page.locator("#fit").click()
    page.click("#proof > summary")
    page.locator("[data-show]").nth(place).click()
    at = page.evaluate("n => capsize.moments(n)[0][0]", place)
    assert page.evaluate("t => capsize.view.t0 < t && t < capsize.view.t1", at)
    times = page.evaluate("n => capsize.moments(n).map(([at]) => at)", place)
    assert page.evaluate("capsize.view.t1 - capsize.view.t0") == pytest.approx(max(times) - min(times) + 300_000)
    anomaly = verdict["anomalies"][place]
    name, _, moments = page.locator("#said").inner_text().partition(": ")
    assert name == anomaly["name"]
    assert re.findall(r"(n\d) at ", moments) == [event["node"] for event in anomaly["events"]]


@pytest.mark.slow
def test_a_witness_is_impossible_by_itself_and_a_near_miss_is_not(tmp_path: Path) -> None:
    """Of the smallest witness of a stale read every single operation is needed."""
    from capsize.checker.linearizability.outcome import Illegal
    from capsize.checker.linearizability.wgl import decide_wgl
    from capsize.checker.models import MODELS
    from capsize.history.columns import History
    from capsize.history.verdict import Verdict

    def impossible(operations: list[Any]) -> bool:
        return isinstance(decide_wgl(History.of(operations), MODELS["kv"](), Budget()), Illegal)

    def replaced(anomaly: Anomaly) -> bool:
        return anomaly.name == "stale-read" and {op.f for op in anomaly.operations} <= {"read", "write", "cas"}

    verdict = Verdict.from_json(keep(stored_run("read.follower_local", "stale-register"), tmp_path))
    stale = next(filter(replaced, verdict.anomalies))
    assert impossible(list(stale.operations))
    last = max(stale.operations, key=lambda op: op.call)
    assert last.f == "read", "who read is the last of them"
    assert not impossible([op for op in stale.operations if op is not last])
