"""Tells a real run that decided nothing from one that decided wrongly. Only the first may be tried again.

`tests/conftest.py` loads this plugin. It retries a test once, and only if both hold:

- the test is marked `realtime`;
- it ended with `Inconclusive`, which `expect_exit` and `expect_verdict` raise, or with capsize's `AdapterError`.
"""

from __future__ import annotations

import os
from collections.abc import Generator
from pathlib import Path

import pytest
from _pytest.runner import runtestprotocol

from capsize.errors import AdapterError

EXIT_UNKNOWN = 2
EXIT_COULD_NOT_RUN = 255
RETRIED = "retried"
"""The outcome of a first attempt that is followed by a second one."""


class Inconclusive(AssertionError):
    """A run on real nodes ended with UNKNOWN, or did not start."""


def expect_exit(code: int, expected: int, output: object = "") -> None:
    """Assert the exit code of a command that starts real nodes. Pass its stderr in `output`: a crash is not retried."""
    __tracebackhide__ = True
    if code == expected:
        return
    if "Traceback (most recent call last)" not in str(output):
        if code == EXIT_UNKNOWN:
            raise Inconclusive(f"the verdict is UNKNOWN, expected exit code {expected}\n{output}")
        if code == EXIT_COULD_NOT_RUN:
            raise Inconclusive(f"the run did not start, expected exit code {expected}\n{output}")
    raise AssertionError(f"exit code {code}, expected {expected}\n{output}")


def expect_verdict(valid: bool | str, expected: bool, output: object = "") -> None:
    """Assert the verdict on a real run: `valid` is True, False or "unknown", as in verdict.json."""
    __tracebackhide__ = True
    if valid is expected:
        return
    if valid == "unknown":
        raise Inconclusive(f"the verdict is UNKNOWN, expected valid={expected}\n{output}")
    raise AssertionError(f"valid={valid}, expected {expected}\n{output}")


_RETRY_REASON = pytest.StashKey[str]()
_OTHER_FAILURE = pytest.StashKey[bool]()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed:
        error = call.excinfo.value if call.excinfo else None
        if call.when != "teardown" and isinstance(error, Inconclusive | AdapterError):
            item.stash[_RETRY_REASON] = str(error).partition("\n")[0]
        else:
            item.stash[_OTHER_FAILURE] = True
    return report


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item, nextitem: pytest.Item | None) -> bool | None:
    if item.get_closest_marker("realtime") is None:
        return None
    item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
    reports = runtestprotocol(item, nextitem=nextitem, log=False)
    if _RETRY_REASON in item.stash and _OTHER_FAILURE not in item.stash:
        (failure,) = [report for report in reports if report.failed]
        failure.outcome = RETRIED
        failure.retry_reason = item.stash[_RETRY_REASON]
        item.ihook.pytest_runtest_logreport(report=failure)
        if failure.when == "setup":
            _forget_failed_fixtures(item)
        reports = runtestprotocol(item, nextitem=nextitem, log=False)
    for report in reports:
        item.ihook.pytest_runtest_logreport(report=report)
    item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
    return True


def _forget_failed_fixtures(item: pytest.Item) -> None:
    """Let shared fixtures that failed start again: pytest would only repeat their exception."""
    for definitions in item._fixtureinfo.name2fixturedefs.values():
        for definition in definitions:
            if definition.cached_result is not None and definition.cached_result[2] is not None:
                definition.cached_result = None
                definition._finalizers.clear()


@pytest.hookimpl(tryfirst=True)
def pytest_report_teststatus(report: pytest.TestReport) -> tuple[str, str, str] | None:
    return (RETRIED, "R", "RETRIED") if report.outcome == RETRIED else None


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Print each retry, and add it to the file that CAPSIZE_RETRIES names: CI counts those of all its rounds."""
    lines = [f"RETRIED {report.nodeid} - {report.retry_reason}" for report in terminalreporter.stats.get(RETRIED, [])]
    for line in lines:
        terminalreporter.line(line, yellow=True)
    is_worker = hasattr(terminalreporter.config, "workerinput")
    if (path := os.environ.get("CAPSIZE_RETRIES")) and not is_worker:
        with Path(path).open("a", encoding="utf-8", errors="backslashreplace") as file:
            file.writelines(f"{line}\n" for line in lines)
