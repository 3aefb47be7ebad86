"""What a run records about its idle cluster, and how these lines are read (docs/reference/history-format.md).

After each step, capsize asks every node all queries, in several rounds. A step with its rounds is a stage.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Any

from capsize.checker.survival.rules import QueryRule
from capsize.history.cluster.timeline import Line, Timeline
from capsize.history.json_object import JsonObject
from capsize.history.operation import Invocation, Value, freeze, thaw

WITHOUT_STEPS = "without_steps"
"""A fact of the stage `load`: another test of the run takes the steps. This one may have left no state to compare."""
SETTINGS, STEP, ANSWERS = "state-check", "state-step", "state-answers"
"""The `f` of the lines."""

Answers = Mapping[Invocation, Mapping[str, Any]]
"""For each query, the JSON answer or the `Refusal` of each node that gave one."""


class SurvivalStep(StrEnum):
    """What happened just before a stage."""

    START = "start"
    LOAD = "load"
    COMMANDS = "commands"
    """capsize sent further commands: to give empty objects some state, or to try the state after the restarts."""
    LEADER_CHANGE = "leader-change"
    RESTART = "restart"
    SNAPSHOT = "snapshot"
    SNAPSHOT_RESTART = "snapshot-restart"
    UPGRADE = "upgrade"
    CONTROL = "control"
    """capsize built clones of the objects that a step had changed, and then did nothing."""


STEP_NAMES = {
    SurvivalStep.LOAD: "the load",
    SurvivalStep.LEADER_CHANGE: "a change of leader",
    SurvivalStep.RESTART: "a restart",
    SurvivalStep.SNAPSHOT: "a snapshot",
    SurvivalStep.SNAPSHOT_RESTART: "a restart from a snapshot",
    SurvivalStep.UPGRADE: "the upgrade",
    SurvivalStep.COMMANDS: "further commands",
}
RESTARTS = (SurvivalStep.RESTART, SurvivalStep.SNAPSHOT_RESTART, SurvivalStep.UPGRADE)
WITH_COMMANDS = (SurvivalStep.LOAD, SurvivalStep.COMMANDS)
"""The steps after which the answers may differ from those before."""


@dataclass(frozen=True, slots=True)
class Refusal:
    """A node definitely refused a query, for another reason than that it does not lead. All refusals are equal."""

    error: str = field(compare=False)


@dataclass(frozen=True, slots=True)
class Settings:
    """What the comparison must know about the queries and the cluster."""

    settle_s: float
    """How long a difference must last if no node can be behind."""
    catch_up_s: float
    """How long it must last otherwise."""
    rules: Mapping[str, QueryRule] = field(default_factory=dict[str, QueryRule])
    unused: Value = None
    """The key of an object that never gets a command; None if the server has one state."""
    uncertain: Sequence[Any] = ()
    """The keys that had a command with an unknown outcome."""
    upgraded: Sequence[str] | None = None
    """The nodes that were upgraded during the load; None without `--then`."""
    changed_before: Mapping[str, Mapping[str, float]] = field(default_factory=dict[str, Mapping[str, float]])
    """For each step, the fields that changed at it on the test's first cluster, if this is the second."""

    def rule(self, query: Invocation) -> QueryRule:
        """Return the rule for a query."""
        return self.rules.get(query.f, QueryRule())

    def with_rules(self, given: Mapping[str, QueryRule]) -> Settings:
        """Return the settings for another version of the class.

        A new body judges nothing, because the run has not recorded the settled answers of its query as operations.
        """
        rules = dict(self.rules)
        for f, rule in given.items():
            rules[f] = replace(rule, has_body=rule.has_body and rules.get(f, QueryRule()).has_body)
        return replace(self, rules=rules)

    @classmethod
    def from_json(cls, stored: JsonObject) -> Settings:
        """Return the settings that `dataclasses.asdict` wrote."""
        rules = {f: stored.child("rules").child(f) for f in stored.child("rules")}
        return stored.read(
            cls,
            rules={f: rule.read(QueryRule, ordered=rule.get("ordered")) for f, rule in rules.items()},
            unused=stored.get("unused"),
            uncertain=stored.array("uncertain"),
            upgraded=None if stored.get("upgraded") is None else stored.texts("upgraded"),
            changed_before=stored.child("changed_before"),
        )


