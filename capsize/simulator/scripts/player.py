"""A run that follows a script, and goes wrong at most where it is told to.

    run = Scripted(settings, about, own_scripts()["figure-8"], {17: 2})     at its 17th decision, the second alternative

Wherever a fault could strike, the run decides: without `faults`, nothing happens. So all runs with one fault follow
from `decisions` of the run without any, and the same faults repeat a run exactly.
"""

from __future__ import annotations

from collections.abc import Collection, Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import chain, combinations
from typing import Any

from capsize.diagnosis.elections import Candidacy
from capsize.simulator.clients import Request
from capsize.simulator.drivers.core import About, Answer, Event
from capsize.simulator.node import SimulatedNode
from capsize.simulator.run import MAX_NODES, TICK_LATE_US, Run, Settings
from capsize.simulator.scripts.parser import ON, Action, Line, Script
from capsize.simulator.scripts.single_faults import (
    ANYWHERE,
    AWAY,
    EARLY_MS,
    MESSAGES,
    Crashes,
    Decision,
    ScriptedClients,
)
from capsize.simulator.traffic import Flood

HOP_US = 1_000
"""How long a message takes."""
LATE_US = 1_300
"""How long late messages take after the event that they wait for: longer than the requests of an election, and shorter
than the answers to them."""
LINE_US = 12_000
"""Time for a line of the script: enough for a write."""
WAIT_US = 300_000
"""How long `wait` lasts: enough for heartbeats that repair a log."""
GOAL_US = 3_000_000
"""How long a line may take to reach its goal."""
AGAIN_US = 500_000
"""A change of members that is not complete after this time is requested again."""
DISK_FAULTS = {"break": "fail-fsync", "hang": "pause-disk"}
"""What reports call these words of a script."""
STILL = 1e-6
"""The speed of a clock that stands still."""


