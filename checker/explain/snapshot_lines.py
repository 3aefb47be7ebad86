"""Moved to `capsize.diagnosis.root_cause.snapshot_log`."""

from capsize.diagnosis.root_cause.snapshot_log import installations_ns

__all__ = ["installations_ns"]
