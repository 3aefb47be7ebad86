"""Scenarios in which time runs by itself: a rolling upgrade, and what holds after a storm."""

from __future__ import annotations

import random

from capsize.raft.runtime.network_conditions import NetworkConditions
from directed.manual import Asked
from directed.scenario import NewSimulation, scenario
from directed.timed import LIVELY, all_read_what_was_told, converges


@scenario("S90")
def everything_holds_after_a_storm(new: NewSimulation) -> None:
    """Partitions, kills, power losses and rough weather for a while; then calm: the cluster converges, every server
    serves, and each one shows every write that was ever answered.
    """
    sim = new(5, **LIVELY, snapshot_every=15, append_entries_max=3, pre_vote=True, check_quorum=True)
    sim.flow()
    rng = random.Random(90)
    asked: list[tuple[str, int, Asked]] = []
    for number in range(60):
        for name in rng.sample(sim.up, min(2, len(sim.up))):
            key = f"x{number // 2}"  # few requests a key, so that judging them is quick
            value = 10 * number + int(name[1:])
            asked.append((key, value, sim.ask(name, "append", key, (value,))))
        sim.pass_ms(rng.choice((10, 30, 90)))
        strike = rng.random()
        if strike < 0.12 and len(sim.up) > 3:
            victim = rng.choice(sim.up)
            (sim.lose_power if rng.random() < 0.5 else sim.kill)(victim)
        elif strike < 0.24:
            inside = rng.sample(sim.names, 2)
            sim.isolate(inside)
        elif strike < 0.36:
            sim.heal()
        elif strike < 0.5:
            sim.disturb(rng.choice((NetworkConditions(), NetworkConditions(loss=0.1, doubled=0.1, late=0.2))))
        elif strike < 0.8:
            sim.start(*(name for name in sim.names if name not in sim.up))
    converges(sim)
    written: dict[str, list[int]] = {}
    for key, value, item in asked:
        if item.outcome == "ok":
            written.setdefault(key, []).append(value)
    sim.expect(sum(map(len, written.values())) > 20, f"hardly anything succeeded: {written}")
    all_read_what_was_told(sim, written)
