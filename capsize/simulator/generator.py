"""Generates a run from its seed: the cluster, the core's settings, the load, and the faults.

Each run leaves some faults and kinds of messages out and weighs the others anew (swarm testing, Groce et al., ISSTA
2012). The result is plain JSON and a schedule, so a trial of a hunt can keep and shrink it.
"""

import random
from collections.abc import Mapping, Sequence
from dataclasses import fields, replace
from typing import Any

from capsize.checker.liveness.limits import PARTIAL_PARTITION, STALLED_DISK
from capsize.credentials import note_option_values
from capsize.errors import no_such
from capsize.nemesis.faults import FAULTS as FAULT_CLASSES
from capsize.nemesis.faults.clock import RateTime
from capsize.nemesis.faults.composite.hand_over import hand_over
from capsize.nemesis.faults.messages import Messages
from capsize.nemesis.faults.partition import Partition
from capsize.nemesis.faults.preemption import SITES, Preempt
from capsize.nemesis.faults.shaping import Shaping
from capsize.nemesis.schedule import Schedule, Step, swarmed
from capsize.nemesis.trigger import BecomesLeader, Failpoint, Trigger
from capsize.raft.quirks import Quirk
from capsize.seed import stream
from capsize.simulator import opt_ins
from capsize.simulator.checks.drills import DRILLS
from capsize.simulator.checks.liveness import CUT_OFF, DOWN
from capsize.simulator.drivers.core import About
from capsize.simulator.nemesis.supported import FAULTS
from capsize.simulator.node import FAILPOINTS, RARE_WRITE
from capsize.simulator.settings import Load, Settings

BEGIN_S, END_S = 0.4, 0.2
"""Without faults at the beginning and at the end of the load."""
MAX_FAULTS = 32
LEADERS_ONLY_SHARE = 0.3
"""Share of runs in which only leaders are cut off, and messages disturbed. Many other faults at once would end what a
slow message can do."""
MAJORITY_FIRST_SHARE = 0.4
"""Share of runs in which a majority must serve before the other nodes are healed."""
QUIRK_SHARE = 0.125
"""Share of runs in which a core that has quirks gets one."""
SAMPLED_QUIRKS = frozenset(
    {
        "backoff.growing",
        "elections.slow",
        "errors.other_words",
        "members.learners",
        "members.moving_votes",
        "requests.rate_limit",
        "start.slow",
    }
)
"""The quirks that a run may get at random. Add one only after `bench/quirks.py` has shown no false alarm for it."""
FIRST_QUIRK_SEED = 100
"""Runs with a lower seed get no quirk: docs and scores quote these seeds, and new quirks must not change them."""
CRASH_FAULTS = ("kill", "power-loss", "power-loss:reordered")
SHAPES = ("isolate", "isolate", "isolate", "halves", "halves", "mute", "deaf", "ring", "bridge", "minority", "random")
MESSAGE_FAULTS: tuple[dict[str, Any], ...] = (
    {"delay_ms": 760.0, "jitter_ms": 740.0, "reorder": 0.7},
    {"delay_ms": 760.0, "jitter_ms": 740.0, "reorder": 0.7, "duplicate": 0.3},
    {"delay_ms": 760.0, "jitter_ms": 740.0, "reorder": 1.0, "duplicate": 0.3},
    {"loss": 0.3},
)
"""What can happen to the messages of one kind: late by 20 to 1500 ms, doubled, or lost."""


def words_for(about: About) -> tuple[str, ...]:
    """Return the faults that make sense for a core."""
    return tuple(name for name, fault in FAULTS.items() if fault.suits(about))


