"""What happened to the cluster during a run: the nemesis lines of its history, read once.

See docs/reference/history-format.md.

Lines may come from other tools or from a damaged file, so reading never fails: a line without an object as its value
is skipped, and a field of the wrong type counts as missing.
"""

from bisect import bisect_right
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from operator import attrgetter
from typing import TYPE_CHECKING, Any, NamedTuple
from weakref import WeakKeyDictionary

from capsize.history.cluster.active_faults import ActiveFault
from capsize.history.cluster.fault_table import (
    HOOK_STEPS,
    STEP,
    STEP_TABLE,
    FaultFacts,
    fault_facts,
    imported_fault_facts,
)
from capsize.history.cluster.groups import GROUPS, KEY_GROUP, Groups
from capsize.history.cluster.node_status import Status, integer
from capsize.history.json_object import JsonObject

if TYPE_CHECKING:
    from capsize.history.columns import History

SCENARIO, STEP_OF_SCENARIO = "scenario", "step"
"""The values of the field `step` in the history: for a scenario, and for one of its steps, such as `lead`."""
OF_ONE_GROUP = frozenset(
    {
        "status",
        "leader",
        "vitals",
        "liveness-mode",
        "write-probe",
        "read-probe",
        "key-probe",
        "duties",
        "unserved",
        "catch-up",
    }
)
"""The lines that are about the Raft group in their `group`; without one, about the whole cluster."""


class Line(NamedTuple):
    """One nemesis line; `word` is its `f`."""

    time_ns: int
    word: str
    value: Mapping[str, Any]

    @property
    def fault_id(self) -> str | None:
        """The fault that the line belongs to; None if it is about something else. Without an id, the name counts."""
        if "phase" not in self.value or self.word in ("phase", "nemesis"):
            return None
        return str(self.value.get("id", self.word))

    @property
    def detail(self) -> Mapping[str, Any]:
        detail = self.value.get("detail")
        return detail if isinstance(detail, Mapping) else {}


class Leader(NamedTuple):
    """The leader from `time_ns` on; `node` is None while there is none."""

    time_ns: int
    node: str | None
    term: int | None


