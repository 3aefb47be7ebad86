"""The checklist of one test: the result of each of its scenarios."""

from dataclasses import dataclass

from capsize.analysis.scenario_results import FIGURE, Outcome, ScenarioResult, Unplayed, describe_lack, results_of
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Verdict
from capsize.report.stored_run import StoredRun
from capsize.text.formatting import count, visible
from capsize.text.joining import joined
from capsize.text.wrapping import wrapped

MAX_REASON = 200
OUTSIDE = "(no scenario)"
WORDS = {
    Outcome.PASSED: "passed",
    Outcome.FAILED: "failed",
    Outcome.UNKNOWN: "unknown",
    Outcome.WITHOUT_EVIDENCE: "played",
    Outcome.MISSED: "missed",
}


@dataclass(frozen=True, slots=True)
class Row:
    """One line of the checklist."""

    word: str
    name: str
    remark: str
    result: ScenarioResult


def _figures(verdict: Verdict) -> JsonObject:
    return JsonObject.of(verdict.figures.get(FIGURE))


def has_played(verdict: Verdict) -> bool:
    """Return whether the test has played a scenario, or had one in its schedule."""
    return any(_figures(verdict).get(key) for key in ("reached", "not_reached", "left"))


def scenarios_played(verdict: Verdict) -> list[str]:
    """Return the scenarios that the test began, whether or not they reached their state."""
    return [*_figures(verdict).texts("reached"), *_figures(verdict).child("not_reached")]


def checklist(verdict: Verdict) -> list[Row]:
    """Return a row for each scenario."""
    return [
        Row(
            "skipped" if result.unplayed == Unplayed.IMPOSSIBLE else WORDS[result.outcome],
            OUTSIDE if result.name is None else visible(result.name, MAX_REASON),
            _remark(result),
            result,
        )
        for result in results_of(verdict)
    ]


def unproven_result(run: StoredRun) -> str | None:
    """Return "skipped", "missed" or "played" for a test whose history is valid, but that has not passed."""
    rows = checklist(run.verdict) if run.word == "valid" else []
    if rows and all(row.result.outcome == Outcome.MISSED for row in rows):
        return rows[0].word
    if len(rows) != 1 or run.facts.child("config").text("schedule"):
        return None
    if run.played_conditions and run.conditions is None:  # it has only repeated the test without conditions
        return "skipped"
    return rows[0].word if rows[0].result.outcome == Outcome.WITHOUT_EVIDENCE else None


def _remark(result: ScenarioResult) -> str:
    parts = [describe_lack(result.lacks)] if result.outcome == Outcome.WITHOUT_EVIDENCE else []
    if result.outcome == Outcome.FAILED:
        parts.append(f"{result.anomaly}{'' if result.known_bug is None else f' (the known bug {result.known_bug})'}")
    elif result.reason is not None:
        parts.append(result.reason)
    if result.crash_points:
        parts.append(f"tried {len(result.crashed_at)} of {count(len(result.crash_points), 'crash point')}")
    return "; ".join(visible(part, MAX_REASON) for part in parts)


def checklist_lines(verdict: Verdict) -> list[str]:
    """Return the checklist for the terminal, and which nodes were asked at the end."""
    lines: list[str] = []
    for row in checklist(verdict):
        label = f"  {row.word:<8}{row.name}  "
        lines += wrapped(label, row.remark, indent=" " * 12) or [label.rstrip()]
    return [*lines, *wrapped("  nodes   ", nodes_asked(verdict))]


def nodes_asked(verdict: Verdict) -> str:
    """Return which nodes led and answered at the end of a test that has not failed; "" if it had no such step."""
    seen = _figures(verdict).child("every_node")
    if not seen or verdict.valid is False:
        return ""
    if reason := seen.text("reason"):
        return f"only the last leader was asked at the end: {visible(reason, MAX_REASON)}"
    asked, keys, written = seen.texts("asked"), seen.whole("keys") or 0, seen.whole("written") or 0
    about = f"all {count(written, 'key')}" if keys >= written else f"a sample of {keys:,} of {count(written, 'key')}"
    how = "answered from their own state" if seen.get("is_local") else "each led and answered"
    if group := seen.text("group"):  # the keys of other groups have other leaders
        how = f"each led the group {visible(group, MAX_REASON)}, and answered"
    parts = [f"{joined(asked)} {how if len(asked) > 1 else 'answered'} about {about}"] if asked else []
    parts += [f"not {node}: {visible(str(reason), MAX_REASON)}" for node, reason in seen.child("unasked").items()]
    return "; ".join(parts)
