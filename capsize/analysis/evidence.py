"""The evidence of a run besides its history: the nodes' traces, lines about elections, dumped logs and disk logs."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import chain
from pathlib import Path
from typing import Any

from capsize.checker.budget import Budget
from capsize.checker.checker import broken, guarded
from capsize.checker.cluster import dumped
from capsize.checker.cluster.alarms import check_alarms
from capsize.checker.cluster.durability import Synced, check_durability, check_votes
from capsize.checker.cluster.unsynced_files import Unsynced, check_synced_files
from capsize.checker.explain.common import INSTALLED, NodeEvent
from capsize.checker.explain.snapshot_lines import installations_ns
from capsize.checker.invariants import RaftInvariants
from capsize.checker.workloads.revisions import check_revisions
from capsize.cluster.loading.declarations import stored_system
from capsize.cluster.loading.find import load, system_words
from capsize.cluster.loading.typed_values import WrongValueError
from capsize.cluster.system import System
from capsize.errors import HistoryError, StoreError, in_words
from capsize.history.active_faults import ActiveFault
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.store import RAFT_LOG, RUN
from capsize.history.timeline import Timeline
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.trace.clock_offsets import ClockOffset, on_one_clock, one_way_delays
from capsize.trace.election_log import RULES, election_traces, read_log
from capsize.trace.events import TraceEvent, parse_trace
from capsize.trace.origin import one_clock, recorded_origin_ns

RAFT = "raft-invariants"
ELECTIONS = "Raft's rules for elections"
DISK_LOG = "disk.jsonl"
"""The log in which capsize's own file system records each fsync."""
SET_NS = 100_000
"""If the wall clock has moved by more against the monotonic one, it was set."""
HELD_BYTES = 24 << 20
"""Traces up to this size, all together, are kept in memory instead of being read twice, which is faster."""


@dataclass(frozen=True, slots=True)
class TraceFile:
    """The events of a node in a file. Each iteration reads the file again."""

    path: Path
    shifts: Mapping[str, ClockOffset] | None = None
    """The clock offsets to take out, if hosts have different clocks."""

    def __iter__(self) -> Iterator[TraceEvent]:
        with self.path.open("rb") as lines:
            events = parse_trace(lines, name=f"{self.path.parent.name}/{self.path.name}")
            yield from events if self.shifts is None else on_one_clock(events, self.shifts)


