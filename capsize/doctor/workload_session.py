"""A session that examines a cluster with the operations of a workload, in place of `read` and `write`.

A write is any command here. To see whether a node has one, the doctor notes how it changed the answers to the queries.
"""

import functools
import itertools
import zlib
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any, NamedTuple

from capsize.checker.spec.answers import without_ignored
from capsize.checker.spec.rehearsal import rehearse
from capsize.checker.survival.control import TICK_S
from capsize.checker.survival.differences import differences
from capsize.checker.survival.rules import QueryRule
from capsize.cluster.backends.backend import Backend
from capsize.cluster.node import Node
from capsize.cluster.system import System
from capsize.doctor.session import DoctorSession, Settings
from capsize.errors import AdapterError, Declined, DefiniteError
from capsize.history.operation import Invocation, Value, freeze, thaw
from capsize.workloads import Workload
from capsize.workloads.framework.spec_workload import SpecWorkload

SAMPLE = 1000
"""This many requests of a workload show its keys and its kinds of commands."""
FIRST_KEY = 1_000_000
MAX_QUERIES = 8
COMMANDS = (1, 3, 10, 30)
"""How many further commands are sent, each time that no query shows a change."""
LAG_S = 5.0
"""How long a node that answers from its own state may take to show a command."""

Answers = Mapping[Invocation, Any]


class Effect(NamedTuple):
    """A visible result of commands: the `answer` to `query` afterwards.

    `paths` are the parts of the answer that changed, and that also differ from the answer of an empty cluster.
    """

    query: Invocation
    answer: Any
    paths: frozenset[str] | None
    """None if the query is about a new id. Then the whole answer counts, except for the `ticking` paths."""
    ticking: frozenset[str] = frozenset()

    def shows_in(self, answer: Any) -> bool:
        """Return whether another answer still has one of the new values."""
        differing = {difference.text for difference in differences(self.answer, answer) if not difference.is_order}
        if self.paths is None:
            return differing <= self.ticking
        return any(not any(path.startswith(other) for other in differing) for path in self.paths)


