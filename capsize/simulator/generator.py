"""Draws a run from its seed: the cluster, the core's settings, the load, and the faults.

Each run leaves some faults and kinds of messages out and weighs the others anew (swarm testing, Groce et al., ISSTA
2012). The result is plain JSON and a schedule, so a trial of a hunt can keep and shrink it.
"""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from dataclasses import fields
from typing import Any

from capsize.checker.liveness.majorities import PARTIAL_PARTITION, STALLED_DISK
from capsize.nemesis.faults import FAULTS as KNOWN
from capsize.nemesis.faults.clock import RateTime
from capsize.nemesis.faults.messages import Messages
from capsize.nemesis.faults.partition import Partition
from capsize.nemesis.faults.scenarios.hand_over import HandOver
from capsize.nemesis.faults.shaping import Shaping
from capsize.nemesis.schedule import Schedule, Step, swarmed
from capsize.nemesis.trigger import BecomesLeader, Failpoint, Trigger
from capsize.seed import stream
from capsize.simulator.clients import Load
from capsize.simulator.drivers.core import About
from capsize.simulator.liveness import CUT_OFF, DOWN
from capsize.simulator.nemesis import FAULTS, PLACES, RARE
from capsize.simulator.run import Settings

BEGIN_S, END_S = 0.4, 0.2
"""Without faults at the beginning and at the end of the load."""
MAX_FAULTS = 32
LEADERS_ONLY = 0.3
"""Share of runs in which only leaders are cut off, and messages disturbed. Many other faults at once would end what a
slow message can do."""
MAJORITY_FIRST = 0.4
"""Share of runs in which a majority must serve before the other nodes are healed."""
DEADLY = ("kill", "power-loss", "power-loss:reordered")
SHAPES = ("isolate", "isolate", "isolate", "halves", "halves", "mute", "deaf", "ring", "bridge", "minority", "random")
LATE: tuple[dict[str, Any], ...] = (
    {"delay_ms": 760.0, "jitter_ms": 740.0, "reorder": 0.7},
    {"delay_ms": 760.0, "jitter_ms": 740.0, "reorder": 0.7, "duplicate": 0.3},
    {"delay_ms": 760.0, "jitter_ms": 740.0, "reorder": 1.0, "duplicate": 0.3},
    {"loss": 0.3},
)
"""What can happen to the messages of one kind: late by 20 to 1500 ms, doubled, or lost."""


def words_for(about: About) -> tuple[str, ...]:
    """Return the faults that make sense for a core."""
    needs = {
        "remove-member": "members" in about.requests,
        "transfer-leader": "transfer" in about.requests,
        "snapshot": "snapshot" in about.requests,
        "power-loss:reordered": "reordered" in about.accepts,
        "bit-flip": "damaged" in about.accepts,
        "torn-tail": "damaged" in about.accepts,
    }
    return tuple(word for word in FAULTS if needs.get(word, True))


