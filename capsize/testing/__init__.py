"""Test a cluster step by step from Python: `capsize.testing` has the classes behind the pytest fixture `capsize`.

pytest loads `plugin` wherever capsize is installed, so everything else is imported on first use.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from capsize.test.clients.answer import Answer
    from capsize.test.scenarios.control import NoLeader
    from capsize.test.scenarios.manual_nemesis import InjectedFault, ManualNemesis, NotLanded
    from capsize.test.scenarios.objects import Objects
    from capsize.test.scenarios.recorded_client import NotDone, NotKnown, RecordedClient
    from capsize.test.scenarios.session import ExpectationFailed, Session
    from capsize.testing.findings import replay_test
    from capsize.testing.fixture import ClusterUnderTest, LiveHistory

__all__ = [
    "Answer",
    "ClusterUnderTest",
    "ExpectationFailed",
    "InjectedFault",
    "LiveHistory",
    "ManualNemesis",
    "NoLeader",
    "NotDone",
    "NotKnown",
    "NotLanded",
    "Objects",
    "RecordedClient",
    "Session",
    "replay_test",
]
_MODULES = {
    "testing.fixture": ("ClusterUnderTest", "LiveHistory"),
    "testing.findings": ("replay_test",),
    "test.clients.answer": ("Answer",),
    "test.scenarios.control": ("NoLeader",),
    "test.scenarios.manual_nemesis": ("InjectedFault", "ManualNemesis", "NotLanded"),
    "test.scenarios.objects": ("Objects",),
    "test.scenarios.recorded_client": ("NotDone", "NotKnown", "RecordedClient"),
    "test.scenarios.session": ("ExpectationFailed", "Session"),
}


def __getattr__(name: str) -> Any:
    for module, names in _MODULES.items():
        if name in names:
            return getattr(import_module(f"capsize.{module}"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
