"""Scenarios about reads and retried requests (Raft paper §8; thesis §6.3, §6.4)."""

from __future__ import annotations

from directed.logs import led
from directed.scenario import NewSimulation, scenario


@scenario("S40")
def reads_on_both_sides(new: NewSimulation) -> None:
    """A leader is cut off without noticing, and the majority elects another: the old one must not answer a read."""
    sim = led(new, 3)
    sim.write("n1", "x", 1)
    sim.settle()
    sim.elect("n2", "n3")
    sim.take(to="n1")
    write = sim.write("n2", "x", 2)
    sim.settle("n2", "n3")
    sim.expect(write.outcome == "ok", "the majority did not commit")
    read = sim.read("n1", "x")
    sim.take(frm="n1")
    sim.expect(read.outcome is None, f"the old leader answered {read.result!r}")
    fresh = sim.read("n3", "x")
    sim.settle("n2", "n3")
    sim.expect(fresh.result == 2, f"the majority reads {fresh.result!r}")


@scenario("S41")
def read_before_the_new_leader_committed(new: NewSimulation) -> None:
    """A new leader holds a committed entry and does not know that it is committed: it must not serve a read yet."""
    sim = led(new, 3)
    write = sim.write("n1", "x", 1)
    sim.settle("n1", "n2")
    sim.expect(write.outcome == "ok", "the write was not committed")
    sim.take()
    sim.kill("n1")
    sim.freeze_disk("n3")
    sim.timeout("n2")
    sim.thaw_disk("n3")
    sim.settle("n2", "n3", but=lambda message: bool(getattr(message, "entries", ())))
    read = sim.read("n2", "x")
    sim.settle("n2", "n3", but=lambda message: bool(getattr(message, "entries", ())))
    sim.expect(read.outcome is None or read.result == 1, f"the new leader read {read.result!r}")
    sim.settle("n2", "n3")
    sim.heartbeat("n2")
    sim.settle("n2", "n3")
    sim.expect(read.result == 1, f"the read gave {read.result!r}")


@scenario("S42")
def a_round_retried(new: NewSimulation) -> None:
    """A read's own round is answered late, a second read waits for the next: the first answers do not confirm it."""
    sim = led(new, 3)
    sim.write("n1", "x", 1)
    sim.settle()
    first = sim.read("n1", "x")
    sim.deliver("AE", "n1", "n2")
    sim.deliver("AE", "n1", "n3")
    late = [*sim.take("AER", "n2", "n1"), *sim.take("AER", "n3", "n1")]
    sim.elect("n2", "n3")
    sim.take(to="n1")
    sim.write("n2", "x", 2)
    sim.settle("n2", "n3")
    second = sim.read("n1", "x")
    sim.take(frm="n1")
    for reply in late:
        sim.arrive(reply)
    sim.take(frm="n1")
    sim.expect(first.outcome != "ok" or first.result == 1, f"the first read gave {first.result!r}")
    sim.expect(second.outcome != "ok", f"the second read was answered {second.result!r}")


@scenario("S30")
def read_on_a_slow_follower(new: NewSimulation) -> None:
    """A follower knows the read index and has not applied it yet: the read waits."""
    sim = new(3, apply_delay_ms=1000)
    sim.elect("n1")
    sim.settle()
    sim.pass_ms(1010)
    sim.heartbeat("n1")
    sim.settle()
    sim.pass_ms(1010)
    write = sim.write("n1", "x", 1)
    sim.settle()
    sim.pass_ms(1010)
    sim.expect(write.outcome == "ok", "the leader did not apply the write")
    sim.heartbeat("n1")
    sim.settle()
    read = sim.read("n2", "x")
    sim.settle()
    sim.expect(read.outcome is None, f"n2 answered {read.result!r} before it had applied the write")
    sim.pass_ms(1010)
    sim.expect(read.result == 1, f"n2 reads {read.result!r}")


@scenario("S43")
def read_under_an_old_lease(new: NewSimulation) -> None:
    """With lease reads, a leader is paused for longer than its lease while another one writes: it must not read."""
    sim = new(3, lease_reads=True, protect_leader=True, election_timeout_ms=(300, 600))
    sim.timeout("n1")
    sim.settle()
    sim.heartbeat("n1")
    sim.settle()
    sim.write("n1", "x", 1)
    sim.settle()
    first = sim.read("n1", "x")
    sim.settle()
    sim.expect(first.result == 1, f"x reads {first.result!r}")
    sim.pause("n1")
    sim.pass_ms(400)
    sim.settle()
    for _ in range(20):
        sim.take(to="n1")
        sim.settle("n2", "n3")
        if sim.leader in ("n2", "n3") and sim.core(str(sim.leader)).term > 1:
            break
        sim.pass_ms(50)
    leader = next((name for name in ("n2", "n3") if sim.core(name).is_leader()), None)
    sim.expect(leader, "nobody took over")
    sim.write(str(leader), "x", 2)
    sim.settle("n2", "n3")
    sim.take(to="n1")
    sim.resume("n1")
    read = sim.read("n1", "x")
    sim.expect(read.outcome is None or read.result == 2, f"the paused leader read {read.result!r}")


