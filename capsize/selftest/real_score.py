"""Count the mutants that short runs on real nodes catch.

A profile is a workload, faults, a cluster size and settings. An attempt is an ordinary run:
`capsize run --system raft --opt mutant=…`. Every mutant, the clean core and the harmless controls go through the same
profiles in the same order. No profile is made for one mutant, and the checkers do not know the mutant. Attempts at a
mutant end when it is caught or its minutes are used up. Mutants take turns, so there is a score at any moment. Every
attempt is one line of a record, from which an interrupted score continues.
"""

from __future__ import annotations

import itertools
import json
import shutil
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any

from capsize.config import RunConfig
from capsize.errors import CapsizeError, StoreError
from capsize.history.store import store_errors
from capsize.hunt.finding import TIMING_ANOMALIES
from capsize.run.interrupts import EndedEarly, interruptible
from capsize.run.plan.planner import ClusterFactory, create_cluster
from capsize.run.runner import Finished, run
from capsize.suite.testbeds.alarms import anomaly_names
from capsize.suite.workers import InProcess, Workers, in_order

CLEAN = "(clean)"
SLOW_TIMERS = {"election_timeout_ms": "300-600", "heartbeat_ms": "50"}
FAST_TIMERS = {"election_timeout_ms": "150-300", "heartbeat_ms": "30"}
PLAIN_RAFT = {"pre_vote": "off", "protect_leader": "off", "check_quorum": "off"}
"""Raft as in the paper, without the thesis's extensions: candidates disturb leaders, and old leaders stay."""


@dataclass(frozen=True, slots=True)
class Profile:
    """The common settings of one kind of run."""

    name: str
    nodes: int
    faults: tuple[str, ...]
    options: Mapping[str, str] = field(default_factory=dict[str, str])
    workload: str = "kv"
    time_limit_s: float = 10.0
    rate: float = 250.0
    concurrency: int = 2
    timeout_s: float = 1.5
    """Client timeout. A short one leaves more time for reads while writes are blocked."""
    disk: str = "auto"
    then: Mapping[str, str] = field(default_factory=dict[str, str])
    """The options after an upgrade."""

    def config(self, mutant: str, seed: int, backend: str) -> RunConfig:
        """Return the config of a run with a mutant, or with the clean core."""
        chosen = {} if mutant == CLEAN else {"mutant": mutant}
        return RunConfig(
            seed=seed,
            system="raft",
            workload=self.workload,
            faults=self.faults,
            time_limit_s=self.time_limit_s,
            nodes=self.nodes,
            concurrency=self.concurrency,
            rate=self.rate,
            backend=backend,
            name=f"mutants-{self.name}",
            options={**FAST_TIMERS, **self.options, **chosen},
            timeout_s=self.timeout_s,
            recovery_timeout_s=15.0,
            disk=self.disk,
            then=self.then,
        )


