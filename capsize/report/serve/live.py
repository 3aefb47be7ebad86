"""The state of a running run, read from its growing history: counts, rates, the leader, active faults."""

import os
from collections import Counter, deque
from dataclasses import dataclass, field
from typing import Any

from capsize.history.cluster.timeline import Line, RecordedFault, Timeline
from capsize.history.formats.blocks import parse_object
from capsize.history.operation import NEMESIS, OUTCOMES
from capsize.history.store import HISTORY, LOG
from capsize.report.serve.confined import Absent, Confined
from capsize.text.formatting import visible

CHUNK = 8 << 20
SECONDS_KEPT = 180
LATENCIES_KEPT = 2_000
NEWS_KEPT = 12
WINDOWS_SHOWN = 60
LOG_TAIL = 64_000
FAULT_NEWS = {"inject": " begins", "heal": " is healed", "skip": ": skipped", "error": ": failed"}


@dataclass(slots=True)
class Tail:
    """The state after the part of one history that `advance` has read."""

    store: Confined
    path: tuple[str, str]
    position: int = 0
    rest: bytes = b""
    last_ns: int = 0
    counts: Counter[str] = field(default_factory=Counter[str])
    seconds: dict[int, list[int]] = field(default_factory=dict[int, list[int]])
    calls: dict[int, int] = field(default_factory=dict[int, int])
    latencies_us: deque[int] = field(default_factory=lambda: deque[int](maxlen=LATENCIES_KEPT))
    timeline: Timeline = field(default_factory=Timeline)
    news: deque[tuple[float, str]] = field(default_factory=lambda: deque[tuple[float, str]](maxlen=NEWS_KEPT))

    def advance(self) -> bool:
        """Read up to one chunk of new lines; return whether there may be more."""
        try:
            with self.store.open(*self.path, HISTORY) as file:
                size = os.fstat(file.fileno()).st_size
                if size < self.position:
                    self._reset()
                file.seek(self.position)
                data = file.read(CHUNK)
        except Absent:
            return False
        self.position += len(data)
        lines = (self.rest + data).split(b"\n")
        self.rest = lines.pop()
        for line in lines:
            event = parse_object(line) if line.strip() else None
            if event is not None and isinstance(event.get("time_ns"), int):
                self._add_event(event, int(event["time_ns"]))
        return len(data) == CHUNK

    def _reset(self) -> None:
        fresh = Tail(self.store, self.path)
        for name in self.__slots__:
            setattr(self, name, getattr(fresh, name))

    def _add_event(self, event: dict[str, Any], time_ns: int) -> None:
        self.last_ns = max(self.last_ns, time_ns)
        process, kind = event.get("process"), event.get("type")
        if process == NEMESIS:
            if (line := self.timeline.add(event)) and (text := self._news(line)):
                self.news.append((round(time_ns / 1e9, 3), text))
        elif not isinstance(process, int):
            return
        elif kind == "invoke":
            self.calls[process] = time_ns
        elif kind in OUTCOMES:
            self.counts[kind] += 1
            called = self.calls.pop(process, None)
            if called is not None and kind == "ok":
                self.latencies_us.append((time_ns - called) // 1000)
            bin_ = self.seconds.setdefault(time_ns // 1_000_000_000, [0, 0, 0])
            bin_[OUTCOMES.index(kind)] += 1
            if len(self.seconds) > SECONDS_KEPT:
                del self.seconds[min(self.seconds)]

    def _news(self, line: Line) -> str:
        """Return what the page says about the newest nemesis line; "" for nothing."""
        if line.fault_id is not None:
            fault, phase = self.timeline.faults[line.fault_id], str(line.value["phase"])
            what = (" landed" if fault.landed else " did not land") if phase == "probe" else FAULT_NEWS.get(phase, "")
            on = f" of {visible(', '.join(fault.targets))}" if fault.targets else ""
            return what and f"{visible(fault.name, 60)}{on}{what}"
        if line.word == "phase":
            return f"phase: {self._phase()}"
        if line.word == "leader":
            _, leader, term = self.timeline.leader
            return f"{visible(leader, 60)} leads{'' if term is None else f', term {term}'}" if leader else "no leader"
        return "" if line.word == "status" else visible(line.word, 60)

    def _phase(self) -> str:
        return visible(next(reversed(self.timeline.phases), "starting"), 40)

    def log_tail(self) -> list[str]:
        """Return the last lines of capsize.log, without debug messages."""
        try:
            with self.store.open(*self.path, LOG) as file:
                size = os.fstat(file.fileno()).st_size
                file.seek(max(0, size - LOG_TAIL))
                lines = file.read(LOG_TAIL).decode("utf-8", "replace").splitlines()
        except Absent:
            return []
        shown = [line for line in lines[1 if size > LOG_TAIL else 0 :] if " DEBUG " not in line]
        return [visible(line, 300) for line in shown[-14:]]

    def snapshot(self) -> dict[str, Any]:
        """Return the data of the live page."""
        latest = self.last_ns // 1_000_000_000
        bins = [[second, *self.seconds.get(second, [0, 0, 0])] for second in range(max(0, latest - 119), latest + 1)]
        whole = bins[:-1][-5:]
        order = sorted(self.latencies_us)
        injected = [fault for fault in self.timeline.faults.values() if "inject" in fault.last]
        injected.sort(key=lambda fault: fault.start_ns)
        return {
            "phase": self._phase(),
            "elapsed_s": round(self.last_ns / 1e9, 3),
            "counts": {word: self.counts[word] for word in OUTCOMES},
            "open": len(self.calls),
            "per_second": round(sum(sum(bin_[1:]) for bin_ in whole) / len(whole), 1) if whole else 0.0,
            "p50_us": order[len(order) // 2] if order else None,
            "p99_us": order[min(len(order) - 1, len(order) * 99 // 100)] if order else None,
            "leader": visible(self.timeline.leader.node or "", 60),
            "term": self.timeline.leader.term,
            "active": [_shown(fault) for fault in injected if "heal" not in fault.last and fault.over_ns is None],
            "landed": sum(fault.landed is True for fault in injected),
            "news": list(self.news)[::-1],
            "seconds": bins,
            "windows": [_shown(fault) for fault in injected[-WINDOWS_SHOWN:]],
            "log": self.log_tail(),
        }


def _shown(fault: RecordedFault) -> dict[str, Any]:
    healed_ns = fault.time_ns("heal")
    return {
        "name": visible(fault.name, 60),
        "targets": [visible(target, 60) for target in fault.targets],
        "landed": fault.landed,
        "since_s": fault.start_ns / 1e9,
        "from_s": fault.start_ns / 1e9,
        "to_s": None if healed_ns is None else healed_ns / 1e9,
    }
