"""Scenarios about changing the cluster (thesis chapter 4, and its correction of 2015)."""

from __future__ import annotations

from directed.scenario import NewSimulation, scenario
from directed.snapshots import with_a_learner


@scenario("S70")
def one_server_joins_and_one_leaves(new: NewSimulation) -> None:
    """A learner is added, catches up, becomes a voter; then another server is removed."""
    sim = with_a_learner(new)
    sim.admin("n1", "add_voter", "n5")
    sim.settle()
    sim.heartbeat("n1")
    sim.settle()
    sim.expect(set(sim.core("n5").configuration.voters) == set(sim.names), "n5 is no voter")
    sim.admin("n1", "remove", "n2")
    sim.settle()
    sim.heartbeat("n1")
    sim.settle()
    sim.expect("n2" not in sim.core("n1").configuration.voters, "n2 is still a voter")
    write = sim.write("n1", "x", 1)
    sim.settle()
    sim.expect(write.outcome == "ok", "the new configuration does not commit")


@scenario("S70")
def two_changes_at_once(new: NewSimulation) -> None:
    """A second change is asked for while the first is not committed: refused."""
    sim = with_a_learner(new)
    sim.admin("n1", "add_voter", "n5")
    sim.admin("n1", "remove", "n4")
    entries = [entry for entry in sim.core("n1").log.between(1, sim.core("n1").log.last_index) if entry.kind == "cfg"]
    sim.expect(len(entries) <= 2, "the leader appended a second change while the first was not committed")
    sim.settle()


@scenario("S70")
def change_that_is_overwritten(new: NewSimulation) -> None:
    """A change that only the old leader has is overwritten: everybody goes back to the configuration before it."""
    sim = with_a_learner(new)
    sim.admin("n1", "remove", "n4")
    sim.take()
    sim.expect("n4" not in sim.core("n1").configuration.voters, "a configuration counts as soon as it is appended")
    sim.elect("n2", "n3", "n4")
    sim.settle()
    sim.heartbeat("n2")
    sim.settle()
    sim.expect("n4" in sim.core("n1").configuration.voters, "n1 keeps a configuration that was cut off its log")
    write = sim.write("n2", "x", 1)
    sim.settle()
    sim.expect(write.outcome == "ok", "nothing is committed any more")


@scenario("S70")
def restart_with_an_uncommitted_change(new: NewSimulation) -> None:
    """A server restarts with a change in its log that is not committed: the newest in the log counts all the same."""
    sim = with_a_learner(new)
    sim.admin("n1", "remove", "n4")
    sim.take()
    sim.kill("n1")
    sim.start("n1")
    sim.expect("n4" not in sim.core("n1").configuration.voters, "n1 forgot the configuration in its log")
    sim.timeout("n1")
    sim.settle("n1", "n2", "n3")
    sim.heartbeat("n1") if sim.core("n1").is_leader() else None
    sim.settle()


@scenario("S70")
def learners_do_not_count(new: NewSimulation) -> None:
    """A learner's copy and a learner's vote make no majority."""
    sim = with_a_learner(new)
    write = sim.write("n1", "x", 1)
    sim.settle("n1", "n2", "n5")
    sim.expect(write.outcome is None, "a learner's copy was counted")
    sim.settle()


@scenario("S70")
def learner_without_the_log_stays_a_learner(new: NewSimulation) -> None:
    """A learner that has nothing of the log yet is not made a voter (thesis §4.2.1)."""
    sim = new(4, spare=1, append_entries_max=1)
    sim.elect("n1", "n2", "n3", "n4")
    sim.settle()
    for number in range(5):
        sim.write("n1", "x", number)
        sim.settle("n1", "n2", "n3", "n4")
    sim.admin("n1", "add_learner", "n5")
    sim.settle("n1", "n2", "n3", "n4")
    sim.admin("n1", "add_voter", "n5")
    sim.expect("n5" not in sim.core("n1").configuration.voters, "a server votes before it holds the log")
    sim.take(to="n5")
    for _ in range(12):
        sim.heartbeat("n1")
        sim.settle()
    sim.admin("n1", "add_voter", "n5")
    sim.settle()
    sim.expect("n5" in sim.core("n1").configuration.voters, "a learner that caught up was not made a voter")
