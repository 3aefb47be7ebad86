"""From the results of a run's tests to its record and its verdict."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from pathlib import Path

from capsize.analysis.scenario_results import FIGURE, Outcome, ScenarioResult, Unplayed, combine, figure_of
from capsize.config import RunConfig
from capsize.history.cluster.conditions import NO_EFFECT
from capsize.history.json_object import JsonObject
from capsize.history.suite_record import Result, ResultRow, SuiteRecord
from capsize.history.verdict import Axis, Finding, Verdict, most_severe, most_severe_code
from capsize.nemesis.rules import rules_of
from capsize.report.checked import checked
from capsize.report.opening import opening_of
from capsize.report.stored_run import StoredRun
from capsize.report.suite_text import notes_of
from capsize.report.text import operations_of
from capsize.run.library import PREFIX
from capsize.run.next_step import next_step
from capsize.run.result import TestResult
from capsize.run.supply import Entry, Suite, are_too_many_missed
from capsize.run.test import RANDOM
from capsize.test.plan.setup import LastCheck
from capsize.test.runner import Finished

CHECKER = "suite"
MAX_CACHED = 10_000
PASSES = (Result.PASSED, Result.IGNORED)


@dataclass(frozen=True, slots=True)
class FinishedRun:
    """A run that has ended. `verdict` is the deciding test's, with the doubts and scenarios of all tests."""

    config: RunConfig
    record: SuiteRecord
    entries: Sequence[Entry]
    decides: Finished
    verdict: Verdict
    is_single: bool
    page: Path | None = None

    @property
    def folder(self) -> Path:
        """The folder of the test that gives the verdict."""
        return self.decides.folder

    @property
    def report(self) -> Path | None:
        """The report of the test that gives the verdict."""
        return self.decides.report

    @property
    def tests(self) -> list[Finished]:
        """The tests that have a folder."""
        return [entry.played.finished for entry in self.entries if entry.played.finished is not None]

    @property
    def exit_code(self) -> int:
        """The exit code of the command."""
        assert self.record.exit_code is not None
        return self.record.exit_code

    @property
    def ignored(self) -> list[str]:
        """The names of --ignore that matched an anomaly of a test."""
        ignored = (entry.played.ignored for entry in self.entries)
        return list(dict.fromkeys(name for each in ignored if each is not None for name in each.names))


def deciding_entry(suite: Suite) -> Entry | None:
    """Return the first test that failed, or else is unknown or ignored; else the one with the most operations."""

    def rank(entry: Entry) -> tuple[int, bool, int]:
        played = entry.played
        assert played.finished is not None
        if played.exit_code or played.result == Result.IGNORED:
            return {1: 0, 2: 1, 0: 2}[played.exit_code], False, 0
        return 3, played.finished.verdict.valid is not True, -operations_of(played.finished.verdict)

    ended = (suite.entries[name] for name in suite.order)
    return min((entry for entry in ended if entry.played.finished is not None), key=rank, default=None)


def record_so_far(suite: Suite) -> SuiteRecord:
    """Return the record of a run that may still go on."""
    deciding = deciding_entry(suite)
    rows = tuple(row_of(entry, suite) for entry in suite.entries.values())
    folder = None if deciding is None else row_of(deciding, suite).folder
    return replace(suite.record, tests=rows, seconds=round(suite.seconds, 1), folder=folder)


