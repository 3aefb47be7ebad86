"""Check an adapter on a real session, and list what can be tested with it."""

from capsize.doctor.check_result import CheckResult
from capsize.doctor.examination import CHECKS, Examination, examine

__all__ = ["CHECKS", "CheckResult", "Examination", "examine"]
