"""Records the faults of a run as events of its history, like those of a real run (docs/reference/history-format.md)."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from capsize.nemesis.schedule import Step
from capsize.simulator.files import lost_parts
from capsize.simulator.network import Disturbance
from capsize.simulator.node import SimulatedNode
from capsize.simulator.world import World

MAX_LOST_NAMES = 8
"""Names of one kind in an event about lost writes."""


class NemesisLog:
    """The nemesis events of one run."""

    def __init__(self, world: World) -> None:
        self._world = world
        self.events: list[dict[str, Any]] = []
        self.landed = 0
        """The number of recorded faults that landed, also those that the schedule does not have."""
        self._recorded: set[int] = set()
        self._active: dict[int, dict[str, Any]] = {}
        """By number, the faults that are not healed yet."""
        self._unproven: dict[int, dict[str, Any]] = {}
        """By number, the faults that may or may not have landed."""
        self._member_requests: dict[str, list[str]] = {}
        """By request id, the changes of members without a reply."""
        self._wanted_members: list[str] = []
        """The members that were requested last, if that change is not complete."""
        self._outages: dict[str, Any] = {}
        self._add("phase", {"phase": "load"})

    def _add(self, f: str, value: Mapping[str, Any], at_us: int | None = None) -> None:
        time_ns = 1000 * (self._world.now if at_us is None else at_us)
        self.events.append({"time_ns": time_ns, "process": "nemesis", "type": "info", "f": f, "value": value})

    def record_outages(self) -> None:
        """Record which links are cut and which nodes are down or paused, if that has changed.

        The events of faults are not enough: faults overlap, and a node can also stop by itself.
        """
        nodes, is_cut = self._world.nodes.values(), self._world.network.is_cut
        cut = {to.name: [frm.name for frm in nodes if is_cut(frm.number, to.number)] for to in nodes}
        outages = {
            "dropped": {name: senders for name, senders in cut.items() if senders},
            "down": [node.name for node in nodes if node.incarnation and not node.up],
            "paused": [node.name for node in nodes if node.paused],
        }
        outages = {key: value for key, value in outages.items() if value}
        if outages != self._outages:
            self._outages = outages
            self._add("outages", outages)

    def record_lost_writes(self, node: SimulatedNode, cause: str) -> None:
        """Record what the disk of a node has just lost, if anything. `cause` is "end" or "failed sync"."""
        if parts := lost_parts(node.disk.data, node.disk.lost, node.disk.moves):
            names = {key: names[:MAX_LOST_NAMES] for key, names in parts.items()}
            self._add("lost-writes", {"node": node.name, "by": cause, **names})

    # -- faults ------------------------------------------------------------------------------------------------------

    def record_injected(
        self,
        number: int,
        kind: str,
        fault: Mapping[str, Any],
        targets: Sequence[str],
        does: Iterable[str] | None = None,
        at_us: int | None = None,
        *,
        landed: bool = False,
    ) -> None:
        """Record a fault. One that the simulator itself executes has `landed`; a core must confirm the others."""
        event = {"id": number, "kind": kind, "fault": fault, "targets": list(targets)}
        if does is not None:
            event["does"] = sorted(does)
        self._recorded.add(number)
        self._active[number] = self._unproven[number] = event
        for phase in ("intend", "inject"):
            self._add(kind, {**event, "phase": phase}, at_us)
        if landed:
            self.record_probe(number, landed=True, at_us=at_us)

    def record_probe(self, number: int, *, landed: bool, why: str | None = None, at_us: int | None = None) -> bool:
        """Record whether an injected fault landed; return False if that was recorded before."""
        event = self._unproven.pop(number, None)
        if event is None:
            return False
        if landed:
            self.landed += 1
        probe = {**event, "phase": "probe", "landed": landed}
        if why is not None:
            probe["detail"] = {"reason": why}
        self._add(event["kind"], probe, at_us)
        return True

    def record_skipped(self, number: int, step: Step, why: str) -> None:
        """Record a step that had no effect."""
        self._recorded.add(number)
        event = {"id": number, "kind": step.kind, "fault": step.fault.to_json(), "targets": []}
        self._add(step.kind, {**event, "phase": "skip", "landed": False, "detail": {"reason": why}})

    def record_healed(self, number: int, at_us: int | None = None) -> None:
        """Record the end of a fault, if it is active."""
        event = self._active.pop(number, None)
        if event is not None:
            self._add(event["kind"], {**event, "phase": "heal"}, at_us)
            self._add(event["kind"], {**event, "phase": "heal-probe", "landed": True}, at_us)

    def record_all_healed(self, steps: Sequence[Step]) -> None:
        """Record the end of all faults, and the steps that were never injected."""
        for number in list(self._active):
            self.record_healed(number)
        for number, step in enumerate(steps):
            if number not in self._recorded:
                why = "no target" if step.when is None else "its trigger did not come, or there was no target"
                self.record_skipped(number, step, why)
        self._add("phase", {"phase": "recover"})

    def record_disturbances(self, disturbances: Iterable[Disturbance], first_number: int) -> None:
        """Record single messages that were lost, late or duplicated, as one fault for each kind of message."""
        by_kind: dict[str, list[Disturbance]] = {}
        for disturbance in disturbances:
            _, _, kind, _, _ = disturbance
            by_kind.setdefault(kind, []).append(disturbance)
        for number, (kind, messages) in enumerate(by_kind.items(), first_number):
            nodes = sorted({node for frm, to, *_ in messages for node in (frm, to)})
            fault = {"fault": "messages", "type": kind, "messages": len(messages)}
            start_us = min(1000 * sent_ms for *_, sent_ms, _ in messages)
            end_us = max(1000 * (sent_ms + 1) + max(delays, default=0) for *_, sent_ms, delays in messages)
            self.record_injected(number, "messages", fault, [f"n{node}" for node in nodes], (), start_us, landed=True)
            self.record_healed(number, end_us)

    # -- members -----------------------------------------------------------------------------------------------------
    def record_initial_members(self) -> None:
        """Record the nodes that are members from the beginning."""
        voters = self._world.settings.initial_voters
        self._add("members", {"members": [node.name for node in self._world.nodes.values() if node.number <= voters]})

    def record_members_request(self, request_id: str, numbers: Iterable[int]) -> None:
        """Remember a request to change the members."""
        self._wanted_members = self._member_requests[request_id] = [f"n{number}" for number in numbers]

    def record_members_reply(self, request_id: str, outcome: str) -> None:
        """Record a change of members if the reply completes one."""
        members = self._member_requests.pop(request_id, None)
        if members is not None and outcome == "ok":
            self._add("members", {"members": members})
            if self._wanted_members == members:
                self._wanted_members = []

    def end(self) -> None:
        """Record the last status of each running node, and a change of members that is not complete."""
        at_ns = self._world.now * 1000
        for node in self._world.nodes.values():
            if node.up and node.role is not None:
                status = {"role": node.role, "term": node.state.term, "applied_index": node.last_applied}
                known = {key: value for key, value in status.items() if value is not None}
                self._add("status", {"node": node.name, **known, "seen": 1, "call_ns": at_ns, "return_ns": at_ns})
        if self._wanted_members:
            self._add("members", {"wanted": self._wanted_members})
        self._add("phase", {"phase": "done"})
