"""What the run.json of an earlier release means: which evidence it has, and which folders belong together."""

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from capsize.history.json_object import JsonObject

LIBRARY = "library"
"""Up to 0.11, the folder of a real run had this one, with the first invalid simulated run of its library."""
FIRST_WITH_EVIDENCE = (0, 10)
"""Real runs before 0.8 lack the probes that prove a stall, and the experiments that excuse a changed field.
Before 0.9 they lack the experiment on deadlines, and before 0.10 they do not say which node led while
the states were compared."""


def other_clusters(run: JsonObject) -> list[str]:
    """Return the names of the folders that hold a run of 0.11, if this is the one with its verdict."""
    return [cluster.text("folder") for cluster in run.children("clusters")]


def is_further_cluster(run: JsonObject) -> bool:
    """Return whether this is a later cluster of a run of 0.11, and does not have the verdict of that run."""
    return (run.child("cluster").whole("number") or 1) > 1 and "clusters" not in run


def missing_evidence(run: Mapping[str, Any], folder: Path) -> str | None:
    """Return why the real run with this run.json cannot be checked as a whole; None if it can.

    The version of its history does not tell: releases up to 0.11 wrote the lowest one that fitted.

    >>> [missing_evidence({"versions": {"capsize": release}}, Path()) for release in ("0.7.0", "0.10.0")]
    ["capsize 0.7.0 recorded less than today's checkers need", None]
    """
    stored = JsonObject.of(run)
    cluster = stored.child("cluster")
    if (folder / LIBRARY).is_dir():
        return "its verdict includes a simulated run of its Raft library"
    if stored.get("unfinished") or cluster.get("problem") or cluster.get("is_again") or "second_cluster" in stored:
        return "its verdict depends on other clusters of its run"
    release = stored.child("versions").text("capsize")
    numbers = re.match(r"(\d+)\.(\d+)", release)
    if numbers is None or (int(numbers[1]), int(numbers[2])) >= FIRST_WITH_EVIDENCE:
        return None
    return f"capsize {release} recorded less than today's checkers need"