def draw(
    seed: int,
    about: About,
    *,
    words: Sequence[str],
    kinds: Sequence[str] = (),
    fixed: Mapping[str, Any] | None = None,
    nodes: int | None = None,
    operations: int | None = None,
) -> tuple[dict[str, Any], Schedule]:
    """Return the options of a run, as `settings_from` reads them, and its faults.

    `words`: the faults to draw from. `kinds`: the kinds of messages that the core sends. `fixed`: settings of the core
    that are not drawn. `operations`: the number of requests of all clients.
    """
    rng = stream(seed, "swarm")
    core = {name: rng.choice(list(values)) for name, values in sorted(about.settings.items())}
    limit_s = rng.choice((5.0, 7.0, 9.0))
    size = nodes or rng.choice((3, 3, 3, 4, 5, 5, 5))
    options: dict[str, Any] = {
        "nodes": size,
        "voters": rng.choice((0, 0, 0, 1, 3)) % size if "remove-member" in words else 0,
        **({"fresh_numbers": True} if about.fresh_numbers and "members" in about.requests else {}),
        "time_limit_s": limit_s,
        "options": core | dict(fixed or {}),
        "network_ms": rng.choice(([0.5, 5.0], [0.5, 5.0], [0.5, 2.0], [5.0, 30.0])),
        "disk_ms": rng.choice(([0.3, 2.0], [0.3, 2.0], [2.0, 20.0])),
        "together_ms": rng.choice((0.1, 1.0, 2.0, 2.0)),
        "spare": rng.random() < 0.5,
        "echoes": rng.choice((0.0, 0.3, 1.0)) if "messages" in words else 0.0,
        "load": {
            "rate": rng.choice((30.0, 60.0, 100.0)),
            "patience_ms": rng.choice((200.0, 700.0, 2_000.0)),
            "wander": rng.choice((0.0, 0.1, 0.5)),
            "reads": rng.choice((0.3, 0.5, 0.7)),
            "reads_after_election": stream(seed, "after election").choice((0, 4, 16)),
            **({"few": rng.random() < 0.4} if "values" in about.accepts else {}),
            **(_asking_again(stream(seed, "again")) if "repeated" in about.accepts else {}),
            **({} if operations is None else {"most": operations, "rate": max(1.0, 1.5 * operations / limit_s)}),
        },
    }
    options |= _lasting_faults(stream(seed, "lasting"), about, words, options)
    places = (*PLACES, *about.places)
    steps = _strikes(rng, words, places, limit_s) + _crashes(rng, words, places, limit_s)
    steps += _depositions(rng, words, limit_s) + _successions(rng, words, limit_s)
    alone = stream(seed, "leaders only")
    if alone.random() < LEADERS_ONLY:
        steps = _depositions(alone, words, limit_s, numbers=(3, 6))
    steps += _troubled(rng, words, kinds, limit_s) + _hand_overs(stream(seed, "hand over"), words, limit_s)
    return options, Schedule(tuple(sorted(steps, key=lambda step: (step.at_s, step.kind))), seed)


