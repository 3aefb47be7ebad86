"""Scenarios about disks, restarts and snapshots (Raft paper Figure 2, §7; thesis §3.8)."""

from __future__ import annotations

from directed.logs import led
from directed.manual import ManualSimulation
from directed.scenario import NewSimulation, scenario


def _lose_power_after(sim: ManualSimulation, name: str, writes: int) -> None:
    """Lose power when so many of the writes that wait for the disk were made."""
    disk = sim.node(name).disk
    disk.sync(min(disk.written, disk.synced + writes))
    sim.lose_power(name)


@scenario("S51")
def power_loss_of_all_right_after_the_answer(new: NewSimulation) -> None:
    """A write is answered and the power goes everywhere: it is still there."""
    sim = led(new, 3)
    write = sim.write("n1", "x", 1)
    sim.settle()
    sim.expect(write.outcome == "ok", "the write was not committed")
    sim.take()
    sim.lose_power(*sim.names)
    sim.start(*sim.names)
    sim.elect("n3")
    sim.settle()
    read = sim.read("n3", "x")
    sim.settle()
    sim.expect(read.result == 1, f"x reads {read.result!r}")


@scenario("S51")
def followers_disks_are_stuck(new: NewSimulation) -> None:
    """Two of three disks are stuck: their servers acknowledge nothing, and nothing is committed."""
    sim = led(new, 3)
    for name in ("n2", "n3"):
        sim.freeze_disk(name)
    write = sim.write("n1", "x", 1)
    sim.settle()
    sim.expect(write.outcome is None, "a write was answered with one durable copy of three")
    sim.lose_power("n2", "n3")
    sim.start("n2", "n3")
    sim.heartbeat("n1")
    sim.settle()
    sim.expect(write.outcome == "ok", "the write was not committed in the end")


@scenario("S51")
def leaders_own_disk_is_stuck(new: NewSimulation) -> None:
    """The leader sends in parallel with its own write, which is stuck: its own copy does not count."""
    sim = led(new, 3, parallel_append=True)
    sim.freeze_disk("n1")
    write = sim.write("n1", "x", 1)
    sim.take("AE", "n1", "n3")
    sim.settle("n1", "n2")
    sim.expect(write.outcome is None, "the leader counted a copy that its disk does not have")
    sim.lose_power("n1")
    sim.start("n1")
    sim.elect("n3", "n1")
    sim.settle()


@scenario("S52")
def leader_loses_power_with_an_entry_on_its_way(new: NewSimulation) -> None:
    """A leader sends an entry in parallel with its own write, loses power and boots: it must not use that place in that
    term again for something else.
    """
    sim = led(new, 3, parallel_append=True)
    sim.freeze_disk("n1")
    sim.write("n1", "x", "first")
    sim.deliver("AE", "n1", "n2")
    sim.take()
    sim.lose_power("n1")
    sim.start("n1")
    sim.write("n1", "x", "second")
    sim.settle("n1", "n3")
    sim.take()
    sim.elect("n1", "n2", "n3") if sim.core("n2").log.last_index <= sim.core("n1").log.last_index else sim.elect("n2")
    sim.settle()


@scenario("S56")
def disk_error_stops_the_server(new: NewSimulation) -> None:
    """A write fails with an I/O error: the server stops rather than promise anything; the others go on."""
    sim = led(new, 3)
    sim.freeze_disk("n3")
    write = sim.write("n1", "x", 1)
    sim.deliver("AE", "n1", "n3")
    sim.thaw_disk("n3", failing=True)
    sim.expect("n3" not in sim.up, "n3 goes on after its disk failed")
    sim.settle("n1", "n2")
    sim.expect(write.outcome == "ok", "the others did not commit")
    sim.start("n3")
    sim.heartbeat("n1")
    sim.settle()
    sim.expect(sim.log("n3") == sim.log("n1"), "n3 did not catch up after its disk came back")


@scenario("S63")
def power_loss_at_every_point_of_a_snapshot(new: NewSimulation) -> None:
    """The power goes after each of the writes that a snapshot takes: the server boots with everything it had."""
    for kept in range(4):
        sim = led(new, 3)
        for number in range(4):
            sim.write("n1", "x", number)
            sim.settle()
        sim.heartbeat("n1")
        sim.settle()
        sim.freeze_disk("n3")
        sim.admin("n3", "snapshot")
        _lose_power_after(sim, "n3", kept)
        sim.start("n3")
        sim.expect(sim.core("n3").log.last_index == 5, f"n3 boots with a log up to {sim.core('n3').log.last_index}")
        sim.heartbeat("n1")
        sim.settle()
        sim.expect(sim.core("n3").machine.read("x") == 3, "n3 lost what was committed")


@scenario("S53")
def power_loss_at_every_point_of_an_overwrite(new: NewSimulation) -> None:
    """The power goes after each of the writes by which a conflicting tail is replaced."""
    for kept in range(4):
        sim = led(new, 3)
        for number in range(3):
            sim.write("n1", "x", f"lost {number}")
        sim.take()
        sim.elect("n2", "n3")
        sim.settle("n2", "n3")
        sim.write("n2", "x", "kept")
        sim.settle("n2", "n3")
        sim.take()
        sim.freeze_disk("n1")
        sim.heartbeat("n2")
        sim.deliver("AE", "n2", "n1")
        _lose_power_after(sim, "n1", kept)
        sim.start("n1")
        for _ in range(2):
            sim.heartbeat("n2")
            sim.settle()
        sim.expect(sim.log("n1") == sim.log("n2"), f"the logs differ after {kept} writes")


@scenario("S62")
def entries_replaced_while_the_disk_is_busy(new: NewSimulation) -> None:
    """A follower is writing down a new term when that term's leader replaces the end of its log. That the term is
    durable says nothing of the new entries, though the log was as long before. Then it loses its power.
    """
    sim = led(new, 5)
    sim.write("n1", "x", 1)
    sim.settle("n1", "n3", but=lambda message: message.to == "n1")
    sim.take()
    sim.elect("n2", "n4", "n5")
    sim.node("n3").disk.range_ms = (5.0, 5.0)
    sim.deliver("AE", "n2", "n3")
    sim.deliver("AE", "n2", "n3")
    sim.expect(sim.log("n3") == sim.log("n2"), f"n3 has {sim.log('n3')}, n2 {sim.log('n2')}")
    sim.pass_ms(6)
    _lose_power_after(sim, "n3", 0)
    sim.start("n3")
    sim.settle()


@scenario("S62")
def killed_after_its_tail_was_cut(new: NewSimulation) -> None:
    """A leader wrote four entries that nobody has; the next one has them cut off and replaced by one. Killed soon
    after, the server finds what was put in their place, and nothing of them behind it (§5.3).
    """
    sim = led(new, 3)
    for value in range(4):
        sim.write("n1", "x", value)
    sim.take()
    sim.elect("n2", "n3")
    for _ in range(2):
        sim.heartbeat("n2")
        sim.settle()
    sim.kill("n1")
    sim.start("n1")
    sim.expect(sim.log("n1") == sim.log("n2"), f"n1 has {sim.log('n1')}, n2 {sim.log('n2')}")
