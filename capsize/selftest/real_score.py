"""Count the mutants that short runs on real nodes catch.

A profile is the config of a run: a workload, faults, a cluster size and settings. An attempt is an ordinary run:
`capsize run --system raft --opt mutant=…`. Every mutant, the clean core and the harmless controls go through the same
profiles in the same order. No profile is made for one mutant, and the checkers do not know the mutant. Attempts at a
mutant end when it is caught or its minutes are used up. Mutants take turns, so there is a score at any moment. Every
attempt is one line of a record, from which an interrupted score continues.
"""

import itertools
import json
import shutil
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from capsize.checker.liveness.stall import LEFT_BEHIND, STALLS
from capsize.config import RunConfig
from capsize.errors import CapsizeError, StoreError
from capsize.history.records import Record
from capsize.history.store import store_errors
from capsize.run.alarms import anomaly_names
from capsize.run.in_order import in_order
from capsize.run.workers import InProcess, Workers
from capsize.selftest.simulated_score import CLEAN
from capsize.test.interrupts import EndedEarly, interruptible
from capsize.test.runner import run

SLOW_TIMERS = {"election_timeout_ms": "300-600", "heartbeat_ms": "50"}
FAST_TIMERS = {"election_timeout_ms": "150-300", "heartbeat_ms": "30"}
PLAIN_RAFT = {"pre_vote": "off", "protect_leader": "off", "check_quorum": "off"}
"""Raft as in the paper, without the thesis's extensions: candidates disturb leaders, and old leaders stay."""


def profile(
    name: str, nodes: int, faults: tuple[str, ...], options: Mapping[str, str] | None = None, **settings: Any
) -> RunConfig:
    """Return the config of one kind of run. A short `timeout_s` leaves more time for reads while writes are blocked."""
    usual: dict[str, Any] = {"workload": "kv", "time_limit_s": 10.0, "rate": 250.0, "concurrency": 2, "timeout_s": 1.5}
    config = RunConfig(seed=0, system="raft", name=name, nodes=nodes, faults=faults, recovery_timeout_s=15.0)
    return replace(config, options={**FAST_TIMERS, **(options or {})}, **usual | settings)