class WorkloadSession(DoctorSession):
    """`make_workload` returns a new workload for one client. Each key of the doctor stands for an object of its own."""

    def __init__(self, settings: Settings, backend: Backend, make_workload: Callable[[], Workload]) -> None:
        self._workload, self._make_workload = make_workload(), make_workload
        super().__init__(settings, backend)
        self.effects: dict[str, list[Effect]] = {}
        """What `store` did, by key."""
        self._sample = list(itertools.islice(self.new_workload().requests(0), SAMPLE))
        keys = {op.key for op in self._sample}
        self.has_objects = len(keys) > 1 and all(isinstance(key, int | str) for key in keys)
        """Whether a new key names a new, empty object."""
        self._requests = self._workload.requests(0)
        self._empty: Answers = {}

    def new_workload(self) -> Workload:
        """Return a workload that has not sent anything yet."""
        workload = self._make_workload()
        workload.lacks, workload.isolation = self._workload.lacks, self._workload.isolation
        return workload

    def _fit(self, system: System) -> Workload:
        self._workload.fit(system)
        return self.new_workload()

    def open(self) -> None:
        super().open()
        if not self.has_objects and not self._empty:
            self._empty = self._answers(self.serving_nodes[0], self.key())

    @property
    def is_map(self) -> bool:
        return False

    def query_until_served(self) -> None:
        """Wait until a query is answered. Unlike a command, it leaves the cluster empty."""
        for query in self._queries(self.key())[:1]:
            self._answer(self.serving_nodes[0], query)

    def cannot(self, operation: str) -> bool:
        return False

    def object_key(self, key: str) -> Value:
        """Return the workload's key that stands for a key of the doctor. It has the type of the workload's keys."""
        example = self._sample[0].key
        if not self.has_objects:
            return example
        return key if isinstance(example, str) else FIRST_KEY + zlib.crc32(key.encode()) % 10**9

    def writing(self, key: str | None = None, value: Value = None) -> Invocation:
        return self._next_command(key or self.key(), self._surest_command)

    def reading(self, key: str) -> Invocation:
        return next(iter(self._queries(key)), None) or self._create(key).query

    def store(self, key: str, value: Value, *, among: Iterable[Node] | None = None) -> None:
        """Send commands until a query shows them. Raises Declined if none does."""
        if not self._queries(key):
            self.effects[key] = [self._create(key, among)]
            return
        node = self.write(self.key(), value, among=among)
        before = self._answers(node, key)
        for number in COMMANDS:
            for _ in range(number - 1):
                self._is_accepted(node, self._next_command(key, None))
            node = self.write(key, value, among=among)
            self.effects[key] = list(self._find_effects(node, key, before))
            if self.effects[key]:
                return
        raise Declined("no query of the workload shows what its commands did")

    def holds(self, key: str, value: Value) -> dict[str, bool]:
        effects = self.effects[key]
        lag_s = LAG_S if any(self._rule(effect.query).local for effect in effects) else 0.0

        def has_effects(node: Node) -> bool:
            return any(effect.shows_in(self._answer(node, effect.query)) for effect in effects)

        return {node.name: bool(self.until(functools.partial(has_effects, node), lag_s)) for node in self.serving_nodes}

    def has_itself(self, node: Node, key: str, value: Value) -> bool:
        return any(each.shows_in(thaw(freeze(self.ask(node, each.query).result))) for each in self.effects[key])

    def has_one_object(self, node: Node) -> bool:
        """Return whether each command through `node` changes another object just like the one that it names."""
        key, other = self.key(), self.object_key(self.key())
        queries = self._queries(key)

        def answers(name: Value) -> list[Any]:
            return [self._answer(node, replace(query, key=name)) for query in queries]

        empty, has_changed = answers(other), False
        for _ in range(COMMANDS[-1]):
            if not self._is_accepted(node, self._next_command(key, None)):
                return False
            own = answers(self.object_key(key))
            if answers(other) != own:
                return False
            has_changed = has_changed or own != empty
        return has_changed

    def _create(self, key: str, among: Iterable[Node] | None = None) -> Effect:
        """For a workload whose queries all need an id: send commands until one gives an id, and query that."""
        node, workload, first_key = self.write(key, None, among=among), self.new_workload(), self._sample[0].key
        for _ in range(sum(COMMANDS)):
            command = self._next_command(key, None)
            workload.on_answer(0, replace(command, key=first_key), "ok", thaw(self.ask(node, command).result))
            for example in workload.state_queries([first_key]):
                query = replace(example, key=command.key)
                first = self._answer(node, query)
                self.sleep(TICK_S)
                answer = self._answer(node, query)
                return Effect(query, answer, None, frozenset(each.text for each in differences(first, answer)))
        raise Declined("no command of the workload gave the ids that its queries need")

    def _find_effects(self, node: Node, key: str, before: Answers) -> Iterator[Effect]:
        """Yield what differs from `before`, except for the order of lists and for fields that change by themselves."""
        if any(self._rule(query).local for query in before):
            self.sleep(TICK_S)
        first = self._answers(node, key)
        self.sleep(TICK_S)
        after = self._answers(node, key)
        ticking = {(query.f, each.field) for query in after for each in differences(first[query], after[query])}
        for query, answer in after.items():
            changes = differences(before[query], answer)
            paths = {each.text for each in changes if not each.is_order and (query.f, each.field) not in ticking}
            empty = self._empty.get(query, before[query])
            if paths := {path for path in paths if not Effect(query, answer, frozenset({path})).shows_in(empty)}:
                yield Effect(query, answer, frozenset(paths))

    @functools.cached_property
    def _surest_command(self) -> str:
        """The kind of command that is accepted again and again, and changes the answers most often.

        A command that changes nothing may never reach the log, so it would say nothing about leaders and links.
        """
        key, scores = self.key(), Counter[str]()
        node = self.send_anywhere(lambda: self._next_command(key, None))
        for kind in dict.fromkeys(op.f for op in self._sample if op.f not in self._workload.reads):
            key = self.key()
            answers = self._answers(node, key)
            for _ in range(3):
                if self._is_accepted(node, self._next_command(key, kind)):
                    before, answers = answers, self._answers(node, key)
                    scores[kind] += 1 + sum(len(differences(before[op], answers[op])) for op in before)
        if not scores:
            raise AdapterError(f"{node.name} accepted a command of the workload, but then no further one")
        return scores.most_common(1)[0][0]

    def _is_accepted(self, node: Node, command: Invocation) -> bool:
        return self.send_once(node, command).reply is not None

    def _next_command(self, key: str, kind: str | None) -> Invocation:
        for op in itertools.chain(itertools.islice(self._requests, SAMPLE), self._sample):
            if op.f not in self._workload.reads and kind in (None, op.f):
                return replace(op, key=self.object_key(key)) if self.has_objects else op
        raise Declined("the workload has no command that works without an earlier answer")

    def _rule(self, query: Invocation) -> QueryRule:
        return self._workload.query_rules.get(query.f, QueryRule())

    def _ignored(self, query: Invocation) -> list[str]:
        """Return the fields that show no command: the ignored ones, and those for which the class answers `ANY`."""
        workload = self._workload
        free = rehearse(workload.definition).free_fields(query.f) if isinstance(workload, SpecWorkload) else []
        return [*self._rule(query).ignore, *free]

    def _queries(self, key: str) -> list[Invocation]:
        """Return some queries that need no earlier answer; local ones only if there are no others."""
        name = self.object_key(key)
        queries = self._workload.state_queries([name]) or list(filter(None, [self._workload.probe_query(name)]))
        queries = [query for query in queries if not self._rule(query).local] or queries
        return sorted(queries, key=lambda query: bool(query.value))[:MAX_QUERIES]

    def _answers(self, node: Node, key: str) -> Answers:
        return {query: self._answer(node, query) for query in self._queries(key)}

    def _answer(self, node: Node, query: Invocation) -> Any:
        """Return the JSON answer. Some workloads expect a refusal for an object that does not exist: that is None."""
        if self._workload.answers_refusals:
            return without_ignored(thaw(freeze(self.query(node, query))), self._ignored(query))
        try:
            return thaw(freeze(self.query(node, query, within_s=self.adapter.election_s)))
        except AdapterError as error:
            if isinstance(error.__cause__, DefiniteError):
                return None
            raise
