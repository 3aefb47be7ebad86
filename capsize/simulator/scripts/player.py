"""A run that follows a script, with only the faults that it is given.

    run = Scripted(settings, about, own_scripts()["figure-8"], {17: 2})     at its 17th decision, the second alternative

The run makes a decision wherever a fault is possible. So the `decisions` of the run without faults list all runs with
one fault, and the same `faults` repeat a run exactly.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import combinations
from typing import Any

from capsize.analysis.simulation.facts import Check, Obstacle
from capsize.simulator.checks.message_flood import Flood
from capsize.simulator.clients import Request
from capsize.simulator.drivers.core import About, Answer, Event
from capsize.simulator.node import SimulatedNode
from capsize.simulator.run import Run
from capsize.simulator.scripts.messages import HOP_US, Router
from capsize.simulator.scripts.nemesis import ScriptedClients, ScriptedNemesis
from capsize.simulator.scripts.parser import REQUESTS, Action, Line, Script
from capsize.simulator.scripts.single_faults import CUT_OFF_LINES, EARLY_MS, Decision
from capsize.simulator.settings import Settings
from capsize.simulator.world import TICK_DELAY_US, Steps, World

LINE_US = 12_000
"""Time for a line of the script: enough for a write."""
WAIT_US = 300_000
"""How long `wait` lasts: enough for heartbeats that repair a log."""
GOAL_TIMEOUT_US = 3_000_000
"""How long a line may take to reach its goal."""
MEMBERS_RETRY_US = 500_000
"""A change of members that is not complete after this time is requested again."""
DISK_FAULTS = {"break": "fail-fsync", "hang": "pause-disk"}
"""The fault names of these actions, for reports."""
STOPPED_CLOCK_RATE = 1e-6


class ScriptedWorld(World):
    """Also tracks the commit index, and lets an injected disk error hit only one sync."""

    def __init__(self, settings: Settings, about: About, *, handle: int = 0, record: bool = False) -> None:
        super().__init__(settings, about, handle=handle, record=record)
        self.committed = 0
        """The highest index that a node has reported as committed."""
        self.disk_faults: dict[int, int] = {}
        """By node, the number of the lasting disk fault that the script has injected."""

    def _handle_answer(self, node: SimulatedNode, answer: Answer) -> Event | None:
        self.committed = max(self.committed, *_committed_in(answer))
        return super()._handle_answer(node, answer)

    def _fail_sync(self, node: SimulatedNode, token: Any) -> None:
        if node.number not in self.disk_faults:
            node.disk.failing = False
        super()._fail_sync(node, token)


class Scripted(Run):
    """One run of a script with some faults."""

    world: ScriptedWorld
    nemesis: ScriptedNemesis
    min_successes = 1

    def __init__(
        self,
        settings: Settings,
        about: About,
        script: Script,
        faults: Mapping[int, int],
        *,
        handle: int = 0,
        record: bool = False,
    ) -> None:
        self.script = script.with_fresh_numbers() if settings.fresh_numbers else script
        self.faults = faults
        super().__init__(settings, about, handle=handle, record=record)
        self._router = Router(self.world, self.nemesis)
        self.world.route = self._router.route
        self._requests = 0
        self._cut_off_until: dict[int, int] = {}
        """By node that a single fault has cut off, the line before which it returns."""
        self._cut_faults: dict[int, int] = {}
        """By the id of a cut in the network, the number of its fault."""
        self._members: Collection[int] = ()
        """The members after the last change that is `done`."""
        self._removed: set[int] = set()
        """The nodes that such changes removed, and that no request has named since."""
        self.ended_us = 0
        """When the last line ended. Then all is healed, and further writes show whether the cluster serves."""

    def _create_world(self, handle: int, *, record: bool) -> ScriptedWorld:
        return ScriptedWorld(self.settings, self.about, handle=handle, record=record)

    def _create_nemesis(self) -> ScriptedNemesis:
        return ScriptedNemesis(self.world, self.successes, self.faults, self.script.weak)

    def _create_clients(self) -> ScriptedClients:
        return ScriptedClients(self.world, self.successes, self.nemesis)

    def _on_role_changed(self, node: SimulatedNode, old_role: str | None) -> None:
        super()._on_role_changed(node, old_role)
        if node.role != old_role and node.role in ("candidate", "leader"):
            self._router.release_late()

    @property
    def played(self) -> str:
        """The script, and the fault in it."""
        return f"{self.script.name}, {'; '.join(self.nemesis.injected) or 'without a fault'}"

    @property
    def changes_members(self) -> bool:
        """Whether nodes join or leave."""
        return self.script.changes_members

    @property
    def decisions(self) -> list[Decision]:
        """The points so far where a fault was possible."""
        return self.nemesis.decisions

    # -- lines -------------------------------------------------------------------------------------------------------
    def _run_with_faults(self) -> Steps:
        self.nemesis.begin()
        for node in self.nodes.values():
            self.world.start(node)
        with suppress(Flood):
            yield from self.world.until(HOP_US)
            for line in self.script.lines:
                self.nemesis.line = line.number
                for _ in range(line.times):
                    yield from self._play_line(line)
        self.ended_us = self.now

    def _check_members(self) -> Steps:
        if self.changes_members:  # the check would request the operator's members, and so undo the script's changes
            self.liveness.checks |= dict.fromkeys((Check.EACH_MEMBER, Check.CATCH_UP), Obstacle.MEMBERS_CHANGED)
        else:
            yield from super()._check_members()

    def _play_line(self, line: Line) -> Steps:
        world = self.world
        for number in [number for number, until in self._cut_off_until.items() if until <= line.number]:
            del self._cut_off_until[number]
            self._heal_cut(-number)
        for node in self.nodes.values():
            world.start(node)
        yield from self._maybe_time_out()
        wait_us = 1000 * line.ms or LINE_US
        for action in line.actions:
            if action.verb == "lead":
                yield from self._elect(action.nodes[0], alone=action.ending == "alone")
            elif action.verb == "campaign":
                self._router.late_to = frozenset(action.nodes if action.ending else ())
                yield from self._campaign(action.nodes)
            elif action.verb == "wait":
                wait_us = WAIT_US
            elif action.verb == "commit":
                yield from self._await_commit()
            elif action.ending == "done":
                yield from self._change_members(action)
            elif action.verb in REQUESTS:
                if not action.on:
                    yield from world.until(world.now + GOAL_TIMEOUT_US, lambda: self._leader() is not None)
                self._send_requests(action)
            else:
                self._inject(action)
        self._maybe_cut_off(line)
        early = self.nemesis.decide("line", "the next line comes", [f"after {ms} ms" for ms in EARLY_MS])
        if early is not None:
            wait_us = 1000 * EARLY_MS[early]
        yield from world.until(world.now + wait_us)
        self._router.late_to = self._router.copies_to = frozenset()

    def _maybe_time_out(self) -> Steps:
        """Let one or two nodes campaign before the line, if that is the chosen fault."""
        groups = [*combinations(self.nodes, 1), *combinations(self.nodes, 2)]
        labels = [" and ".join(f"n{number}" for number in group) + " time out" for group in groups]
        choice = self.nemesis.decide("timeout", "before it", labels)
        if choice is not None:
            yield from self._campaign(groups[choice])

    def _maybe_cut_off(self, line: Line) -> None:
        """Cut a node off after the line, if that is the chosen fault."""
        cuts = [(number, lines) for number in self.nodes for lines in CUT_OFF_LINES]
        labels = [f"n{number} is cut off for {lines} lines" for number, lines in cuts]
        choice = self.nemesis.decide("cut", "then", labels)
        if choice is not None:
            number, lines = cuts[choice]
            self._cut_off_until[number] = line.number + lines
            self._cut(-number, number)

    # -- requests ----------------------------------------------------------------------------------------------------
    def _send_requests(self, action: Action) -> None:
        """Send the request of a client or an operator, by default to the leader."""
        verb, leader, operator = action.verb, self._leader(), self.nemesis.operator
        named = [self.nodes[number] for number in action.on]
        receivers = named or ([leader] if leader else [])
        if verb == "snapshot":
            self._router.release_late()
            for node in named or self.nodes.values():
                operator.request(verb, None, node)
        elif verb == "members":
            self._removed.difference_update(action.nodes)
            self._router.release_late()
            for node in receivers:
                operator.request(verb, sorted(action.nodes), node)
        elif verb == "read":  # also on replaced leaders, which must notice that they are
            for node in named or [node for node in self.nodes.values() if node.state.role == "L"]:
                self._send_request(node, verb, action.key, None)
        elif verb == "add" and "incr" in self.about.requests:
            for node in receivers:
                self._send_request(node, "incr", action.key, 1)
        else:
            for node in receivers:
                self._send_request(node, "write", action.key, None if verb == "delete" else self._requests + 1)

    def _send_request(self, node: SimulatedNode, f: str, key: str, value: Any) -> None:
        self._requests += 1
        request = Request(f"r{self._requests}", f, key, value, node, self.now, next(self.clients.processes), None)
        self.world.after(0, self.clients.send, request)

    def _change_members(self, action: Action) -> Steps:
        """Repeat the request to change the members until a node answers that the change is complete."""
        world, wanted, end_us = self.world, set(action.nodes), self.now + 2 * GOAL_TIMEOUT_US

        def done() -> bool:
            return self.nemesis.operator.confirmed == wanted

        while not done() and world.now < end_us:
            yield from world.until(end_us, lambda: bool(action.on) or self._leader() is not None)
            self._send_requests(action)
            yield from world.until(world.now + MEMBERS_RETRY_US, done)
        if done():
            self._removed |= set(self._members or range(1, self.settings.initial_voters + 1)) - wanted
            self._members = action.nodes

    def _await_commit(self) -> Steps:
        """Run until a node commits an entry that no node has committed before."""
        world, before = self.world, self.world.committed
        yield from world.until(world.now + WAIT_US, lambda: world.committed > before)

    # -- faults that the script names --------------------------------------------------------------------------------
    def _inject(self, action: Action) -> None:
        verb = action.verb
        if verb == "cut":
            for number in action.nodes:
                self._cut(number, number, together=action.nodes)
        elif verb == "join":
            for number in action.nodes or self.nodes:
                self._heal_cut(number)
        elif verb == "kill":
            for number in action.nodes:
                self.nemesis.record_instant_fault("kill", [number])
                disk = self.nodes[number].disk
                disk.broken |= disk.frozen  # so that no unsynced write survives by chance
                self.world.stop(self.nodes[number])
        elif verb == "retire":
            for number in sorted(self._removed):
                self.nemesis.record_instant_fault("kill", [number])
                self.world.retire(self.nodes[number])
        elif verb == "copy":
            self._router.copies_to |= frozenset(action.nodes)
        elif verb == "replay":
            self._router.replay(action.nodes or self.nodes)
        else:
            assert verb in ("break", "hang", "mend"), verb
            for number in action.nodes or self.nodes:
                self._set_disk(self.nodes[number], verb)

    def _set_disk(self, node: SimulatedNode, verb: str) -> None:
        """Let all syncs of a node fail, hang, or succeed again."""
        faults = self.world.disk_faults
        node.disk.failing, node.disk.frozen = verb == "break", verb == "hang"
        self.world.resume_syncs(node)
        if node.number in faults:
            self.nemesis.log.record_healed(faults.pop(node.number))
        if verb != "mend":
            faults[node.number] = self.nemesis.record_fault(DISK_FAULTS[verb], [node.number])

    def _cut(self, cut_id: int, number: int, *, together: Collection[int] = ()) -> None:
        """Cut a node off from all others, except those that are cut off `together` with it.

        `cut_id` is the number of the node, negated for a single fault: `join` must not heal that.
        """
        others = frozenset(self.nodes).difference(together, [number])
        self._heal_cut(cut_id)
        self.network.cut(cut_id, {number: others} | dict.fromkeys(others, frozenset([number])))
        self._cut_faults[cut_id] = self.nemesis.record_fault("partition", [number])
        self.world.drop_cut_messages()

    def _heal_cut(self, cut_id: int) -> None:
        self.network.heal(cut_id)
        if cut_id in self._cut_faults:
            self.nemesis.log.record_healed(self._cut_faults.pop(cut_id))

    # -- elections ---------------------------------------------------------------------------------------------------
    def _leader(self) -> SimulatedNode | None:
        """Return the leader with the highest term that can reach a majority."""
        leaders = [node for node in self.nodes.values() if node.up and node.state.role == "L"]
        return max(filter(self._reaches_majority, leaders), key=lambda node: node.state.term, default=None)

    def _reaches_majority(self, node: SimulatedNode) -> bool:
        nodes, is_cut = self.nodes, self.network.is_cut
        reached = sum(nodes[number].up and not is_cut(node.number, number) for number in self._members or nodes)
        return 2 * reached > (len(self._members) or self.settings.initial_voters)

    def _elect(self, number: int, *, alone: bool) -> Steps:
        """Let this node be elected. If `alone`, cut it off before it sends anything as the leader."""
        world, node = self.world, self.nodes[number]
        if self._leader() is node and not alone:
            return
        yield from self._expire_leases([node])
        self._run_clocks([node])
        self._router.drops_from_leaders = alone
        yield from world.until(world.now + GOAL_TIMEOUT_US, lambda: node.role == "leader" and not node.busy)
        self._router.drops_from_leaders = False
        if alone:
            self._cut(number, number)
        self._run_clocks(self.nodes.values())

    def _campaign(self, numbers: Iterable[int]) -> Steps:
        """Let these nodes be candidates of the same term at the same time."""
        world = self.world
        nodes = [self.nodes[number] for number in numbers if self.nodes[number].up]
        if not nodes:
            return
        yield from self._expire_leases(nodes)
        self._router.collect()
        before = _roles(nodes)
        behind = nodes
        while behind:  # those with the lowest terms campaign again
            self._run_clocks(behind)
            changed = partial(_any_changed, behind, before)
            yield from world.until(world.now + GOAL_TIMEOUT_US, changed)
            if not changed():  # a pre-vote does not raise the term
                break
            latest = max(node.state.term for node in nodes)
            behind = [
                node for node in nodes if (node.role, node.state.term) == before[node] or node.state.term < latest
            ]
            before |= _roles(behind)
        if len(nodes) > 1:
            # A candidate may show its new term first, and ask for votes only when it has synced its own vote.
            yield from world.until(world.now + HOP_US)
        self._router.release_collected(nodes)
        self._router.release_late()
        self._run_clocks(self.nodes.values())
        yield from world.until(world.now + 6 * HOP_US)

    def _expire_leases(self, nodes: Sequence[SimulatedNode]) -> Steps:
        """Drop all messages for twice the time that these nodes need to time out. Then no leader's lease holds."""
        world, began_us, before = self.world, self.now, _roles(nodes)
        self._router.drops_all = True
        yield from world.until(
            world.now + GOAL_TIMEOUT_US,
            lambda: all(node.role == "leader" or (node.role, node.state.term) != before[node] for node in nodes),
        )
        yield from world.until(2 * world.now - began_us)
        if any(node.up and node not in nodes and node.wake <= node.clock(world.now) for node in self.nodes.values()):
            # A timer that is due fires even if its clock is stopped: let it fire while nothing arrives.
            self._run_clocks([])
            yield from world.until(world.now + TICK_DELAY_US + HOP_US)
        self._router.drops_all = False

    def _run_clocks(self, nodes: Collection[SimulatedNode]) -> None:
        """Let the clocks of these nodes run, and stop all others."""
        for node in self.nodes.values():
            node.run_at(1.0 if node in nodes else STOPPED_CLOCK_RATE, self.now)
            if node in nodes and node.up:
                self.world.queue_tick(node)


def _committed_in(answer: Answer) -> Iterator[int]:
    """Yield the indexes that an answer shows to be committed; cores report them in different ways."""
    yield answer.get("state", {}).get("commit") or 0
    yield from (step[1] for step in answer.get("do", ()) if step[0] == "applied")
    yield from (event.state.commit or 0 for event in answer.get("facts", ()) if event.ev == "commit")


def _roles(nodes: Iterable[SimulatedNode]) -> dict[SimulatedNode, tuple[str | None, int]]:
    return {node: (node.role, node.state.term) for node in nodes}


def _any_changed(nodes: Iterable[SimulatedNode], before: Mapping[SimulatedNode, tuple[str | None, int]]) -> bool:
    """Return whether one of these nodes has another role or term."""
    return any((node.role, node.state.term) != before[node] for node in nodes)
