"""The situations that a test on real nodes was in, read from its history."""

import json
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from capsize.analysis.coverage_point import CoveragePoint, Leadership
from capsize.history import store
from capsize.history.cluster.timeline import STEP_OF_SCENARIO, Leader, RecordedFault, Timeline

NEW_LEADER_S = 1.0
MAX_ERRORS = 20
"""Different errors of clients that count as situations, of one test."""


def situations(history: Path) -> tuple[CoveragePoint, ...]:
    """Return a test's situations, each once, in the order of their first occurrence.

    kill of the leader while one node leads        fault × state of the cluster: `capsize serve` shows them as a matrix
    after halves clients waited 0.5 to 2 s         how long the fault kept clients from an answer
    client error: not leader                       the errors that clients received
    """
    return tuple(dict.fromkeys(_points(history)))


def _points(history: Path) -> Iterator[CoveragePoint]:
    timeline = Timeline()
    waiting: list[tuple[int, str]] = []
    errors: set[str] = set()
    with store.store_errors(history, "read the history"), history.open("rb") as lines:
        events: list[Mapping[str, Any]] = [json.loads(line) for line in lines if line.endswith(b"}\n")]
    for event in events[1:]:
        if event["process"] != "nemesis":
            if event["type"] == "ok":
                for injected_ns, kind in waiting:
                    waited = _bucket((event["time_ns"] - injected_ns) / 1e9)
                    yield CoveragePoint(f"after {kind} clients waited {waited}")
                waiting.clear()
            elif event.get("error") and len(errors) < MAX_ERRORS:
                errors.add(text := _mask_numbers(str(event["error"])))
                yield CoveragePoint.of_client_error(text)
        elif (line := timeline.add(event)) and line.fault_id is not None:
            fault = timeline.faults[line.fault_id]
            if fault.step == STEP_OF_SCENARIO:  # such as `lead`, which only prepares a state
                continue
            alone = all(other is fault or other.over_ns is not None for other in timeline.faults.values())
            if line.value["phase"] == "intend":
                target, leadership = _target(fault, timeline.leader), _leadership(timeline.leader, line.time_ns)
                yield CoveragePoint.of_fault(fault.name, target, leadership, None if alone else "another fault lasts")
            elif line.value["phase"] == "probe" and fault.landed and alone:  # else it is unclear what clients wait for
                waiting.append((line.time_ns, fault.name))
    if changes := sum(leader.node is not None for leader in timeline.leaders):
        yield CoveragePoint(f"leaders were elected {('once', 'twice', 'several times')[min(changes, 3) - 1]}")


def _leadership(leader: Leader, at_ns: int) -> Leadership:
    if leader.node is None:
        return Leadership.NONE
    return Leadership.NEW if at_ns - leader.time_ns < NEW_LEADER_S * 1e9 else Leadership.ONE


def _target(fault: RecordedFault, leader: Leader) -> str:
    if fault.detail("intend").get("cuts") and len(fault.targets) > 2:
        return "all"
    return "the leader" if leader.node in fault.targets else "others"


def _bucket(seconds: float) -> str:
    for limit_s, text in ((0.5, "less than 0.5 s"), (2.0, "0.5 to 2 s"), (8.0, "2 to 8 s")):
        if seconds < limit_s:
            return text
    return "more than 8 s"


def _mask_numbers(text: str) -> str:
    """Return an error without what differs from run to run.

    >>> _mask_numbers("dial 127.0.0.1:4712: connection refused after 12 ms")
    'dial …: connection refused after … ms'
    """
    return re.sub(r"\S*\d\S*?(?=[:,;)]?(\s|$))", "…", text)[:80]
