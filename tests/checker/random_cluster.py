"""Three nodes that keep Raft's rules, or break one of them in the end, as a run records them that polls its nodes.

Nobody has to judge these lines to know what is right: the cluster knows what it did.
"""

from __future__ import annotations

import random
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, cast

from capsize.cluster.cluster import Cluster, Poll
from capsize.cluster.system import NodeStatus
from capsize.history.recorder import Recorder
from capsize.nemesis.active import ActiveFaults
from capsize.test.monitors.status_poller import StatusPoller

STEP_NS = 100_000_000
WRONGS = ("two leaders", "a forgotten term", "a leader of the past", "an applied index that went back")


@dataclass
class Member:
    """One node: `promised` is the term that it voted or stood in, and never forgets; `term` it has merely heard of."""

    name: str
    role: str = "follower"
    term: int = 0
    promised: int = 0
    commit: int = 0


class RandomCluster:
    """Does one thing after the other; `lines` are what `history.jsonl` then holds."""

    def __init__(self, dice: random.Random) -> None:
        self.dice = dice
        self.members = {name: Member(name) for name in ("n1", "n2", "n3")}
        self.lines: list[dict[str, Any]] = []
        self.now_ns = 0
        self.committed = 0
        self.process = 0
        self.careless = dice.random() < 0.3
        """Whether the adapter calls whoever stands for election a leader."""
        self._poller = StatusPoller(cast(Cluster, None), cast(ActiveFaults, None), cast(Recorder, self), origin_ns=0)
        self._late: dict[str, Poll] = {}
        self._shown: dict[str, Member] = {}

    def nemesis(self, word: str, value: Mapping[str, Any]) -> None:
        """Record a line, as a recorder does."""
        self._line("nemesis", "info", word, value=dict(value))

    def _line(self, process: int | str, kind: str, word: str, **more: Any) -> None:
        self.now_ns += self.dice.randrange(1, STEP_NS)
        self.lines.append({"time_ns": self.now_ns, "process": process, "type": kind, "f": word, **more})

    def live(self, *, harmless: bool) -> None:
        """Do some of what a sound cluster does under faults; `harmless`: under none that destroys what was promised."""
        acts = [self.elect, self.stand, self.spread, self.spread, self.work, self.work, self.kill, self.poll, self.poll]
        for _ in range(self.dice.randrange(5, 40)):
            self.dice.choice(acts if harmless else [*acts, self.wipe])()

    # --- what members do ---

    def elect(self) -> None:
        """Two of three vote for one of them, in a term that is newer than what they promised."""
        winner, voter = self.dice.sample(list(self.members.values()), 2)
        term = 1 + max(winner.promised, winner.term, voter.promised, voter.term)
        for member in (winner, voter):
            member.role, member.term, member.promised = "follower", term, term
        winner.role = "leader"

    def stand(self) -> None:
        """A follower stands for election, and nobody hears it."""
        member = self.dice.choice(list(self.members.values()))
        if member.role != "leader":
            member.role, member.term = "candidate", 1 + max(member.term, member.promised)
            member.promised = member.term

    def spread(self) -> None:
        """One node hears from another one: of its term, and of what was committed."""
        hears, tells = self.dice.sample(list(self.members.values()), 2)
        if tells.term > hears.term:
            hears.term, hears.role = tells.term, "follower"
        hears.commit = max(hears.commit, tells.commit) if tells.role == "leader" else hears.commit

    def work(self) -> None:
        """The newest leader takes a write, if a majority still follows it."""
        leader = max(self.members.values(), key=lambda member: (member.role == "leader", member.term))
        if leader.role == "leader" and sum(member.promised <= leader.term for member in self.members.values()) > 1:
            self.committed += 1
            leader.commit = self.committed
            self.write(leader)

    def write(self, member: Member) -> None:
        """Record a write that was answered by `member`."""
        self.process += 1
        self._line(self.process, "invoke", "write", key=1, value=self.process, node=member.name)
        self._line(self.process, "ok", "write", node=member.name)

    # --- what is done to them ---

    def kill(self) -> None:
        """A process is ended and started anew: what it had merely heard is gone."""
        self._restart(self.dice.choice(list(self.members.values())), "kill", ["restarts"])

    def wipe(self) -> None:
        """A node comes back with nothing, as a new member: it has no vote in terms from before it was let in."""
        member = self.dice.choice(list(self.members.values()))
        member.promised = max(each.promised for each in self.members.values())
        self._restart(member, "wipe-rejoin", ["forgets", "restarts"])
        member.term = 0

    def _restart(self, member: Member, word: str, does: list[str]) -> None:
        fault = {"id": len(self.lines), "fault": {"fault": word}, "targets": [member.name], "does": does}
        for phase in ("intend", "inject", "probe", "heal"):
            self.nemesis(word, {**fault, "phase": phase, **({"landed": True} if phase == "probe" else {})})
        member.role, member.term, member.commit = "follower", member.promised, 0
        self.nemesis(word, {**fault, "phase": "heal-probe", "landed": True})

    # --- what is seen of them ---

    def poll(self, *, late: float = 0.15) -> None:
        """Ask every node; one may answer while the others are written down, and be written down with the next round."""
        answers = dict(self._late)
        self._late = {}
        for name, member in self.members.items():
            if name in answers:
                continue
            call_ns = self.now_ns + 1
            self.now_ns += self.dice.randrange(2, 1000)
            before = self._shown.get(name, member)
            torn = before.role if self.dice.random() < 0.2 and before.term != member.term else member.role
            role = "leader" if torn == "candidate" and self.careless else torn
            self._shown[name] = replace(member)
            status = NodeStatus(name, role, member.term, commit_index=member.commit, applied_index=member.commit)
            held = self._late if self.dice.random() < late else answers
            held[name] = Poll(status, call_ns, self.now_ns)
        self._poller.hear(answers)

    # --- what must not be ---

    def break_a_rule(self, wrong: str) -> None:
        """Do what Raft forbids, slowly enough for the polls to see it, and serve in that state."""
        one, other, third = self.dice.sample(list(self.members.values()), 3)
        term = 3 + max(member.term for member in self.members.values())
        one.role, one.term, other.role, other.term, third.role = "leader", term, "follower", 1, "follower"
        self._seen(one)
        if wrong == "two leaders":
            other.role, other.term = "leader", term
            self._seen(other)
        elif wrong == "a forgotten term":
            one.promised = term - 1
            self._restart(one, "kill", ["restarts"])
            self._seen(one)
        elif wrong == "a leader of the past":
            other.role, other.term = "leader", term - 1
            self._seen(other)
        else:
            third.commit = self.committed + 9
            self._seen()
            third.commit -= 5
            self._seen(third)

    def _seen(self, *writing: Member) -> None:
        for number in range(5):  # the first two may still show what was before
            self.poll(late=0)
            for member in writing if number == 2 else ():
                self.write(member)

    def end(self) -> list[dict[str, Any]]:
        """Return all lines."""
        self._poller.stop()
        return self.lines