PROFILES = (
    profile("kills", 5, ("kill", "partition"), {"retries": "1", "snapshot_every": "0"}),
    profile("snapshots", 3, ("isolate-leader", "kill", "one-way"),
         {"snapshot_every": "15", "append_max": "3", "retries": "2"}, rate=400.0, concurrency=4),
    profile("reads", 5, ("isolate-leader", "pause-process", "bridge"),
         {**PLAIN_RAFT, "apply_delay_ms": "15"}, workload="register", timeout_s=0.3),
    profile("even", 4, ("halves", "ring", "power-loss"), {**PLAIN_RAFT, **SLOW_TIMERS, "snapshot_every": "40"}),
    profile("disks", 3, ("dead-disk", "power-loss"), {"disk_stall_ms": "0", "append_max": "3"}),
    profile("torn", 3, ("torn-tail", "kill-all"), {"snapshot_every": "0"}),
    profile("handovers", 5, ("transfer-leader", "pause-process", "rolling-restart"), {"snapshot_every": "20"}),
    profile("members", 5, ("remove-member", "wipe-rejoin", "isolate-leader", "transfer-leader"),
         {"check_quorum": "off", "snapshot_every": "60"}),
    profile("flips", 5, ("bit-flip", "kill-leader"), {"snapshot_every": "0"}),
    profile("tails", 5, ("isolate-leader", "halves", "one-way"),
         {**PLAIN_RAFT, "append_max": "1", "snapshot_every": "25"}, rate=200.0),
    profile("weather", 5, ("isolate-leader", "halves", "kill-leader"),
         {**PLAIN_RAFT, **SLOW_TIMERS, "weather": "rough", "append_max": "1", "snapshot_every": "0"}),
    profile("power", 3, ("power-loss", "slow-disk", "isolate-leader"),
         {"check_quorum": "off", "parallel_append": "on", "snapshot_every": "0"}),
    profile("crashes", 5, ("crash-in-write", "crash-before-reply", "crash-after-append"),
         {"retries": "2", "snapshot_every": "30"}),
    profile("transactions", 5, ("isolate-leader", "kill-leader"), {"snapshot_every": "20"}, workload="txn-append"),
    profile("leases", 5, ("isolate-leader", "pause-process", "halves"),
         {"lease_reads": "on", "check_quorum": "off", "pre_vote": "off"}, workload="register", timeout_s=0.5),
    profile("patience", 5, ("flapping", "isolate-leader", "crash-loop"),
         {"check_quorum": "off", "own_settings": "n2:snapshot_every=10", "snapshot_every": "0"}, timeout_s=6.0),
    profile("folders", 3, ("power-loss:directories", "power-loss:reordered"), {"snapshot_every": "20"}, disk="fuse"),
    profile("upgrades", 3, ("upgrade", "downgrade", "kill"), {"snapshot_every": "100"}, then={"disk_format": "2"}),
    profile("recoveries", 3, ("recover-quorum",), {"snapshot_every": "0"}),
    profile("restores", 3, ("restore",), {"snapshot_every": "100"}),
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class Attempt(Record):
    """One run of one mutant. `checks` has the names of anomalies and numbers of invariants that caught it."""

    name: str
    profile: str
    seed: int
    backend: str
    checks: tuple[str, ...]
    valid: Any
    seconds: float
    commit: str = ""
    date: str = ""
    folder: str = ""
    error: str = ""
    """Why the run could not start; such an attempt does not count."""


@dataclass(frozen=True, slots=True)
class RealScore:
    """All attempts at one mutant, in order."""

    name: str
    attempts: tuple[Attempt, ...] = ()

    @property
    def caught(self) -> Attempt | None:
        """The attempt that caught the mutant, or None."""
        return next((attempt for attempt in self.attempts if attempt.checks), None)

    @property
    def seconds(self) -> float:
        """Wall time of all attempts, including setup, checking and clean-up."""
        return sum(attempt.seconds for attempt in self.attempts)


def score_on_nodes(
    names: Sequence[str],
    *,
    backend: str,
    store: Path,
    record: Path | None,
    minutes: float = 10.0,
    rounds: int = 1,
    seed: int = 1,
    profiles: Sequence[RunConfig] = PROFILES,
    provenance: Mapping[str, str] | None = None,
    workers: Workers | None = None,
    on_attempt: Callable[[Attempt], None] = lambda attempt: None,
) -> list[RealScore]:
    """Attempt every mutant until it is caught, its `minutes` are used up, or it had every profile `rounds` times.

    Attempts in `record` are not repeated; new ones are appended to it. Runs that caught nothing are deleted from the
    store. Raises EndedEarly if interrupted.
    """
    known = {name: [attempt for attempt in read_record(record) if attempt.name == name] for name in names}
    scores = {name: RealScore(name, tuple(attempts)) for name, attempts in known.items()}

    def pending(round_: int, kind: RunConfig) -> Iterator[str]:
        for name, so_far in scores.items():
            made = [attempt for attempt in so_far.attempts if attempt.profile == kind.name and not attempt.error]
            if not (so_far.caught or so_far.seconds >= minutes * 60 or len(made) > round_):
                yield name

    with interruptible() as interruption:
        interruption.gentle = True
        for round_, kind in itertools.product(range(rounds), profiles):
            task = AttemptTask(store, replace(kind, seed=seed + round_, backend=backend), provenance or {})
            for attempt in in_order(task, pending(round_, kind), workers or InProcess(), interruption):
                attempt = replace(attempt, folder=attempt.folder and str(store / attempt.folder))
                scores[attempt.name] = RealScore(attempt.name, (*scores[attempt.name].attempts, attempt))
                if record is not None:
                    with store_errors(record, "add to the record"), record.open("a", encoding="utf-8") as file:
                        file.write(json.dumps(attempt.to_json()) + "\n")
                on_attempt(attempt)
    return list(scores.values())


@dataclass(frozen=True, slots=True)
class AttemptTask:
    """The task of one attempt at a mutant."""

    root: Path
    profile: RunConfig
    provenance: Mapping[str, str]

    def execute(self, name: str) -> Attempt:
        """Make one attempt. If a mutant only failed to recover in time, repeat it: a busy machine looks the same."""
        first = self._attempt(name)
        if not first.checks or not set(first.checks) <= STALLS - {LEFT_BEHIND}:
            return first
        again = self._attempt(name)
        return replace(again, seconds=round(first.seconds + again.seconds, 1))

    def _attempt(self, name: str) -> Attempt:
        kind, began = self.profile, time.monotonic()
        options = kind.options if name == CLEAN else {**kind.options, "mutant": name}
        config = replace(kind, name=f"mutants-{kind.name}", options=options)
        attempt = Attempt(name, kind.name, kind.seed, kind.backend, (), "error", 0.0, **self.provenance)
        try:
            finished = run(config, self.root, argv=(config.command(),))
        except EndedEarly:
            raise
        except CapsizeError as problem:
            return replace(attempt, seconds=round(time.monotonic() - began, 1), error=str(problem))
        if finished.interrupted:
            raise EndedEarly(f"interrupted by {finished.interrupted}; the record has all finished attempts")
        if checks := anomaly_names(finished.verdict):
            attempt = replace(attempt, checks=checks, folder=finished.folder.relative_to(self.root).as_posix())
        else:
            shutil.rmtree(finished.folder, ignore_errors=True)
        return replace(attempt, valid=finished.verdict.valid, seconds=round(time.monotonic() - began, 1))


def read_record(path: Path | None) -> list[Attempt]:
    """Return the attempts of a record, or none if the file is missing; raises StoreError for an invalid line."""
    if path is None or not path.exists():
        return []
    with store_errors(path, "read the record"):
        lines = path.read_text(encoding="utf-8").splitlines()
    attempts: list[Attempt] = []
    for number, line in enumerate(lines, 1):
        try:
            attempts.append(Attempt.from_json(json.loads(line)))
        except (AttributeError, TypeError, ValueError) as error:
            raise StoreError(f"{path}:{number}: not an attempt at a mutant: {error}") from error
    return attempts
