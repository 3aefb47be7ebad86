"""Reads what a run left in its folder: the history, and the nodes' traces, logs, dumped Raft logs and disk logs."""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import chain
from pathlib import Path
from typing import Any, ClassVar

from capsize.checker.budget import Budget
from capsize.checker.checker import Checker
from capsize.checker.cluster.durability import Synced
from capsize.checker.cluster.unsynced_files import Unsynced
from capsize.checker.models import Model
from capsize.cluster.loading.declarations import stored_system
from capsize.cluster.loading.typed_values import WrongValueError
from capsize.cluster.system import System
from capsize.config import RunConfig
from capsize.errors import HistoryError, StoreError
from capsize.history.cluster.clock_changes import skips_in
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.formats.blocks import parse_json
from capsize.history.formats.jsonl import load_sound_part
from capsize.history.json_object import JsonObject
from capsize.history.store import HISTORY, RAFT_LOG, RUN
from capsize.trace.clocks.log_time import logged_at_ns
from capsize.trace.clocks.offsets import ClockOffset, on_one_clock, one_way_delays
from capsize.trace.clocks.origin import one_clock, recorded_origin_ns
from capsize.trace.events import TraceEvent, parse_trace
from capsize.trace.logs.reader import NodeLog, open_logs, wall_offset_ns
from capsize.trace.logs.stream import read_lines
from capsize.trace.packed import open_trace
from capsize.workloads import Workload

DISK_LOG = "disk.jsonl"
"""The log in which capsize's own file system records each fsync."""


@dataclass(frozen=True, slots=True)
class TraceFile:
    """The events of a node in a file. Each iteration reads the file again."""

    path: Path
    shifts: Mapping[str, ClockOffset] | None = None
    """The clock offsets to take out, if hosts have different clocks."""

    def __iter__(self) -> Iterator[TraceEvent]:
        with open_trace(self.path) as lines:
            events = parse_trace(lines, name=f"{self.path.parent.name}/{self.path.name}")
            yield from events if self.shifts is None else on_one_clock(events, self.shifts)


