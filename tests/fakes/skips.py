"""A pytest plugin: with CAPSIZE_REQUIRE_ALL=1 a skipped test fails, unless `ALLOWED` has its reason.

Otherwise a missing tool or a failed download would leave CI green, with fewer tests.
"""

import os

import pytest

ALLOWED = (
    "the histories of other projects are not in",  # they are not ours to publish
    "other processors need llvmlite",  # the test is about x86_64
    "consul is not installed",  # these five are for long tests, and Debian 12 has no package that fits
    "mongod is not installed",
    "could not import 'pymongo'",
    "no llvm-cov of LLVM",
    "needs gradle",
)
"""The beginnings of the reasons for which a machine that has everything may still skip a test."""


def fail_if_not_allowed(report):
    if os.environ.get("CAPSIZE_REQUIRE_ALL") != "1" or not report.skipped:
        return report
    reason = report.longrepr[2].removeprefix("Skipped: ") if isinstance(report.longrepr, tuple) else "xfail"
    if not reason.startswith(ALLOWED):
        report.outcome, report.longrepr = "failed", f"CAPSIZE_REQUIRE_ALL=1 allows no skip for this reason: {reason}"
        vars(report).pop("wasxfail", None)
    return report


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport():
    return fail_if_not_allowed((yield))


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report():
    return fail_if_not_allowed((yield))