@dataclass(frozen=True, slots=True)
class Evidence:
    """The files of the nodes in a run's folder; `run` is its run.json."""

    folder: Path
    run: Mapping[str, Any]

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
        """A class with the attributes of the tested system. A user's own adapter is never loaded to judge a run.

        Raises StoreError if run.json has an attribute of a wrong type.
        """
        if "attributes" not in self.run:  # earlier releases stored none
            word = str(self.run.get("config", {}).get("system", ""))
            return load(word) if word in system_words() else System
        try:
            return stored_system(self.run["attributes"])
        except WrongValueError as error:
            raise StoreError(f"{self.folder / RUN}: {error}") from None

    def verdicts(self, history: History, budget: Budget) -> list[Verdict]:
        """Return a verdict for each kind of evidence that the run has."""
        disks = self._disks()
        judged = self._judge_traces(history, budget) or self._judge_elections(history, disks)
        verdicts = [self._dated(verdict) for verdict in judged]
        verdicts += [*self._judge_dumped_logs(), *self._missing()]
        if disks:
            verdicts.append(guarded(check_durability, history, disks, promised=self.run.get("durable") is True))
        if unchecked := JsonObject.of(self.run.get("unchecked")):
            verdicts.append(_unchecked("adapter", unchecked))
        system = self.system
        if system.synced_files and (unsynced := self._unsynced()):
            verdicts.append(guarded(check_synced_files, history, unsynced, system.synced_files))
        if system.revisions:
            verdicts.append(guarded(check_revisions, history))
        if system.alarms:
            verdicts.append(check_alarms({node: self._log(node) for node in self.nodes}, system.alarms, history))
        return verdicts

    def traces(self) -> list[TraceFile]:
        """Return the collected trace files that run.json names."""
        paths = [self.folder / "nodes" / node / name for node, names in self._named_traces() for name in names]
        return [TraceFile(path) for path in paths if path.is_file()]

    def traces_on_one_clock(self) -> list[TraceFile]:
        """Return the traces with the offsets between the hosts' clocks taken out."""
        traces = self.traces()
        if one_clock(self.run):
            return traces
        shifts = one_way_delays(chain(*traces)).offsets()
        return [TraceFile(trace.path, shifts) for trace in traces]

    def installed_snapshots(self, history: History) -> Iterator[NodeEvent]:
        """Yield when nodes installed a snapshot, by their traces, or else by their logs."""
        origin_ns, traces = self.origin_ns, self.traces()
        if origin_ns is None:
            return
        for event in chain(*traces):
            if event.ev == "snapshot_installed":
                yield NodeEvent(event.node, INSTALLED, event.mono - origin_ns)
        offset_ns = self._wall_offset_ns(Timeline.of(history).intended())
        if not traces and offset_ns is not None:
            for node in self.nodes:
                times = installations_ns(self._log(node), origin_ns + offset_ns, history.last_ns)
                yield from (NodeEvent(node, INSTALLED, time_ns) for time_ns in times)

    def _files(self, name: str) -> dict[str, Path]:
        """Return the file of this name of each node that has one."""
        return {node: path for node in self.nodes if (path := self.folder / "nodes" / node / name).is_file()}

    def _named_traces(self) -> list[tuple[str, list[str]]]:
        """Return each node with the names of the traces that it should have written."""
        named = self.run.get("traces")
        by_node: Mapping[str, Any] = named if isinstance(named, Mapping) else {}
        return [(str(node), [str(name) for name in names]) for node, names in by_node.items()]

    def _judge_traces(self, history: History, budget: Budget) -> list[Verdict]:
        """Return the verdict on Raft's invariants, or nothing if there is no trace."""
        traces = self.traces()
        if not traces:
            return []
        held = sum(trace.path.stat().st_size for trace in traces) <= HELD_BYTES
        try:
            return [RaftInvariants(map(list, traces) if held else traces).check(history, budget)]
        except HistoryError as error:
            reason = f"the nodes' traces could not be read: {error}"
            return [Verdict(RAFT, {Axis.HARNESS: Finding("unknown", (reason,))})]
        except Exception as error:  # a broken checker must not look like a valid verdict
            return [broken(RAFT, error)]

    def _judge_elections(self, history: History, disks: Mapping[str, Synced]) -> list[Verdict]:
        """Return the verdicts on the elections that the nodes' own logs show, or nothing without such logs."""
        # Before run.json had the name of this log, only etcd had one.
        known = "node.log" if self.run.get("config", {}).get("system") == "etcd" else ""
        paths, faults = self._files(str(self.run.get("election_log", known))), Timeline.of(history).intended()
        if not paths:
            return []
        if any(fault.may("damages") for fault in faults):
            return [_unchecked("elections", {ELECTIONS: "a fault damaged a disk, which may then forget a vote"})]
        offset_ns, origin_ns = self._wall_offset_ns(faults), self.origin_ns
        try:
            logs = [read_log(node, _lines(path)) for node, path in paths.items()]
            wiped = {node for fault in faults if fault.may("forgets") for node in fault.targets}
            traces = election_traces(logs, offset_ns=offset_ns, wiped=wiped)
            verdict = RaftInvariants(traces, only=RULES).check()
            if not verdict.figures["judged"]:
                return [_unchecked("elections", {ELECTIONS: "the nodes' logs show no election of one cluster"})]
            if offset_ns is None or origin_ns is None:
                return [_without_times(verdict)]
            promised = disks and self.run.get("durable") is True
            return [verdict, *([check_votes(traces, disks, origin_ns)] if promised else [])]
        except Exception as error:  # a broken checker must not look like a valid verdict
            return [broken(RAFT, error)]

    def _wall_offset_ns(self, faults: Iterable[ActiveFault]) -> int | None:
        """Return how far the nodes' wall clock was ahead of the monotonic one; None if there was not one such value."""
        offsets: list[int] = self.run.get("wall_offsets_ns") or []
        if len(offsets) < 2 or max(offsets) - min(offsets) > SET_NS or not one_clock(self.run):
            return None
        return None if any(fault.name.startswith(("clock", "time")) for fault in faults) else offsets[0]

    def _judge_dumped_logs(self) -> list[Verdict]:
        """Return the verdict on the logs that were dumped after the nodes had stopped, or nothing if there are none."""
        try:
            logs = {
                node: [json.loads(line) for line in path.read_text(encoding="utf-8").splitlines()]
                for node, path in self._files(RAFT_LOG).items()
            }
            return [dumped.check_dumped_logs(logs)] if logs else []
        except (ValueError, LookupError, TypeError, OSError) as error:
            reason = f"the nodes' dumped logs could not be read: {in_words(error)}"
            return [Verdict(dumped.NAME, {Axis.HARNESS: Finding("unknown", (reason,))})]

    def _disks(self) -> dict[str, Synced]:
        """Return when each node's disk synced data, in times of the run; nothing if the log of any disk is missing."""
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

    def _unsynced(self) -> list[Unsynced]:
        """Return the files that stayed unsynced while their node went on, in times of the run."""
        origin_ns = self.origin_ns
        if origin_ns is None:
            return []
        return [
            Unsynced(node, str(line["file"]), line["unsynced_ns"] - origin_ns, line["at_ns"] - origin_ns)
            for node, path in self._files(DISK_LOG).items()
            for line in _json_lines(path)
            if "unsynced_ns" in line
        ]

    def logs(self) -> Iterator[str]:
        """Yield the lines that the system wrote on all nodes."""
        for node in self.nodes:
            yield from self._log(node)

    def _log(self, node: str) -> Iterator[str]:
        """Yield the lines that the system wrote on this node."""
        for path in sorted((self.folder / "nodes" / node).glob("*.log")):
            yield from _lines(path)

    def _missing(self) -> list[Verdict]:
        """Return "unknown" if evidence is missing that the run should have, else nothing.

        Without the evidence, a check that finds no problem proves nothing.
        """
        because = ["the nodes' logs and traces were not collected, because capsize ended before"] * (
            "not_collected" in self.run and self.run["not_collected"] is None
        )
        because += [str(problem) for problem in self.run.get("not_collected") or ()]
        for node, names in self._named_traces():
            missing = [name for name in names if not _holds_anything(self.folder / "nodes" / node / name)]
            if missing:
                files = ", ".join(missing)
                because.append(f"{node}: its trace ({files}) is missing: Raft's rules were judged without it")
        return [Verdict("evidence", {Axis.HARNESS: Finding("unknown", tuple(because))})] if because else []

    def _dated(self, verdict: Verdict) -> Verdict:
        """Return `verdict` with `at_s` in the details of each anomaly: when it was complete, in seconds of the run."""
        origin_ns = self.origin_ns
        if origin_ns is None:
            return verdict

        def dated(anomaly: Anomaly) -> Anomaly:
            seen = [mono for event in anomaly.events if isinstance(mono := event.get("mono"), int)]
            if not seen:
                return anomaly
            return replace(anomaly, details={**anomaly.details, "at_s": round((max(seen) - origin_ns) / 1e9, 3)})

        return replace(verdict, anomalies=tuple(map(dated, verdict.anomalies)))


def _unchecked(checker: str, reasons: Mapping[str, str]) -> Verdict:
    """Return no verdict, but the checks that did not run: check -> why."""
    return Verdict(checker, {}, figures={"unchecked": dict(reasons)})


def _json_lines(path: Path) -> Iterator[dict[str, Any]]:
    """Yield the lines of a JSON log, without one that is incomplete."""
    yield from (json.loads(line) for line in path.read_text().splitlines(keepends=True) if line.endswith("}\n"))


def _holds_anything(path: Path) -> bool:
    return path.is_file() and path.stat().st_size > 0


def _lines(path: Path) -> Iterator[str]:
    with path.open(encoding="utf-8", errors="replace") as lines:
        yield from lines


def _without_times(verdict: Verdict) -> Verdict:
    """Return `verdict` without the monotonic times of its events, which are unknown."""
    return replace(
        verdict,
        anomalies=tuple(
            replace(
                anomaly, events=tuple({key: event[key] for key in event if key != "mono"} for event in anomaly.events)
            )
            for anomaly in verdict.anomalies
        ),
    )