def _lasting_faults(
    rng: random.Random, about: About, words: Sequence[str], options: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the options for faults under which a majority must serve (`liveness`)."""
    fates = [fate for fate, word in ((CUT_OFF, "partition"), (DOWN, "kill")) if word in words]
    drawn: dict[str, Any] = {"converges": True}
    if fates and rng.random() < MAJORITY_FIRST:
        drawn["minority"] = rng.choice(fates)
    claims = [
        claim
        for claim, word in ((PARTIAL_PARTITION, "partition"), (STALLED_DISK, "pause-disk"))
        if word in words and about.survives(claim, options["options"])
    ]
    if options["nodes"] <= 3 and PARTIAL_PARTITION in claims:  # a leader and one follower would be a majority
        claims.remove(PARTIAL_PARTITION)
    if claims and (len(claims) > 1 or not options["spare"]):
        drawn |= {"claim": rng.choices(claims, (3, 1)[: len(claims)])[0], "spare": False}
    return drawn


def _asking_again(rng: random.Random) -> dict[str, Any]:
    """Return how clients treat writes without an answer."""
    return {"tries": rng.choice((1, 2, 3)), "lost": rng.choice((0.0, 0.1, 0.3))}


def settings_from(seed: int, options: Mapping[str, Any], schedule: Schedule) -> Settings:
    """Return the settings of a run that `draw` drew."""
    given: dict[str, Any] = {item.name: options[item.name] for item in fields(Settings) if item.name in options}
    last_s = max((step.at_s for step in schedule.steps), default=0.0)
    given |= {
        "seed": seed,
        "core": options.get("options", {}),
        "load": Load(**options.get("load", {})),
        "schedule": schedule,
        "time_limit_s": max(float(options.get("time_limit_s", 9.0)), last_s + END_S),
    }
    return Settings(**given)


def _strikes(rng: random.Random, words: Sequence[str], places: Sequence[str], limit_s: float) -> list[Step]:
    """Return the faults that strike nodes and links."""
    others = [word for word in words if word not in ("messages", "hand-over")]
    if not others:
        return []
    stretch, leaders, timed = 3 ** rng.uniform(-1, 1), rng.uniform(0.2, 0.8), rng.choice((0.0, 0.2, 0.5))
    writing = rng.choice((0.1, 0.4, 0.8))
    steps: list[Step] = []
    for nth, word in enumerate(swarmed(rng, others, MAX_FAULTS)):
        at_s = round(rng.uniform(BEGIN_S, limit_s - END_S), 3)
        duration_s = round(stretch * rng.uniform(0.1, 1.5), 3)
        if word == "remove-member" and rng.random() < 0.5:  # the server returns while its removal is under way
            duration_s = rng.choice((0.005, 0.02, 0.1))
        target = (
            "leader"
            if rng.random() < leaders
            else rng.choice(("one", "one", "follower", "minority", "majority", "all"))
        )
        when: Trigger | None = None
        if word in DEADLY and rng.random() < writing:
            target = "leader" if target == "leader" else "one"
            when = _in_the_middle(rng, places, target)
        elif rng.random() < timed:
            when = BecomesLeader(delay_ms=rng.choice((0.0, 5.0, 50.0, 300.0)), within_s=3.0)
        step = Step(at_s, duration_s, word, nth, _fault(rng, word, target), when)
        steps.append(step)
    return steps


def _in_the_middle(rng: random.Random, places: Sequence[str], node: str) -> Failpoint:
    """Return a place in what a node does, often one that it seldom reaches."""
    place = rng.choice((rng.choice(PLACES), RARE, rng.choice(places)))
    return Failpoint(place=place, node=node, nth=rng.choice((1, 2, 3, 4, 5) if place == RARE else (1, 1, 2, 5, 20)))


def _crashes(rng: random.Random, words: Sequence[str], places: Sequence[str], limit_s: float) -> list[Step]:
    """Return crashes in the middle of what a node does, in some runs many."""
    deadly = [word for word in DEADLY if word in words]
    steps: list[Step] = []
    for number in range(rng.choice((0, 0, 5, 15)) if deadly else 0):
        word, node = rng.choice(deadly), rng.choice(("leader", "one"))
        when = _in_the_middle(rng, places, node)
        at_s, duration_s = rng.uniform(BEGIN_S, limit_s - END_S), rng.uniform(0.005, 0.6)
        steps.append(Step(round(at_s, 3), round(duration_s, 3), word, 100 + number, KNOWN[word](node), when))
    return steps


def _depositions(
    rng: random.Random, words: Sequence[str], limit_s: float, numbers: Sequence[int] = (0, 0, 2, 5)
) -> list[Step]:
    """Return partitions after which two nodes believe that they lead."""
    steps: list[Step] = []
    for number in range(rng.choice(numbers) if "partition" in words else 0):
        at_s, duration_s = rng.uniform(BEGIN_S, limit_s - 1), rng.uniform(0.5, 2.0)
        alone = "leader-minority" if number % 2 else "leader"
        fault = Partition(alone, rng.choice(("isolate", "isolate", "mute", "deaf")))
        steps.append(Step(round(at_s, 3), round(duration_s, 3), "partition", 100 + number, fault))
    return steps


def _hand_overs(rng: random.Random, words: Sequence[str], limit_s: float) -> list[Step]:
    """Return elections in which nodes take part that were just behind."""
    steps: list[Step] = []
    for number in range(rng.choice((0, 0, 1, 3)) if "hand-over" in words else 0):
        at_s, duration_s = rng.uniform(BEGIN_S, limit_s - 1), rng.uniform(0.3, 1.5)
        fault = HandOver("leader-minority", behind_s=round(rng.uniform(0.1, 1.0), 3))
        steps.append(Step(round(at_s, 3), round(duration_s, 3), "hand-over", number, fault))
    return steps


def _successions(rng: random.Random, words: Sequence[str], limit_s: float) -> list[Step]:
    """Return faults that hit several leaders, each soon after its election, and bring them back.

    So logs differ and must be repaired (Raft paper, Figures 7 and 8), which single faults rarely cause. A change of
    members or a snapshot may be under way.
    """
    falls = [word for word in ("partition", "partition", "partition", *DEADLY, "pause-process") if word in words]
    steps: list[Step] = []
    for row in range(rng.choice((0, 1, 2, 4)) if falls else 0):
        at_s, only = round(rng.uniform(BEGIN_S, limit_s - 1), 3), rng.choice((falls, [rng.choice(falls)]))
        change = rng.choice(("", "", "of a new leader", "cut off", "cut off")) if "remove-member" in words else ""
        if change:
            order_s, back_s = at_s, rng.choice((0.005, 0.02, 0.5))
            soon: Trigger | None = None
            if change == "cut off":  # the change never commits, and must be undone
                order_s += rng.uniform(0.0, 0.2)
            else:  # the leader must refuse it until it has committed an entry
                soon = BecomesLeader(delay_ms=rng.choice((0.0, 0.0, 20.0)), within_s=4.0, nth=rng.randint(1, 3))
            fault = KNOWN["remove-member"](rng.choice(("leader", "follower")))
            steps.append(Step(round(order_s, 3), back_s, "remove-member", 200 + 10 * row, fault, soon))
        if "snapshot" in words and rng.random() < 0.4:  # then the old leader's log differs where the new one's begins
            elected = BecomesLeader(delay_ms=rng.choice((5.0, 20.0, 50.0)), within_s=4.0, nth=rng.randint(1, 3))
            steps.append(Step(at_s, 0.1, "snapshot", 200 + 10 * row, KNOWN["snapshot"]("leader"), elected))
        for number in range(rng.randint(2, 5)):
            word, duration_s = rng.choice(only), round(rng.uniform(0.3, 2.0), 3)
            if change == "cut off" and not number and "partition" in words:
                word = "partition"
            when = BecomesLeader(delay_ms=rng.choice((0.0, 0.0, 10.0, 50.0, 300.0)), within_s=4.0, nth=number)
            until = BecomesLeader(delay_ms=rng.choice((0.0, 50.0, 300.0))) if rng.random() < 0.5 else None
            fault = Partition("leader", rng.choice(SHAPES)) if word == "partition" else KNOWN[word]("leader")
            steps.append(
                Step(at_s, duration_s, word, 200 + 10 * row + number, fault, when if number else None, until=until)
            )
    return steps


def _fault(rng: random.Random, word: str, target: str) -> Any:
    if word == "partition":
        return Partition(target if target in ("leader", "one", "minority") else "one", rng.choice(SHAPES))
    if word == "shape":
        late: dict[str, Any] = {"delay_ms": 210.0, "jitter_ms": 190.0, "reorder": rng.choice((1.0, 0.95, 0.7))}
        return Shaping("all", loss=rng.choice((0.0, 0.05, 0.2)), duplicate=rng.choice((0.0, 0.1, 0.3)), **late)
    if word == "time-rate":
        return RateTime(target, rng.choice((0.5, 0.9, 1.1, 2.0)))
    if word in ("remove-member", "transfer-leader"):
        target = "leader" if target == "leader" and word == "remove-member" else "follower"
    if word in ("bit-flip", "dead-disk", "fail-fsync", "full-disk", "pause-disk", "pause-process", "slow-disk"):
        target = target if target in ("leader", "one", "minority") else "one"
    return KNOWN[word](target)


def _troubled(rng: random.Random, words: Sequence[str], kinds: Sequence[str], limit_s: float) -> list[Step]:
    """Return faults that last for the whole load, each for the messages of one kind.

    Some kinds are always spared. If all messages of a library with few kinds were late, no request would succeed.
    """
    share = rng.choice((0.0, 0.4, 0.8)) if "messages" in words else 0.0
    hit = [kind for kind in kinds if rng.random() < share]
    hit = rng.sample(hit, min(len(hit), 2 * len(kinds) // 3))
    duration_s = round(limit_s - BEGIN_S, 3)
    return [
        Step(BEGIN_S, duration_s, "messages", nth, Messages("all", type=kind, **rng.choice(LATE)))
        for nth, kind in enumerate(hit)
    ]
