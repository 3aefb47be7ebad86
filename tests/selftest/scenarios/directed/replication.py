"""Scenarios about logs, commits and their messages (Raft paper §5.3, §5.4.2)."""

from __future__ import annotations

from directed.logs import led
from directed.manual import the_only
from directed.scenario import NewSimulation, scenario


@scenario("S20")
def leader_dies_right_after_append(new: NewSimulation) -> None:
    """The leader appends a write and dies before it sends it: the write is gone, and was never answered "ok"."""
    sim = led(new, 5)
    write = sim.write("n1", "x", 42)
    sim.take(frm="n1")
    sim.kill("n1")
    sim.elect("n2")
    sim.settle()
    sim.start("n1")
    sim.heartbeat("n2")
    sim.settle()
    sim.expect(write.outcome == "info", f"the client was told {write.outcome}")
    sim.expect(sim.log("n1") == sim.log("n2"), "the old leader's tail was not overwritten")
    read = sim.read("n1", "x")
    sim.settle()
    sim.expect(read.result is None, f"x reads {read.result!r}")


@scenario("S20")
def leader_dies_after_one_follower_has_it(new: NewSimulation) -> None:
    """The same, but one follower has the entry and is elected: the write survives, and its client does not know."""
    sim = led(new, 5)
    write = sim.write("n1", "x", 42)
    sim.deliver("AE", "n1", "n2")
    sim.take()
    sim.kill("n1")
    sim.elect("n2")
    sim.settle()
    read = sim.read("n3", "x")
    sim.settle()
    sim.expect(read.result == 42, f"x reads {read.result!r}")
    sim.expect(write.outcome == "info", f"the client was told {write.outcome}")


@scenario("S22")
def prev_50_of_term_4_meets_term_3(new: NewSimulation) -> None:
    """A follower is asked to append after index 50 of term 4, and holds term 3 there: it refuses, naming term 3 and
    where that begins, and cuts nothing; the leader backs up, and only then is the tail overwritten.
    """
    sim = led(new, 3)
    for name in ("n2", "n1"):
        sim.elect(name)
        sim.settle()
    while sim.core("n1").log.last_index < 49:
        sim.write("n1", "x", sim.core("n1").log.last_index)
        sim.settle()
    sim.heartbeat("n1")
    sim.settle()
    sim.write("n1", "x", "lost")
    sim.take(frm="n1")
    sim.elect("n2", "n3")  # term 4; its no-op is index 50
    sim.settle("n2", "n3")
    sim.take()
    sim.elect("n3", "n2")  # term 5; the next message to n1 follows index 50
    request = sim.deliver("AE", "n3", "n1")
    sim.expect((request.prev_index, request.prev_term) == (50, 4), f"prev is {request}")  # type: ignore[union-attr]
    sim.expect(sim.log("n1")[-1] == (50, 3), "the follower changed its log where it had to refuse")
    reply = the_only(sim.waiting("AER", "n1", "n3"))
    sim.expect(not reply.ok and reply.conflict_term == 3, f"the refusal says {reply}")  # type: ignore[union-attr]
    sim.settle()
    sim.heartbeat("n3")
    sim.settle()
    sim.expect(sim.log("n1") == sim.log("n3"), "the logs differ in the end")


@scenario("S25")
def probe_inside_the_matching_prefix(new: NewSimulation) -> None:
    """A deposed leader with an uncommitted tail gets an empty AppendEntries that ends inside the part that matches, and
    a high commit index: it commits no further than that message proves (§5.3, Figure 2, receiver's step 5).
    """
    sim = led(new, 5)
    for number in range(3):
        sim.write("n1", "x", f"lost {number}")
    sim.take()
    sim.elect("n2", "n3", "n4", "n5")
    sim.settle("n2", "n3", "n4", "n5")
    for number in range(2):
        sim.write("n2", "x", number)
        sim.settle("n2", "n3", "n4", "n5")
    sim.take(to="n1")
    sim.heartbeat("n2")
    sim.take("AE", "n2", "n1")  # the entries that would repair it stay away; the next heartbeat carries none
    sim.heartbeat("n2", again=False)
    probe = sim.deliver("AE", "n2", "n1")
    sim.expect(not probe.entries and probe.commit > probe.prev_index, f"no such probe: {probe}")  # type: ignore[union-attr]
    sim.expect(sim.commit("n1") <= probe.prev_index, f"n1 committed up to {sim.commit('n1')}")  # type: ignore[union-attr]
    sim.heartbeat("n2")
    sim.settle()


