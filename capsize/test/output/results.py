"""Checks a finished test, and writes its verdict, issue and report. The test's folder suffices for that."""

import logging
from collections.abc import Callable
from pathlib import Path

from capsize.analysis.analyze import check_stored_run, import_checkers, write_verdict
from capsize.checker.liveness.stall import STALLS
from capsize.errors import in_words
from capsize.history import store
from capsize.history.verdict import Axis, Verdict
from capsize.text.progress_lines import warning
from capsize.trace.packed import pack_trace
from capsize.trace.reader import trace_files
from capsize.workloads import Workload

logger = logging.getLogger(__name__)


def preload() -> None:
    """Import the checkers and the report, and compile the page's template. A test calls this while it has time."""
    import_checkers()
    from capsize.report.html.page import template

    template()


def proves_stall(folder: Path, workload: Workload) -> bool:
    """Return whether the finished history proves a stall. The check reads no file of the nodes, which may still run."""
    from capsize.analysis.checkers import CHECKERS
    from capsize.analysis.evidence import Evidence

    try:
        evidence = Evidence(folder, store.read_json(folder / store.RUN), workload)
        verdicts = [
            verdict for name in ("health", "progress", "replicas") for verdict in CHECKERS[name].check(evidence)
        ]
    except Exception:  # the check of the whole test reports it
        logger.exception("the early check for stalls failed")
        return False
    if any(anomaly.name in STALLS for verdict in verdicts for anomaly in verdict.anomalies):
        return True
    return any(verdict.axes[Axis.LIVENESS].valid is False for verdict in verdicts if Axis.LIVENESS in verdict.axes)


def check_run(
    folder: Path,
    workload: Workload,
    log: Callable[[str], object],
    on_verdict: Callable[[Verdict], object],
) -> Verdict:
    """Check the test and write verdict.json: first without explanations, because explaining may fail.

    `on_verdict` gets that first verdict.
    """

    def write_unexplained(verdict: Verdict) -> None:
        write_verdict(folder, verdict)
        if verdict.valid is False:
            log("verdict   INVALID; looking for the smallest explanation")
        on_verdict(verdict)

    logger.info("checking")
    verdict = check_stored_run(folder, workload=workload, on_verdict=write_unexplained)
    write_verdict(folder, verdict)
    logger.info("checked: %s", verdict.valid)
    if verdict.valid is True:
        _pack_traces(folder)
    return verdict


def _pack_traces(folder: Path) -> None:
    """Pack the traces of a passed test, unless it is the only test of its run."""
    run = store.read_json(folder / store.RUN)
    for paths in trace_files(folder, run, run.get("nodes", ())).values() if run.get("test") else ():
        for path in paths:
            try:
                pack_trace(path)
            except OSError as error:  # the verdict stands
                logger.warning("%s was not packed: %s", path, error)


def write_reports(folder: Path, log: Callable[[str], object]) -> Path | None:
    """Write issue.md and the page, and return the page's path. A failure is only a warning: the verdict stands."""
    page = None
    try:
        from capsize.report.html.page import write_html
        from capsize.report.issue import write_issue

        try:
            write_issue(folder)  # first, because the page offers its text
        finally:
            page = write_html(folder)
    except Exception as error:
        logger.exception("the report was not written")
        log(warning(f"{store.REPORT} was not written: {in_words(error)}"))
    return page
