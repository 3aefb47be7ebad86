"""Generates the parts of a run that a core asks for in `hello`: varied settings, rare answers, learners and drills.

Each part has a random stream of its own, so it changes nothing else in the run of a seed.
"""

import random
from collections.abc import Collection, Mapping, Sequence
from typing import Any

from capsize.analysis.simulation.facts import Check
from capsize.nemesis.faults import FAULTS
from capsize.nemesis.faults.partition import Partition
from capsize.nemesis.faults.rare import Rare
from capsize.nemesis.schedule import Step
from capsize.nemesis.trigger import Failpoint
from capsize.seed import stream
from capsize.simulator.checks.drills import DRILLS
from capsize.simulator.drivers.core import About
from capsize.simulator.drivers.guarantees import Guarantees
from capsize.simulator.members import MEMBERS_CHANGED
from capsize.simulator.settings import Settings

PROMISED_SHARE = 0.3
"""Share of runs that get the settings of a promise or claim. By chance, all nodes would rarely have them."""
LARGE_SHARE = 0.02
"""Share of runs with eight or nine nodes. Libraries have other code for more than seven voters."""
PROMISE_DRILLS: Mapping[str, str] = {Check.STABLE_LEADER: "isolate-follower", Check.STEP_DOWN: "isolate-leader"}


def promised_settings(rng: random.Random, about: About) -> dict[str, Any]:
    """Return, in some runs, the settings that one promise or claim needs, if runs may sample them anyway."""
    if about.guarantees is None or rng.random() >= PROMISED_SHARE:
        return {}
    possible = [
        needs
        for _, needs in sorted({**about.guarantees.promises, **about.claims}.items())
        if needs and all(value in about.settings.get(name, ()) for name, value in needs.items())
    ]
    return dict(rng.choice(possible)) if possible else {}


def large_size(rng: random.Random, about: About) -> int | None:
    """Return, in few runs of a core with guarantees, an unusually large number of nodes."""
    return rng.choice((8, 9)) if about.guarantees is not None and rng.random() < LARGE_SHARE else None


def varied_settings(seed: int, about: About, fixed: Collection[str], nodes: int) -> dict[str, Any]:
    """Return the option `varied`, if settings differ between nodes or boots in this run."""
    varied = {
        name: values
        for name, setting in sorted(about.ranges.items())
        if name not in fixed and (values := setting.sample_varied(stream(seed, "varied", name), nodes))
    }
    return {"varied": varied} if varied else {}


def member_options(rng: random.Random, about: About, words: Collection[str]) -> dict[str, Any]:
    """Return the options for learners and addresses."""
    options: dict[str, Any] = {}
    if "remove-member" in words and "learners" in about.accepts:
        options |= {"whole_configurations": True, "learners": rng.choice((0.0, 0.5, 0.5, 1.0))}
    if "remove-member" in words and "addresses" in about.accepts:
        options |= {"whole_configurations": True, "addresses": rng.random() < 0.6 and "kill" in words}
    return options


def faults_in_changes(rng: random.Random, words: Collection[str], steps: Sequence[Step]) -> list[Step]:
    """Return faults that wait until a node is in the middle of one of these steps' changes of members."""
    kinds = [kind for kind in ("kill", "power-loss", "partition", "snapshot") if kind in words]
    share = rng.choice((0.0, 0.5, 1.0)) if kinds else 0.0
    faults: list[Step] = []
    for step in steps:
        if step.kind == "remove-member" and rng.random() < share:
            kind, node = rng.choice(kinds), rng.choice(("leader", "one"))
            fault = Partition(node, "isolate") if kind == "partition" else FAULTS[kind](node)
            when = Failpoint(place=MEMBERS_CHANGED, node=node, nth=rng.choice((1, 1, 2, 3)))
            at_s, duration_s = round(step.at_s - 0.001, 3), round(rng.uniform(0.005, 1.2), 3)
            faults.append(Step(at_s, duration_s, kind, 300 + len(faults), fault, when))
    return faults


def rare_answers(seed: int, about: About, begin_s: float, end_s: float) -> list[Step]:
    """Return faults for some of the core's rare answers: now and then in the whole run, or often for a short time."""
    share = stream(seed, "rare").choice((0.0, 0.3, 0.7))
    steps: list[Step] = []
    for answer in about.rare:
        rng = stream(seed, "rare", answer)
        if rng.random() >= share:
            continue
        if rng.random() < 0.5:
            fault = Rare("all", answer, rng.choice((0.02, 0.1, 0.5)))
            steps.append(Step(begin_s, round(end_s - begin_s, 3), Rare.word, len(steps), fault))
            continue
        for _ in range(rng.randint(1, 3)):
            fault = Rare(rng.choice(("leader", "one", "majority", "all")), answer, rng.choice((0.5, 1.0)))
            at_s, duration_s = round(rng.uniform(begin_s, end_s), 3), round(rng.uniform(0.2, 2.5), 3)
            steps.append(Step(at_s, duration_s, Rare.word, len(steps), fault))
    return steps


def drills(
    rng: random.Random,
    guarantees: Guarantees,
    words: Collection[str],
    options: Mapping[str, Any],
    steps: Sequence[Step],
) -> list[list[Any]]:
    """Return the names and seeds of a few drills. A run that keeps its members does so here, too."""
    allowed = set(words)
    if not options["voters"] and all(step.kind != "remove-member" for step in steps):
        allowed.discard("remove-member")
    possible = [name for name, drill in DRILLS.items() if allowed.issuperset(drill.faults)]
    if "move" in possible and not options.get("addresses"):
        possible.remove("move")
    core = Settings(0, core=options["options"], varied=options.get("varied", {}))
    promised = {name for name, needs in guarantees.promises.items() if core.always_has(needs)}
    possible = [name for name in possible if DRILLS[name].promise in (None, *promised)]
    favoured = {PROMISE_DRILLS.get(name) for name in promised}
    weights = [4 if name in favoured else 1 for name in possible]
    names = rng.choices(possible, weights, k=rng.randint(2, 4)) if possible else []
    if "change" in possible and rng.random() < 0.4:  # so that the others meet learners and small clusters
        names.insert(0, "change")
    return [[name, rng.getrandbits(16)] for name in names]