class Scripted(Run):
    """One run of a script with some faults."""

    enough = 1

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
        super().__init__(settings, about, handle=handle, record=record)
        self.nemesis = Crashes(self, settings.schedule)
        self.clients = ScriptedClients(self, settings.load)
        self.script, self.faults = script.with_fresh_numbers() if settings.fresh_numbers else script, faults
        self.decisions: list[Decision] = []
        self.story: list[str] = []
        """The faults in words."""
        self.line = 0
        self._away: dict[int, int] = {}
        """Nodes that are cut off by a fault -> the line before which they return."""
        self._late: list[tuple[int, int, int, Any]] = []
        """Messages that come late: the line in which they were sent, from, to, data."""
        self._lives: dict[tuple[int, int], int] = {}
        """By sender and receiver, the sender's life if its last message was such a late one."""
        self._silent = self._alone = False
        """Whether no message arrives; whether those of leaders do not."""
        self._waiting: frozenset[int] = frozenset()
        """Candidates whose votes come late."""
        self._kept: list[tuple[int, int, Any, int]] | None = None
        """While nodes are to campaign together, the messages that wait for that: from, to, data, term."""
        self._requests = self._noted = 0
        self._cuts: dict[int, int] = {}
        """By number of the cut in the network, that of the fault for the report."""
        self._broken: dict[int, int] = {}
        """By node whose disk the script has broken, the number of the fault for the report."""
        self._copied: frozenset[int] = frozenset()
        self._copies: list[tuple[int, int, Any]] = []
        """What was sent to the nodes in `_copied`, for `replay`: from, to, data."""
        self._first_voters = settings.voters or settings.nodes
        self._majority_of: Collection[int] = ()
        """The members after the last change that is `done`."""
        self._removed: set[int] = set()
        """The nodes that such changes removed, and that no request has named since."""
        self._committed = 0
        """The highest index that a node has reported as committed."""
        self.ended_us = 0
        """When the last line ended. Then all is healed, and further writes show whether the cluster serves."""

    @property
    def played(self) -> str:  # type: ignore[override]
        """The script, and the fault in it."""
        return f"{self.script.name}, {'; '.join(self.story) or 'without a fault'}"

    @property
    def changes_members(self) -> bool:
        """Return whether nodes join or leave."""
        return self.script.changes_members

    def decide(self, kind: str, subject: str, alternatives: Collection[str]) -> int:
        """Return 0 for nothing or, if this run goes wrong here, the number of the alternative."""
        self.decisions.append(Decision(kind, len(alternatives), self.line in self.script.weak))
        choice = self.faults.get(len(self.decisions) - 1, 0)
        if choice:
            self.story.append(f"line {self.line}: {subject} {list(alternatives)[choice - 1]}")
        return choice

    def note_fault(self, word: str, nodes: Iterable[int], **more: Any) -> int:
        """Note a fault for the report; return its number."""
        self._noted += 1
        self.nemesis.landed += 1
        names = [f"n{node}" for node in nodes]
        self.nemesis.lines.landed(self._noted, word, {"fault": word, "target": ",".join(names), **more}, names)
        return self._noted

    # -- the script --------------------------------------------------------------------------------------------------
    def _strikes(self) -> Generator[Event, Answer, None]:
        """Play the script."""
        self.nemesis.lines.note("members", {"members": [f"n{number}" for number in range(1, self._first_voters + 1)]})
        for node in self.nodes.values():
            node.armed = [ANYWHERE]
            self.after(0, self.boot, node)
        with suppress(Flood):
            yield from self.until(HOP_US)
            for line in self.script.lines:
                self.line = line.number
                for _ in range(line.times):
                    yield from self._play_line(line)
        self.ended_us = self.now

    def _play_line(self, line: Line) -> Generator[Event, Answer, None]:
        for number in [number for number, until in self._away.items() if until <= self.line]:
            del self._away[number]
            self._join(-number)
        for node in self.nodes.values():
            self.after(0, self.boot, node)
        some = [(one,) for one in self.nodes] + list(combinations(self.nodes, 2))
        who = [" and ".join(f"n{one}" for one in numbers) for numbers in some]
        if choice := self.decide("timeout", "before it", [f"{names} time out" for names in who]):
            yield from self._campaign(some[choice - 1])
        wait_us = 1000 * line.ms or LINE_US
        for action in line.actions:
            if action.word == "lead":
                yield from self._lead(action.nodes[0], alone=action.ending == "alone")
            elif action.word == "campaign":
                self._waiting = frozenset(action.nodes if action.ending else ())
                yield from self._campaign(action.nodes)
            elif action.word == "wait":
                wait_us = WAIT_US
            elif action.word == "commit":
                yield from self._commit()
            elif action.ending == "done":
                yield from self._change_members(action)
            else:
                if action.word in ON and not action.on:
                    yield from self.until(self.now + GOAL_US, lambda: self._leader() is not None)
                self._execute(action)
        ways = [(number, lines) for number in self.nodes for lines in AWAY]
        if cut := self.decide("cut", "then", [f"n{number} is cut off for {lines} lines" for number, lines in ways]):
            number, lines = ways[cut - 1]
            self._away[number] = self.line + lines
            self.cut(-number, number)
        if early := self.decide("line", "the next line comes", [f"after {ms} ms" for ms in EARLY_MS]):
            wait_us = 1000 * EARLY_MS[early - 1]
        yield from self.until(self.now + wait_us)
        self._waiting = self._copied = frozenset()

    def _execute(self, action: Action) -> None:
        """Let a client or an operator do something."""
        word, leader = action.word, self._leader()
        asked = [self.nodes[number] for number in action.on]
        if word == "cut":
            for number in action.nodes:
                self.cut(number, number, together=action.nodes)
        elif word == "join":
            for number in action.nodes or self.nodes:
                self._join(number)
        elif word == "kill":
            for number in action.nodes:
                self.nemesis.lines.healed(self.note_fault("kill", [number]))
                disk = self.nodes[number].disk
                disk.broken |= disk.frozen  # so that nothing is kept by chance
                self.stop(self.nodes[number])
        elif word == "retire":
            for number in sorted(self._removed):
                self.nemesis.lines.healed(self.note_fault("kill", [number]))
                self.retire(self.nodes[number])
        elif word in ("break", "hang", "mend"):
            for number in action.nodes or self.nodes:
                self._set_disk(self.nodes[number], word)
        elif word == "copy":
            self._copied |= frozenset(action.nodes)
        elif word == "replay":  # also to nodes that are cut off: it was sent before
            for frm, to, data in self._copies:
                if frm in (action.nodes or self.nodes):
                    self._post(frm, to, data, HOP_US)
            self._copies = []
        elif word == "snapshot":
            self._turn()
            for node in asked or self.nodes.values():
                self.nemesis.order(word, None, node.name)
        elif word == "members":
            self._removed.difference_update(action.nodes)
            self._turn()
            for node in asked or ([leader] if leader else []):
                self.nemesis.order(word, sorted(action.nodes), node.name)
        elif word == "read":  # a leader that was replaced has to know it
            for node in asked or [node for node in self.nodes.values() if node.state.role == "L"]:
                self._ask(node, word, action.key, None)
        else:
            for node in asked or ([leader] if leader else []):
                if word == "add" and "incr" in self.about.requests:
                    self._ask(node, "incr", action.key, 1)
                else:
                    self._ask(node, "write", action.key, None if word == "delete" else self._requests + 1)

    def _ask(self, node: SimulatedNode, f: str, key: str, value: Any) -> None:
        self._requests += 1
        request = Request(f"r{self._requests}", f, key, value, node, self.now, next(self.clients.processes), None)
        self.after(0, lambda _: self.clients.send(request))

    def _change_members(self, action: Action) -> Generator[Event, Answer, None]:
        """Request a change of members again and again, until a node answers that it is complete."""
        wanted, end_us = set(action.nodes), self.now + 2 * GOAL_US

        def done() -> bool:
            return self.nemesis.operator.confirmed == wanted

        while not done() and self.now < end_us:
            yield from self.until(end_us, lambda: bool(action.on) or self._leader() is not None)
            self._execute(action)
            yield from self.until(self.now + AGAIN_US, done)
        if done():
            self._removed |= {*(self._majority_of or range(1, self._first_voters + 1))} - wanted
            self._majority_of = action.nodes

    def _commit(self) -> Generator[Event, Answer, None]:
        """Go on until the moment when a node commits an entry that no node has committed before."""
        before = self._committed
        yield from self.until(self.now + WAIT_US, lambda: self._committed > before)

    def _answered(self, node: SimulatedNode, answer: Answer) -> Event | None:
        self._committed = max(self._committed, *_committed_in(answer))
        return super()._answered(node, answer)

    # -- disks -------------------------------------------------------------------------------------------------------
    def _set_disk(self, node: SimulatedNode, word: str) -> None:
        """Let all syncs of a node fail, hang, or succeed again."""
        node.disk.failing, node.disk.frozen = word == "break", word == "hang"
        self.thaw(node)
        if node.number in self._broken:
            self.nemesis.lines.healed(self._broken.pop(node.number))
        if word != "mend":
            self._broken[node.number] = self.note_fault(DISK_FAULTS[word], [node.number])

    def _sync_failed(self, node: SimulatedNode, token: Any) -> Event | None:
        node.disk.failing &= node.number in self._broken  # a single fault hits one sync
        return super()._sync_failed(node, token)

    # -- elections ---------------------------------------------------------------------------------------------------
    def _leader(self) -> SimulatedNode | None:
        """Return the leader with the highest term that can reach a majority."""
        leading = [node for node in self.nodes.values() if node.up and node.state.role == "L" and self._reaches(node)]
        return max(leading, key=lambda node: node.state.term, default=None)

    def _reaches(self, node: SimulatedNode) -> bool:
        members = [self.nodes[number] for number in self._majority_of or self.nodes]
        reached = sum(other.up and not self.network.is_cut(node.number, other.number) for other in members)
        return 2 * reached > (len(self._majority_of) or self._first_voters)

    def _lead(self, number: int, *, alone: bool) -> Generator[Event, Answer, None]:
        """Let this node be elected; `alone`: it is cut off before it can tell anybody."""
        node = self.nodes[number]
        if self._leader() is not node or alone:
            yield from self._lose_leaders([node])
            self._run_clocks([node])
            self._alone = alone
            yield from self.until(self.now + GOAL_US, lambda: node.role == "leader" and not node.busy)
            self._alone = False
            if alone:
                self.cut(number, number)
            self._run_clocks(self.nodes.values())

    def _campaign(self, numbers: Iterable[int]) -> Generator[Event, Answer, None]:
        """Let these nodes be candidates of the same term at the same time."""
        nodes = [self.nodes[number] for number in numbers if self.nodes[number].up]
        if not nodes:
            return
        yield from self._lose_leaders(nodes)
        self._kept = []
        before = {node: (node.role, node.state.term) for node in nodes}
        late = nodes
        while late:  # those with the lowest terms campaign again
            self._run_clocks(late)
            moved = partial(_moved, late, before)
            yield from self.until(self.now + GOAL_US, moved)
            if not moved():  # a pre-vote does not raise the term
                break
            latest = max(node.state.term for node in nodes)
            late = [node for node in nodes if (node.role, node.state.term) == before[node] or node.state.term < latest]
            before |= {node: (node.role, node.state.term) for node in late}
        kept, self._kept = self._kept, None
        for node in nodes:  # the first one gets the votes
            for frm, to, data, term in kept:
                if frm == node.number and term == node.state.term:
                    self._post(frm, to, data, HOP_US)
        self._turn()
        self._run_clocks(self.nodes.values())
        yield from self.until(self.now + 6 * HOP_US)

    def _lose_leaders(self, nodes: Sequence[SimulatedNode]) -> Generator[Event, Answer, None]:
        """Let nobody hear of anybody for twice the time until these nodes campaign: no lease and no promise holds."""
        began, before = self.now, {node: (node.role, node.state.term) for node in nodes}
        self._silent = True
        yield from self.until(
            self.now + GOAL_US,
            lambda: all(node.role == "leader" or (node.role, node.state.term) != before[node] for node in nodes),
        )
        yield from self.until(2 * self.now - began)
        if any(node.up and node not in nodes and node.wake <= node.clock(self.now) for node in self.nodes.values()):
            self._run_clocks([])  # a timer that is due fires even if its clock stands still: let it, unheard
            yield from self.until(self.now + TICK_LATE_US + HOP_US)
        self._silent = False

    def _run_clocks(self, nodes: Collection[SimulatedNode]) -> None:
        """Let time pass for these nodes, and stand still for all others."""
        for node in self.nodes.values():
            node.run_at(1.0 if node in nodes else STILL, self.now)
            if node in nodes and node.up:
                self._queue_tick(node)

    def _note_role(self, node: SimulatedNode, reported: Mapping[str, Any]) -> None:
        before = node.role
        super()._note_role(node, reported)
        if node.role != before and node.role in ("candidate", "leader"):
            self._turn()

    # -- messages ----------------------------------------------------------------------------------------------------
    def cut(self, cut: int, number: int, *, together: Collection[int] = ()) -> None:
        """Cut a node off from all others, except those that are cut off `together` with it.

        `cut` identifies this for `_join`: the number of the node, and below 0 if a fault does it.
        """
        others = frozenset(self.nodes).difference(together, [number])
        self._join(cut)
        self.network.cut(cut, {number: others} | dict.fromkeys(others, frozenset([number])))
        self._cuts[cut] = self.note_fault("partition", [number])
        for slot, letters in self._letters.items():  # what is on its way does not arrive either
            pairs = zip(letters[::2], letters[1::2], strict=True)
            letters[:] = chain.from_iterable(
                pair for pair in pairs if not self.network.is_cut(pair[0], slot % MAX_NODES)
            )

    def _join(self, number: int) -> None:
        self.network.heal(number)
        if number in self._cuts:
            self.nemesis.lines.healed(self._cuts.pop(number))

    def _send(self, frm: int, to: int, data: Any, kind: str) -> None:
        if self.nemesis.ended or self.network.is_cut(frm, to):
            super()._send(frm, to, data, kind)
            return
        state = self.nodes[frm].answer.get("state", {})
        if self._silent or (self._alone and state.get("role", self.nodes[frm].role) == "leader"):
            return
        self._lives.pop((frm, to), None)
        if to in self._copied:
            self._copies.append((frm, to, data))
        if self._kept is not None:
            self._note_late(frm, to, data, kind)
            self._kept.append((frm, to, data, state.get("term", self.nodes[frm].state.term)))
            return
        if to in self._waiting:
            self._note_late(frm, to, data, kind)
            self._hold(frm, to, data)
            return
        fate = self.decide(kind, f"{kind} from n{frm} to n{to}", MESSAGES)
        if not fate:
            super()._send(frm, to, data, kind)
            return
        self.nemesis.lines.healed(self.note_fault("messages", [frm, to], type=kind, messages=1))
        self._note_late(frm, to, data, kind)
        what = MESSAGES[fate - 1]
        if "late" in what:
            self._hold(frm, to, data)
        if "again" in what or "behind" in what:
            self._post(frm, to, data, HOP_US * (5 if "behind" in what else 1))

    def _hold(self, frm: int, to: int, data: Any) -> None:
        """Let a message come late."""
        self._late.append((self.line, frm, to, data))
        self._lives[frm, to] = self.nodes[frm].life

    def _note_votes(self, candidacy: Candidacy, senders: Iterable[int]) -> None:
        """Note a late vote with the life in which it was given: the voter may have restarted since."""
        super()._note_votes(candidacy, senders)
        for (frm, to), life in self._lives.items():
            if f"n{to}" == candidacy.name and f"n{frm}" in candidacy.voters:
                candidacy.voters[f"n{frm}"] = life

    def _note_late(self, frm: int, to: int, data: Any, kind: str) -> None:
        """Note for the report that a message is sent which does not take its usual way."""
        if self.messages is not None:
            self._note_sending(frm, to, data, kind, usual=False)

    def _turn(self) -> None:
        """Deliver what waited for this, also to nodes that are cut off: it was sent before."""
        if self._silent or self._kept is not None:
            return
        for line, frm, to, data in self._late:
            if line < self.line:
                self._post(frm, to, data, LATE_US)
        self._late = [late for late in self._late if late[0] >= self.line]


def _committed_in(answer: Answer) -> Iterator[int]:
    """Yield the indexes that an answer shows to be committed; cores report them in different ways."""
    yield answer.get("state", {}).get("commit") or 0
    yield from (step[1] for step in answer.get("do", ()) if step[0] == "applied")
    yield from (fact.state.commit or 0 for fact in answer.get("facts", ()) if fact.ev == "commit")


def _moved(nodes: Iterable[SimulatedNode], before: Mapping[SimulatedNode, tuple[str | None, int]]) -> bool:
    """Return whether one of these nodes has another role or term."""
    return any((node.role, node.state.term) != before[node] for node in nodes)