@scenario("S25")
def acknowledgement_reaches_no_further_than_its_message(new: NewSimulation) -> None:
    """The same probe, answered: the follower acknowledges what the message proved, not the end of its own log."""
    sim = led(new, 3)
    for number in range(3):
        sim.write("n1", "x", f"lost {number}")
    sim.take()
    sim.elect("n2", "n3")
    sim.take()
    for number in range(2):
        sim.write("n2", "x", number)
    sim.take()
    sim.heartbeat("n2")
    sim.take("AE", "n2", "n3")
    sim.settle("n1", "n2", but=lambda message: bool(getattr(message, "entries", ())))
    sim.take()
    sim.heartbeat("n2", again=False)
    sim.take("AE", "n2", "n3")
    sim.settle("n1", "n2", but=lambda message: bool(getattr(message, "entries", ())))
    sim.expect(sim.commit("n2") <= 1, f"n2 committed up to {sim.commit('n2')} without a second copy")
    sim.take()
    sim.heartbeat("n2")
    sim.settle()


@scenario("S23")
def doubled_entries_cut_nothing(new: NewSimulation) -> None:
    """An AppendEntries with one entry arrives again after two more were appended."""
    sim = led(new, 3, append_entries_max=1)
    sim.write("n1", "x", 0)
    copy = sim.deliver("AE", "n1", "n2")
    sim.settle()
    for number in (1, 2):
        sim.write("n1", "x", number)
        sim.settle()
    sim.arrive(copy)
    sim.expect(sim.log("n2") == sim.log("n1"), f"n2 cut its log: {sim.log('n2')}")
    sim.settle()


@scenario("S24")
def late_refusal(new: NewSimulation) -> None:
    """A refusal arrives long after the follower caught up: the leader may send again, nobody cuts anything."""
    sim = led(new, 3)
    sim.kill("n3")
    for number in range(5):
        sim.write("n1", "x", number)
        sim.settle("n1", "n2")
    sim.take()
    sim.start("n3")
    sim.heartbeat("n1")
    sim.deliver("AE", "n1", "n3")
    refusal = the_only(sim.waiting("AER", "n3", "n1"))
    sim.settle()
    sim.heartbeat("n1")
    sim.settle()
    sim.arrive(refusal)
    sim.heartbeat("n1")
    sim.settle()
    sim.expect(sim.log("n3") == sim.log("n1"), "the logs differ")


@scenario("S21")
def tail_longer_than_the_batch(new: NewSimulation) -> None:
    """A follower's conflicting tail is longer than what overwrites it: none of it may stay behind."""
    sim = led(new, 3, append_entries_max=1)
    for number in range(4):
        sim.write("n1", "x", f"lost {number}")
    sim.take()
    sim.elect("n2", "n3")
    sim.settle("n2", "n3")
    sim.take()
    sim.heartbeat("n2")
    for _ in range(4):
        if sim.log("n1")[1:2] == [(2, 2)]:
            break
        sim.deliver("AE", "n2", "n1")
        if sim.waiting("AER", "n1", "n2"):
            sim.deliver("AER", "n1", "n2")
    sim.expect(sim.log("n1") == [(1, 1), (2, 2)], f"n1 keeps a stale tail: {sim.log('n1')}")
    sim.take()
    sim.elect("n3", "n1")
    sim.settle()


@scenario("S29")
def leader_steps_down_with_commands_waiting(new: NewSimulation) -> None:
    """A leader learns of a newer term while commands wait: it appends nothing more, and answers "not known"."""
    sim = led(new, 3)
    waiting = sim.write("n1", "x", 1)
    sim.take()
    sim.timeout("n2")
    sim.deliver("RV", "n2", "n1")
    late = sim.write("n1", "x", 2)
    sim.expect(sim.core("n1").log.last_index == 2, "n1 appended after it stepped down")
    sim.expect(late.outcome == "fail", f"a command that was not taken was answered {late.outcome}")
    sim.expect(waiting.outcome == "info", f"a command in the log was answered {waiting.outcome}")
    sim.settle()


@scenario("S29")
def deposed_leaders_command_that_survives(new: NewSimulation) -> None:
    """A leader hands an entry to one follower and is deposed by it: the entry is committed, and its client was not told
    that it failed.
    """
    sim = led(new, 3)
    waiting = sim.write("n1", "x", 1)
    sim.deliver("AE", "n1", "n2")
    sim.take()
    sim.elect("n2", "n1", "n3")
    sim.expect(waiting.outcome != "fail", "a command that may still happen was called failed")
    sim.settle()
    read = sim.read("n2", "x")
    sim.settle()
    sim.expect(read.result == 1, f"x reads {read.result!r}")


@scenario("S03")
def even_cluster_needs_three_of_four(new: NewSimulation) -> None:
    """In a cluster of four, two copies are no majority."""
    sim = led(new, 4)
    write = sim.write("n1", "x", 1)
    sim.settle("n1", "n2")
    sim.expect(write.outcome is None, "two of four copies were taken for a majority")
    sim.settle("n1", "n3")
    sim.expect(write.outcome == "ok", "three of four copies were not enough")
