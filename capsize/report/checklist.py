"""The checklist of a verdict: the result of each scenario, the failures by kind, and what to run next."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from capsize.analysis.scenario_results import (
    FIGURE,
    Outcome,
    ScenarioResult,
    Unplayed,
    combine,
    describe_lack,
    results_of,
)
from capsize.config import RunConfig, SchedulePattern
from capsize.errors import CapsizeError
from capsize.history.json_object import JsonObject
from capsize.history.store import REPORT
from capsize.history.verdict import Verdict
from capsize.text.formatting import count, terminal_line, visible
from capsize.text.joining import joined
from capsize.text.paths import relative
from capsize.text.wrapping import wrapped

MAX_REASON = 200
MAX_COLUMN = 28
"""A longer name does not widen the column of names."""
OUTSIDE = "(no scenario)"
WORDS = {
    Outcome.PASSED: "passed",
    Outcome.FAILED: "failed",
    Outcome.UNKNOWN: "unknown",
    Outcome.WITHOUT_EVIDENCE: "played",
    Outcome.MISSED: "missed",
}
IGNORED = "ignored"
PASSES_ALONE = "it passed alone, so the failure may need another scenario or fault of its cluster"
NO_CONFIRMATION = "a pass of the next command is one sample, and not yet a confirmed fix"


@dataclass(frozen=True, slots=True)
class Row:
    """One line of the checklist. `folder` names the run of its cluster, if the run took several."""

    word: str
    name: str
    remark: str
    result: ScenarioResult
    folder: str | None


def _figures(verdict: Verdict) -> JsonObject:
    return JsonObject.of(verdict.figures.get(FIGURE))


def _clusters(verdict: Verdict) -> dict[int | None, JsonObject]:
    return {cluster.whole("number"): cluster for cluster in _figures(verdict).children("clusters")}


def has_played(verdict: Verdict) -> bool:
    """Return whether the run has played a scenario, or had one in its schedule."""
    return any(_figures(verdict).get(key) for key in ("reached", "not_reached", "left"))


def scenarios_played(verdict: Verdict) -> list[str]:
    """Return the scenarios that the run began, whether or not they reached their state."""
    return [*_figures(verdict).texts("reached"), *_figures(verdict).child("not_reached")]


def scenarios_left(verdict: Verdict) -> list[str]:
    """Return the scenarios for which the run had no time."""
    return _figures(verdict).texts("left")


def checklist(verdicts: Sequence[Verdict], *, is_ignored: bool = False) -> list[Row]:
    """Return a row for each scenario. Of several runs, one that has reached a scenario is enough.

    `is_ignored` says that `--ignore` covers the failures of a run with only one cluster.
    """
    clusters = _clusters(verdicts[0]) if len(verdicts) == 1 else {}
    rows: list[Row] = []
    for result in combine(result for verdict in verdicts for result in results_of(verdict)):
        cluster = clusters.get(result.cluster, JsonObject())
        passes = result.outcome == Outcome.FAILED and cluster.get("is_ignored", is_ignored) is True
        name = OUTSIDE if result.name is None else visible(result.name, MAX_REASON)
        word = IGNORED if passes else WORDS[result.outcome]
        rows.append(Row(word, name, _remark(result), result, cluster.text("folder") or None))
    return rows


def _remark(result: ScenarioResult) -> str:
    parts = [describe_lack(result.lacks)] if result.outcome == Outcome.WITHOUT_EVIDENCE else []
    if result.outcome == Outcome.FAILED:
        parts += [_failure_name(result), *([PASSES_ALONE] if result.passes_alone else [])]
    elif result.reason is not None:
        parts.append(result.reason)
    if result.crash_points:
        parts.append(f"crashed at {len(result.crashed_at)} of {count(len(result.crash_points), 'crash point')}")
    return "; ".join(visible(part, MAX_REASON) for part in parts)


def _failure_name(result: ScenarioResult) -> str:
    return f"{result.anomaly}{'' if result.known_bug is None else f' (the known bug {result.known_bug})'}"


def totals(rows: Sequence[Row]) -> str:
    """Return how many scenarios have each result: "18 scenarios: 2 failed, 15 passed, 1 missed"."""
    first_words = {row.result.name: row.word for row in reversed(rows) if row.result.name is not None}
    counts = Counter(first_words.values())
    words = {"failed": "", IGNORED: "", "unknown": "", "passed": "", "played": " without evidence", "missed": ""}
    parts = [f"{counts[word]} {word}{more}" for word, more in words.items() if counts[word]]
    outside = len({row.remark for row in rows if row.result.name is None})
    more = f"; {count(outside, 'failure')} outside them" if outside else ""
    return f"{count(counts.total(), 'scenario')}: {', '.join(parts)}{more}"


def failure_groups(rows: Sequence[Row]) -> dict[str, list[Row]]:
    """Return the rows of the failures by their kind, in the order in which they were found."""
    groups: dict[str, list[Row]] = {}
    for row in sorted(rows, key=lambda row: row.result.cluster):
        if row.result.outcome == Outcome.FAILED:
            kind = visible(_failure_name(row.result), MAX_REASON)
            groups.setdefault(f"{kind}, ignored" if row.word == IGNORED else kind, []).append(row)
    return groups


def checklist_notes(verdict: Verdict) -> list[tuple[str, str]]:
    """Return labels and texts: which nodes were asked at the end, which clusters are unknown, why the run ended."""
    figures = _figures(verdict)
    notes = (
        [("nodes", text)] if verdict.valid is not False and (text := _every_node(figures.child("every_node"))) else []
    )
    own = {reason for finding in verdict.axes.values() for reason in finding.because if verdict.valid is not False}
    for number, cluster in _clusters(verdict).items():
        if (reason := cluster.text("reason")) and reason not in own:
            notes.append(("note", visible(f"cluster {number} ({cluster.text('folder')}) is unknown: {reason}", 600)))
    if (unfinished := figures.text("unfinished")) and unfinished not in own:
        notes.append(("ended", visible(unfinished, 600)))
    return notes


def checklist_lines(*verdicts: Verdict, is_ignored: bool = False) -> list[str]:
    """Return the checklist for the terminal. Scenarios that were not played, for the same reason, give it once."""
    rows = checklist(verdicts, is_ignored=is_ignored)
    width = max((len(row.name) for row in rows if len(row.name) <= MAX_COLUMN), default=0)
    lines: list[str] = []
    if all(row.result.unplayed == Unplayed.IMPOSSIBLE for row in rows):  # they are beside the point of such a run
        for remark in dict.fromkeys(row.remark for row in rows):
            lines += wrapped("  missed  ", f"{', '.join(row.name for row in rows if row.remark == remark)}: {remark}")
        rows = []
    for before, row in zip([None, *rows], rows, strict=False):
        if before is not None and (before.word, before.name, before.remark) == (row.word, row.name, row.remark):
            continue  # a failure outside the scenarios, on several clusters
        is_repeated = before is not None and row.result.unplayed == Unplayed.IMPOSSIBLE and before.remark == row.remark
        label = f"  {row.word:<8}{row.name:<{width}}  "
        indent = " " * (len("  passed  ") + width + 2)
        lines += wrapped(label, "the same" if is_repeated else row.remark, indent=indent) or [label.rstrip()]
    notes = checklist_notes(verdicts[0]) if len(verdicts) == 1 else []
    return [*lines, *(line for label, text in notes for line in wrapped(f"  {label:<8}", text))]


def failure_group_lines(rows: Sequence[Row], folder: Path) -> list[str]:
    """Return each kind of failure with its scenarios and their reports. `folder` is the run that gives the verdict."""
    lines: list[str] = []
    for kind, failed in failure_groups(rows).items():
        by_report: dict[Path, list[str]] = {}
        for row in failed:
            by_report.setdefault(folder.parent / (row.folder or folder.name) / REPORT, []).append(row.name)
        lines += wrapped("  failure ", kind)
        for report, names in by_report.items():
            lines += wrapped(f"            {relative(report)}  ", ", ".join(names), indent=" " * 14)
    return list(map(terminal_line, lines))


def retest_commands(verdict: Verdict, run: Mapping[str, Any]) -> list[str]:
    """Return the commands that play only the failed scenarios: one for each set of options with which some failed.

    `run` is the content of run.json. There is none if the run was no more than that, or if no scenario failed.
    """
    facts, clusters = JsonObject.of(run), _clusters(verdict)
    if "cluster" not in facts:
        return []
    try:
        config = RunConfig.from_json(facts.child("config"))
    except CapsizeError:
        return []
    by_options: dict[tuple[tuple[str, str], ...], list[str]] = {}
    for row in checklist([verdict]):
        if row.word == WORDS[Outcome.FAILED] and row.result.name is not None:
            options = (
                clusters[row.result.cluster].child("options") if row.result.cluster in clusters else config.options
            )
            by_options.setdefault(tuple(sorted((key, str(value)) for key, value in options.items())), []).append(
                row.result.name
            )
    return [only_scenarios(replace(config, options=dict(each)), names).command() for each, names in by_options.items()]


def only_scenarios(config: RunConfig, names: Sequence[str]) -> RunConfig:
    """Return the config that plays each of these scenarios once, and nothing else."""
    only = replace(config, faults=tuple(dict.fromkeys(names)), schedule="", then={}, pattern=SchedulePattern())
    return without_time_limit(only)


def without_time_limit(config: RunConfig) -> RunConfig:
    """Return the config as if it had no --time-limit."""
    given = tuple(name for name in config.given if name != "time_limit_s")
    return replace(config, time_limit_s=RunConfig(seed=0).time_limit_s, given=given)


def _every_node(seen: JsonObject) -> str | None:
    if not seen:
        return None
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
