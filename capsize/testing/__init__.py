"""Test a cluster step by step from Python: `capsize.testing` has the classes behind the pytest fixture `capsize`.

pytest loads `plugin` wherever capsize is installed, so everything else is imported on first use.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from capsize.run.scenarios.control import NoLeader
    from capsize.run.scenarios.manual_nemesis import InjectedFault, ManualNemesis, NotLanded
    from capsize.run.scenarios.objects import Objects
    from capsize.run.scenarios.recorded_client import Answer, NotDone, NotKnown, RecordedClient
    from capsize.run.scenarios.session import ExpectationFailed, Session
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
_MODULES = (
    "testing.fixture",
    "run.scenarios.session",
    "run.scenarios.control",
    "run.scenarios.manual_nemesis",
    "run.scenarios.recorded_client",
    "testing.findings",
)


def __getattr__(name: str) -> Any:
    if name in __all__:
        for module in _MODULES:
            value = vars(import_module(f"capsize.{module}")).get(name)
            if value is not None:
                return value
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
