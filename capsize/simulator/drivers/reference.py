"""The reference Raft as a core in this process: `capsize simulate --core raft`; the setting `mutant` plants a bug.

    ReferenceRaft().exchange([(17, 0, "boot", {…})])  ->  [{"do": [["write", {…}], ["sync"]], "wake": 412000, …}]

The setting `quirk` adds behaviour that is unusual and correct.
Its answers also have `facts`, the whole trace of a node, so all of Raft's invariants are checked.
"""

import json
import random
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any, cast

from capsize.checker.liveness.limits import PARTIAL_PARTITION, STALLED_DISK
from capsize.errors import UsageError, in_words
from capsize.raft import mutants, quirks
from capsize.raft.configuration import Configuration
from capsize.raft.core import Core
from capsize.raft.events import (
    AdminRequest,
    ClientRequest,
    Effects,
    Event,
    MessageReceived,
    Persisted,
    Tick,
    WriteFailed,
)
from capsize.raft.messages import NAMES, TYPES
from capsize.raft.persistence.failpoints import FAILPOINT_NAMES, Failpoints
from capsize.raft.persistence.segments import SEGMENT_BYTES
from capsize.raft.persistence.storage import DiskStorage
from capsize.raft.server import ROLE_NAMES
from capsize.raft.settings import Settings
from capsize.raft.state_machine import StateMachine
from capsize.simulator.drivers.core import REQUESTS, About, Answer
from capsize.simulator.drivers.core import Event as ProtocolEvent
from capsize.simulator.drivers.tracing import EventTracer
from capsize.simulator.files import SimulatedFiles
from capsize.simulator.node import FAILPOINTS

WORD = "raft"
"""The name of this core, where a command line stands for others."""
SETTINGS: Mapping[str, Sequence[Any]] = {
    "append_bytes_max": (1 << 20, 1 << 20, 1000),
    "append_entries_max": (3, 16, 128),
    "apply_delay_ms": (0, 0, 0, 60),
    "check_quorum": (False, True),
    "election_timeout_ms": ([300, 600], [300, 600], [300, 400]),
    "heartbeat_ms": (50, 100),
    "mutant": ("",),
    "lease_reads": (False, False, True),
    "parallel_append": (False, True),
    "pending_max": (4096, 4096, 4),
    "pre_vote": (False, True),
    "protect_leader": (False, True),
    "quirk": ("",),
    "request_timeout_ms": (4_000, 4_000, 600),
    "segment_bytes": (SEGMENT_BYTES, 2_000, 200),
    "snapshot_every": (0, 5, 15, 40, 200),
    "unacknowledged_max": (8192, 8192, 4),
}
CHANGE_INTERVALS_US = (5_000, 50_000, 150_000)
"""How long operators wait between two steps of a change of members. The core must refuse those that come too early."""
DISK_FAILED = "the disk failed"
OWN_FAILPOINTS = tuple(sorted(FAILPOINT_NAMES.difference(FAILPOINTS)))
"""The failpoints that other cores do not have."""
DATA = Path("/raft")
NO_KEYS = "-"
"""For a sync after which no more keys are durable than before."""


class ReferenceRaft:
    """Hosts the nodes of any number of runs."""

    def __init__(self) -> None:
        self._nodes: dict[int, _Node] = {}
        self._incarnations: dict[int, int] = {}
        self.about = About(
            "the reference Raft",
            REQUESTS,
            SETTINGS,
            ("damaged", "failed", "reordered", "repeated", "values"),
            tuple(TYPES),
            drift=Settings().clock_drift,
            traces=True,
            failpoints=OWN_FAILPOINTS,
            claims={PARTIAL_PARTITION: {"pre_vote": True, "check_quorum": True}, STALLED_DISK: {}},
            quirks=tuple(quirk for quirk in quirks.catalogue() if not quirk.real_only),
        )

    def exchange(self, events: Sequence[ProtocolEvent]) -> Sequence[Answer]:
        """Return one answer for each event."""
        return [self._answer(*event) for event in events]

    def _answer(self, node: int, now: int, kind: str, *arguments: Any) -> Answer:
        if kind == "boot":
            self._incarnations[node] = self._incarnations.get(node, 0) + 1
            self._nodes[node] = _Node(arguments[0], self._incarnations[node])
        elif kind == "end":
            self._nodes.pop(node, None)
            self._incarnations.pop(node, None)
            return {}
        return self._nodes[node].answer(now, kind, arguments)

    def core(self, node: int) -> Core:
        """Return the core of a node, to look at."""
        return cast("Core", self._nodes[node].core)

    def close(self) -> None:
        """Forget all nodes."""
        self._nodes.clear()


