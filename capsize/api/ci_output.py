"""Output for continuous integration: JUnit XML, and a summary on the page of a GitHub job.

If a file cannot be written, the listener gets a warning; the verdict and the exit code stay.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from capsize.errors import CapsizeError
from capsize.history.output_files import Output, append
from capsize.text.progress_lines import warning

if TYPE_CHECKING:
    from capsize.api.listener import Listener
    from capsize.config import RunConfig
    from capsize.report.ci_result import Result
    from capsize.run.runner import Finished

STEP_SUMMARY = "GITHUB_STEP_SUMMARY"


def wanted(junit: Path | None, summary: Path | None) -> bool:
    """Return whether `deliver` would write a file."""
    return junit is not None or summary is not None or bool(os.environ.get(STEP_SUMMARY))


def refuse_foreign(junit: Path | None, summary: Path | None) -> None:
    """Raise UsageError if `deliver` would have to replace a file that capsize did not write."""
    Output.JUNIT.refuse_foreign(junit, "--junit")
    if summary is not None and not _is_step_summary(summary):
        Output.SUMMARY.refuse_foreign(summary, "--summary")


def deliver(
    results: Sequence[Result],
    listener: Listener,
    *,
    title: str,
    repeat: str,
    junit: Path | None = None,
    summary: Path | None = None,
    note: str = "",
) -> None:
    """Write the files that the user asked for, and for a command in a GitHub job its summary, ending in `note`."""
    step = os.environ.get(STEP_SUMMARY, "") if listener.is_command else ""
    if junit is not None:
        from capsize.report.junit import junit_xml

        _write(listener, Output.JUNIT.write, junit, junit_xml(results, name=title), "--junit")
    if summary is not None or step:
        from capsize.report.github_summary import markdown

        text = markdown(results, title=title, repeat=repeat, note=note)
        if summary is not None:
            _write(listener, append if _is_step_summary(summary) else Output.SUMMARY.write, summary, text, "--summary")
        if step and (summary is None or not _is_step_summary(summary)):
            _write(listener, append, Path(step), text, STEP_SUMMARY)


def of_run(
    config: RunConfig, finished: Finished | None, seconds: float, error: object = "", *, ignore: Sequence[str] = ()
) -> Result:
    """Return the result of a run; without `finished`, the `error` that kept it from running."""
    from capsize.report.ci_result import Result
    from capsize.report.text import landed_counts, operations_of

    faults = finished.faults if finished is not None and finished.faults else config.faults
    name = f"{config.workload} under {', '.join(faults) or 'no faults'}, seed {config.seed}"
    facts = [("system", config.system)]
    result = Result(f"{config.system}.{config.workload}", name, seconds=seconds, repeat=config.command(), facts=facts)
    if finished is None:
        return replace(result, error=f"could not run: {error}")
    landed = landed_counts(finished.verdict) or "no faults"
    return replace(
        result,
        verdict=finished.verdict,
        folder=str(finished.folder),
        report=str(finished.report or ""),
        facts=[*facts, ("operations", f"{operations_of(finished.verdict):,}"), ("faults landed", landed)],
        ignored=finished.ignored(ignore).passes,
        scenarios=_of_scenarios(finished, result.suite, ignore),
    )


def _of_scenarios(finished: Finished, suite: str, ignore: Sequence[str]) -> list[Result]:
    """Return the result of each scenario, and of each failure that belongs to none."""
    from capsize.analysis.scenario_results import Outcome
    from capsize.history.verdict import Axis, Finding, Verdict
    from capsize.report.checklist import IGNORED, checklist, only_scenarios
    from capsize.report.ci_result import Result

    ignored, results = finished.ignored(ignore), list[Result]()
    clusters = {cluster.folder.name: cluster for cluster in finished.clusters}
    for row in checklist([finished.verdict], is_ignored=bool(ignored.names) and not ignored.left):
        cluster, scenario = clusters.get(row.folder or "", finished), row.result
        config = cluster.config if scenario.name is None else only_scenarios(cluster.config, [scenario.name])
        result = Result(f"{suite}.scenarios", row.name, seconds=scenario.seconds, repeat=config.command())
        result = replace(result, folder=str(cluster.folder), report=str(cluster.report or ""))
        if scenario.outcome == Outcome.FAILED:
            problem = f"{scenario.anomaly}: {scenario.reason}"
            result = replace(result, verdict=cluster.verdict, problem=problem, anomaly=scenario.anomaly)
        elif scenario.outcome == Outcome.UNKNOWN:
            result = replace(result, verdict=Verdict("run", {Axis.COVERAGE: Finding("unknown", (row.remark,))}))
        elif scenario.outcome == Outcome.PASSED:
            result = replace(result, verdict=Verdict("run", {Axis.SAFETY: Finding(True)}))
        else:
            result = replace(
                result, skipped=f"{row.word}{':' if scenario.outcome == Outcome.MISSED else ''} {row.remark}"
            )
        results.append(replace(result, ignored=row.word == IGNORED))
    return results


def _is_step_summary(path: Path) -> bool:
    """Return whether `path` is the summary of a GitHub step, to which other commands add, too."""
    return os.path.realpath(path) == os.path.realpath(os.environ.get(STEP_SUMMARY, ""))


def _write(listener: Listener, write: Callable[[Path, str, str], None], path: Path, text: str, flag: str) -> None:
    try:
        write(path, text, flag)
    except CapsizeError as error:
        listener.log(warning(str(error)))
