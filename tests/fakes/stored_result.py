"""The result of a test whose folder was written by hand."""

from capsize.config import RunConfig
from capsize.history.suite_record import Result
from capsize.report.stored_run import StoredRun
from capsize.run.result import TestResult
from capsize.test.runner import Finished


def result_in(folder, valid, alarms=(), reason=None, seconds=0.0):
    finished = Finished(RunConfig(seed=1), folder, StoredRun.read(folder).verdict, None)
    result = {True: Result.PASSED, False: Result.FAILED, "unknown": Result.UNKNOWN}[valid]
    return TestResult(result, reason, finished=finished, seconds=seconds, alarms=tuple(alarms))
