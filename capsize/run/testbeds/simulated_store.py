"""Writes a simulated run as a folder of the store: history, traces, verdict, and the other files of a report."""

import shlex
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from capsize.analysis.checkers import run_checkers
from capsize.analysis.conclusion import conclude, explain
from capsize.analysis.simulation.evidence import BACKEND, TRACE, SimulatedEvidence, write_simulated
from capsize.cluster.backends.run_manifest import ProcessIdentity
from capsize.history import store, versions
from capsize.nemesis.schedule import Schedule
from capsize.report.stored_run import FINDING
from capsize.run.alarms import anomaly_names
from capsize.test.origin.provenance import origin


def keep(
    evidence: SimulatedEvidence,
    folder: Path,
    *,
    seed: int = 0,
    schedule: Schedule | None = None,
    repeat: str = "",
    system: str = "raft",
) -> dict[str, Any]:
    """Write the folder; return its verdict as JSON. run.json comes last, so an unfinished folder is no run."""
    evidence = replace(evidence, folder=folder)
    write_simulated(evidence)
    results, history, nodes = run_checkers(evidence), evidence.history, evidence.nodes
    schedule = schedule or Schedule((), seed)
    repeat = repeat or f"capsize simulate --seed {seed}"
    store.write_text(folder / store.SCHEDULE, schedule.to_text())
    run: dict[str, Any] = {
        "version": versions.VERSIONS[store.RUN],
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
        FINDING: next(iter(anomaly_names(explain(results))), None),
        "campaign": None,
        "model": "kv",
        "isolation": None,
        "nodes": nodes,
        "origin_ns": 0,
        "backend": {"name": BACKEND, "why": "it was simulated"},
        "traces": {node: [TRACE] for node in nodes},
        "started_at": datetime.now(UTC).isoformat(timespec="seconds"),
        **origin(),
    }
    verdict = conclude(replace(results, evidence=replace(evidence, run=run))).to_json()
    store.write_json(folder / store.VERDICT, verdict)
    store.write_json(folder / store.RUN, run)
    return verdict