@dataclass(frozen=True)
class Evidence:
    """Everything that the checkers of a run get. Files are read when a checker asks for them."""

    name: ClassVar[str] = "run"
    """The name of the merged verdict."""

    folder: Path
    run: Mapping[str, Any]
    """The content of run.json."""
    workload: Workload | None = None
    """None if it is the user's own code, and the user did not name it again."""
    user_checkers: Sequence[Checker] = ()
    """Those of --checker."""
    budget: Budget = field(default_factory=Budget)

    @property
    def nodes(self) -> list[str]:
        """Return the names of the nodes."""
        return [str(name) for name in self.run.get("nodes", [])]

    @property
    def origin_ns(self) -> int | None:
        """The start of the run on the nodes' clock; None if it is unknown, or if each host has its own clock."""
        return recorded_origin_ns(self.run)

    @property
    def system(self) -> type[System]:
        """A class with the attributes of the tested system. A user's own adapter is never loaded to check a run.

        Raises StoreError if run.json has an attribute of a wrong type.
        """
        try:
            return stored_system(self.run.get("attributes", {}))
        except WrongValueError as error:
            raise StoreError(f"{self.folder / RUN}: {error}") from None

    @cached_property
    def config(self) -> RunConfig:
        """The settings of the run."""
        return RunConfig.from_json(self.run.get("config", {}))

    @cached_property
    def history(self) -> History:
        """The sound part of the history. Raises StoreError or HistoryError if it cannot be read."""
        return self._sound_part[0]

    @property
    def history_error(self) -> HistoryError | None:
        """Why `history` lacks the rest of the file; None if it lacks at most an incomplete last line."""
        return self._sound_part[1]

    @cached_property
    def _sound_part(self) -> tuple[History, HistoryError | None]:
        path = self.folder / HISTORY
        if not path.exists():
            raise StoreError(f"{path}: there is no history, because the run ended before its load began")
        return load_sound_part(path)

    @property
    def timeline(self) -> Timeline:
        """The faults, phases and statuses in the history."""
        return Timeline.of(self.history)

    @cached_property
    def model(self) -> Model[Any] | None:
        """The model of the workload, if it has one."""
        if self.workload is None or self.workload.model is None:
            return None
        return self.workload.model()

    @property
    def reads(self) -> frozenset[str]:
        """The operations of the workload that change nothing."""
        return frozenset() if self.workload is None else frozenset(self.workload.reads)

    def traces(self) -> list[TraceFile]:
        """Return the collected trace files that run.json names."""
        return [TraceFile(path) for _, _, path in self._named_traces() if path.is_file()]

    def traces_on_one_clock(self) -> Sequence[Iterable[TraceEvent]]:
        """Return the traces with the offsets between the hosts' clocks taken out."""
        traces = self.traces()
        if one_clock(self.run):
            return traces
        shifts = one_way_delays(chain(*traces)).offsets()
        return [TraceFile(trace.path, shifts) for trace in traces]

    def logged_at_ns(self, line: str) -> int | None:
        """Return when a node wrote this line of its log; None if it does not say, or clocks were not true."""
        origin_ns, offset_ns = self.origin_ns, self.wall_offset_ns()
        if origin_ns is None or offset_ns is None or not one_clock(self.run) or skips_in(self.timeline):
            return None
        return logged_at_ns(line, origin_ns + offset_ns, self.history.last_ns)

    def _files(self, name: str) -> dict[str, Path]:
        """Return the file of this name of each node that has one."""
        return {node: path for node in self.nodes if (path := self.folder / "nodes" / node / name).is_file()}

    def _named_traces(self) -> list[tuple[str, str, Path]]:
        """Return the node, the name and the path of each trace that should have been written."""
        named = JsonObject.of(self.run.get("traces"))
        return [(node, name, self.folder / "nodes" / node / name) for node in named for name in named.texts(node)]

    def wall_offset_ns(self) -> int | None:
        """Return how far the nodes' wall clock was ahead of the monotonic one; None if there was not one such value.

        The times that nodes wrote also contain the skips.
        """
        if any(fault.facts.layer == "clock" for fault in self.timeline.intended()):
            return None
        if not all(skip.is_certain for skip in skips_in(self.timeline)):
            return None
        return wall_offset_ns(self.run)

    def dumped_logs(self) -> dict[str, list[Any]]:
        """Return the Raft log of each node that was dumped after the run. Raises ValueError or OSError."""
        return {
            node: [json.loads(line) for line in path.read_text(encoding="utf-8").splitlines()]
            for node, path in self._files(RAFT_LOG).items()
        }

    def election_logs(self) -> dict[str, Iterator[str]]:
        """Return the lines of each node's log about elections, if the adapter names such a log."""
        return {node: read_lines(path) for node, path in self._files(str(self.run.get("election_log", ""))).items()}

    @cached_property
    def disks(self) -> dict[str, Synced]:
        """When each node's disk synced data, in times of the run; nothing if the log of any disk is missing."""
        logs, origin_ns = self._files(DISK_LOG), self.origin_ns
        if origin_ns is None or logs.keys() != set(self.nodes):
            return {}
        return {
            node: Synced.of(
                [
                    (line["at_ns"] - origin_ns, line["last_ns"] - origin_ns)
                    for line in _json_lines(path)
                    if "last_ns" in line
                ]
            )
            for node, path in logs.items()
        }

    def unsynced_files(self) -> list[Unsynced]:
        """Return the files that stayed unsynced while their node went on, in times of the run."""
        origin_ns = self.origin_ns
        if origin_ns is None:
            return []
        return [
            Unsynced(node, str(line["file"]), line["unsynced_ns"] - origin_ns, line["at_ns"] - origin_ns)
            for node, path in self._files(DISK_LOG).items()
            for line in _json_lines(path, containing=b'"unsynced_ns"')
            if "unsynced_ns" in line
        ]

    def log_files(self) -> list[NodeLog]:
        """Return all files that were collected from the nodes. A sanitizer may write to `NAME.PID`."""
        return open_logs(self.folder, self.run, self.history, any_name=True)

    def logs(self) -> Iterator[str]:
        """Yield the lines that the system wrote on all nodes."""
        for node in self.nodes:
            yield from self.node_log(node)

    def node_log(self, node: str) -> Iterator[str]:
        """Yield the lines that the system wrote on this node."""
        for path in sorted((self.folder / "nodes" / node).glob("*.log")):
            yield from read_lines(path)

    def missing_traces(self) -> dict[str, list[str]]:
        """Return the traces that run.json names but that are missing or empty, by node."""
        missing: dict[str, list[str]] = {}
        for node, name, path in self._named_traces():
            if not path.is_file() or not path.stat().st_size:
                missing.setdefault(node, []).append(name)
        return missing


def _json_lines(path: Path, *, containing: bytes = b"") -> Iterator[dict[str, Any]]:
    """Yield the lines of a JSON log, without one that is incomplete."""
    with path.open("rb") as lines:
        yield from (parse_json(line) for line in lines if containing in line and line.endswith(b"}\n"))
