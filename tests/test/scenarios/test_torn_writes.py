"""`restart:power` repeats the power loss during writes until a majority has had a torn write."""

from unittest.mock import MagicMock

import pytest

from capsize.test.scenarios.builtin.restarts import power_loss
from capsize.test.scenarios.manual_nemesis import InjectedFault

NODES = ("n1", "n2", "n3")


def fault_that_tore(names):
    fault = InjectedFault(MagicMock(), MagicMock())
    losses = {name: {"files": {"wal": {"lost": 1, "torn": int(name in names), "kept": 0}}} for name in NODES}
    fault.phases["probe"] = {"landed": True, "detail": {"lost": losses}}
    return fault


@pytest.mark.parametrize(
    ("torn", "rounds"),
    [([("n1", "n3")], 1), ([("n1",), ("n2",)], 2), ([("n1",)] * 9, 6), ([()] * 9, 6)],
)
def test_without_status_the_power_fails_until_a_majority_has_had_a_torn_write(torn, rounds):
    session, faults = MagicMock(), map(fault_that_tore, torn)
    session.voters.return_value, session.has.return_value = NODES, False
    session.nemesis.strike.side_effect = lambda name, on: next(faults) if name == "power-loss:all" else MagicMock()
    power_loss(session)
    struck = [call.args[0] for call in session.nemesis.strike.call_args_list]
    assert struck == [*["power-loss:renames"] * 2, *["power-loss:all"] * rounds, "power-loss"]


@pytest.mark.parametrize(("can_tear", "writes"), [([False] * 5 + [True, False, True, True], 3), ([False] * 99, 16)])
def test_held_writes_go_on_until_a_majority_can_tear_and_then_the_power_fails_once(can_tear, writes):
    session, answers = MagicMock(), iter(can_tear)
    session.voters.return_value = NODES
    session.watch.side_effect = lambda name, status: MagicMock(**{"node.name": name, "can_tear": lambda: next(answers)})
    session.nemesis.strike.return_value = fault_that_tore(NODES if any(can_tear) else ())
    power_loss(session)
    struck = [call.args[0] for call in session.nemesis.strike.call_args_list]
    assert struck == [*["power-loss:renames"] * 2, "power-loss:all", *["power-loss"] * 2]
    assert session.hold.call_count == 2 * writes + 1


def test_a_disk_that_cannot_tear_writes_gets_no_further_power_loss():
    session = MagicMock()
    session.voters.return_value, session.can.return_value = NODES, False
    session.nemesis.strike.return_value = InjectedFault(MagicMock(), MagicMock())
    power_loss(session)
    assert [call.args[0] for call in session.nemesis.strike.call_args_list] == ["power-loss"] * 4
