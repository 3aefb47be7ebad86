"""Scenarios in which time runs by itself: what a cluster must show after it has recovered, and Figure 8 at random."""

from __future__ import annotations

import random
from typing import Any

from capsize.raft.runtime.network_conditions import NetworkConditions
from directed.manual import Asked, ManualSimulation
from directed.scenario import NewSimulation, scenario

LIVELY: dict[str, Any] = {"election_timeout_ms": (150, 300), "heartbeat_ms": 30, "request_timeout_ms": 1_000}


def leader_of(sim: ManualSimulation, *, within_ms: float = 3_000) -> str:
    """Let time pass until there is a leader, and return it. Raises Unmet if there is none in time."""
    sim.run_until(lambda: sim.leader is not None, limit_ms=within_ms)
    sim.expect(sim.leader, f"no leader after {within_ms:g} ms")
    return str(sim.leader)


def converges(sim: ManualSimulation) -> None:
    """Heal, let time pass, and expect every server to serve a write and to hold all that was acknowledged."""
    sim.network.heal_all()
    sim.start(*(name for name in sim.names if name not in sim.up))
    sim.run_until(lambda: _agree(sim), limit_ms=10_000)
    sim.expect(_agree(sim), "the servers do not agree ten seconds after everything was healed")
    for place, name in enumerate(sim.names):
        write = sim.write(name, f"last-{place}", place)
        sim.run_until(lambda write=write: write.outcome is not None, limit_ms=2_000)  # type: ignore[misc]
        sim.expect(write.outcome == "ok", f"a write at {name} was answered {write.outcome}")
    sim.run_until(lambda: _agree(sim), limit_ms=2_000)
    states = {name: sim.core(name).machine.state_hash for name in sim.names}
    sim.expect(len(set(states.values())) == 1, f"the servers hold different states: {states}")


def _agree(sim: ManualSimulation) -> bool:
    live = [sim.core(name) for name in sim.up]
    return (
        len(live) == len(sim.names)
        and sim.leader is not None
        and len({(core.term, core.leader, core.commit_index, core.applied_index) for core in live}) == 1
    )


def all_read_what_was_told(sim: ManualSimulation, written: dict[str, list[int]]) -> None:
    """Every server must show every value whose append was answered ok."""
    for name in sim.names:
        for key, values in written.items():
            read = sim.read(name, key)
            sim.run_until(lambda read=read: read.outcome is not None, limit_ms=2_000)  # type: ignore[misc]
            held = read.result or []
            missing = [value for value in values if value not in held]
            sim.expect(read.outcome == "ok" and not missing, f"{name} lacks {missing} of {key}: {held}")


@scenario("S28")
def figure_8_at_random(new: NewSimulation) -> None:
    """MIT's unreliable Figure 8 test: write to the leader, kill it soon after, keep three of five servers alive, on a
    network that reorders by up to 400 ms. In the end every server has all answered writes (§5.4.2).
    """
    sim = new(5, **LIVELY)
    sim.flow()
    rng = random.Random(8)
    sim.disturb(NetworkConditions(loss=0.1, doubled=0.05, late=0.3))
    asked: list[tuple[int, Asked]] = []
    for number in range(60):
        leader = sim.leader
        if leader is not None:
            asked.append((number, sim.ask(leader, "append", "x", (number,))))
        sim.pass_ms(rng.choice((5, 15, 40, 250)))
        leader = sim.leader
        if leader is not None and len(sim.up) > 3 and rng.random() < 0.5:
            sim.kill(leader)
        down = [name for name in sim.names if name not in sim.up]
        if down and (len(sim.up) <= 3 or rng.random() < 0.3):
            sim.start(rng.choice(down))
    converges(sim)
    all_read_what_was_told(sim, {"x": [number for number, item in asked if item.outcome == "ok"]})
