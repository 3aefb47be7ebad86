"""Records the faults of a run as events of its history, like those of a real run (docs/history-format.md)."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from capsize.simulator.files import lost_parts

if TYPE_CHECKING:
    from capsize.nemesis.schedule import Step
    from capsize.simulator.network import Disturbance
    from capsize.simulator.node import SimulatedNode
    from capsize.simulator.run import Run

MAX_LOST = 8
"""Names of one kind in a line about lost writes."""


class NemesisLines:
    """The nemesis lines of one run, in `events`."""

    def __init__(self, run: Run) -> None:
        self._run = run
        self.events: list[dict[str, Any]] = []
        self._active: dict[int, dict[str, Any]] = {}
        """By number, the faults that have landed and are not healed."""
        self._known: set[int] = set()
        """The numbers of all faults that were injected."""
        self._unproven: dict[int, dict[str, Any]] = {}
        """By number, the faults of which it is not known yet whether they landed."""
        self._asked: dict[str, list[str]] = {}
        """By the id of the request, the changes of members that are not complete."""
        self._wanted: list[str] = []
        """The members that were requested last, if that change is not complete."""
        self._outages: dict[str, Any] = {}
        self.note("phase", {"phase": "load"})
        run.network.changed = self.outages

    def note(self, word: str, value: Mapping[str, Any], at_us: int | None = None) -> None:
        """Add a line, with the present time if none is given."""
        time_ns = 1000 * (self._run.now if at_us is None else at_us)
        self.events.append({"time_ns": time_ns, "process": "nemesis", "type": "info", "f": word, "value": value})

    def outages(self) -> None:
        """Note which links are cut and which nodes are down or paused, if that has changed.

        The lines of faults do not tell: faults overlap, and a node also stops by itself.
        """
        nodes, is_cut = self._run.nodes.values(), self._run.network.is_cut
        cut = {to.name: [frm.name for frm in nodes if is_cut(frm.number, to.number)] for to in nodes}
        outages = {
            "dropped": {name: senders for name, senders in cut.items() if senders},
            "down": [node.name for node in nodes if node.life and not node.up],
            "paused": [node.name for node in nodes if node.paused],
        }
        if (outages := {word: value for word, value in outages.items() if value}) != self._outages:
            self._outages = outages
            self.note("outages", outages)

    def lost_writes(self, node: SimulatedNode, by: str) -> None:
        """Note what the disk of a node has just lost, if anything: `by` its "end" or a "failed sync"."""
        if parts := lost_parts(node.disk.data, node.disk.lost, node.disk.moves):
            names = {word: names[:MAX_LOST] for word, names in parts.items()}
            self.note("lost-writes", {"node": node.name, "by": by, **names})

    def landed(
        self,
        number: int,
        kind: str,
        fault: Mapping[str, Any],
        targets: Sequence[str],
        does: Iterable[str] | None = None,
        at_us: int | None = None,
    ) -> None:
        """Note that a fault strikes. The simulator carries it out itself, so it lands."""
        self.injected(number, kind, fault, targets, does, at_us)
        self.probed(number, landed=True, at_us=at_us)

    def injected(
        self,
        number: int,
        kind: str,
        fault: Mapping[str, Any],
        targets: Sequence[str],
        does: Iterable[str] | None = None,
        at_us: int | None = None,
    ) -> None:
        """Note a fault that a core has to carry out, such as a change of members."""
        line = {"id": number, "kind": kind, "fault": fault, "targets": list(targets)}
        line |= {} if does is None else {"does": sorted(does)}
        self._known.add(number)
        self._active[number] = self._unproven[number] = line
        for phase in ("intend", "inject"):
            self.note(kind, {**line, "phase": phase}, at_us)

    def probed(self, number: int, *, landed: bool, why: str = "", at_us: int | None = None) -> bool:
        """Note whether an injected fault landed; return False if that was noted before."""
        line = self._unproven.pop(number, None)
        if line is not None:
            detail = {"detail": {"reason": why}} if why else {}
            self.note(line["kind"], {**line, "phase": "probe", "landed": landed, **detail}, at_us)
        return line is not None

    def healed(self, number: int, at_us: int | None = None) -> None:
        """Note that a fault ends, if it is active."""
        line = self._active.pop(number, None)
        if line is not None:
            self.note(line["kind"], {**line, "phase": "heal"}, at_us)
            self.note(line["kind"], {**line, "phase": "heal-probe", "landed": True}, at_us)

    def all_healed(self, steps: Sequence[Step]) -> None:
        """Note that all faults end, and which of the steps never struck."""
        for number in list(self._active):
            self.healed(number)
        for number, step in enumerate(steps):
            if number not in self._known:
                why = "no target" if step.when is None else "its trigger did not come, or there was no target"
                line = {"id": number, "kind": step.kind, "fault": step.fault.to_json(), "targets": []}
                self.note(step.kind, {**line, "phase": "skip", "landed": False, "detail": {"reason": why}})
        self.note("phase", {"phase": "recover"})

    def messages(self, disturbed: Iterable[Disturbance], number: int) -> None:
        """Note single messages that were lost, late or doubled, as one fault for each kind, numbered from `number`."""
        by_kind: dict[str, list[Disturbance]] = {}
        for item in disturbed:
            by_kind.setdefault(item[2], []).append(item)
        for place, (kind, items) in enumerate(by_kind.items(), number):
            nodes = sorted({node for frm, to, *_ in items for node in (frm, to)})
            fault = {"fault": "messages", "type": kind, "messages": len(items)}
            ends_us = [1000 * (ms + 1) + max(delays, default=0) for *_, ms, delays in items]
            self.landed(place, "messages", fault, [f"n{node}" for node in nodes], (), 1000 * min(i[3] for i in items))
            self.healed(place, max(ends_us))

    def members_asked(self, request: str, numbers: Iterable[int]) -> None:
        """Remember a request to change the members."""
        self._wanted = self._asked[request] = [f"n{number}" for number in numbers]

    def answered(self, request: str, outcome: str) -> None:
        """Note a change of members if it is complete."""
        members = self._asked.pop(request, None)
        if members is not None and outcome == "ok":
            self.note("members", {"members": members})
            self._wanted = [] if self._wanted == members else self._wanted

    def end(self, nodes: Iterable[SimulatedNode]) -> None:
        """Note what each running node reported last."""
        for node in nodes:
            if node.up:  # a report takes a trace that ends early for a node that is down
                self._run.note(node, "status", node.state)
            if node.up and node.role is not None:
                known = {"role": node.role, "term": node.state.term, "applied_index": node.last_applied}
                line = {word: value for word, value in known.items() if value is not None}
                at_ns = self._run.now * 1000
                self.note("status", {"node": node.name, **line, "seen": 1, "call_ns": at_ns, "return_ns": at_ns})
        if self._wanted:
            self.note("members", {"wanted": self._wanted})
        self.note("phase", {"phase": "done"})
