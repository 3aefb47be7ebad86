"""The evidence of a simulated run, and its files: `history.jsonl`, a trace for each node, and `simulation.json`."""

import json
import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import groupby
from pathlib import Path
from typing import Any, ClassVar

from capsize.analysis.evidence import Evidence, TraceFile
from capsize.analysis.simulation.facts import SimulationFacts
from capsize.checker.budget import Budget
from capsize.checker.models import MODELS, Model
from capsize.cluster.system import System
from capsize.errors import StoreError, in_words
from capsize.history import load_history, store
from capsize.history.columns import History
from capsize.history.formats.jsonl import write_jsonl
from capsize.history.json_object import JsonObject
from capsize.trace.events import TraceEvent, one_by_one

FACTS = "simulation.json"
TRACE = "trace.jsonl"
BACKEND = "simulator"
"""The name of the backend in run.json."""
BUDGET = Budget(steps=30_000)
"""Enough for nearly every key. The few others would take longer than many runs."""


@dataclass(frozen=True, kw_only=True)
class SimulatedEvidence(Evidence):
    """Everything that the checkers of a simulated run get. A run that is not stored has no files."""

    name: ClassVar[str] = "simulation"

    facts: SimulationFacts
    recorded: History
    events: Sequence[TraceEvent]
    """The trace events of all nodes, in the order in which they happened."""
    folder: Path = Path(os.devnull)
    run: Mapping[str, Any] = field(default_factory=dict[str, Any])
    budget: Budget = BUDGET

    @property
    def nodes(self) -> list[str]:
        return list(self.facts.nodes)

    @property
    def origin_ns(self) -> int:
        return 0

    @property
    def system(self) -> type[System]:
        return System

    @cached_property
    def history(self) -> History:
        return self.recorded

    @cached_property
    def model(self) -> Model[Any]:
        return MODELS["kv"]()

    def traces_on_one_clock(self) -> Sequence[Iterable[TraceEvent]]:
        return [[single for event in self.events for single in one_by_one(event)]]


def is_simulated(run: Mapping[str, Any]) -> bool:
    """Return whether this content of run.json belongs to a simulated run."""
    return JsonObject.of(run).child("backend").text("name") == BACKEND


def write_simulated(evidence: SimulatedEvidence) -> None:
    """Write the history, the traces and the facts into the folder of `evidence`. Raises StoreError."""
    folder = evidence.folder
    with store.store_errors(folder, "write the run"):
        folder.mkdir(parents=True, exist_ok=True)
        write_jsonl(evidence.history, folder / store.HISTORY)
        for node in evidence.nodes:
            path = folder / "nodes" / node / TRACE
            path.parent.mkdir(parents=True, exist_ok=True)
            own = _as_written([event for event in evidence.events if event.node == node])
            path.write_text("".join(json.dumps(event.to_json()) + "\n" for event in own))
    # Many events have the same virtual time, so only this list keeps their order across nodes.
    writers = (event.node for event in evidence.events for _ in one_by_one(event))
    order = [(node, len(list(turn))) for node, turn in groupby(writers)]
    # history.jsonl has no line for the end of an operation that never returned.
    unanswered = {str(op.process): op.error for op in evidence.history if op.return_ns is None and op.error}
    stored = {
        "version": 1,
        **evidence.facts.to_json(),
        "operations": len(evidence.history),
        "unanswered": unanswered,
        "order": order,
    }
    store.write_text(folder / FACTS, json.dumps(stored, separators=(",", ":")) + "\n")


def read_simulated(folder: Path, run: Mapping[str, Any]) -> SimulatedEvidence:
    """Return the evidence in the folder of a simulated run; `run` is the content of its run.json.

    Raises StoreError or HistoryError if a file is missing or incomplete.
    """
    stored = store.read_json(folder / FACTS)
    try:
        facts, operations = SimulationFacts.from_json(stored), stored["operations"]
        unanswered = {int(process): str(error) for process, error in stored["unanswered"].items()}
        order = [(str(node), int(length)) for node, length in stored["order"]]
    except (AttributeError, LookupError, TypeError, ValueError) as error:
        raise incomplete(folder / FACTS, f"it is damaged ({in_words(error)})", run) from None
    history = _with_errors(load_history(folder / store.HISTORY), unanswered)
    if len(history) != operations:
        raise incomplete(folder / store.HISTORY, f"it has {len(history):,} of the run's {operations:,} operations", run)
    traces: dict[str, Iterator[TraceEvent]] = {}
    for node in dict(order):
        path = folder / "nodes" / node / TRACE
        own = list(TraceFile(path)) if path.is_file() else []
        expected = sum(length for writer, length in order if writer == node)
        if len(own) != expected:
            raise incomplete(path, f"it has {len(own):,} of the node's {expected:,} events", run)
        traces[node] = iter(own)
    events = [next(traces[node]) for node, length in order for _ in range(length)]
    return SimulatedEvidence(facts=facts, recorded=history, events=events, folder=folder, run=run)


def incomplete(path: Path, problem: str, run: Mapping[str, Any]) -> StoreError:
    """Return the error for a file without which a simulated run cannot be checked."""
    repeat = JsonObject.of(run).text("repeat") or "capsize simulate"
    return StoreError(f"{path}: {problem}, so this simulated run cannot be checked; `{repeat}` simulates it again")


def _with_errors(history: History, errors: Mapping[int, str]) -> History:
    """Return the history with the error of each process whose last operation never returned."""
    completed = History.of(replace(op, error=errors.get(op.process)) if op.return_ns is None else op for op in history)
    completed.faults = history.faults
    return completed


def _as_written(events: Sequence[TraceEvent]) -> Iterator[TraceEvent]:
    """Yield a node's events as it writes them: entries applied together are one event (reverses `one_by_one`)."""
    for _, together in groupby(events, key=lambda event: (event.inc, event.lc, event.ev)):
        parts = list(together)
        if parts[-1].part[1] == 1:
            yield from parts
            continue
        entries, hashes = [entry for part in parts for entry in part.e], [part.h for part in parts]
        yield replace(parts[-1], e=entries, h=None, x={"hashes": hashes})
