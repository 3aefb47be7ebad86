"""What a run records about its idle cluster, and how these lines are read (docs/reference/history-format.md).

After each step, capsize asks every node all queries, in several rounds. A step with its rounds is a survey.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from enum import StrEnum
from typing import Any

from capsize.history.cluster.timeline import Line, Timeline
from capsize.history.json_object import JsonObject
from capsize.history.operation import Invocation, freeze, thaw

SETTINGS, STEP, ANSWERS = "state-check", "state-step", "state-answers"
"""The `f` of the lines."""

Answers = Mapping[Invocation, Mapping[str, Any]]
"""For each query, the JSON answer of each node that gave one."""


class Step(StrEnum):
    """What happened just before a survey."""

    START = "start"
    LOAD = "load"
    LEADER_CHANGE = "leader-change"
    RESTART = "restart"
    SNAPSHOT = "snapshot"
    SNAPSHOT_RESTART = "snapshot-restart"
    UPGRADE = "upgrade"
    CONTROL = "control"
    """capsize sent some commands again, and then did nothing. So whatever changes now changes by itself."""


STEP_NAMES = {
    Step.LOAD: "the load",
    Step.LEADER_CHANGE: "a change of leader",
    Step.RESTART: "a restart",
    Step.SNAPSHOT: "a snapshot",
    Step.SNAPSHOT_RESTART: "a restart from a snapshot",
    Step.UPGRADE: "the upgrade",
}
RESTARTS = (Step.RESTART, Step.SNAPSHOT_RESTART, Step.UPGRADE)


@dataclass(frozen=True, slots=True)
class Settings:
    """What the comparison must know about the queries and the cluster."""

    settle_s: float
    """How long a difference must last if no node can be behind."""
    catch_up_s: float
    """How long it must last otherwise."""
    local: Sequence[str] = ()
    """The queries that a node answers from its own state."""
    ordered: Sequence[str] = ()
    """The queries in whose answers the order of lists counts."""
    ignored: Sequence[str] = ()
    """The fields that the user ignores. The recorded answers do not have them."""
    names: Sequence[str] = ()
    """Texts that commands had as arguments."""
    addresses: Sequence[str] = ()
    """The names and addresses of the nodes."""
    uncertain: Sequence[Any] = ()
    """The keys that had a command with an unknown outcome."""
    upgraded: Sequence[str] | None = None
    """The nodes that were upgraded during the load; None without `--then`."""

    def to_json(self) -> dict[str, Any]:
        """Return the value of the line."""
        return asdict(self)

    @classmethod
    def from_json(cls, stored: JsonObject) -> Settings:
        """Return the settings in a line."""
        return cls(
            settle_s=stored["settle_s"],
            catch_up_s=stored["catch_up_s"],
            local=stored.texts("local"),
            ordered=stored.texts("ordered"),
            ignored=stored.texts("ignored"),
            names=stored.texts("names"),
            addresses=stored.texts("addresses"),
            uncertain=stored.array("uncertain"),
            upgraded=None if stored.get("upgraded") is None else stored.texts("upgraded"),
        )


@dataclass(frozen=True, slots=True)
class Round:
    """The answers of all nodes at about one time."""

    time_ns: int
    answers: Answers
    statuses: Mapping[str, Mapping[str, int]] = field(default_factory=dict[str, Mapping[str, int]])
    """For each node, the term and the indexes that its status gave just before."""
    errors: Mapping[str, str] = field(default_factory=dict[str, str])
    """For each node that did not answer every query, its last error."""

    def to_json(self, previous: Answers) -> dict[str, Any]:
        """Return the value of the line. It has only the queries whose answers differ from the `previous` ones."""
        changed = [
            {**query_to_json(query), "answers": _grouped(self.answers.get(query, {}))}
            for query in {**previous, **self.answers}
            if self.answers.get(query) != previous.get(query)
        ]
        return {"queries": changed, "statuses": dict(self.statuses), "errors": dict(self.errors)}

    @classmethod
    def from_line(cls, line: Line, previous: Answers) -> Round:
        """Return the round that `to_json` wrote."""
        stored, answers = JsonObject.of(line.value), dict(previous)
        for entry in stored.children("queries"):
            query = Invocation(entry.text("f"), freeze(entry.get("key")), freeze(entry.get("value")))
            groups = entry.children("answers")
            answers[query] = {node: group.get("result") for group in groups for node in group.texts("nodes")}
        answered = {query: by_node for query, by_node in answers.items() if by_node}
        return cls(line.time_ns, answered, stored.child("statuses"), stored.child("errors"))

    def applied(self, node: str) -> int | None:
        """Return how far a node had applied its log; None if its status does not say."""
        status = self.statuses.get(node, {})
        return status.get("applied_index", status.get("commit_index"))


@dataclass(frozen=True, slots=True, eq=False)
class Survey:
    """A step, and the rounds that followed it."""

    step: Step
    time_ns: int
    """When the step was over."""
    facts: JsonObject = field(default_factory=JsonObject)
    """The step's line: the `nodes` that it hit, the old and the new leader, or why it was `skipped`."""
    rounds: list[Round] = field(default_factory=list[Round])

    @property
    def last(self) -> Round:
        """The latest round; an empty one if there is none yet."""
        return self.rounds[-1] if self.rounds else Round(self.time_ns, {})

    @property
    def watched_s(self) -> float:
        """The time from the first round with an answer to the last round."""
        first = next((each for each in self.rounds if each.answers), self.last)
        return (self.last.time_ns - first.time_ns) / 1e9


def query_to_json(query: Invocation) -> dict[str, Any]:
    """Return a query with the fields that it has in a history."""
    return {"f": query.f, "key": thaw(query.key), "value": thaw(query.value)}


def _grouped(by_node: Mapping[str, Any]) -> list[dict[str, Any]]:
    groups: list[dict[str, Any]] = []
    for node, answer in by_node.items():
        same = next((group for group in groups if group["result"] == answer), None)
        if same is None:
            groups.append({"nodes": [node], "result": answer})
        else:
            same["nodes"].append(node)
    return groups


def read_surveys(timeline: Timeline) -> list[Survey]:
    """Return the surveys of a run in their order, also those whose step was skipped."""
    surveys: list[Survey] = []
    answers: Answers = {}
    for line in sorted([*timeline.lines(STEP), *timeline.lines(ANSWERS)], key=lambda line: line.time_ns):
        if line.word == STEP:
            surveys.append(Survey(Step(line.value["step"]), line.time_ns, JsonObject.of(line.value)))
        else:
            surveys[-1].rounds.append(Round.from_line(line, answers))
            answers = surveys[-1].last.answers
    return surveys
