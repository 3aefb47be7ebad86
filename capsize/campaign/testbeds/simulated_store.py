"""Writes a simulated run as a folder of the store: history, traces, verdict, and the other files of a report."""

from __future__ import annotations

import json
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from itertools import groupby
from pathlib import Path
from typing import Any

from capsize.campaign.testbeds.alarms import anomaly_names
from capsize.checker.explain import explained
from capsize.checker.models import MODELS
from capsize.cluster.backends.run_manifest import ProcessIdentity
from capsize.diagnosis.catalog import most_severe_first
from capsize.diagnosis.diagnose import with_diagnosis
from capsize.diagnosis.root_cause import in_order
from capsize.history import store
from capsize.history.columns import History
from capsize.history.formats.jsonl import write_jsonl
from capsize.history.verdict import Verdict
from capsize.nemesis.schedule import Schedule
from capsize.report.stored_run import FINDING
from capsize.run.provenance import origin
from capsize.trace.events import TraceEvent

TRACE = "trace.jsonl"


def keep(
    checked: Verdict,
    history: History,
    recorded: Sequence[TraceEvent],
    nodes: Sequence[str],
    folder: Path,
    *,
    seed: int = 0,
    schedule: Schedule | None = None,
    repeat: str = "",
    system: str = "raft",
) -> dict[str, Any]:
    """Write the folder; return its verdict, with the diagnosis, as JSON."""
    named = most_severe_first(explained(checked, history, MODELS["kv"](), traces=[recorded], origin=0))
    with store.store_errors(folder, "write the run"):
        folder.mkdir(parents=True, exist_ok=True)
        write_jsonl(history, folder / store.HISTORY)
        for node in nodes:
            path = folder / "nodes" / node / TRACE
            path.parent.mkdir(parents=True, exist_ok=True)
            mine = _as_written([event for event in recorded if event.node == node])
            path.write_text("".join(json.dumps(event.to_json()) + "\n" for event in mine))
    schedule = schedule or Schedule((), seed)
    repeat = repeat or f"capsize simulate --seed {seed}"
    store.write_text(folder / store.SCHEDULE, schedule.to_text())
    run: dict[str, Any] = {
        "version": store.VERSION,
        "config": {
            "system": system,
            "workload": "kv",
            "seed": seed,
            "options": {},
            "faults": sorted({step.kind for step in schedule.steps}),
            "time_limit_s": round(max((op.call_ns for op in history), default=0) / 1e9, 3),
        },
        "seed": seed,
        "repeat": repeat,
        "kinds": list(dict.fromkeys(step.kind for step in schedule.steps)),
        "argv": shlex.split(repeat),
        "label": folder.name.lower(),
        "owner": str(ProcessIdentity.this()),
        FINDING: next(iter(anomaly_names(named)), None),
        "campaign": None,
        "model": "kv",
        "isolation": None,
        "nodes": list(nodes),
        "origin_ns": 0,
        "backend": {"name": "simulator", "why": "it was simulated"},
        "traces": {node: [TRACE] for node in nodes},
        "started_at": datetime.now(UTC).isoformat(timespec="seconds"),
        **origin(),
    }
    verdict = with_diagnosis(in_order(named), history, folder, run).to_json()
    store.write_json(folder / store.VERDICT, verdict)
    store.write_json(folder / store.RUN, run)
    return verdict


def _as_written(events: Sequence[TraceEvent]) -> Iterator[TraceEvent]:
    """Yield a node's events as it writes them: entries applied together are one event (reverses `one_by_one`)."""
    for _, together in groupby(events, key=lambda event: (event.inc, event.lc, event.ev)):
        parts = list(together)
        if parts[-1].part[1] == 1:
            yield from parts
            continue
        entries, hashes = [entry for part in parts for entry in part.e], [part.h for part in parts]
        yield replace(parts[-1], e=entries, h=None, x={"hashes": hashes})