@dataclass(slots=True)
class RecordedFault:
    """One fault of a run. If the nemesis tried it several times, the last try counts."""

    name: str
    lines: list[Line] = field(default_factory=list[Line])
    last: dict[str, Line] = field(default_factory=dict[str, Line])
    """The last line of each phase: intend, inject, probe, heal, heal-probe, skip, error."""
    targets: tuple[str, ...] = ()
    aimed_at: tuple[str, ...] = ()
    """The targets of all tries."""
    plan: Mapping[str, Any] = field(default_factory=dict[str, Any])
    """The fault as the schedule has it."""
    declared_harm: frozenset[str] | None = None
    """The key `does` of its lines, which is optional; ask `facts`."""
    landed: bool | None = None
    """Whether a probe has seen the fault; None if none has run."""
    healed: bool | None = None
    """Whether a probe has seen its end; None if none has run."""
    recorded: bool = False
    """Another tool's history names the fault; no probe checked it."""
    over_ns: int | None = None
    """When the nemesis was done with it."""
    step: str | None = None
    """`SCENARIO` or `STEP_OF_SCENARIO`; None for a fault."""
    within: str | None = None
    """The id of the scenario that injected it."""

    def add(self, line: Line) -> None:
        """Take the next line of this fault."""
        value, phase = line.value, str(line.value["phase"])
        self.lines.append(line)
        self.last[phase] = line
        if targets := names(value.get("targets")):
            self.targets, self.aimed_at = targets, tuple(dict.fromkeys((*self.aimed_at, *targets)))
        if isinstance(value.get("fault"), Mapping):
            self.plan = value["fault"]
        if isinstance(value.get("does"), list | tuple):
            self.declared_harm = frozenset(names(value["does"]))
        if isinstance(value.get("step"), str):
            self.step = value["step"]
        if value.get("within") is not None:
            self.within = str(value["within"])
        self.recorded |= value.get("proof") == "recorded"
        if phase == "probe" or (phase == "inject" and value.get("landed") is not None):
            self.landed = value.get("landed") is True
        if phase == "heal-probe":
            self.healed = value.get("landed") is True
        if phase in ("heal-probe", "skip", "error"):
            self.over_ns = line.time_ns

    @property
    def facts(self) -> FaultFacts:
        """Its row in the table of faults."""
        if self.recorded:
            return imported_fault_facts(self.name)
        if self.step is not None:
            return STEP_TABLE.get(self.name, STEP)
        if "fault" not in self.plan:  # a schedule may call a step anything, so its name rules out no harm
            return replace(fault_facts(self.name), does=self.declared_harm)
        return fault_facts(str(self.plan["fault"]), self.declared_harm)

    @property
    def label(self) -> str:
        """Its name in a report."""
        return HOOK_STEPS.get(self.name, self.name) if self.step == STEP_OF_SCENARIO else self.name

    def time_ns(self, phase: str) -> int | None:
        """Return the time of a phase; None if it was not recorded."""
        return self.last[phase].time_ns if phase in self.last else None

    def detail(self, phase: str) -> Mapping[str, Any]:
        """Return what the nemesis recorded about a phase, such as what a probe saw."""
        return self.last[phase].detail if phase in self.last else {}

    @property
    def group(self) -> str | None:
        """The Raft group that it aimed at, if the system has several."""
        return JsonObject(self.detail("intend")).text("group") or None

    @property
    def start_ns(self) -> int:
        """When the nemesis began to inject it, or skipped it. The line `inject` is written only when that is done."""
        intent = self.last.get("intend")
        if intent is None or "armed" in intent.detail:  # at a failpoint it is injected later
            return (self.last.get("inject") or intent or self.lines[0]).time_ns
        return intent.time_ns

    @property
    def skipped(self) -> str:
        """Why the nemesis skipped it before it landed; "" if it did not."""
        return str(self.detail("skip").get("reason") or "no target") if "skip" in self.last and not self.landed else ""

    @property
    def errors(self) -> list[Line]:
        """The lines in which capsize itself failed."""
        return [line for line in self.lines if line.value["phase"] == "error"]


