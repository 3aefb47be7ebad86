"""A hunt without clusters: the table generates tests of a few faults, and says how each ends."""

import itertools
import json
from collections import Counter
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

from scripted_tests import verdict_of
from stored_result import result_in

from capsize.config import RunConfig
from capsize.history import store
from capsize.history.suite_record import Result
from capsize.history.verdict import Axis, Finding, Verdict
from capsize.hunt.session import Hunt
from capsize.nemesis.faults import FAULTS
from capsize.nemesis.schedule import Schedule, Step
from capsize.run.generator.space import Space
from capsize.run.test import Test, seed_for
from capsize.seed import stream
from capsize.test.plan.setup import Setup

WORDS = ("kill", "halves", "pause-process", "snapshot", "delay", "ring")
ASKED = {"system": "table"}
NUMBERS = itertools.count()


class Table:
    """Shows "lost-write" when a kill and a split come together, and "stale-read" too when a pause does."""

    space = Space(RunConfig(seed=0, given=("nodes", "rate", "concurrency", "timeout_s")), WORDS, ("register",))
    scenarios = SimpleNamespace(possible=lambda tried: frozenset())

    def __init__(self, *, flaky=False, stop_after=1 << 30):
        self.executed = Counter()
        self.flaky, self.stop_after, self.root, self.ignore = flaky, stop_after, Path(), ()

    def test(self, seed, number, tried=None, running=()):
        seed = seed_for(seed, number)
        rng = stream(seed, "table")
        kinds = rng.sample(WORDS, rng.randint(1, 5))
        steps = tuple(Step(float(n), 1.0, kind, n, FAULTS[kind].draw(rng, n)) for n, kind in enumerate(kinds))
        config = RunConfig(seed=seed, faults=WORDS, time_limit_s=8.0)
        return Test(f"random#{number}", config, Setup(), is_extra=True, schedule=Schedule(steps, seed))

    def execute(self, test):
        number = self.executed.total()
        if number >= self.stop_after:
            raise KeyboardInterrupt
        self.executed[test.config.seed, test.schedule.to_text()] += 1
        kinds = {step.kind for step in test.schedule.steps}
        broken = {"kill", "halves"} <= kinds and not (self.flaky and number % 3 == 0)
        alarms = ("lost-write", "stale-read") if broken and "pause-process" in kinds else ("lost-write",) * broken
        folder = self.root / f"20261219T{next(NUMBERS):06}Z-s{test.config.seed}"
        folder.mkdir()
        (folder / store.RUN).write_text(json.dumps({"config": test.config.to_json()}).ljust(1000))
        (folder / store.SCHEDULE).write_text(test.schedule.to_text())
        (folder / store.VERDICT).write_text(json.dumps(Verdict("run", {Axis.SAFETY: Finding(True)}).to_json()))
        (folder / store.HISTORY).write_text('{"capsize": "history"}\n' + "".join(_lines(test.schedule)))
        return result_in(folder, not alarms, alarms, seconds=0.1)


def _lines(schedule):
    for number, step in enumerate(schedule.steps, start=1):
        for phase in ("intend", "probe"):
            value = {"id": number, "kind": step.kind, "targets": ["n1"], "phase": phase, "landed": True}
            line = {"time_ns": int(step.at_s * 1e9), "process": "nemesis", "type": "info", "f": step.kind}
            yield json.dumps(line | {"value": value}) + "\n"


def showing(result, *alarms):
    """Return the result with these anomalies instead of its own."""
    return replace(result, result=Result.FAILED if alarms else Result.PASSED, alarms=alarms)


def stalled(result):
    finished = replace(result.finished, verdict=verdict_of("majority-stalled", ""))
    return replace(showing(result, "majority-stalled"), finished=finished, exit_code=1, is_stall=True)


def hunt(folder, table, *, library=None, ignore=(), **more):
    table.root, table.ignore = folder, tuple(ignore)
    return Hunt(folder, library, seed=7, asked=ASKED, generator=table, task=table, **more)