PROFILES = (
    Profile("kills", 5, ("kill", "partition"), {"retries": "1", "snapshot_every": "0"}),
    Profile("snapshots", 3, ("isolate-leader", "kill", "one-way"),
         {"snapshot_every": "15", "append_max": "3", "retries": "2"}, rate=400.0, concurrency=4),
    Profile("reads", 5, ("isolate-leader", "pause-process", "bridge"),
         {**PLAIN_RAFT, "apply_delay_ms": "15"}, workload="register", timeout_s=0.3),
    Profile("even", 4, ("halves", "ring", "power-loss"), {**PLAIN_RAFT, **SLOW_TIMERS, "snapshot_every": "40"}),
    Profile("disks", 3, ("dead-disk", "power-loss"), {"disk_stall_ms": "0", "append_max": "3"}),
    Profile("torn", 3, ("torn-tail", "kill-all"), {"snapshot_every": "0"}),
    Profile("handovers", 5, ("transfer-leader", "pause-process", "rolling-restart"), {"snapshot_every": "20"}),
    Profile("members", 5, ("remove-member", "wipe-rejoin", "isolate-leader", "transfer-leader"),
         {"check_quorum": "off", "snapshot_every": "60"}),
    Profile("flips", 5, ("bit-flip", "kill-leader"), {"snapshot_every": "0"}),
    Profile("tails", 5, ("isolate-leader", "halves", "one-way"),
         {**PLAIN_RAFT, "append_max": "1", "snapshot_every": "25"}, rate=200.0),
    Profile("weather", 5, ("isolate-leader", "halves", "kill-leader"),
         {**PLAIN_RAFT, **SLOW_TIMERS, "weather": "rough", "append_max": "1", "snapshot_every": "0"}),
    Profile("power", 3, ("power-loss", "slow-disk", "isolate-leader"),
         {"check_quorum": "off", "parallel_append": "on", "snapshot_every": "0"}),
    Profile("crashes", 5, ("crash-in-write", "crash-before-reply", "crash-after-append"),
         {"retries": "2", "snapshot_every": "30"}),
    Profile("transactions", 5, ("isolate-leader", "kill-leader"), {"snapshot_every": "20"}, workload="txn-append"),
    Profile("leases", 5, ("isolate-leader", "pause-process", "halves"),
         {"lease_reads": "on", "check_quorum": "off", "pre_vote": "off"}, workload="register", timeout_s=0.5),
    Profile("patience", 5, ("flapping", "isolate-leader", "crash-loop"),
         {"check_quorum": "off", "own_settings": "n2:snapshot_every=10", "snapshot_every": "0"}, timeout_s=6.0),
    Profile("folders", 3, ("power-loss:directories", "power-loss:reordered"), {"snapshot_every": "20"}, disk="fuse"),
    Profile("upgrades", 3, ("upgrade", "downgrade", "kill"), {"snapshot_every": "100"}, then={"disk_format": "2"}),
    Profile("recoveries", 3, ("recover-quorum",), {"snapshot_every": "0"}),
    Profile("restores", 3, ("restore",), {"snapshot_every": "100"}),
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class Attempt:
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

    def to_json(self) -> dict[str, Any]:
        """Return the attempt as one line of a record."""
        return asdict(self) | {"checks": list(self.checks)}

    @classmethod
    def from_json(cls, data: Mapping[str, Any]) -> Attempt:
        """Return the attempt that `to_json` wrote."""
        given: dict[str, Any] = {**data, "checks": tuple(data["checks"])}
        return cls(**given)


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
    profiles: Sequence[Profile] = PROFILES,
    provenance: Mapping[str, str] | None = None,
    open_backend: ClusterFactory = create_cluster,
    workers: Workers | None = None,
    on_attempt: Callable[[Attempt], None] = lambda attempt: None,
) -> list[RealScore]:
    """Attempt every mutant until it is caught, its `minutes` are used up, or it had every profile `rounds` times.

    Attempts in `record` are not repeated; new ones are appended to it. Runs that caught nothing are deleted from the
    store. Raises EndedEarly if interrupted.
    """
    known = {name: [attempt for attempt in read_record(record) if attempt.name == name] for name in names}
    scores = {name: RealScore(name, tuple(attempts)) for name, attempts in known.items()}

    def pending(round_: int, profile: Profile) -> Iterator[str]:
        for name, so_far in scores.items():
            made = [attempt for attempt in so_far.attempts if attempt.profile == profile.name and not attempt.error]
            if not (interruption.is_set() or so_far.caught or so_far.seconds >= minutes * 60 or len(made) > round_):
                yield name

    with interruptible() as interruption:
        interruption.gentle = True
        for round_, profile in itertools.product(range(rounds), profiles):
            task = AttemptTask(store, profile, seed + round_, backend, open_backend, provenance or {})
            for name, future in in_order(workers or InProcess(), task, pending(round_, profile)):
                attempt = future.result()
                attempt = replace(attempt, folder=attempt.folder and str(store / attempt.folder))
                scores[name] = RealScore(name, (*scores[name].attempts, attempt))
                if record is not None:
                    with store_errors(record, "add to the record"), record.open("a", encoding="utf-8") as file:
                        file.write(json.dumps(attempt.to_json()) + "\n")
                on_attempt(attempt)
        if interruption.is_set():
            raise EndedEarly(f"interrupted by {interruption.by}; the record has all finished attempts")
    return list(scores.values())


@dataclass(frozen=True, slots=True)
class AttemptTask:
    """The task of one attempt at a mutant."""

    root: Path
    profile: Profile
    seed: int
    backend: str
    open_backend: ClusterFactory
    provenance: Mapping[str, str]

    def execute(self, name: str) -> Attempt:
        """Make one attempt. If a mutant only failed to recover in time, repeat it: a busy machine looks the same."""
        first = self._attempt(name)
        if not first.checks or not set(first.checks) <= TIMING_ANOMALIES:
            return first
        again = self._attempt(name)
        return replace(again, seconds=round(first.seconds + again.seconds, 1))

    def _attempt(self, name: str) -> Attempt:
        config = self.profile.config(name, self.seed, self.backend)
        began = time.monotonic()
        finished: Finished | None = None
        checks: tuple[str, ...] = ()
        error = ""
        try:
            finished = run(config, self.root, argv=(config.command(),), open_backend=self.open_backend)
            checks = anomaly_names(finished.verdict)
        except EndedEarly:
            raise
        except CapsizeError as problem:
            error = str(problem)
        if finished is not None and finished.interrupted:
            raise EndedEarly(f"interrupted by {finished.interrupted}; the record has all finished attempts")
        folder = "" if finished is None else finished.folder.relative_to(self.root).as_posix()
        if finished is not None and not checks:
            shutil.rmtree(finished.folder, ignore_errors=True)
            folder = ""
        return Attempt(
            name,
            self.profile.name,
            self.seed,
            self.backend,
            checks,
            "error" if finished is None else finished.verdict.valid,
            round(time.monotonic() - began, 1),
            self.provenance.get("commit", ""),
            self.provenance.get("date", ""),
            folder,
            error,
        )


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
        except (ValueError, KeyError, TypeError) as error:
            raise StoreError(f"{path}:{number}: not an attempt at a mutant: {error}") from error
    return attempts


def by_profile(scores: Sequence[RealScore]) -> Counter[str]:
    """Return how many mutants each profile caught."""
    return Counter(score.caught.profile for score in scores if score.caught is not None)
