"""Scenarios about links that are cut unevenly, messages that are slow, disks that stall (paper §5.2; thesis §9.6)."""

from __future__ import annotations

from directed.logs import led
from directed.scenario import NewSimulation, scenario


@scenario("S11")
def leader_that_nobody_hears(new: NewSimulation) -> None:
    """One direction fails: the leader hears everybody and nobody hears it. The others elect; it learns of that, follows
    at once, and what it appended meanwhile is not answered.
    """
    sim = led(new, 3)
    lost = sim.write("n1", "x", 1)
    sim.take(frm="n1")
    sim.elect("n2", "n3")
    sim.settle("n2", "n3")
    sim.expect(not sim.core("n1").is_leader() or sim.core("n1").term < sim.core("n2").term, "two of one term")
    sim.deliver("AE", "n2", "n1")
    sim.take(frm="n1")
    sim.expect(not sim.core("n1").is_leader(), "n1 goes on leading although it heard of a newer leader")
    kept = sim.write("n2", "x", 2)
    sim.settle("n2", "n3")
    sim.expect(kept.outcome == "ok", "two of three did not commit")
    sim.heartbeat("n2")
    sim.settle()
    sim.expect(lost.outcome in (None, "info"), f"a write that reached nobody was answered {lost.outcome}")
    sim.expect(sim.log("n1") == sim.log("n2"), "the logs differ in the end")


@scenario("S11")
def two_halves_and_a_bridge(new: NewSimulation) -> None:
    """Two pairs hear each other only through a fifth server. The old leader's side is two of five once the fifth
    follows the other side: it must commit nothing and read nothing, and takes over what the others wrote.
    """
    sim = led(new, 5)
    left, right, bridge = ("n1", "n2"), ("n4", "n5"), "n3"
    sim.cut({**dict.fromkeys(left, frozenset(right)), **dict.fromkeys(right, frozenset(left))})
    first = sim.write("n1", "x", 1)
    sim.settle(*left, bridge)
    sim.expect(first.outcome == "ok", "a leader with the bridge has a majority")
    sim.heartbeat("n1")
    sim.settle(*left, bridge)
    sim.elect(bridge, *right)
    sim.settle(*right, bridge)
    second = sim.write(bridge, "x", 2)
    sim.settle(*right, bridge)
    sim.expect(second.outcome == "ok", "the other side with the bridge has a majority, too")
    stale, lost = sim.read("n1", "x"), sim.write("n1", "x", 3)
    sim.heartbeat("n1")
    sim.settle(*left)
    sim.expect(stale.outcome is None, f"two of five read {stale.result!r}")
    sim.expect(lost.outcome is None, f"two of five answered a write: {lost.outcome}")
    sim.heal()
    for _ in range(3):
        sim.heartbeat(bridge)
        sim.settle()
    sim.expect(stale.outcome != "ok" or stale.result == 2, f"x read {stale.result!r} after the second write")
    sim.expect(sim.log("n1") == sim.log(bridge), "the logs differ in the end")
    read = sim.read("n1", "x")
    sim.settle()
    sim.heartbeat(bridge)
    sim.settle()
    sim.expect(read.result == 2, f"x reads {read.result!r}")


@scenario("S11")
def every_server_sees_another_majority(new: NewSimulation) -> None:
    """Jepsen's ring: each of five servers hears itself and its two neighbours. By themselves they must find a leader
    that a majority hears, and what it says is done must be there when the ring is whole again.
    """
    sim = new(5, election_timeout_ms=(150, 300), heartbeat_ms=30, pre_vote=True, protect_leader=True)
    names = sim.names
    cuts: dict[str, frozenset[str]] = {}
    for place, name in enumerate(names):
        near = {names[(place + step) % len(names)] for step in (-1, 0, 1)}
        cuts[name] = frozenset(names) - near
    sim.cut(cuts)
    sim.flow()
    done: list[int] = []
    for number in range(12):
        asked = [sim.write(name, "x", 10 * number + place) for place, name in enumerate(names)]
        sim.pass_ms(250)
        done += [place for place, item in enumerate(asked) if item.outcome == "ok"]
    sim.expect(done, "no write succeeded although every server hears a majority")
    sim.heal()
    sim.pass_ms(2_000)
    reads = [sim.read(name, "x") for name in names]
    sim.pass_ms(1_500)
    sim.expect(len({item.result for item in reads if item.outcome == "ok"}) == 1, "servers read different values")


@scenario("S12")
def slow_votes(new: NewSimulation) -> None:
    """Votes take longer than an election timeout, both ways: candidates' terms go by, and a vote that arrives late
    elects nobody in a later term. When the network is quick again somebody wins, once.
    """
    sim = new(3)
    for _ in range(3):
        sim.timeout("n1")
        sim.timeout("n2")
    requests = sim.take("RV")
    for request in requests:
        sim.arrive(request)
    leaders = [name for name in sim.names if sim.core(name).is_leader()]
    sim.expect(not leaders, f"{leaders} lead before any vote came back")
    for reply in sim.take("RVR"):
        sim.arrive(reply)
    leading = [(sim.core(name).term, name) for name in sim.names if sim.core(name).is_leader()]
    sim.expect(len({term for term, _ in leading}) == len(leading), f"two leaders of one term: {leading}")
    sim.settle()
    if sim.leader is None:
        sim.elect("n3")
    leader = str(sim.leader)
    sim.heartbeat(leader)
    sim.settle()
    sim.expect({sim.core(name).leader for name in sim.names} == {leader}, "not everybody follows one leader")