@cache
def classes_with(mutant_names: str, quirk_names: str = "") -> tuple[type[Core], type[StateMachine], type[DiskStorage]]:
    """Return the core, the state machine and the storage with these mutants and quirks. Raises UsageError."""
    bugs, odd = _split(mutant_names), _split(quirk_names)
    try:
        for quirk in quirks.find(odd):
            if quirk.real_only:
                instead = f"use capsize run --opt quirk={quirk.name}"
                raise UsageError(f"--opt quirk: {quirk.name} needs real nodes, because {quirk.real_only}; {instead}")
        return (
            quirks.with_quirks(mutants.with_mutants(Core, bugs), odd),
            quirks.with_quirks(mutants.with_mutants(StateMachine, bugs), odd),
            quirks.with_quirks(mutants.with_mutants(DiskStorage, bugs), odd),
        )
    except mutants.UnknownMutant as error:
        raise UsageError(f"--opt mutant: {error}") from None
    except quirks.UnknownQuirk as error:
        raise UsageError(f"--opt quirk: {error}") from None


def _split(names: str) -> list[str]:
    return [name for name in names.split(",") if name]


def settings_from(options: Mapping[str, Any]) -> Settings:
    """Return the settings of a node. Raises UsageError for a value of another type."""
    options = {name: tuple(value) if isinstance(value, list) else value for name, value in options.items()}
    for name, value in options.items():
        usual = getattr(Settings(), name)
        if type(value) is not type(usual):
            raise UsageError(f"--opt {name}: expected a value like {json.dumps(usual)}; got {json.dumps(value)}")
    settings = Settings(**options)
    return replace(settings, protect_leader=True) if settings.lease_reads else settings  # voters must keep the lease


def check_settings(options: Mapping[str, Any]) -> None:
    """Raise UsageError for an unknown mutant or quirk, or a setting of another type."""
    classes_with(str(options.get("mutant", "")), str(options.get("quirk", "")))
    settings_from({name: value for name, value in options.items() if hasattr(Settings(), name)})


