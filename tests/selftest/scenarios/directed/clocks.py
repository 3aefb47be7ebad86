"""Scenarios about clocks (thesis §6.4.1): Raft's safety does not depend on them, a lease does, within its bound."""

from __future__ import annotations

from directed.manual import ManualSimulation
from directed.scenario import NewSimulation, scenario


def _leased(new: NewSimulation) -> ManualSimulation:
    """Return a simulation in which n1 leads under a lease and has written x = 1."""
    sim = new(3, lease_reads=True, protect_leader=True, election_timeout_ms=(300, 600), clock_drift=0.1)
    sim.timeout("n1")
    sim.settle()
    sim.heartbeat("n1")
    sim.settle()
    sim.write("n1", "x", 1)
    sim.settle()
    sim.heartbeat("n1", again=False)
    sim.settle()
    return sim


def _overtaken(sim: ManualSimulation) -> str:
    """Cut n1 off, let time pass until another one leads and has written x = 2; return who."""
    sim.take()
    for _ in range(60):
        sim.pass_ms(25)
        sim.take(to="n1")
        sim.take(frm="n1")
        sim.settle("n2", "n3", but=lambda message: message.to == "n1")
        heir = next((name for name in ("n2", "n3") if sim.core(name).is_leader()), None)
        if heir is not None:
            write = sim.write(heir, "x", 2)
            sim.settle("n2", "n3", but=lambda message: message.to == "n1")
            sim.expect(write.outcome == "ok", f"{heir} did not commit")
            return heir
    sim.expect(False, "nobody took over")
    raise AssertionError


@scenario("S44")
def clock_that_runs_slow_under_a_lease(new: NewSimulation) -> None:
    """The leader's clock runs nine percent slow, within the bound that the lease allows for: cut off and overtaken, it
    must not read alone when the others have a new leader already.
    """
    sim = _leased(new)
    sim.set_clock("n1", speed=0.91)
    sim.heartbeat("n1", again=False)
    sim.settle()
    _overtaken(sim)
    read = sim.read("n1", "x")
    sim.take(frm="n1")
    sim.expect(read.outcome != "ok" or read.result == 2, f"the old leader read {read.result!r} under its lease")


@scenario("S44")
def clock_that_leaps(new: NewSimulation) -> None:
    """The leader's clock leaps ten seconds forwards, a follower's likewise: a lease ends early, an election comes
    early; nothing that was acknowledged is lost, and no read is stale.
    """
    sim = _leased(new)
    sim.set_clock("n1", leap_ms=10_000)
    read = sim.read("n1", "x")
    sim.settle()
    sim.expect(read.outcome != "ok" or read.result == 1, f"x reads {read.result!r}")
    sim.set_clock("n2", leap_ms=10_000)
    sim.settle()
    for _ in range(40):
        sim.pass_ms(50)
        sim.settle()
        if sim.leader is not None and sim.core(sim.leader).own_term_committed():
            break
    leader = sim.leader
    sim.expect(leader, "nobody leads after the clocks leapt")
    again = sim.read(str(leader), "x")
    sim.settle()
    sim.pass_ms(60)
    sim.settle()
    sim.expect(again.result == 1, f"x reads {again.result!r} at {leader}")
