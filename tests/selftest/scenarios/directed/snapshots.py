"""Snapshots and restarts (Raft paper §7)."""

from __future__ import annotations

from directed.logs import led
from directed.manual import ManualSimulation
from directed.scenario import NewSimulation, scenario


@scenario("S61")
def snapshots_while_writes_go_on(new: NewSimulation) -> None:
    """All servers take a snapshot every few commands, while a returning follower receives one and writes continue. In
    the end all hold the same state, also after a restart.
    """
    sim = led(new, 3, snapshot_every=4, append_entries_max=2)
    sim.kill("n3")
    for number in range(10):
        sim.ask("n1", "append", "x", (number,))
        sim.settle("n1", "n2")
    sim.take()
    sim.start("n3")
    sim.heartbeat("n1")
    for number in range(10, 20):
        sim.ask("n1", "append", "x", (number,))
        for _ in range(4):  # a few messages only: the snapshot and the commands overlap
            waiting = sim.waiting()
            if waiting:
                sim.arrive(waiting[0])
    sim.settle()
    for _ in range(2):
        sim.heartbeat("n1")
        sim.settle()
    for name in sim.names:
        held = sim.core(name).machine.read("x")
        sim.expect(held == list(range(20)), f"{name} holds {held!r}")
        sim.expect(sim.core(name).log.base.index > 0, f"{name} took no snapshot")
    sim.take()
    sim.kill("n3")
    sim.start("n3")
    sim.heartbeat("n1")
    sim.settle()
    sim.expect(sim.core("n3").machine.read("x") == list(range(20)), "n3 lost state in a restart")


@scenario("S64")
def restart_command_restart(new: NewSimulation) -> None:
    """Restart, one command, restart (MIT's SnapshotInit): no command is applied twice or lost."""
    sim = led(new, 3)
    for number in range(3):
        sim.ask("n1", "append", "x", (number,))
        sim.settle()
    for name in sim.names:
        sim.admin(name, "snapshot")
    for number in range(3, 5):
        sim.take()
        sim.kill(*sim.names)
        sim.start(*sim.names)
        sim.elect("n1")
        sim.settle()
        sim.ask("n1", "append", "x", (number,))
        sim.settle()
        sim.heartbeat("n1")
        sim.settle()
    read = sim.read("n2", "x")
    sim.settle()
    sim.expect(read.result == [0, 1, 2, 3, 4], f"x reads {read.result!r}")


@scenario("S65")
def first_entries_arrive_after_compaction(new: NewSimulation) -> None:
    """The first AppendEntries of all arrives a second time after the follower compacted its log past it."""
    sim = new(3)
    sim.elect("n1")
    sim.settle("n1", "n2")
    sim.write("n1", "x", 0)
    sim.heartbeat("n1")
    sim.settle("n1", "n2")
    sim.take()
    sim.heartbeat("n1")
    copies = []
    for _ in range(4):
        for message in sim.waiting("AE", "n1", "n3"):
            copies.append(message)
        sim.settle("n1", "n3")
        sim.heartbeat("n1")
    for number in range(1, 4):
        sim.write("n1", "x", number)
        sim.settle()
    sim.heartbeat("n1")
    sim.settle()
    for name in sim.names:
        sim.admin(name, "snapshot")
    sim.write("n1", "x", 4)
    sim.settle()
    for message in copies:
        sim.arrive(message)
    sim.settle()
    sim.expect(sim.core("n3").log.last_index == sim.core("n1").log.last_index, "n3 lost or gained entries")
    sim.heartbeat("n1")
    sim.settle()


def with_a_learner(new: NewSimulation) -> ManualSimulation:
    """Return a simulation in which n1 leads n2, n3 and n4, and n5 is a learner that has caught up."""
    sim = new(4, spare=1)
    sim.elect("n1", "n2", "n3", "n4")
    sim.settle()
    sim.admin("n1", "add_learner", "n5")
    for _ in range(3):
        sim.settle()
        sim.heartbeat("n1")
    sim.settle()
    return sim


@scenario("S70")
def snapshot_while_a_change_is_not_committed(new: NewSimulation) -> None:
    """A server takes a snapshot while its log ends with a membership change, which is then overwritten. The snapshot
    has the committed configuration, and that is in force after a restart.
    """
    sim = with_a_learner(new)
    sim.write("n1", "x", 1)
    sim.settle()
    sim.admin("n1", "remove", "n4")
    sim.admin("n1", "snapshot")
    sim.take()
    sim.elect("n2", "n3", "n4")
    sim.settle()
    sim.heartbeat("n2")
    sim.settle()
    sim.kill("n1")
    sim.start("n1")
    voters = sim.core("n1").configuration.voters
    sim.expect("n4" in voters, f"n1 restarted with the voters {', '.join(voters)}")
    sim.heartbeat("n2")
    sim.settle()


@scenario("S65")
def snapshot_at_the_conflict(new: NewSimulation) -> None:
    """A deposed leader's conflicting entry sits exactly at the last index of the new leader's snapshot."""
    sim = led(new, 3)
    sim.write("n1", "x", "lost")
    sim.take()
    sim.elect("n2", "n3")
    sim.settle("n2", "n3")
    sim.heartbeat("n2")
    sim.settle("n2", "n3")
    sim.admin("n2", "snapshot")
    sim.take()
    for _ in range(4):
        sim.heartbeat("n2")
        sim.settle()
    kept = sim.write("n2", "x", "kept")
    sim.settle()
    sim.heartbeat("n2")
    sim.settle()
    sim.expect(kept.outcome == "ok", "the write was not committed")
    read = sim.read("n1", "x")
    sim.settle()
    sim.expect(read.result == "kept", f"x reads {read.result!r} on the deposed leader")


@scenario("S70")
def changes_by_two_leaders(new: NewSimulation) -> None:
    """A leader appends a change of members that no other server gets. The next leader may start another change only
    after it has committed an entry of its own term (the correction of 2015).
    """
    sim = with_a_learner(new)
    sim.admin("n1", "add_voter", "n5")
    sim.take()
    sim.elect("n2", "n3", "n4")
    sim.take()
    sim.admin("n2", "remove", "n1")
    sim.heartbeat("n2")
    sim.settle("n2", "n3")
    sim.take()
    if sim.core("n4").log.last.term <= sim.core("n1").log.last.term:
        sim.elect("n1", "n4", "n5")
    sim.settle()


@scenario("S61")
def snapshot_without_a_deleted_key(new: NewSimulation) -> None:
    """A follower misses that a key was deleted. The snapshot that it receives replaces its whole state (Figure 13)."""
    sim = led(new, 3)
    sim.write("n1", "x", 1)
    sim.settle()
    sim.heartbeat("n1")
    sim.settle()
    sim.ask("n1", "delete", "x")
    sim.settle("n1", "n2")
    sim.admin("n1", "snapshot")
    sim.take()
    for _ in range(3):
        sim.heartbeat("n1")
        sim.settle()
    sim.expect(sim.core("n3").log.base.index > 0, "n3 received no snapshot")
    held = sim.core("n3").machine.read("x")
    sim.expect(held is None, f"n3 holds {held!r} for a deleted key")
