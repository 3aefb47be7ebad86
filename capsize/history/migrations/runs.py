"""Which stored runs have the evidence that today's checkers need."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from capsize.history.json_object import JsonObject

FIRST_WITH_EVIDENCE = (0, 10)
"""Real runs before 0.8 lack the probes that prove a stall, and the experiments that excuse a changed field. Before 0.10
they do not say which node led while the states were compared."""


def missing_evidence(run: Mapping[str, Any]) -> str | None:
    """Return why the real run with this run.json cannot be checked as a whole; None if it can.

    The version of its history does not tell: releases up to 0.11 wrote the lowest one that fitted.

    >>> missing_evidence({"versions": {"capsize": "0.7.0"}}), missing_evidence({"versions": {"capsize": "0.10.0"}})
    ("capsize 0.7.0 recorded less than today's checkers need", None)
    """
    release = JsonObject.of(run).child("versions").text("capsize")
    numbers = re.match(r"(\d+)\.(\d+)", release)
    if numbers is None or (int(numbers[1]), int(numbers[2])) >= FIRST_WITH_EVIDENCE:
        return None
    return f"capsize {release} recorded less than today's checkers need"
