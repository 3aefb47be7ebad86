"""A run and its tests as cases for JUnit and CI summaries. Their names are unique, and the same from run to run."""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from capsize.history import store
from capsize.history.suite_record import Result, ResultRow, SuiteRecord
from capsize.history.verdict import Axis, Finding, Verdict
from capsize.report import ci_result
from capsize.report.suite_text import totals

PASS = Verdict("run", {Axis.SAFETY: Finding(True)})


def case_of_run(
    record: SuiteRecord, verdicts: Mapping[str, Verdict], root: Path, label: str | None = None
) -> ci_result.Result:
    """Return the case of a run, with those of its tests. `verdicts` are by test, and `label` names the run."""
    suite = f"{record.system}.{record.workload}"
    tests = [_case_of_test(row, verdicts.get(row.name), root, suite, label) for row in record.tests]
    facts = [("system", record.system), ("seed", str(record.seed)), ("tests", totals(record))]
    case = ci_result.Result(suite, label or "run", seconds=record.seconds, repeat=record.repeat, facts=facts)
    if record.exit_code not in (0, 1, 2, None):
        return replace(case, error=f"could not run: {'; '.join(record.because)}")
    deciding = next((test for row, test in zip(record.tests, tests, strict=True) if row.folder == record.folder), case)
    case = replace(case, tests=tests, folder=deciding.folder, report=deciding.report)
    if record.valid is False and record.exit_code != 2:
        return replace(case, verdict=deciding.verdict, anomaly=deciding.anomaly, ignored=record.exit_code == 0)
    if record.valid is True:
        return replace(case, verdict=PASS)
    doubts = [f"{row.name}: {row.reason}" for row in record.tests if row.result == Result.UNKNOWN]
    missed = [f"{row.name}: {row.reason}" for row in record.tests if row.result in (Result.MISSED, Result.SKIPPED)]
    return replace(case, verdict=_unknown(*([*record.because, *doubts] or missed)))


def _case_of_test(
    row: ResultRow, verdict: Verdict | None, root: Path, suite: str, label: str | None
) -> ci_result.Result:
    folder = None if row.folder is None else root / row.folder
    case = ci_result.Result(
        suite,
        row.name if label is None else f"{label}: {row.name}",
        seconds=row.seconds,
        repeat=row.repeat or "",
        other_tries=row.other_tries,
        folder=str(folder or ""),
        report=str(folder / store.REPORT) if folder is not None and (folder / store.REPORT).is_file() else "",
    )
    if row.result in (Result.FAILED, Result.IGNORED):
        case = replace(case, verdict=verdict, problem=f"{row.anomaly}: {row.reason}", anomaly=row.anomaly)
        return replace(case, rule=row.rule, ignored=row.result == Result.IGNORED)
    if row.result == Result.UNKNOWN:
        return replace(
            case, verdict=verdict if verdict is not None and verdict.valid == "unknown" else _unknown(row.reason)
        )
    if row.result == Result.PASSED:
        return replace(case, verdict=PASS)
    return replace(case, skipped=": ".join(filter(None, [row.result, row.reason])))


def _unknown(*reasons: str | None) -> Verdict:
    return Verdict("run", {Axis.COVERAGE: Finding("unknown", tuple(filter(None, reasons)))})
