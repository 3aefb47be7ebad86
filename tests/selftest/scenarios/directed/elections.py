"""Scenarios about votes and terms (Raft paper §5.2, §5.4.1)."""

from __future__ import annotations

from collections.abc import Callable

from directed.logs import led
from directed.manual import ManualSimulation, the_only
from directed.scenario import NewSimulation, scenario


@scenario("S04")
def split_vote(new: NewSimulation) -> None:
    """Two candidates split four votes: neither leads; in the next term one of them wins."""
    sim = new(4)
    sim.timeout("n1")
    sim.timeout("n2")
    for candidate, voter in (("n1", "n3"), ("n2", "n4"), ("n1", "n2"), ("n2", "n1"), ("n1", "n4"), ("n2", "n3")):
        sim.deliver("RV", candidate, voter)
    sim.settle()
    sim.expect(sim.leader is None, f"{sim.leader} leads with two of four votes")
    sim.elect("n1")


@scenario("S05")
def stale_vote_reply(new: NewSimulation) -> None:
    """A candidate times out twice; a vote of the first term arrives in the second, which somebody else wins."""
    sim = new(3)
    sim.timeout("n1")
    sim.deliver("RV", "n1", "n2")
    late = the_only(sim.take("RVR", "n2", "n1"))
    sim.take("RV", "n1")
    sim.timeout("n1")
    sim.take("RV", "n1")
    sim.arrive(late)
    sim.elect("n2", "n3")
    sim.expect(not sim.core("n1").is_leader(), "n1 took a vote of term 1 for one of term 2")


@scenario("S06")
def doubled_vote_reply(new: NewSimulation) -> None:
    """The network doubles one vote: a candidate of five with two votes does not lead."""
    sim = new(5)
    sim.timeout("n1")
    sim.deliver("RV", "n1", "n2")
    reply = sim.deliver("RVR", "n2", "n1")
    sim.arrive(reply)
    sim.arrive(reply)
    sim.take("RV", "n1")
    sim.elect("n3", "n4", "n5")


def _asked_again_after(new: NewSimulation, end: Callable[[ManualSimulation, str], None]) -> None:
    sim = new(3)
    sim.timeout("n1")
    sim.timeout("n2")
    sim.deliver("RV", "n1", "n3")
    end(sim, "n3")
    sim.start("n3")
    sim.deliver("RV", "n2", "n3")
    sim.settle()


@scenario("S07")
def voter_loses_power(new: NewSimulation) -> None:
    """A server votes, loses power at once, boots, and is asked by another candidate of the same term."""
    _asked_again_after(new, ManualSimulation.lose_power)


@scenario("S07")
def voter_is_killed(new: NewSimulation) -> None:
    """The same with SIGKILL instead of a power loss."""
    _asked_again_after(new, ManualSimulation.kill)


@scenario("S08")
def late_request_after_stepping_down(new: NewSimulation) -> None:
    """A candidate steps down for the leader of its own term; a rival's delayed request of that term must not get its
    vote.
    """
    sim = new(5)
    for name in ("n1", "n2", "n3"):
        sim.timeout(name)
    late = the_only(sim.take("RV", "n3", "n1"))
    sim.take("RV", "n3")
    sim.take("RV", "n1")
    for voter in ("n4", "n5"):
        sim.deliver("RV", "n2", voter)
        sim.deliver("RVR", voter, "n2")
    sim.deliver("AE", "n2", "n1")
    sim.arrive(late)
    sim.settle()


@scenario("S08")
def leader_hands_over_and_is_asked_again(new: NewSimulation) -> None:
    """A leader that hears of no newer term keeps its vote; so does one that was told to step down."""
    sim = new(3)
    sim.timeout("n2")
    late = the_only(sim.take("RV", "n2", "n1"))
    sim.take("RV", "n2")
    sim.elect("n1", "n3")
    sim.arrive(late)
    sim.settle()
    sim.expect(sim.core("n1").vote == "n1", "n1 no longer knows its vote")


@scenario("S08")
def candidate_again_with_an_old_vote(new: NewSimulation) -> None:
    """A server that voted for another campaigns in the next term: its vote there is its own."""
    sim = new(3)
    sim.timeout("n2")
    sim.deliver("RV", "n2", "n1")
    sim.take()
    sim.timeout("n1")
    sim.take("RV", "n1")
    sim.timeout("n2")
    sim.deliver("RV", "n2", "n1")
    sim.settle()


@scenario("S04")
def two_candidates_ask_one_voter(new: NewSimulation) -> None:
    """Two candidates of one term ask the same voter: the first one gets its vote."""
    sim = new(3)
    sim.timeout("n1")
    sim.timeout("n2")
    sim.deliver("RV", "n1", "n3")
    sim.deliver("RV", "n2", "n3")
    sim.settle("n1", "n3")
    sim.settle("n2", "n3")