def generate_run(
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

    `words`: the faults to sample from. `kinds`: the kinds of messages that the core sends. `fixed`: settings of the
    core that are not sampled. `operations`: the number of requests of all clients.
    """
    rng = stream(seed, "swarm")
    quirks = _choose_quirks(seed, about, fixed or {}, nodes)
    missing_hooks = {hook for quirk in quirks for hook in quirk.without}
    words = [word for word in words if word not in FAULT_CLASSES or not FAULT_CLASSES[word].hooks & missing_hooks]
    sampled = sorted(about.settings.keys() - {"quirk"} if about.quirks else about.settings)
    core = {name: rng.choice(list(about.settings[name])) for name in sampled}
    core |= {name: setting.sample(stream(seed, "setting", name)) for name, setting in about.ranges.items()}
    fixed = opt_ins.promised_settings(stream(seed, "promised"), about) | dict(fixed or {})
    limit_s = rng.choice((5.0, 7.0, 9.0))
    size = nodes or max([rng.choice((3, 3, 3, 4, 5, 5, 5)), *(quirk.min_nodes for quirk in quirks)])
    size = nodes or opt_ins.large_size(stream(seed, "large"), about) or size
    options: dict[str, Any] = {
        "nodes": size,
        "voters": rng.choice((0, 0, 0, 1, 3)) % size if "remove-member" in words else 0,
        **({"fresh_numbers": True} if about.fresh_numbers and "members" in about.requests else {}),
        "time_limit_s": limit_s,
        "options": core | fixed | _settings_of(quirks),
        "network_ms": rng.choice(([0.5, 5.0], [0.5, 5.0], [0.5, 2.0], [5.0, 30.0])),
        "disk_ms": rng.choice(([0.3, 2.0], [0.3, 2.0], [2.0, 20.0])),
        "together_ms": rng.choice((0.1, 1.0, 2.0, 2.0)),
        "spare": rng.random() < 0.5 and "power-loss" in words,
        "echoes": rng.choice((0.0, 0.3, 1.0)) if "messages" in words else 0.0,
        "load": {
            "rate": rng.choice((30.0, 60.0, 100.0)),
            "patience_ms": rng.choice((200.0, 700.0, 2_000.0)),
            "wander": rng.choice((0.0, 0.1, 0.5)),
            "reads": rng.choice((0.3, 0.5, 0.7)),
            "reads_after_election": stream(seed, "after election").choice((0, 4, 16)),
            **({"few": rng.random() < 0.4} if "values" in about.accepts else {}),
            **(_retry_options(stream(seed, "again"), words) if "repeated" in about.accepts else {}),
            **({} if operations is None else {"most": operations, "rate": max(1.0, 1.5 * operations / limit_s)}),
        },
    }
    options |= opt_ins.varied_settings(seed, about, fixed, size)
    options |= opt_ins.member_options(stream(seed, "members"), about, words)
    options |= _lasting_faults(stream(seed, "lasting"), _with_claims_of(quirks, about), words, options)
    failpoints = (*FAILPOINTS, *about.failpoints)
    steps = _random_faults(rng, words, failpoints, limit_s) + _crashes(rng, words, failpoints, limit_s)
    steps += _leader_partitions(rng, words, limit_s) + _leader_chains(rng, words, limit_s)
    alone = stream(seed, "leaders only")
    if alone.random() < LEADERS_ONLY_SHARE:
        steps = _leader_partitions(alone, words, limit_s, numbers=(3, 6))
    steps += _message_faults(rng, words, kinds, limit_s) + _hand_overs(stream(seed, "hand over"), words, limit_s)
    steps += _preemptions(stream(seed, "preempt"), words, limit_s)
    if "rare" in words:
        steps += opt_ins.rare_answers(seed, about, BEGIN_S, limit_s - END_S)
    if options.get("whole_configurations"):
        steps += opt_ins.faults_in_changes(stream(seed, "in changes"), words, steps)
    if about.guarantees is not None:
        options |= {
            "deadlines": True,
            "drills": opt_ins.drills(stream(seed, "drills"), about.guarantees, words, options, steps),
        }
    slowdown = max((quirk.slowdown for quirk in quirks), default=1)
    if slowdown > 1:
        options["time_limit_s"] *= slowdown
        options["load"]["rate"] /= slowdown
        steps = [_slowed(step, slowdown) for step in steps]
    return options, Schedule(tuple(sorted(steps, key=lambda step: (step.at_s, step.kind))), seed)


def _choose_quirks(seed: int, about: About, fixed: Mapping[str, Any], nodes: int | None) -> list[Quirk]:
    """Return the quirks that the user fixed, or else in some runs a random one.

    Each quirk has a stream of its own, so a new quirk changes only the runs that get it.
    """
    if "quirk" in fixed:
        return [quirk for quirk in about.quirks if quirk.name in str(fixed["quirk"]).split(",")]
    if seed < FIRST_QUIRK_SEED or stream(seed, "quirk").random() >= QUIRK_SHARE:
        return []
    possible = [
        quirk
        for quirk in about.quirks
        if quirk.name in SAMPLED_QUIRKS
        and (nodes is None or nodes >= quirk.min_nodes)
        and not fixed.keys() & quirk.settings.keys()
    ]
    return sorted(possible, key=lambda quirk: stream(seed, "quirk", quirk.name).random())[:1]


def _settings_of(quirks: Sequence[Quirk]) -> dict[str, Any]:
    """Return the settings of the core that name these quirks, and those that they fix."""
    if not quirks:
        return {}
    settings: dict[str, Any] = {"quirk": ",".join(quirk.name for quirk in quirks)}
    for quirk in quirks:
        settings |= {name: list(value) if isinstance(value, tuple) else value for name, value in quirk.settings.items()}
    return settings


def _with_claims_of(quirks: Sequence[Quirk], about: About) -> About:
    """Return `about` without the claims that these quirks withdraw."""
    keys = {PARTIAL_PARTITION: "survives_partial_partitions", STALLED_DISK: "survives_stalled_disks"}
    withdrawn = {claim for claim, key in keys.items() for quirk in quirks if quirk.declares.get(key) is False}
    return replace(about, claims={claim: needs for claim, needs in about.claims.items() if claim not in withdrawn})


def _slowed(step: Step, slowdown: int) -> Step:
    """Return the step for a run that lasts `slowdown` times longer."""
    when = None if step.when is None else replace(step.when, within_s=step.when.within_s * slowdown)
    at_s, duration_s = round(step.at_s * slowdown, 3), round(step.duration_s * slowdown, 3)
    return replace(step, at_s=at_s, duration_s=duration_s, when=when)


def _lasting_faults(
    rng: random.Random, about: About, words: Sequence[str], options: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the options for faults under which a majority must serve (`liveness`)."""
    outages = [outage for outage, kind in ((CUT_OFF, "partition"), (DOWN, "kill")) if kind in words]
    sampled: dict[str, Any] = {}
    if outages and rng.random() < MAJORITY_FIRST_SHARE:
        sampled["minority"] = rng.choice(outages)
    uniform = {name: value for name, value in options["options"].items() if name not in options.get("varied", ())}
    claims = [
        claim
        for claim, kind in ((PARTIAL_PARTITION, "partition"), (STALLED_DISK, "pause-disk"))
        if kind in words and about.survives(claim, uniform)
    ]
    if options["nodes"] <= 3 and PARTIAL_PARTITION in claims:  # a leader and one follower would be a majority
        claims.remove(PARTIAL_PARTITION)
    if claims and (len(claims) > 1 or not options["spare"]):
        sampled |= {"claim": rng.choices(claims, (3, 1)[: len(claims)])[0], "spare": False}
    return sampled


def _retry_options(rng: random.Random, words: Sequence[str]) -> dict[str, Any]:
    """Return how clients treat writes without an answer. A run without faults loses no answer."""
    return {"tries": rng.choice((1, 2, 3)), "lost": rng.choice((0.0, 0.1, 0.3)) if words else 0.0}


def settings_from(seed: int, options: Mapping[str, Any], schedule: Schedule) -> Settings:
    """Return the settings of a run from its stored options. Raises UsageError for an unknown drill."""
    note_option_values(options.get("options", {}))  # a worker has not seen the command line
    for name, _ in options.get("drills", ()):
        if name not in DRILLS:
            raise no_such("drill", name, DRILLS)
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


def _random_faults(rng: random.Random, words: Sequence[str], failpoints: Sequence[str], limit_s: float) -> list[Step]:
    """Return the faults of nodes and links, at random times."""
    others = [kind for kind in words if kind not in ("messages", "hand-over", "preempt", "rare")]
    if not others:
        return []
    stretch, leaders, timed = 3 ** rng.uniform(-1, 1), rng.uniform(0.2, 0.8), rng.choice((0.0, 0.2, 0.5))
    writing = rng.choice((0.1, 0.4, 0.8))
    steps: list[Step] = []
    for nth, kind in enumerate(swarmed(rng, others, MAX_FAULTS)):
        at_s = round(rng.uniform(BEGIN_S, limit_s - END_S), 3)
        duration_s = round(stretch * rng.uniform(0.1, 1.5), 3)
        if kind == "remove-member" and rng.random() < 0.5:  # the server returns while its removal is under way
            duration_s = rng.choice((0.005, 0.02, 0.1))
        target = (
            "leader"
            if rng.random() < leaders
            else rng.choice(("one", "one", "follower", "minority", "majority", "all"))
        )
        when: Trigger | None = None
        if kind in CRASH_FAULTS and rng.random() < writing:
            target = "leader" if target == "leader" else "one"
            when = _random_failpoint(rng, failpoints, target)
        elif rng.random() < timed:
            when = BecomesLeader(delay_ms=rng.choice((0.0, 5.0, 50.0, 300.0)), within_s=3.0)
        step = Step(at_s, duration_s, kind, nth, _fault(rng, kind, target), when)
        steps.append(step)
    return steps


def _random_failpoint(rng: random.Random, failpoints: Sequence[str], node: str) -> Failpoint:
    """Return a failpoint, often one that a node seldom reaches."""
    name = rng.choice((rng.choice(FAILPOINTS), RARE_WRITE, rng.choice(failpoints)))
    return Failpoint(place=name, node=node, nth=rng.choice((1, 2, 3, 4, 5) if name == RARE_WRITE else (1, 1, 2, 5, 20)))


def _crashes(rng: random.Random, words: Sequence[str], failpoints: Sequence[str], limit_s: float) -> list[Step]:
    """Return crashes at failpoints, in some runs many."""
    crash_faults = [kind for kind in CRASH_FAULTS if kind in words]
    steps: list[Step] = []
    for number in range(rng.choice((0, 0, 5, 15)) if crash_faults else 0):
        kind, node = rng.choice(crash_faults), rng.choice(("leader", "one"))
        when = _random_failpoint(rng, failpoints, node)
        at_s, duration_s = rng.uniform(BEGIN_S, limit_s - END_S), rng.uniform(0.005, 0.6)
        steps.append(Step(round(at_s, 3), round(duration_s, 3), kind, 100 + number, FAULT_CLASSES[kind](node), when))
    return steps


def _leader_partitions(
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
        fault = hand_over("leader-minority", behind_s=round(rng.uniform(0.1, 1.0), 3))
        steps.append(Step(round(at_s, 3), round(duration_s, 3), "hand-over", number, fault))
    return steps


def _preemptions(rng: random.Random, words: Sequence[str], limit_s: float) -> list[Step]:
    """Return preemptions of single goroutines, from as short as a message takes to longer than an election.

    As in PCT (Burckhardt et al., ASPLOS 2010), they are few and at random points. Each waits at a random share of the
    sites in the code, not for a random one of the executed operations: so rare code is hit, too.
    """
    steps: list[Step] = []
    for number in range(rng.choice((0, 0, 4, 12, 24)) if "preempt" in words else 0):
        at_s, duration_s = (
            rng.uniform(BEGIN_S, limit_s - END_S),
            rng.choice((0.01, 0.1, 1.0, 2.0)) * rng.uniform(0.2, 1),
        )
        fault = Preempt(rng.choice(("leader", "one")), rng.randrange(SITES), SITES // rng.choice((8, 32, 128)))
        steps.append(Step(round(at_s, 3), round(duration_s, 3), "preempt", number, fault))
    return steps


def _leader_chains(rng: random.Random, words: Sequence[str], limit_s: float) -> list[Step]:
    """Return faults that hit several leaders, each soon after its election, and bring them back.

    So logs differ and must be repaired (Raft paper, Figures 7 and 8), which single faults rarely cause. A change of
    members or a snapshot may be under way.
    """
    leader_faults = [
        kind for kind in ("partition", "partition", "partition", *CRASH_FAULTS, "pause-process") if kind in words
    ]
    steps: list[Step] = []
    for row in range(rng.choice((0, 1, 2, 4)) if leader_faults else 0):
        at_s, only = (
            round(rng.uniform(BEGIN_S, limit_s - 1), 3),
            rng.choice((leader_faults, [rng.choice(leader_faults)])),
        )
        change = rng.choice(("", "", "of a new leader", "cut off", "cut off")) if "remove-member" in words else ""
        if change:
            order_s, back_s = at_s, rng.choice((0.005, 0.02, 0.5))
            soon: Trigger | None = None
            if change == "cut off":  # the change never commits, and must be undone
                order_s += rng.uniform(0.0, 0.2)
            else:  # the leader must refuse it until it has committed an entry
                soon = BecomesLeader(delay_ms=rng.choice((0.0, 0.0, 20.0)), within_s=4.0, nth=rng.randint(1, 3))
            fault = FAULT_CLASSES["remove-member"](rng.choice(("leader", "follower")))
            steps.append(Step(round(order_s, 3), back_s, "remove-member", 200 + 10 * row, fault, soon))
        if "snapshot" in words and rng.random() < 0.4:  # then the old leader's log differs where the new one's begins
            elected = BecomesLeader(delay_ms=rng.choice((5.0, 20.0, 50.0)), within_s=4.0, nth=rng.randint(1, 3))
            steps.append(Step(at_s, 0.1, "snapshot", 200 + 10 * row, FAULT_CLASSES["snapshot"]("leader"), elected))
        for number in range(rng.randint(2, 5)):
            kind, duration_s = rng.choice(only), round(rng.uniform(0.3, 2.0), 3)
            if change == "cut off" and not number and "partition" in words:
                kind = "partition"
            when = BecomesLeader(delay_ms=rng.choice((0.0, 0.0, 10.0, 50.0, 300.0)), within_s=4.0, nth=number)
            until = BecomesLeader(delay_ms=rng.choice((0.0, 50.0, 300.0))) if rng.random() < 0.5 else None
            fault = Partition("leader", rng.choice(SHAPES)) if kind == "partition" else FAULT_CLASSES[kind]("leader")
            steps.append(
                Step(at_s, duration_s, kind, 200 + 10 * row + number, fault, when if number else None, until=until)
            )
    return steps


def _fault(rng: random.Random, kind: str, target: str) -> Any:
    if kind == "partition":
        return Partition(target if target in ("leader", "one", "minority") else "one", rng.choice(SHAPES))
    if kind == "shape":
        late: dict[str, Any] = {"delay_ms": 210.0, "jitter_ms": 190.0, "reorder": rng.choice((1.0, 0.95, 0.7))}
        return Shaping("all", loss=rng.choice((0.0, 0.05, 0.2)), duplicate=rng.choice((0.0, 0.1, 0.3)), **late)
    if kind == "time-rate":
        return RateTime(target, rng.choice((0.5, 0.9, 1.1, 2.0)))
    if kind in ("remove-member", "transfer-leader"):
        target = "leader" if target == "leader" and kind == "remove-member" else "follower"
    if kind in ("bit-flip", "dead-disk", "fail-fsync", "full-disk", "pause-disk", "pause-process", "slow-disk"):
        target = target if target in ("leader", "one", "minority") else "one"
    return FAULT_CLASSES[kind](target)


def _message_faults(rng: random.Random, words: Sequence[str], kinds: Sequence[str], limit_s: float) -> list[Step]:
    """Return faults that last for the whole load, each for the messages of one kind.

    Some kinds are always spared. If all messages of a library with few kinds were late, no request would succeed.
    """
    share = rng.choice((0.0, 0.4, 0.8)) if "messages" in words else 0.0
    hit = [kind for kind in kinds if rng.random() < share]
    hit = rng.sample(hit, min(len(hit), 2 * len(kinds) // 3))
    duration_s = round(limit_s - BEGIN_S, 3)
    return [
        Step(BEGIN_S, duration_s, "messages", nth, Messages("all", type=kind, **rng.choice(MESSAGE_FAULTS)))
        for nth, kind in enumerate(hit)
    ]
