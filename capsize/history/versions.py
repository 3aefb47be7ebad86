"""Which version a file states. docs/compatibility.md lists the versions.

A file states the lowest version that is safe: it gets a later one only if an earlier capsize would misjudge it. So
earlier releases go on reading all other files, and refuse these.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from capsize.errors import StoreError
from capsize.history.cluster.fault_table import faults_where
from capsize.history.cluster.sent_again import SENT_AGAIN, has_other_result
from capsize.history.json_object import JsonObject
from capsize.history.operation import NEMESIS, freeze
from capsize.history.previous import CHANGES, previous_of
from capsize.history.unknown_replies import may_be_answer

FIRST = 1
"""The version of a file that states none, and of every file that uses nothing below."""
NEWEST = {"finding.json": 6, "history.jsonl": 8, "run.json": 2, "trial.json": 3}
"""By the name of a file, the latest version that this capsize reads, unless that is the first."""

SIMULATED_RUN = 2
"""Of run.json. Readers of version 1 check a simulated run as a real one."""
NEMESIS_LINES = {
    "rollback": 2,
    **dict.fromkeys(faults_where(lambda facts: facts.rolls_back_to is not None), 2),
    "liveness-mode": 2,
    "key-probe": 2,
    "shortage": 3,
    "unserved": 3,
    "groups": 3,
    "key-group": 3,
    "state-step": 4,
    "copy-lacks": 4,
    "scripts": 6,
    "skip-time": 5,
    "state-check": 5,
    "time-check": 6,
    "crash-point:power": 6,
    "part-ended": 7,
    "expectation": 8,
    "refused-query": 8,
}
"""By `f`, the version of a history with such a line. A fault that rolls back counts from its first line, because
capsize may be killed before the rollback is recorded."""
OPERATIONS = {("cas-register", "delete"): 2}
"""By the workload's model and `f`, the version of a history with such an operation."""
ANSWERS_OF_WRITES = 2
"""Of a history in which a write says what it found. Readers of version 1 do not check that answer."""
MOVING_VOTES = 2
"""Of a history whose system declares `moves_votes`. Readers of version 1 take a moved vote for a bug."""
OWN_LIMITS = 3
"""Of a history with `rejoin_s`, or nodes without clients. Earlier readers expect service sooner, and from all."""
REFUSABLE_PROBES = 4
"""Of a history with a probe that the server may refuse. Earlier readers take its failure as proof of a stall."""
STALE_CLIENTS = 5
"""Of a history in which only a client in a new process was served. Earlier readers report a stall."""
UNKNOWN_REPLIES = 6
"""Of a history with a reply that its client did not know. Earlier readers may take an answer for a stall."""
REFUSED_CALLS = 7
"""Of a history with a crash after a call that capsize's disk refused. Earlier readers blame the server."""
SCENARIOS = 7
"""Of a history with a scenario or one of its steps. Earlier readers take them for faults that excuse any stall."""
CHANGED_ANSWERS = 8
"""Of a history in which a command that was sent again got another answer. Earlier readers call it valid."""
TRIAL_OPTIONS = {
    "waits_for_checks": 2,
    "exact_faults": 2,
    "varied": 2,
    "deadlines": 2,
    "whole_configurations": 2,
    "counts_voters": 2,
    "revision": 3,
}
"""By option, the version of a trial that sets it. Earlier readers ignore it, and simulate another run."""


def version_of_event(event: Mapping[str, Any], model: str | None = None) -> int:
    """Return the version of a history with this line. `model` is the name of the model that checks the run.

    >>> delete = {"process": 0, "f": "delete"}
    >>> version_of_event(delete, "cas-register"), version_of_event(delete, "kv")
    (2, 1)
    >>> version_of_event({"process": NEMESIS, "f": "write-probe", "value": {"doubt": "may-be-refused"}})
    4
    """
    if event.get("process") != NEMESIS:
        if "error" in event and may_be_answer(event["error"]):
            return UNKNOWN_REPLIES
        result = event.get("result")
        if result is not None and event["f"] in CHANGES and previous_of(freeze(result)):
            return ANSWERS_OF_WRITES
        return OPERATIONS.get((model or "", event["f"]), FIRST)
    value = JsonObject.of(event.get("value"))
    if "step" in value and "phase" in value:
        return SCENARIOS
    if value.text("phase") == "skip":
        return FIRST
    if may_be_answer(value.text("error")):
        return UNKNOWN_REPLIES
    if value.text("doubt") == "may-be-refused":
        return REFUSABLE_PROBES
    if event.get("f") == "new-process" and value.get("served"):
        return STALE_CLIENTS
    if event.get("f") == "liveness" and value.keys() & {"rejoin_s", "without_clients"}:
        return OWN_LIMITS
    if event.get("f") == "crash" and value.get("refused_calls"):
        return REFUSED_CALLS
    if event.get("f") == SENT_AGAIN and has_other_result(value):
        return CHANGED_ANSWERS
    if value.get("moves_votes") is True:
        return MOVING_VOTES
    names = str(event.get("f")), value.child("fault").text("fault")  # a schedule may rename a fault
    return max(NEMESIS_LINES.get(name, FIRST) for name in names)


def version_of_history(events: Iterable[Mapping[str, Any]]) -> int:
    """Return the version of a history with these lines, if it belongs to no run."""
    return max(map(version_of_event, events), default=FIRST)


def version_of_trial(options: Mapping[str, Any]) -> int:
    """Return the version of a trial.json with these options."""
    return max((version for name, version in TRIAL_OPTIONS.items() if options.get(name)), default=FIRST)


def check_version(data: Mapping[str, Any], where: str, *, name: str | None = None) -> None:
    """Raise StoreError if a newer capsize wrote `data`.

    `where` is the path of the file. `name` is the usual name of such a file, if the path may end in another.

    >>> check_version({"version": 3}, "run.json")
    Traceback (most recent call last):
    capsize.errors.StoreError: run.json: version 3 is newer than this capsize reads (2); install a newer capsize
    """
    newest = NEWEST.get(name or where.rpartition("/")[2], FIRST)
    version = data.get("version", FIRST)
    if isinstance(version, bool) or not isinstance(version, int) or version < FIRST:
        raise StoreError(f"{where}: version is {version!r}; expected a whole number from 1 to {newest}")
    if version > newest:
        raise StoreError(
            f"{where}: version {version} is newer than this capsize reads ({newest}); install a newer capsize"
        )
