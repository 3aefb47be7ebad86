"""Nodes that applied different entries at one index: the verdict says what made that possible, and claims no more."""

import json
import re
import sys
from collections.abc import Iterable, Iterator
from functools import partial
from pathlib import Path

import pytest

from capsize.diagnosis.disagreement import Applied, Leadership, Loss, Reports, why_entries_differ
from capsize.diagnosis.elections import Candidacy
from capsize.history.verdict import Axis
from capsize.nemesis.schedule import parse
from capsize.run.testbeds.simulated import SimulatedCore, open_core, words_for
from capsize.simulator.batch import SideBySide
from capsize.simulator.checks.checkers import check_simulation
from capsize.simulator.run import Run
from capsize.simulator.settings import Load, Settings

CORE = f"{sys.executable} {Path(__file__).parents[1] / 'fakes' / 'sloppy_core.py'}"
POWER = [{"at_s": 0.9, "duration_s": 5, "fault": {"fault": "slow-disk", "target": "all"}}]
"""Slow disks, and losses of power after which the leader stays down."""
for at_s in (1.5, 3.0, 4.5):
    POWER.append({"at_s": at_s, "duration_s": 1.0, "fault": {"fault": "kill", "target": "leader"}})
    POWER.append({"at_s": at_s + 0.001, "duration_s": 0.05, "fault": {"fault": "power-loss", "target": "all"}})

NAMES = re.compile(r"n\d((, | and | or )n\d)*|\d+(\.\d+)?")
KEPT = "# applied its own entry, of term #, as a follower in term #, although #, the leader, had"
HAD = "# became leader of term # without entry # of term #, which # had applied before."
OLD = "# became leader of term # with entry # of term # instead of that of term #, which # had applied before."
REASONS = [
    ("truncates-never", 0, KEPT),
    ("ignores-previous-term", 0, KEPT),
    ("truncates-always", 0, "It had not lost that write in a crash, so its core dropped the entry."),
    ("votes-for-all", 2, f"{HAD} It needed the vote of #, which had not lost the entry in a crash: check that voters"),
    ("votes-for-all", 48, OLD),
    ("sends-before-sync", 4, "# lost writes when it went down at # s: it had sent # a message (Appended) before it"),
    ("never-syncs", 0, "# lost writes when it went down at # s: it had never synced its disk."),
    ("commits-with-minority", 0, f"{HAD}$"),
]
"""The mistake, the first seed that is tried, and a part of the reason. `$` is its end."""
MAX_SEEDS = 250
"""The first seed only saves time. With another generator the search must still find the rarest reason."""


@pytest.mark.parametrize(("mistake", "seed", "reason"), REASONS, ids=[mistake for mistake, *_ in REASONS])
@pytest.mark.slow
def test_the_verdict_says_how_a_mistake_let_nodes_apply_different_entries(mistake: str, seed: int, reason: str) -> None:
    for run in runs(mistake, range(seed, seed + MAX_SEEDS)):
        verdict = check_simulation(run)
        lines = [anomaly.because[0] for anomaly in verdict.anomalies if anomaly.name == "applied-different-entries"]
        if any(reason in NAMES.sub("#", f"{line}$") for line in lines):
            assert set(lines) <= set(verdict.axes[Axis.SAFETY].because)
            return
    pytest.fail("no run has this reason")


@pytest.mark.slow
def test_a_core_without_a_mistake_needs_no_reason() -> None:
    verdicts = [check_simulation(run) for run in runs("", range(4, 7))]
    assert [(verdict.valid, verdict.anomalies) for verdict in verdicts] == 3 * [(True, ())]


def runs(mistake: str, seeds: Iterable[int]) -> Iterator[Run]:
    """Simulate three nodes of a core with this mistake, one run after the other."""
    side = SideBySide(partial(open_core, CORE), width=1)
    about, core = side.core.about, {"mistake": mistake}
    testbed = SimulatedCore(CORE, about, words_for(about), about.kinds, core, nodes=3)
    power = parse(json.dumps({"steps": POWER}), where="test")

    def start(seed: int, handle: int) -> Run:
        if "sync" not in mistake:
            return testbed.start(testbed.generate(seed))(handle)
        return Run(Settings(seed, 3, 6.0, core, Load(200, 100.0), schedule=power), about, handle=handle)

    try:
        yield from side.execute(partial(start, seed) for seed in seeds)
    finally:
        side.core.close()


def reports(*lost: Loss, led: Iterable[Leadership] = ()) -> Reports:
    """n1 and n2 apply entry 1 of term 1. Then n3 leads term 4, in which it makes another one."""
    applied = [
        Applied(20, "n1", 1, 1, 1, "a", 1, "leader"), Applied(30, "n2", 1, 1, 1, "a", 1, "follower"),
        Applied(90, "n3", 1, 1, 4, "b", 4, "leader"),
    ]  # fmt: skip
    return Reports(
        list(map(tuple, applied)), [Leadership(10, "n1", 1, 1), *led, Leadership(80, "n3", 1, 4)], list(lost)
    )


def why(reports: Reports, voter: str = "n2") -> str:
    elected = {("n3", 4): Candidacy("n3", 1, {voter})}
    text = why_entries_differ(reports, 1, [(1, "a"), (4, "b")], elected, 3)
    fact, _, more = text.partition(" had applied before.")
    assert fact == "n3 became leader of term 4 without entry 1 of term 1, which n1 and n2"
    return more.strip()


def test_a_voter_is_blamed_only_if_no_other_leader_could_have_replaced_its_entry() -> None:
    assert re.search(r"vote of n2\b.*not lost.*check", why(reports()))
    assert why(reports(led=[Leadership(50, "n1", 1, 3)])) == ""


def test_a_loss_counts_only_if_it_can_have_taken_the_entry() -> None:
    sent = ("Appended", "n1")
    assert why(reports(Loss(40, "n2", 25, 1, never=False, sent=sent))).startswith("It needed the vote of n2. n2 lost")
    for harmless in (Loss(40, "n2", 35, 1, never=False, sent=sent), Loss(28, "n2", 25, 1, never=False, sent=sent)):
        assert "which had not lost the entry" in why(reports(harmless))
