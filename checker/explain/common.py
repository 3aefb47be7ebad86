"""Moved to `capsize.diagnosis.root_cause.in_common`."""

from capsize.diagnosis.root_cause.in_common import INSTALLED, NodeEvent, with_what_is_common

__all__ = ["INSTALLED", "NodeEvent", "with_what_is_common"]
