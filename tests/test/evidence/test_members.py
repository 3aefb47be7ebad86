"""What is recorded about the members at the end of a run."""

from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from virtual_time import VirtualWaiter

from capsize.checker.cluster.members import check_members
from capsize.history import load_history
from capsize.history.clock import MonotonicClock
from capsize.history.recorder import Recorder
from capsize.history.verdict import Verdict
from capsize.nemesis.faults.membership import MembershipNotes
from capsize.test.evidence import members as final_members

NAMES = ("n1", "n2", "n3")


def recorded(path: Path, of_n3: Callable[[float], tuple[str, ...]]) -> Verdict | None:
    """Record a cluster in which n3's answer depends on the time, on a clock that only waiting advances."""
    waiter = VirtualWaiter()

    def members(node: Any) -> tuple[str, ...]:
        return of_n3(waiter.now_s()) if node.name == "n3" else NAMES

    def at_once(action: Callable[[Any], Any]) -> dict[str, Any]:
        return {name: action(SimpleNamespace(name=name)) for name in NAMES}

    system = SimpleNamespace(capabilities=lambda: {"members"}, members=members)
    cluster: Any = SimpleNamespace(system=system, system_of=lambda node: system, at_once=at_once, nodes=())
    admin = SimpleNamespace(has=lambda hook: False, unanswered_removals=(), is_emptied=lambda name: False)
    active: Any = SimpleNamespace(names=NAMES, admin=admin, notes=lambda kind: MembershipNotes())
    recorder = Recorder(path / "history.jsonl", MonotonicClock())
    at_start: dict[str, dict[str, list[str]]] = {"n1": {"voters": list(NAMES), "learners": []}}
    final_members.record_members(cluster, active, recorder, at_start, waiter=waiter, within_s=30.0)
    recorder.close()
    return check_members(load_history(recorder.path))


@pytest.mark.parametrize(
    ("of_n3", "valid"),
    [
        (lambda time_s: NAMES if time_s > 20 else NAMES[:2], True),
        (lambda time_s: NAMES[:2], False),
        (lambda time_s: NAMES[: 1 + int(time_s) % 2], "unknown"),
    ],
)
def test_only_a_difference_that_lasts_is_an_anomaly(
    tmp_path: Path, of_n3: Callable[[float], tuple[str, ...]], valid: object
) -> None:
    verdict = recorded(tmp_path, of_n3)
    assert verdict is not None
    assert verdict.valid == valid
