"""dqlite with five voters, which its `WithVoters` makes; Debian's demo has three, and the others stand by."""

from __future__ import annotations

import struct

from capsize.adapter import Client, Command, Node
from capsize.cluster.systems.dqlite import Dqlite, DqliteClient

ASSIGN, CLUSTER = 13, 16
VOTER = 0


class FiveVoters(Dqlite):
    """dqlite, ready when its leader has made everybody a voter; half a minute later it begins to take that back."""

    name = "dqlite-five-voters"
    all_vote = False

    def command(self, node: Node) -> Command:
        """Have the Raft library tell what it does: schedules wait for lines of it."""
        command = super().command(node)
        return Command(command.argv, {**command.env, "LIBRAFT_TRACE": "1"}).as_service()

    def client(self, node: Node, process: int) -> Client:
        return FiveVotersClient(node, self)


class FiveVotersClient(DqliteClient):
    """One connection to one node; the first one to the leader lets all vote."""

    def __init__(self, node: Node, system: FiveVoters) -> None:
        super().__init__(node, linearizable=system.linearizable)
        self.system = system

    def open(self) -> None:
        super().open()
        if not self.system.all_vote:
            self.let_all_vote()
            self.system.all_vote = True

    def let_all_vote(self) -> None:
        """Raises OSError while a member is missing, or another change is under way."""
        roles = self.roles()
        for member, role in roles.items():
            if role != VOTER:
                self.ask(ASSIGN, struct.pack("<QQ", member, VOTER))
        if len(roles) < len(self.system.nodes):
            raise OSError(f"{len(roles)} members so far")

    def roles(self) -> dict[int, int]:
        """Return the role of each member by its id."""
        answer = self.ask(CLUSTER, struct.pack("<Q", 1))
        (count,), at, roles = struct.unpack("<Q", answer[:8]), 8, {}
        for _ in range(count):
            (member,) = struct.unpack("<Q", answer[at : at + 8])
            at = (answer.index(b"\0", at + 8) + 8) // 8 * 8
            (roles[member],) = struct.unpack("<Q", answer[at : at + 8])
            at += 8
        return roles
