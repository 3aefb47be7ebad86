"""Scenarios about logs that differ, and about counting their copies (Raft paper §5.3, §5.4.2)."""

from __future__ import annotations

from typing import Any

from directed.manual import ManualSimulation, the_only
from directed.scenario import NewSimulation, scenario


def led(new: NewSimulation, size: int = 3, **settings: Any) -> ManualSimulation:
    """Return a simulation in which n1 leads term 1 and its no-op is committed everywhere."""
    sim = new(size, **settings)
    sim.elect("n1")
    sim.settle()
    sim.heartbeat("n1")
    sim.settle()
    return sim


@scenario("S20")
def write_through_five_servers(new: NewSimulation) -> None:
    """A client's write: the leader appends and syncs it, and sends it with the index and term before it. The followers
    sync and acknowledge it. The leader commits it with a majority and answers; all apply it with the next heartbeat.
    """
    sim = led(new, 5)
    write = sim.write("n1", "x", 42)
    sim.expect(write.outcome is None, "the leader answered before anybody else had the entry")
    sim.settle("n1", "n2")
    sim.expect(write.outcome is None, "the leader answered with two of five copies")
    sim.settle("n1", "n3")
    sim.expect(write.outcome == "ok", "the leader did not answer with three of five copies")
    sim.settle()
    sim.heartbeat("n1")
    sim.settle()
    sim.expect({sim.core(name).machine.read("x") for name in sim.names} == {42}, "not everybody applied x = 42")


@scenario("S20")
def follower_500_entries_behind(new: NewSimulation) -> None:
    """A follower missed 500 entries. A leader that knows where its log ended sends batches from there; a new leader
    learns it from the first refusal.
    """
    for elected_since in (False, True):
        _catch_up(new, elected_since)


def _catch_up(new: NewSimulation, elected_since: bool) -> None:
    sim = led(new, 3)
    sim.kill("n3")
    for number in range(500):
        sim.write("n1", "x", number)
        sim.settle("n1", "n2")
    sim.take()
    leader = "n1"
    if elected_since:
        leader = "n2"
        sim.elect(leader, "n1")
        sim.settle("n1", "n2")
        sim.take()
    sim.start("n3")
    before = sim.delivered
    if elected_since:
        sim.heartbeat(leader)
        sim.deliver("AE", leader, "n3")
        refusals = sim.waiting("AER", "n3", leader)
        first = [reply.conflict_index for reply in refusals if not reply.ok]  # type: ignore[union-attr]
        sim.expect(first == [2], f"n3, whose log ends at 1, says that it lacks {first}")
    sim.heartbeat(leader)
    sim.settle()
    sim.heartbeat(leader)
    sim.settle()
    sim.expect(sim.log("n3") == sim.log("n1"), "n3 did not catch up")
    used = sim.delivered - before
    sim.expect(used < 40, f"it took {used} messages")
    sim.expect(sim.core("n3").machine.read("x") == 499, "n3 did not apply what it got")


@scenario("S27")
def figure_8(new: NewSimulation) -> None:
    """Figure 8 of the paper: an entry of an old term reaches a majority. A leader of a later term must not commit it by
    counting copies, because a rival without it can still win and overwrite it (§5.4.2).
    """
    sim = led(new, 5, append_entries_max=1)
    write = sim.write("n1", "x", 1)  # (a) index 2 of term 1, on n1 and n2
    sim.deliver("AE", "n1", "n2")
    sim.take()
    sim.kill("n1")
    sim.elect("n5", "n3", "n4")  # (b) n5 leads term 2 and has something else at index 2
    sim.take()
    sim.kill("n5")
    sim.start("n1")
    sim.elect("n1", "n2", "n3", "n4")  # (c) n1 leads term 3 and goes on replicating index 2
    for _ in range(12):
        if sim.core("n3").log.last_index >= 2:
            break
        for name in ("n2", "n3"):
            if sim.core(name).log.last_index < 2 or sim.waiting("AER", name, "n1"):
                sim.settle("n1", name, but=lambda message: _carries_own_term(message, 3))
        sim.heartbeat("n1")
    sim.expect(sim.log("n3")[-1] == (2, 1), f"n3 did not get the old entry: {sim.log('n3')}")
    sim.settle("n1", "n2", "n3", but=lambda message: _carries_own_term(message, 3))
    sim.expect(write.outcome != "ok", "n1 answered ok for an entry of an old term")
    sim.take()
    sim.kill("n1")
    sim.start("n5")
    sim.elect("n5", "n3", "n4")  # (d) n5 wins with the newer term at index 2, and overwrites
    sim.settle()
    sim.heartbeat("n5")
    sim.settle()


def _carries_own_term(message: object, term: int) -> bool:
    return any(entry.term == term for entry in getattr(message, "entries", ()))


def _three_uncommitted_on_two_of_five(new: NewSimulation) -> ManualSimulation:
    sim = led(new, 5)
    for number in range(3):
        sim.write("n1", "x", f"lost {number}")
        sim.deliver("AE", "n1", "n2", newest=True)
        if number < 2:
            sim.settle("n1", "n2")
    return sim


def _led_again(sim: ManualSimulation) -> None:
    """n3 leads term 2 and overwrites all others; n1 leads term 3 and writes one entry that n4 alone acknowledges."""
    sim.take()
    sim.elect("n3", "n4", "n5")
    sim.settle()
    sim.heartbeat("n3")
    sim.settle()
    sim.elect("n1")
    sim.take()
    sim.write("n1", "y", 1)
    sim.take()


def _two_copies_commit_nothing(sim: ManualSimulation) -> None:
    """n1 is told again of n4's copy only: two of five are no majority."""
    sim.heartbeat("n1")
    sim.settle("n1", "n4")
    sim.expect(sim.commit("n1") < sim.core("n1").log.last_index, "n1 committed its new entry with two copies of five")
    sim.take()
    sim.heartbeat("n1")
    sim.settle()


@scenario("S26")
def counts_of_an_earlier_leadership(new: NewSimulation) -> None:
    """Followers acknowledged three entries of a leader that then lost office and those entries. When it leads again,
    the old counts are void.
    """
    sim = _three_uncommitted_on_two_of_five(new)
    sim.settle("n1", "n2")
    _led_again(sim)
    _two_copies_commit_nothing(sim)


@scenario("S26")
def acknowledgement_of_an_earlier_leadership(new: NewSimulation) -> None:
    """The same, but one old acknowledgement arrives only when the server leads again: it does not count."""
    sim = _three_uncommitted_on_two_of_five(new)
    late = the_only(sim.take("AER", "n2", "n1"))
    _led_again(sim)
    sim.arrive(late)
    sim.take()
    _two_copies_commit_nothing(sim)


@scenario("S21")
def rivals_with_long_tails(new: NewSimulation) -> None:
    """Two leaders in turn append twenty entries each that reach no other server. The third leader overwrites both tails
    (MIT's Backup test).
    """
    sim = led(new, 5, append_entries_max=3)
    for number in range(20):
        sim.write("n1", "x", f"first {number}")
    sim.take()
    sim.elect("n2", "n3", "n4", "n5")
    sim.take()
    for number in range(20):
        sim.write("n2", "x", f"second {number}")
    sim.take()
    sim.elect("n3", "n4", "n5")
    sim.settle("n3", "n4", "n5")
    sim.write("n3", "x", "kept")
    sim.settle("n3", "n4", "n5")
    for _ in range(3):
        sim.heartbeat("n3")
        sim.settle()
    for name in ("n1", "n2"):
        sim.expect(sim.log(name) == sim.log("n3"), f"{name} still differs: {sim.log(name)}")
