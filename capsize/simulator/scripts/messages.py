"""Routes the messages in the run of a script: drops them, holds them back, and replays them."""

from collections.abc import Iterable
from typing import Any, NamedTuple

from capsize.simulator.node import SimulatedNode
from capsize.simulator.scripts.nemesis import ScriptedNemesis
from capsize.simulator.scripts.single_faults import DUPLICATED, LATE, MESSAGE_FAULTS, OVERTAKEN
from capsize.simulator.world import World

HOP_US = 1_000
"""How long a message takes."""
LATE_US = 1_300
"""How long a late message takes once it is released: longer than a vote request, shorter than a round trip."""


class Message(NamedTuple):
    """A message that is kept for later."""

    frm: int
    to: int
    data: Any
    term: int
    """The term of the sender."""
    line: int
    """The line of the script in which it was sent."""


class Router:
    """Stands between the cores and the network. The player sets the public attributes."""

    def __init__(self, world: World, nemesis: ScriptedNemesis) -> None:
        self._world, self._nemesis = world, nemesis
        self.drops_all = False
        self.drops_from_leaders = False
        self.late_to: frozenset[int] = frozenset()
        """Messages to these nodes come late."""
        self.copies_to: frozenset[int] = frozenset()
        """Messages to these nodes are copied for `replay`."""
        self._late: list[Message] = []
        self._copies: list[Message] = []
        self._collected: list[Message] | None = None
        """See `collect`."""

    def route(self, frm: int, to: int, data: Any, kind: str) -> None:
        """Take a message from a core."""
        world, nemesis = self._world, self._nemesis
        if nemesis.ended or world.network.is_cut(frm, to):
            world.send(frm, to, data, kind)
            return
        sender = world.nodes[frm]
        state = sender.answer.get("state", {})
        if self.drops_all or (self.drops_from_leaders and state.get("role", sender.role) == "leader"):
            return
        world.recorder.held_back.pop((frm, to), None)
        if to in self.copies_to:
            self._copies.append(self._keep(sender, to, data))
        if self._collected is not None:
            self._record_diverted(sender, to, data, kind)
            self._collected.append(self._keep(sender, to, data))
        elif to in self.late_to:
            self._record_diverted(sender, to, data, kind)
            self._hold(sender, to, data)
        elif (choice := nemesis.decide(kind, f"{kind} from n{frm} to n{to}", MESSAGE_FAULTS)) is not None:
            self._inject(MESSAGE_FAULTS[choice], sender, to, data, kind)
        else:
            world.send(frm, to, data, kind)

    def _inject(self, fault: str, sender: SimulatedNode, to: int, data: Any, kind: str) -> None:
        self._nemesis.record_instant_fault("messages", [sender.number, to], type=kind, messages=1)
        self._record_diverted(sender, to, data, kind)
        if fault in (DUPLICATED, LATE):
            self._hold(sender, to, data)
        if fault == DUPLICATED:
            self._world.post(sender.number, to, data, HOP_US)
        elif fault == OVERTAKEN:
            self._world.post(sender.number, to, data, 5 * HOP_US)

    def _keep(self, sender: SimulatedNode, to: int, data: Any) -> Message:
        term = sender.answer.get("state", {}).get("term", sender.state.term)
        return Message(sender.number, to, data, term, self._nemesis.line)

    def _hold(self, sender: SimulatedNode, to: int, data: Any) -> None:
        self._late.append(self._keep(sender, to, data))
        self._world.recorder.held_back[sender.number, to] = sender.incarnation

    def _record_diverted(self, sender: SimulatedNode, to: int, data: Any, kind: str) -> None:
        """Record a message that bypasses `World.send`."""
        recorder = self._world.recorder
        if recorder.records_messages:
            recorder.record_send(sender, self._world.now, to, data, kind, disturbed=True)

    def release_late(self) -> None:
        """Deliver the late messages of earlier lines, also to nodes that were cut off since."""
        if self.drops_all or self._collected is not None:
            return
        line = self._nemesis.line
        self._post((message for message in self._late if message.line < line), LATE_US)
        self._late = [message for message in self._late if message.line >= line]

    def replay(self, senders: Iterable[int]) -> None:
        """Deliver the copied messages of these senders, also to nodes that were cut off since. Forget all copies."""
        wanted = set(senders)
        self._post((message for message in self._copies if message.frm in wanted), HOP_US)
        self._copies = []

    def collect(self) -> None:
        """Keep all messages back until `release_collected`, so that several nodes can campaign at once."""
        self._collected = []

    def release_collected(self, candidates: Iterable[SimulatedNode]) -> None:
        """Deliver what the candidates sent in their current terms, and drop the rest. The first one gets the votes."""
        collected, self._collected = self._collected or [], None
        for node in candidates:
            current = (
                message for message in collected if (message.frm, message.term) == (node.number, node.state.term)
            )
            self._post(current, HOP_US)

    def _post(self, messages: Iterable[Message], delay_us: int) -> None:
        for message in messages:
            self._world.post(message.frm, message.to, message.data, delay_us)