def row_of(entry: Entry, suite: Suite) -> ResultRow:
    """Return the row of a test in the record."""
    test, played, finished = entry.test, entry.played, entry.played.finished
    rule = next(iter(rules_of(test.scenario or "")), None)
    others = dict(_other_tries(entry))
    row = ResultRow(
        test.name,
        played.result,
        played.reason,
        round(sum(each.played.seconds for each in entry.tries), 1),
        len(entry.tries),
        None if finished is None else "/".join(finished.folder.parts[-2:]),
        0 if finished is None else operations_of(finished.verdict),
        played.anomaly,
        played.known_bug,
        None if rule is None else rule.says,
        test.config.seed,
        (test.setup.repeat or suite.command(test.config)) if entry.tries else None,
        tuple(
            ": ".join(filter(None, [f"try {number} {other.result}", other.anomaly, other.reason]))
            for number, other in others.items()
        ),
        sum(other.result == Result.MISSED for other in others.values()),
        dict(played.skipped_conditions),
    )
    if finished is None:
        return row
    if test.config.conditions:
        row = replace(row, conditions=_conditions_of(finished.folder.absolute()))
    if played.anomaly is None:
        return row
    opening = _opening_of(finished.folder.absolute())
    effect = None if opening.anomaly == played.anomaly.removeprefix(PREFIX) else opening.anomaly
    return replace(row, reason=opening.sentence, rule=opening.rule, effect=effect, circumstances=opening.circumstances)


# The record is made again after each test, and the folder of a test that has ended no longer changes.
_opening_of = lru_cache(maxsize=MAX_CACHED)(opening_of)


@lru_cache(maxsize=MAX_CACHED)
def _conditions_of(folder: Path) -> str | None:
    return StoredRun.read(folder).conditions


def _other_tries(entry: Entry) -> Iterator[tuple[int, TestResult]]:
    """Yield the number and the result of each try that does not count."""
    for number, ended in enumerate(entry.tries, start=1):
        played = ended.played
        is_counted = played is entry.played or (
            played.finished is not None and played.finished is entry.played.finished
        )
        if not is_counted:
            yield number, played


def final_record(suite: Suite) -> SuiteRecord:
    """Return the record of a run that is over."""
    entries, because = list(suite.entries.values()), _doubts(suite)
    codes = [entry.played.exit_code for entry in entries] + [2 for _ in because]
    code = most_severe_code(codes) if suite.error is None else suite.error.exit_code
    ended = [(entry.test, entry.played.finished.verdict) for entry in entries if entry.played.finished is not None]
    verdicts = [verdict for _, verdict in ended]
    timed = [verdict for test, verdict in ended if LastCheck.DEADLINES in test.setup.last_checks]
    notes = notes_of(verdicts, timed)
    if suite.stand_in is not None and suite.stand_in.name in suite.entries:
        notes = (f"no test of shard {suite.selection.shard} applies, so it played {suite.stand_in.name}", *notes)
    record = replace(record_so_far(suite), exit_code=code, because=because, notes=notes)
    return replace(record, checked=checked(*verdicts) if record.valid is True else "", next=next_step(suite, record))


def _doubts(suite: Suite) -> tuple[str, ...]:
    """Return why the run proves too little, although no test may be unknown."""
    if suite.error is not None:
        return (str(suite.error),)
    results = [entry.played.result for entry in suite.counted]
    missed, tried = results.count(Result.MISSED), sum(each not in (Result.SKIPPED, Result.LEFT) for each in results)
    if suite.ended_by is not None and Result.LEFT in results:
        return (f"{results.count(Result.LEFT)} of {len(results)} tests had no turn: {suite.ended_by}",)
    if any(entry.played.exit_code for entry in suite.entries.values()):
        return ()
    passes = PASSES if suite.stand_in is None else (*PASSES, Result.PLAYED)  # a shard may have only such tests
    if not any(result in passes for result in results):
        return ("no test passed",)
    if are_too_many_missed(missed, tried):
        return (f"{missed} of the {tried} tests that apply were missed",)
    return tuple(_unmet_wishes(suite))


