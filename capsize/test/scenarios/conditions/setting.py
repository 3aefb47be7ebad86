"""Applies the conditions that change the cluster once, before the first scenario."""

from capsize.errors import Refused
from capsize.nemesis.scenario import Scenario
from capsize.test.scenarios.conditions import disks
from capsize.test.scenarios.conditions.past import Past
from capsize.test.scenarios.manual_nemesis import NotLanded
from capsize.test.scenarios.session import Session


def has_setting(session: Session) -> bool:
    """Return whether the test has such a condition."""
    return "past" in session.test.conditions or "slow-disks" in session.test.conditions


def set_up(session: Session, *kinds: type[Scenario]) -> None:
    """Apply them, for a test that plays these scenarios."""
    delay_ms = None
    try:
        delay_ms = disks.choose_delay_ms(session)  # its election must not come after the past has set the term
    except (NotLanded, Refused) as reason:
        session.test.conditions.skip("slow-disks", f"no election showed how slow they may be: {reason}")
    if "past" in session.test.conditions:
        replays_all = any(kind.snapshots is False and "wipe-rejoin" in kind.faults for kind in kinds)
        Past(session, keeps_log=replays_all).give()
    if delay_ms is not None:
        disks.slow_down(session, delay_ms)
