"""capsize's commands as Python functions. They print nothing, return typed results, and raise `CapsizeError`.

Each name is imported on first use, so that checking a small history does not wait for the code of clusters.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from capsize.api.checking.paths import Check, check
    from capsize.api.listener import Listener
    from capsize.api.replaying import Replayed, ReplayedFinding, replay
    from capsize.api.result import Result
    from capsize.api.run_config import RunOptions
    from capsize.api.running import run
    from capsize.api.simulation.runs import Simulation, simulate
    from capsize.api.stored import Run, open_run
    from capsize.errors import CapsizeError
    from capsize.history.verdict import Anomaly, Verdict

_MODULES = {
    "run": "api.running",
    "RunOptions": "api.run_config",
    "check": "api.checking.paths",
    "simulate": "api.simulation.runs",
    "replay": "api.replaying",
    "Replayed": "api.replaying",
    "ReplayedFinding": "api.replaying",
    "open_run": "api.stored",
    "Result": "api.result",
    "Run": "api.stored",
    "Check": "api.checking.paths",
    "Simulation": "api.simulation.runs",
    "Verdict": "history.verdict",
    "Anomaly": "history.verdict",
    "Listener": "api.listener",
    "CapsizeError": "errors",
}

__all__ = [
    "Anomaly",
    "CapsizeError",
    "Check",
    "Listener",
    "Replayed",
    "ReplayedFinding",
    "Result",
    "Run",
    "RunOptions",
    "Simulation",
    "Verdict",
    "check",
    "open_run",
    "replay",
    "run",
    "simulate",
]


def __getattr__(name: str) -> Any:
    if name not in _MODULES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module(f"capsize.{_MODULES[name]}"), name)


def __dir__() -> list[str]:
    return list(__all__)
