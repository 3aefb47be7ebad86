"""The line `sent-again`: a scenario has sent a command again, with its request id."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from capsize.history.operation import freeze

SENT_AGAIN = "sent-again"


def has_other_result(value: Mapping[str, Any]) -> bool:
    """Return whether the line has the results of two sends, and these differ."""
    return "first_result" in value and freeze(value["first_result"]) != freeze(value.get("result"))
