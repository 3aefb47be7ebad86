"""The reference Raft behind a driver that uses bounds, rare answers, learners and addresses. `mistake` plants a bug."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from capsize.nemesis.schedule import Schedule
from capsize.raft.events import AdminRequest
from capsize.raft.server import ROLE_NAMES
from capsize.run.alarms import anomaly_names
from capsize.simulator.batch import SideBySide
from capsize.simulator.checks.checkers import check_simulation
from capsize.simulator.drivers import reference
from capsize.simulator.drivers.core import REQUESTS, about_from
from capsize.simulator.generator import settings_from
from capsize.simulator.run import Run

HELLO = {
    "protocol": 1,
    "name": "timed",
    "requests": list(REQUESTS),
    "accepts": ["learners", "addresses", "repeated"],
    "settings": {
        "mistake": [""],
        "check_quorum": [True, False],
        "pre_vote": {"values": [True, False], "varies": "node"},
        "append_entries_max": {"default": 128, "min": 2, "max": 500, "varies": "boot"},
    },
    "rare": ["busy", "unused"],
    "election_timeout_ms": 600,
    "promises": {
        "stable-leader": {"pre_vote": True},
        "step-down": {"check_quorum": True},
        "transfer": True,
        "idle-followers": True,
        "answers-despite-faults": True,
    },
}


def numbers(names: Sequence[str]) -> list[int]:
    return sorted(int(name[1:]) for name in names)


class Node(reference._Node):
    def __init__(self, boot: dict[str, Any], directory: dict[str, int]) -> None:
        settings = dict(boot["settings"])
        self.mistake = settings.pop("mistake", "")
        super().__init__({**boot, "settings": settings}, boot["seed"])
        self.directory, self.rare, self.change, self.applied = directory, {}, None, 0
        self.now = self.ticked = self.silent_until = 0
        self.held: list[Any] = []

    def answer(self, now: int, kind: str, arguments: Sequence[Any]) -> dict[str, Any]:
        self.now = now
        if kind == "rare":
            self.silent_until = now + 600_000
            self.rare = arguments[0]
            return {}
        if kind == "request" and arguments[1] == "transfer" and arguments[3] is None:
            others = [name for name in self.core.configuration.voters if name != self.core.name]
            arguments = (*arguments[:3], numbers(others)[0])
        if kind == "request" and (steps := self.intercept(*arguments)) is not None:
            return {"do": steps, "wake": now}
        answer, core = dict(super().answer(now, kind, arguments)), self.core
        del answer["facts"]
        if "do" not in answer:
            return answer
        for step in answer["do"]:
            if step[0] == "send":
                step[1] = self.directory.get(str(step[1]), step[1])
        if self.mistake == "replies-at-ticks":
            self.held += [step for step in answer["do"] if step[0] == "reply"]
            answer["do"] = [step for step in answer["do"] if step[0] != "reply"]
            if kind == "tick" or now > self.ticked + 50_000:
                answer["do"], self.held, self.ticked = answer["do"] + self.held, [], now
        if kind == "boot" or self.mistake != "keeps-members":
            answer["do"].append(["members", *map(numbers, core.configuration), []])
        if self.mistake != "lazy-followers" or kind == "request" or core.is_leader():
            self.applied = core.commit_index
        answer["state"] = {"role": ROLE_NAMES[core.role], "term": core.term, "applied": self.applied}
        return answer

    def intercept(self, id: str, f: str, key: str, value: Any) -> list[Any] | None:
        """Return the steps for a request that the driver handles itself."""
        core = self.core
        if f == "write" and "busy" in self.rare:
            return [["rare", "busy"], *([] if self.mistake == "silent-when-busy" else [["reply", id, "info"]])]
        if f == "write" and self.mistake == "no-forwarding" and not core.is_leader():
            return [["reply", id, "fail", None, {"not_leader": True}]]
        if f == "read" and self.mistake == "early-reads" and core.is_leader() and not core.own_term_committed():
            return []
        if f == "read" and self.mistake == "learner-reads" and core.name in core.configuration.learners:
            return []
        if f == "write" and self.mistake == "silent-after-busy" and self.now < self.silent_until:
            return []
        if f == "read" and self.mistake == "reads-in-changes" and self.change is not None:
            return []
        if f == "transfer" and self.mistake == "no-transfer":
            return [["reply", id, "ok"]]
        if f != "members":
            return None
        if self.mistake == "no-learners" and value["learners"]:
            return [["reply", id, "fail"]]
        known = dict(self.directory) if self.mistake == "old-address" else {}
        self.directory |= value.get("addresses", {}) | known
        old, self.change = self.change, (id, value)
        return [] if old is None else [["reply", old[0], "info"]]

    def _change_members(self, do: list[Any]) -> str | None:
        if self.change is None or (self.core.is_leader() and self.core.why_not_change()):
            return None
        id, wanted = self.change
        voters, learners = map(numbers, self.core.configuration)
        actions = [
            *(("add_voter" if n in learners else "add_learner", n) for n in wanted["voters"] if n not in voters),
            *(("remove", n) for n in voters if n not in wanted["voters"]),
            *(("add_learner", n) for n in wanted["learners"] if n not in learners),
            *(("remove", n) for n in learners if n not in wanted["learners"]),
        ]
        if not actions or not self.core.is_leader():
            self.change = None
            do.append(["reply", id, "ok" if self.core.is_leader() else "info"])
            return None
        self._requests += 1
        return self._step(AdminRequest(f"change/{self._requests}", actions[0][0], f"n{actions[0][1]}"), do)


class Timed:
    """Hosts any number of nodes. Those of a run share a directory of addresses."""

    def __init__(self, **hello: Any) -> None:
        self.about = about_from(HELLO | hello)
        self.nodes: dict[int, Node] = {}
        self.directories: dict[int, dict[str, int]] = {}
        self.events: list[Any] = []

    def exchange(self, events: Sequence[Any]) -> list[Any]:
        self.events += events
        return [self.answer(*event) for event in events]

    def answer(self, node: int, now: int, kind: str, *arguments: Any) -> dict[str, Any]:
        if kind == "end":
            self.directories.pop(node // 64, None)
            return {}
        if kind == "boot":
            self.nodes[node] = Node(
                arguments[0], self.directories.setdefault(node // 64, dict(arguments[0].get("addresses", {})))
            )
        return self.nodes[node].answer(now, kind, arguments)

    def close(self) -> None:
        pass


OPTIONS = {
    "nodes": 3, "time_limit_s": 1.0, "load": {"clients": 3, "rate": 15.0},
    "deadlines": True, "whole_configurations": True, "learners": 1.0, "addresses": True,
}  # fmt: skip


def simulate(core: Timed, settings: dict[str, Any], *steps: Any, **options: Any) -> tuple[Run, tuple[str, ...]]:
    """Return a short run, and the names of its findings."""
    options = OPTIONS | options | {"options": {"pre_vote": True, "check_quorum": True} | settings}
    chosen = settings_from(1, options, Schedule(steps, 1))
    (run,) = SideBySide(lambda: core).execute([lambda handle: Run(chosen, core.about, handle=handle)])
    return run, anomaly_names(check_simulation(run))