@dataclass(frozen=True, slots=True, eq=False)
class Round:
    """The answers of all nodes at about one time."""

    time_ns: int
    answers: Answers
    statuses: Mapping[str, Mapping[str, Any]] = field(default_factory=dict[str, Mapping[str, Any]])
    """For each node, the leader, the term and the indexes that its status gave just before."""
    errors: Mapping[str, str] = field(default_factory=dict[str, str])
    """For each node that did not answer every query, its last error."""
    unexplained: Mapping[Invocation, Sequence[str]] = field(default_factory=dict[Invocation, Sequence[str]])
    """The nodes for whose answers the model found no order. They may only be behind."""
    undecided: Sequence[Value] = ()
    """The keys whose history is too hard for the model, so that it cannot judge their answers."""
    leader: str | None = None
    """The node that led both before and after the round."""

    def to_json(self, previous: Answers) -> dict[str, Any]:
        """Return the value of the line. It has only the queries whose answers differ from the `previous` ones."""
        changed = [
            {**query_to_json(query), "answers": _grouped(self.answers.get(query, {}))}
            for query in {**previous, **self.answers}
            if repr(self.answers.get(query)) != repr(previous.get(query))
        ]
        return {
            "queries": changed,
            "statuses": dict(self.statuses),
            "errors": dict(self.errors),
            "unexplained": [{**query_to_json(query), "nodes": nodes} for query, nodes in self.unexplained.items()],
            "undecided": thaw(list(self.undecided)),
            "leader": self.leader,
        }

    @classmethod
    def from_line(cls, line: Line, previous: Answers) -> Round:
        """Return the round that `to_json` wrote."""
        stored, answers = JsonObject.of(line.value), dict(previous)
        for entry in stored.children("queries"):
            answers[_query_in(entry)] = {
                node: Refusal(group.text("refused")) if "refused" in group else group.get("result")
                for group in entry.children("answers")
                for node in group.texts("nodes")
            }
        statuses = stored.child("statuses")
        return cls(
            line.time_ns,
            {query: by_node for query, by_node in answers.items() if by_node},
            statuses,
            stored.child("errors"),
            {_query_in(entry): entry.texts("nodes") for entry in stored.children("unexplained")},
            [freeze(key) for key in stored.array("undecided")],
            stored.get("leader"),
        )

    def applied(self, node: str) -> int | None:
        """Return how far a node had applied its log; None if its status does not say."""
        status = self.statuses.get(node, {})
        index: int | None = status.get("applied_index", status.get("commit_index"))
        return index

    def committed(self, node: str) -> int | None:
        """Return how far a node knew its log to be committed; None if its status does not say."""
        index: int | None = self.statuses.get(node, {}).get("commit_index")
        return index

    def status_entries_with(self, value: Any) -> set[str]:
        """Return the names under which some node's status has this value."""
        return {name for status in self.statuses.values() for name, entry in status.items() if str(entry) == str(value)}

    def answer(self, query: Invocation, node: str) -> Any:
        """Return the answer of a node, or else that of another node; None if no node answered."""
        by_node = self.answers.get(query)
        return by_node[node if node in by_node else min(by_node)] if by_node else None


@dataclass(frozen=True, slots=True, eq=False)
class Stage:
    """A step, and the rounds that followed it."""

    step: SurvivalStep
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
        return self.since_s(next((each for each in self.rounds if each.answers), self.last))

    @property
    def is_experiment(self) -> bool:
        """Whether it only searches for the cause of an earlier change."""
        return self.step is SurvivalStep.CONTROL or "repeat" in self.facts

    def since_s(self, earlier: Round) -> float:
        """Return the time from a round to the last one."""
        return (self.last.time_ns - earlier.time_ns) / 1e9


def frozen(query: Invocation) -> Invocation:
    """Return a query as it is read from a history."""
    return Invocation(query.f, freeze(query.key), freeze(query.value))


def query_to_json(query: Invocation) -> dict[str, Any]:
    """Return a query with the fields that it has in a history."""
    return {"f": query.f, "key": thaw(query.key), "value": thaw(query.value)}


def _query_in(entry: JsonObject) -> Invocation:
    return frozen(Invocation(entry.text("f"), entry.get("key"), entry.get("value")))


def _grouped(by_node: Mapping[str, Any]) -> list[dict[str, Any]]:
    groups: dict[str, dict[str, Any]] = {}
    for node, answer in by_node.items():
        content = {"refused": answer.error} if isinstance(answer, Refusal) else {"result": answer}
        groups.setdefault(repr(answer), {"nodes": [], **content})["nodes"].append(node)
    return list(groups.values())


def read_stages(timeline: Timeline) -> list[Stage]:
    """Return the stages of a run in their order, also those whose step was skipped."""
    stages: list[Stage] = []
    answers: Answers = {}
    for line in sorted([*timeline.lines(STEP), *timeline.lines(ANSWERS)], key=lambda line: line.time_ns):
        if line.word == STEP:
            stages.append(Stage(SurvivalStep(line.value["step"]), line.time_ns, JsonObject.of(line.value)))
        else:
            stages[-1].rounds.append(Round.from_line(line, answers))
            answers = stages[-1].last.answers
    return stages