@scenario("S45")
def retry_at_the_next_leader(new: NewSimulation) -> None:
    """A command is committed, its answer is lost, the leader dies; the client asks the next one again: applied once."""
    sim = led(new, 3)
    first = sim.ask("n1", "incr", "x", 1, session="client.1")
    sim.settle()
    first.outcome = None  # the answer never reached the client
    sim.kill("n1")
    sim.elect("n2", "n3")
    sim.settle("n2", "n3")
    again = sim.ask("n2", "incr", "x", 1, session="client.1")
    sim.settle("n2", "n3")
    sim.expect(again.outcome == "ok", "the retry was not answered")
    read = sim.read("n2", "x")
    sim.settle("n2", "n3")
    sim.expect(read.result == 1, f"x reads {read.result!r} after one increment, asked twice")


@scenario("S46")
def retry_after_everybody_restarted_from_snapshots(new: NewSimulation) -> None:
    """The same, with snapshots taken and all servers restarted in between: sessions are part of the snapshot."""
    sim = led(new, 3)
    first = sim.ask("n1", "incr", "x", 1, session="client.1")
    sim.settle()
    first.outcome = None
    sim.heartbeat("n1")
    sim.settle()
    for name in sim.names:
        sim.admin(name, "snapshot")
    sim.settle()
    sim.take()
    sim.kill(*sim.names)
    sim.start(*sim.names)
    sim.elect("n2")
    sim.settle()
    again = sim.ask("n2", "incr", "x", 1, session="client.1")
    sim.settle()
    sim.expect(again.outcome == "ok", "the retry was not answered")
    read = sim.read("n2", "x")
    sim.settle()
    sim.expect(read.result == 1, f"x reads {read.result!r} after one increment, asked twice")


@scenario("S45")
def first_try_arrives_behind_the_second(new: NewSimulation) -> None:
    """A forwarded command is held up; its client tries again elsewhere, is answered, and goes on. The first copy, which
    arrives now, must change nothing (§8): neither an increment, nor a cas whose time seems to have come.
    """
    sim = led(new, 3)
    sim.write("n1", "x", 1)
    sim.write("n1", "y", 1)
    sim.settle()
    sim.ask("n2", "incr", "x", 1, session="a.1")
    sim.ask("n2", "cas", "y", (5, 6), session="b.1")
    late = sim.take("FW")
    sim.ask("n1", "incr", "x", 1, session="a.1")
    sim.ask("n1", "incr", "x", 1, session="a.2")
    sim.ask("n1", "cas", "y", (5, 6), session="b.1")
    sim.write("n1", "y", 5)
    sim.settle()
    for message in late:
        sim.arrive(message)
    sim.settle()
    reads = [sim.read("n1", "x"), sim.read("n1", "y")]
    sim.settle()
    sim.expect([read.result for read in reads] == [3, 5], f"x and y read {[read.result for read in reads]}")


@scenario("S45")
def command_arrives_again_after_a_restart(new: NewSimulation) -> None:
    """A forwarded command reaches the leader twice, and in between the leader is killed and starts again. It does not
    know that it took the first copy, and must not say for certain that nothing happened.
    """
    sim = led(new, 3)
    command = sim.ask("n2", "incr", "x", 1)
    (forwarded,) = sim.take("FW")
    sim.arrive(forwarded)
    sim.deliver("AE", "n1", "n3", newest=True)
    sim.take()
    sim.kill("n1")
    sim.start("n1")
    sim.arrive(forwarded)
    sim.settle("n1", "n2")
    sim.elect("n3", "n1", "n2")
    sim.settle()
    read = sim.read("n3", "x")
    sim.settle()
    sim.expect(command.outcome != "fail" or read.result is None, "what the client was told had not happened has")


@scenario("S66")
def retry_at_a_leader_that_knows_it_from_a_snapshot(new: NewSimulation) -> None:
    """A command is applied and its answer lost; a server that got its effect only inside a snapshot becomes leader, and
    the client asks it again: the session came with the snapshot, so it is applied once.
    """
    sim = led(new, 3)
    sim.kill("n3")
    sim.ask("n1", "append", "x", (1,), session="c.1")
    sim.settle("n1", "n2")
    for number in range(4):
        sim.ask("n1", "put", "y", number)
        sim.settle("n1", "n2")
    sim.admin("n1", "snapshot")
    sim.take()
    sim.start("n3")
    for _ in range(3):
        sim.heartbeat("n1")
        sim.settle("n1", "n3")
    sim.expect(sim.core("n3").log.base.index > 1, "n3 was not sent a snapshot")
    sim.take()
    sim.kill("n1")
    sim.elect("n3", "n2")
    sim.settle("n2", "n3")
    again = sim.ask("n3", "append", "x", (1,), session="c.1")
    sim.settle("n2", "n3")
    sim.expect(again.outcome == "ok", f"the retry was answered {again.outcome}")
    read = sim.read("n3", "x")
    sim.settle("n2", "n3")
    sim.heartbeat("n3")
    sim.settle("n2", "n3")
    sim.expect(read.result == [1], f"x holds {read.result!r}: the command was applied again")
