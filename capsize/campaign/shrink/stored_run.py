"""Shrinks a stored run on real nodes: `capsize replay --shrink`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from capsize.campaign.shrink.shrinker import Candidate, Shrinker, Tally, TryLog
from capsize.config import RunConfig
from capsize.errors import CapsizeError
from capsize.history import store
from capsize.history.verdict import Axis
from capsize.nemesis.schedule import Schedule
from capsize.run.interrupts import EndedEarly
from capsize.run.progress_listener import ProgressListener
from capsize.run.provenance import commit
from capsize.run.runner import run
from capsize.text.formatting import count


def seen_at_s(folder: Path) -> float | None:
    """Return when the first anomaly of a checked run was complete, in seconds of the run; None if unknown."""
    verdict, run = store.read_json(folder / store.VERDICT), store.read_json(folder / store.RUN)
    origin = run.get("origin_ns")
    moments: list[int] = []
    for anomaly in verdict.get("anomalies", []):
        times = [op.get("return_ns") or op.get("call_ns") for op in anomaly.get("operations", [])]
        if isinstance(origin, int):
            times += [event["mono"] - origin for event in anomaly.get("events", []) if event.get("mono")]
        known = [time for time in times if isinstance(time, int)]
        if known:
            moments.append(max(known))
    return min(moments) / 1e9 if moments else None


@dataclass(frozen=True, slots=True)
class Shrunk:
    """The result of `capsize replay --shrink`."""

    original: Candidate
    smallest: Candidate
    tally: Tally
    tried: int
    remembered: int
    """Saved tries of this and earlier searches."""
    anomalies: Mapping[str, int]
    """Anomaly name -> number of tries that showed it."""
    path: Path
    repeat: str
    """The command that runs the smallest candidate."""


def shrink_run(
    folder: Path,
    config: RunConfig,
    schedule: Schedule,
    root: Path,
    *,
    accept: tuple[int, int],
    argv: Sequence[str],
    listener: ProgressListener,
) -> Shrunk:
    """Search the smallest part of `schedule` with which the run in `folder` still fails; write it to that folder.

    Tries run with `config` and are stored below `root`. Raises CapsizeError if interrupted; the same call continues.
    """
    anomalies: Counter[str] = Counter()

    def attempt(candidate: Candidate) -> bool:
        path = folder / "shrink-candidate.json"
        store.write_text(path, candidate.schedule.to_text())
        tried = replace(config, schedule=str(path), time_limit_s=candidate.time_limit_s)
        try:
            finished = run(tried, root, argv=argv, listener=listener)
        except EndedEarly as early:
            raise CapsizeError(f"{early}; run the same command to continue") from early
        if finished.interrupted:
            raise CapsizeError(f"interrupted by {finished.interrupted}; run the same command to continue")
        anomalies.update({anomaly.name for anomaly in finished.verdict.anomalies})
        safety = finished.verdict.axes.get(Axis.SAFETY)
        return safety is not None and safety.valid is False

    about = {
        "system": config.system,
        "options": dict(config.options),
        **({"then": dict(config.then)} if config.then else {}),
        "workload": config.workload,
        "nodes": config.nodes,
        "backend": config.backend,
        "commit": commit(),
    }
    memory = TryLog(folder / "shrink.json", about=about)
    if memory.outdated:
        listener.log(f"begin     ignoring {memory.path}: its tries used other code or options")
    elif memory.count:
        listener.log(f"go on     {count(memory.count, 'earlier try', 'earlier tries')} in {memory.path}")
    original = Candidate(schedule, config.time_limit_s)
    shrinker = Shrinker(attempt, k=accept[0], n=accept[1], memory=memory, log=listener.log)
    smallest, tally = shrinker.smallest(original, seen_at_s=seen_at_s(folder))
    path = folder / "schedule-shrunk.json"
    store.write_text(path, smallest.schedule.to_text())
    repeat = replace(config, schedule=str(path), time_limit_s=smallest.time_limit_s).command()
    return Shrunk(original, smallest, tally, shrinker.tried, memory.count, anomalies, path, repeat)