@scenario("S09")
def shorter_log_of_the_same_term(new: NewSimulation) -> None:
    """A follower has the others' last term but a shorter log, without the last committed entry: no vote."""
    sim = new(3)
    sim.elect("n1")
    sim.settle()
    sim.write("n1", "x", 1)
    sim.settle("n1", "n2")
    sim.kill("n1")
    sim.timeout("n3")
    sim.settle("n2", "n3")
    sim.expect(not sim.core("n3").is_leader(), "n3 leads without the committed entry")
    sim.elect("n2", "n3")


@scenario("S50")
def everybody_restarts(new: NewSimulation) -> None:
    """All servers are killed and boot again: terms go on from where they were, and nothing that was told is lost."""
    sim = new(3)
    sim.elect("n1")
    sim.settle()
    sim.write("n1", "x", 1)
    sim.settle()
    term = sim.core("n1").term
    sim.take()
    sim.kill(*sim.names)
    sim.start(*sim.names)
    sim.expect(all(sim.core(name).term >= term for name in sim.names), "a server forgot its term")
    sim.elect("n2")
    sim.settle()
    read = sim.read("n2", "x")
    sim.settle()
    sim.expect(read.result == 1, f"x reads {read.result!r} after the restart")


@scenario("S10")
def late_pre_vote_replies(new: NewSimulation) -> None:
    """Two pre-votes let a candidate of five start its election; the other two arrive in it, and are no votes."""
    sim = new(5, pre_vote=True)
    sim.timeout("n1")
    for voter in ("n2", "n3", "n4", "n5"):
        sim.deliver("PV", "n1", voter)
    for voter in ("n2", "n3"):
        sim.deliver("PVR", voter, "n1")
    sim.take("RV", "n1")
    for voter in ("n4", "n5"):
        sim.deliver("PVR", voter, "n1")
    sim.expect(not sim.core("n1").is_leader(), "n1 leads without a single vote of another server")
    sim.elect("n3", "n4", "n5")


@scenario("S09")
def newer_term_beats_longer_log(new: NewSimulation) -> None:
    """One of two servers has the longer log, the other the newer last term: the second one is electable (§5.4.1)."""
    sim = new(3)
    sim.elect("n1")
    sim.settle()
    for number in range(4):
        sim.write("n1", "x", number)
    sim.take()
    sim.elect("n2", "n3")
    sim.take("AE", to="n1")
    sim.settle("n2", "n3")
    sim.take()
    sim.kill("n2", "n3")
    sim.start("n2")
    sim.elect("n2", "n1")
    sim.settle("n1", "n2")


@scenario("S10")
def server_with_a_newer_term_comes_back(new: NewSimulation) -> None:
    """A server was cut off and stood for election alone, so that its term is newer. The others protect their leader
    from it; to the leader's next message it must answer, so that the leader learns of that term (thesis §4.2.3).
    """
    sim = led(new, 3, protect_leader=True)
    for _ in range(2):
        sim.timeout("n3")
        sim.take()
    for _ in range(2):
        sim.heartbeat("n1")
        sim.settle()
    sim.expect(sim.core("n1").term == sim.core("n3").term, "n1 never hears of the newer term, and n3 is lost to it")


@scenario("S01")
def first_election(new: NewSimulation) -> None:
    """Three servers start. One times out and wins; all follow it in the same term, and the term stays."""
    sim = new(3)
    sim.elect("n1")
    sim.settle()
    for _ in range(3):
        sim.heartbeat("n1")
        sim.settle()
    sim.expect({sim.core(name).term for name in sim.names} == {1}, "the term did not stay at 1")
    sim.expect({sim.core(name).leader for name in sim.names} == {"n1"}, "not everybody follows n1")


@scenario("S02")
def isolated_leader_returns(new: NewSimulation) -> None:
    """A leader is cut off and another one is elected. The old leader returns and follows; its unreplicated write is
    gone.
    """
    sim = new(3)
    sim.elect("n1")
    sim.settle()
    lost = sim.write("n1", "x", 1)
    sim.take(frm="n1")
    sim.elect("n2", "n3")
    sim.settle("n2", "n3")
    kept = sim.write("n2", "x", 2)
    sim.settle("n2", "n3")
    sim.expect(kept.outcome == "ok", "the majority did not commit")
    sim.heartbeat("n2")
    sim.settle()
    sim.expect(not sim.core("n1").is_leader(), "n1 still believes that it leads")
    sim.expect(sim.log("n1") == sim.log("n2"), "the logs differ after the return")
    sim.expect(lost.outcome in (None, "info"), f"a write that was overwritten was answered {lost.outcome}")
    read = sim.read("n1", "x")
    sim.settle()
    sim.expect(read.result == 2, f"x reads {read.result!r}")


@scenario("S03")
def no_quorum_no_leader(new: NewSimulation) -> None:
    """With three of five servers down, no server can be elected. When one returns, an election succeeds."""
    sim = new(5)
    sim.kill("n3", "n4", "n5")
    for _ in range(3):
        for name in ("n1", "n2"):
            sim.timeout(name)
            sim.settle("n1", "n2")
            sim.expect(sim.leader is None, f"{sim.leader} leads with two of five servers")
    sim.start("n3")
    sim.elect("n1", "n2", "n3")
