"""Output for continuous integration: JUnit XML, and a summary on the page of a GitHub job.

If a file cannot be written, the listener gets a warning; the verdict and the exit code stay.
"""

import os
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from capsize.api.listener import Listener
from capsize.errors import CapsizeError
from capsize.history.output_files import STREAMS, Output, append
from capsize.text.progress_lines import warning

if TYPE_CHECKING:
    from capsize.report.ci_result import Result

STEP_SUMMARY = "GITHUB_STEP_SUMMARY"
UNFINISHED = "capsize was ended before it had a verdict"


def wanted(junit: Path | None, summary: Path | None) -> bool:
    """Return whether `deliver` would write a file."""
    return junit is not None or summary is not None or bool(os.environ.get(STEP_SUMMARY))


def begin(junit: Path | None, summary: Path | None, command: str) -> None:
    """Turn the files of an earlier command red, so that none stays green if this command never gets to a verdict.

    Raises UsageError if `deliver` would have to replace a file that capsize did not write.
    """
    Output.JUNIT.refuse_foreign(junit, "--junit")
    if summary is not None and not _is_step_summary(summary):
        Output.SUMMARY.refuse_foreign(summary, "--summary")
    junit, summary = (path if path is not None and path.is_file() else None for path in (junit, summary))
    if junit is not None or summary is not None:
        from capsize.report.ci_result import Result

        cases, title = [Result("capsize", "finish", error=UNFINISHED)], f"capsize {command}"
        deliver(cases, Listener(), title=title, repeat="", junit=junit, summary=summary, is_final=False)


def deliver(
    results: Sequence[Result],
    listener: Listener,
    *,
    title: str,
    repeat: str,
    junit: Path | None = None,
    summary: Path | None = None,
    note: str = "",
    is_final: bool = True,
) -> None:
    """Write the files that the user asked for, and for a command in a GitHub job its summary, ending in `note`.

    Unless `is_final`, write only those files that a later call can replace.
    """
    step = os.environ.get(STEP_SUMMARY, "") if listener.is_command and is_final else ""
    if not is_final:
        junit, summary = (path if _is_replaceable(path) else None for path in (junit, summary))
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


def _is_step_summary(path: Path) -> bool:
    """Return whether `path` is the summary of a GitHub step, to which other commands add, too."""
    return os.path.realpath(path) == os.path.realpath(os.environ.get(STEP_SUMMARY, ""))


def _is_replaceable(path: Path | None) -> bool:
    return path is not None and path not in STREAMS and not _is_step_summary(path) and not path.is_fifo()


def _write(listener: Listener, write: Callable[[Path, str, str], None], path: Path, text: str, flag: str) -> None:
    try:
        write(path, text, flag)
    except CapsizeError as error:
        listener.log(warning(str(error)))