def _unmet_wishes(suite: Suite) -> Iterator[str]:
    """Yield what the user has asked for, and what did not happen."""
    selection = suite.selection
    for name, tests in suite.named.items():
        played = [suite.entries[test].played for test in tests]
        # A cluster may show that the server has no such state. Other skips are for the user to remove.
        if all(each.result == Result.MISSED or each.finished is None for each in played):
            yield f"{name} was asked for, but {played[0].result}: {played[0].reason}"
    for name in suite.config.condition_names:
        having = [each.played for each in suite.entries.values() if name in each.test.config.condition_names]
        if not any(each.result in (*PASSES, Result.PLAYED) and name not in each.skipped_conditions for each in having):
            reason = next(filter(None, (each.skipped_conditions.get(name, each.reason) for each in having)), NO_EFFECT)
            yield f"the condition {name} was asked for, but no test had it: {reason}"
    if selection.still_failed:
        names = ", ".join(selection.still_failed)
        yield f"{names} failed with other settings or another seed; run --last-failed again"
    if suite.for_s is not None and suite.seconds < suite.for_s:
        why = suite.ended_by or "no further test applies"
        yield f"only {suite.seconds:.0f} of the {suite.for_s:.0f} s of --for were tested: {why}"
    is_due = RANDOM in suite.entries or not (selection.failed or selection.shard)
    if suite.config.then and is_due and not any(map(_has_upgraded, suite.entries.values())):
        advice = f"; add -k {RANDOM}" if selection.patterns and RANDOM not in suite.entries else ""
        yield f"--then was given, but no test upgraded a node{advice}"


def _has_upgraded(entry: Entry) -> bool:
    figures = JsonObject.of(entry.played.finished and entry.played.finished.verdict.figures)
    return any(change.get("landed") for change in figures.child("upgrade").children("changes"))


def conclude(suite: Suite, record: SuiteRecord, decides: Finished) -> FinishedRun:
    """Return the run with its verdict."""
    verdict, entries = decides.verdict, list(suite.entries.values())
    others = [entry for entry in entries if entry.played.finished is None or entry.played.exit_code == 2]
    doubts = [*record.because]
    if not suite.is_single:
        doubts += [f"{entry.test.name}: {entry.played.reason}" for entry in others if entry.played.exit_code]
        figure = figure_of(combine(filter(None, map(_scenario_of, entries))))
        if every_node := next(filter(None, map(_every_node, entries)), None):
            figure["every_node"] = every_node
        verdict = replace(verdict, figures={**verdict.figures, FIGURE: figure})
    if record.valid == "unknown" and verdict.valid is False:  # a stall that was not confirmed
        verdict = Verdict(verdict.checker, {}, figures=verdict.figures)
        doubts = doubts or [str(entry.played.reason) for entry in others]
    if doubts:
        coverage = verdict.axes.get(Axis.COVERAGE, Finding(True))
        checkers = {**coverage.checkers, **dict.fromkeys(doubts, CHECKER)}
        doubt = Finding(most_severe([coverage.valid, "unknown"]), (*coverage.because, *doubts), checkers)
        verdict = replace(verdict, axes={**verdict.axes, Axis.COVERAGE: doubt})
    return FinishedRun(suite.config, record, entries, decides, verdict, suite.is_single)


def _every_node(entry: Entry) -> object:
    finished = entry.played.finished
    return None if finished is None else finished.verdict.figures.get(FIGURE, {}).get("every_node")


def _scenario_of(entry: Entry) -> ScenarioResult | None:
    """Return a test's line in the figure `scenarios`. Of the tests that are no scenario, only failures have one."""
    name, played = entry.test.scenario, entry.played
    result = played.scenario or ScenarioResult(name, Outcome.MISSED, played.reason)
    if played.anomaly is not None:
        failure = replace(result, outcome=Outcome.FAILED, reason=played.reason, unplayed=None)
        return replace(failure, anomaly=played.anomaly, known_bug=played.known_bug)
    if name is None:
        return None
    if played.result == Result.UNKNOWN:
        return replace(result, outcome=Outcome.UNKNOWN, reason=played.reason)
    unplayed = {Result.SKIPPED: Unplayed.IMPOSSIBLE, Result.LEFT: Unplayed.NO_TIME}.get(played.result)
    return result if unplayed is None else replace(result, unplayed=unplayed)
