"""Workloads: what clients request, and which checkers check the answers.

To write your own (docs/how-to/extend.md): `from capsize.workloads import Anomaly, Invocation, Workload`.

`WORKLOADS` is imported on first use, because all workloads with their checkers take a while.
"""

from typing import TYPE_CHECKING, Any

from capsize.errors import DefiniteError
from capsize.history.columns import History
from capsize.history.operation import Invocation, Operation
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.workloads.framework.workload import Workload

if TYPE_CHECKING:
    from capsize.workloads.registry import WORKLOADS

__all__ = [
    "WORKLOADS",
    "Anomaly",
    "Axis",
    "DefiniteError",
    "Finding",
    "History",
    "Invocation",
    "Operation",
    "Verdict",
    "Workload",
]


def __getattr__(name: str) -> Any:
    if name != "WORKLOADS":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from capsize.workloads.registry import WORKLOADS

    return WORKLOADS