class Timeline:
    """The faults, phases, leaders and polled statuses of a run, in the order of their lines.

    Of the lines in `OF_ONE_GROUP`, it has only those of `group`. `groups` saves reading these again for each group.
    """

    def __init__(
        self, events: Iterable[Mapping[str, Any]] = (), group: str | None = None, groups: Groups | None = None
    ) -> None:
        self.group = group
        self.groups = Groups() if groups is None else groups
        self._reads_groups = groups is None
        self.faults: dict[str, RecordedFault] = {}
        """By id."""
        self.phases: dict[str, Line] = {}
        """The line with which each phase began: load, recover, final, done …"""
        self.leaders: list[Leader] = []
        self.statuses: list[Status] = []
        self.words: set[str] = set()
        """The `f` of all lines, even of those that are skipped."""
        self._lines: dict[str, list[Line]] = {}
        self.line_count = 0
        """The number of lines that were not skipped."""
        self._time_ns = 0
        for event in events:
            self.add(event)

    @staticmethod
    def of(history: History, groups: Groups | None = None) -> Timeline:
        """Return the timeline of a history. All callers get the same one, so they must not add to it."""
        if history not in _OF_HISTORY:
            _OF_HISTORY[history] = Timeline(history.faults, history.group, groups)
        return _OF_HISTORY[history]

    def add(self, event: Mapping[str, Any]) -> Line | None:
        """Take the next line and return it; None if it is skipped. Without a time, it gets that of the line before."""
        time_ns, word, value = integer(event.get("time_ns")), str(event.get("f", "fault")), event.get("value")
        self.words.add(word)
        if word == "status" and self._reads_groups:
            self.groups.add_status(JsonObject.of(value))
        if not isinstance(value, Mapping) or (word in OF_ONE_GROUP and group_of_event(event) != self.group):
            return None
        self._time_ns = self._time_ns if time_ns is None else time_ns
        line = Line(self._time_ns, word, value)
        self.line_count += 1
        if line.fault_id is not None:
            self.faults.setdefault(line.fault_id, RecordedFault(word)).add(line)
            return line
        self._lines.setdefault(word, []).append(line)
        if word == "phase":
            self.phases.setdefault(str(value.get("phase")), line)
        elif word == "leader":
            node = str(value["leader"]) if value.get("leader") else None
            self.leaders.append(Leader(line.time_ns, node, integer(value.get("term"))))
        elif word == "status" and isinstance(value.get("node"), str):
            self.statuses.append(Status.of(value, line.time_ns))
        elif word == GROUPS and self._reads_groups:
            self.groups.add_answer(line.time_ns, JsonObject.of(value))
        elif word == KEY_GROUP and self._reads_groups:
            self.groups.add_key(line.time_ns, JsonObject.of(value))
        return line

    @property
    def leader(self) -> Leader:
        """The leader after the last line."""
        return self.leaders[-1] if self.leaders else Leader(0, None, None)

    def had_no_leader(self, start_ns: int, end_ns: int) -> bool:
        """Return whether the polls show that no node led at any time of the closed interval."""
        first_ns = next((status.time_ns for status in self.statuses if status.role is not None), None)
        if first_ns is None or first_ns > start_ns:
            return False
        first, last = (bisect_right(self.leaders, at_ns, key=attrgetter("time_ns")) for at_ns in (start_ns, end_ns))
        return not any(leader.node for leader in self.leaders[max(0, first - 1) : last])

    @property
    def errors(self) -> list[Line]:
        """The lines in which the nemesis itself failed, outside any fault."""
        return [line for line in self.lines("nemesis") if line.value.get("phase") == "error"]

    def lines(self, word: str) -> list[Line]:
        """Return the lines that belong to no fault, by their `f`: crash, starved, members …"""
        return self._lines.get(word, [])

    def began_ns(self, phase: str) -> int | None:
        """Return when a phase of the run began; None if it never did."""
        return self.phases[phase].time_ns if phase in self.phases else None

    def crashes_ns(self, node: str) -> list[int]:
        """Return the times at which the node's process was found to have ended by itself."""
        return [line.time_ns for line in self.lines("crash") if line.value.get("node") == node]

    def landed(self) -> list[ActiveFault]:
        """Return the faults that landed, by a probe or another tool's record, each from its injection to its heal."""
        faults = [
            ActiveFault(
                fault.name, fault.targets, fault.start_ns, fault.time_ns("heal"), bool(fault.landed), fault.facts
            )
            for fault in self.faults.values()
            if fault.landed or fault.recorded
        ]
        return sorted(faults, key=lambda fault: fault.start_ns)

    def intended(self) -> list[ActiveFault]:
        """Return every fault that began, from its intent to the end of its heal: even a failed one may have an effect.

        `landed` is not enough to find what faults may have caused: for example, preparing a fault that then did not
        land may have killed and restarted a node.
        """
        faults = [
            ActiveFault(fault.name, fault.aimed_at, fault.lines[0].time_ns, fault.over_ns, facts=fault.facts)
            for fault in self.faults.values()
            if fault.last.keys() != {"skip"}
        ]
        return sorted(faults, key=lambda fault: fault.start_ns)


_OF_HISTORY: WeakKeyDictionary[History, Timeline] = WeakKeyDictionary()


def group_of_event(event: Mapping[str, Any]) -> str | None:
    """Return the Raft group that a line is about; None for the whole cluster."""
    value = event.get("value")
    group = value.get("group") if isinstance(value, Mapping) else None
    return group if isinstance(group, str) and str(event.get("f")) in OF_ONE_GROUP else None


def names(value: Any) -> tuple[str, ...]:
    """Return the names in a field of a line; none if it is not a list."""
    return tuple(map(str, value)) if isinstance(value, list | tuple) else ()