class _Node:
    """One incarnation of a node."""

    def __init__(self, boot: Mapping[str, Any], incarnation: int) -> None:
        self._boot, self._incarnation = boot, incarnation
        options = dict(boot["settings"])
        quirk_names = options.pop("quirk", "")
        self._classes = classes_with(options.pop("mutant", ""), quirk_names)
        self._files = SimulatedFiles(boot["disk"])
        self._storage = self._classes[2](
            DATA,
            segment_bytes=options.pop("segment_bytes", SEGMENT_BYTES),
            files=self._files,
            failpoints=_ReportedFailpoints(self._files),
        )
        self._settings = quirks.settings_with(settings_from(options), _split(quirk_names))
        self.core: Any = None
        self._now = 0
        self._requests = 0
        self._shown: tuple[Any, ...] = ()
        self._members: tuple[str, set[str]] | None = None
        """A change of members that is under way: the request, and the voters that it wants."""
        self._change_at = 0
        self._change_interval_us = CHANGE_INTERVALS_US[boot["seed"] % len(CHANGE_INTERVALS_US)]

    def answer(self, now: int, kind: str, arguments: Sequence[Any]) -> Answer:
        """Handle an event; an exception ends the node."""
        self._now = now
        do: list[Any] = []
        try:
            if kind == "boot":
                effects = self._start()
                self._write(None, do)  # message ids have the number of the boot
                stop = self._execute(effects, do)
            else:
                stop = next(filter(None, (self._step(event, do) for event in self._events(kind, arguments))), None)
                stop = stop or self._change_members(do)
        except Exception as error:  # the core is under test
            # One line: inside pytest, a failed assertion goes on with its operands and their addresses.
            return {"died": in_words(error).partition("\n")[0], "facts": self._facts()}
        if stop is not None:
            return {"stopped" if stop.startswith(DISK_FAILED) else "died": stop, "facts": self._facts()}
        answer: dict[str, Any] = {"do": do, "wake": self._wake(), "facts": self._facts()}
        shown = self.core.role, self.core.term
        if shown != self._shown:
            self._shown = shown
            answer["state"] = {"role": ROLE_NAMES[shown[0]], "term": shown[1]}
        return answer

    def _start(self) -> Effects:
        boot, (make_core, make_machine, _) = self._boot, self._classes
        self.core = make_core(
            f"n{boot['name']}",
            Configuration(tuple(f"n{number}" for number in boot["members"])),
            self._settings,
            self._storage.recover(),
            rng=random.Random(boot["seed"]),
            state_machine=make_machine(self._settings.sessions_max),
        )
        self._tracer = EventTracer(self.core.name, self._incarnation, lambda: self._now * 1000)
        effects: Effects = self.core.start(self._now * 1000, self._tracer)
        return effects

    def _facts(self) -> Sequence[Any]:
        return () if self.core is None else self._tracer.take()

    def _events(self, kind: str, arguments: Sequence[Any]) -> Sequence[Event]:
        """Return the core's events for one of the protocol."""
        if kind == "tick":
            return (Tick(),)
        if kind == "message":
            return [MessageReceived(message) for message in arguments[1::2]]
        if kind == "synced":
            return (Persisted(arguments[0]),)
        if kind == "failed":
            return (WriteFailed(arguments[0], "I/O error"),)
        assert kind == "request", kind
        id, f, key, value = arguments
        self._requests += 1
        rid = f"{id}/{self._incarnation}.{self._requests}"
        if f == "admin":  # one step of an operator, as tests request it
            return (AdminRequest(rid, key, value),)
        if f == "transfer":
            return (AdminRequest(rid, "transfer", f"n{value}"),)
        if f == "snapshot":
            return (AdminRequest(rid, "snapshot", None),)
        if f == "members":
            self._members, self._change_at = (id, {f"n{number}" for number in value}), self._now
            return ()
        return (ClientRequest(rid, id, 1, f, key, value),)  # a session for each request: it is applied once

    def _step(self, event: Event, do: list[Any]) -> str | None:
        return self._execute(self.core.step(event, self._now * 1000), do)

    def _execute(self, effects: Effects, do: list[Any]) -> str | None:
        """Add the effects to `do`; return why the core stops, if it does."""
        if effects.writes:
            self._storage.execute(effects.writes)
            self._write(effects.writes[-1].write, do)
        do += [["send", int(message.to[1:]), message, NAMES[type(message)]] for message in effects.sends]
        for reply in effects.replies:
            result = reply.error if reply.outcome == "fail" else reply.result
            do.append(["reply", reply.rid.partition("/")[0], reply.outcome, result, reply.meta])
        return effects.stop

    def _write(self, token: int | None, do: list[Any]) -> None:
        """Add what the storage did to `do`. It ends with a sync, perhaps one that does not block."""
        steps = self._files.take()
        last = steps.pop()[1] if steps and steps[-1][0] == "order" else NO_KEYS
        do += [*steps, ["sync", token, last]]

    # -- an operator -------------------------------------------------------------------------------------------------
    def _change_members(self, do: list[Any]) -> str | None:
        """Take the next step of a change of members. The core changes one server at a time."""
        if self._members is None or self._now < self._change_at:
            return None
        id, wanted = self._members
        if not self.core.is_leader():
            self._members = None
            return None
        self._change_at = self._now + self._change_interval_us
        action = _next_change(self.core.configuration, wanted)
        if action is None:
            if not self.core.change_under_way():
                self._members = None
                do.append(["reply", id, "ok"])
            return None
        self._requests += 1
        return self._step(AdminRequest(f"change/{self._incarnation}.{self._requests}", *action), do)

    def _wake(self) -> int:
        deadline = -(-self.core.deadline_ns // 1000)
        return deadline if self._members is None else min(deadline, self._change_at)


def _next_change(members: Configuration, wanted: set[str]) -> tuple[str, str] | None:
    """Return the next request of an operator who wants these voters; None if there are no others."""
    voters, learners = members
    for name in sorted(wanted.difference(voters)):
        return ("add_voter" if name in learners else "add_learner"), name
    for name in sorted({*voters, *learners} - wanted):
        return "remove", name
    return None


class _ReportedFailpoints(Failpoints):
    """The failpoints that the storage reaches, as steps of the protocol."""

    def __init__(self, files: SimulatedFiles) -> None:
        super().__init__()
        self._files = files

    def reach(self, name: str) -> None:
        if name in OWN_FAILPOINTS:
            self._files.reach(name)
