"""The commands and queries of a user's `Spec` class: in the load, in probes and at the end of a run."""

import itertools
import math
import threading
import zlib
from collections.abc import Collection, Iterable, Iterator, Sequence
from random import Random
from typing import Any, ClassVar

from capsize.checker.spec.arguments import Arguments, Supply
from capsize.checker.spec.definition import Definition, Method
from capsize.checker.spec.rehearsal import rehearse
from capsize.checker.spec.timers import WATCH
from capsize.checker.survival.rules import QueryRule
from capsize.cluster.probe_requests import READY_KEY
from capsize.errors import no_such
from capsize.history.columns import History
from capsize.history.operation import Invocation, Outcome, Value, thaw
from capsize.seed import stream
from capsize.workloads.framework.spec_objects import COMMAND_SHARE, MAX_UNKNOWN, ServerObject
from capsize.workloads.framework.workload import LIVE_KEYS, Workload

OLD_SHARE = 0.1
"""The share of requests that query an object which has been replaced."""
REPEAT_SHARE = 0.7
"""The share of commands that repeat one with an unknown outcome, while there is one."""
LASTING_COMMANDS, LASTING_UNKNOWN = 200, 6
"""Among independent objects, even the lasting one is replaced after this many commands or unknown outcomes."""
MAX_STATE_QUERIES, MAX_FINAL_READS = 64, 4
"""The most combinations of arguments for one query about one object."""
SCRIPT_KEYS = 1_000_000
"""The keys of scripts start here."""
SPARE_KEYS = 1 << 30
"""The keys of probes start here."""


class SpecRequests(Workload):
    """Generates the requests of a class. `SpecWorkload` adds its timers and events."""

    definition: ClassVar[Definition]
    answers_refusals = True
    wait_s = 1.5
    """How long a client that has nothing to ask waits for another client's command."""

    def __init__(self, seed: int, threads: int) -> None:
        super().__init__(seed, threads)
        self._rehearsal = rehearse(self.definition)
        methods = self.definition.methods.values()
        self._commands = [method for method in methods if not method.is_query]
        self._unrepeatable = {
            method.name for method in methods if any(each.is_unique() for each in method.arguments.values())
        }
        """A server may take a unique argument for the id of the request, and ignore a second request with it."""
        self._queries = [method for method in methods if method.is_query]
        self._load_queries = [method for method in self._queries if not method.is_local] or self._queries
        self.query_rules = {
            method.name: QueryRule(
                local=method.is_local,
                has_body=method.has_body,
                ignore=method.ignore,
                compare=method.compare,
                ordered=method.is_ordered,
            )
            for method in self._queries
        }
        self._lock = threading.Condition()
        self._numbers = itertools.count(1)
        self._probe_numbers = itertools.count(SPARE_KEYS)
        live = 1 if self.definition.one_state else LIVE_KEYS
        self._live = [ServerObject(key, is_lasting=key == 0) for key in range(live)]
        self._old: list[ServerObject] = []
        self._objects: dict[Value, ServerObject] = {each.key: each for each in self._live}
        self._keys, self._script_keys = itertools.count(live), itertools.count(SCRIPT_KEYS)
        self._troubled: set[int] = set()
        """The nodes whose last request did not succeed."""

    def requests(self, thread: int) -> Iterator[Invocation]:
        rng = stream(self.seed, "workload", self.name, thread)
        while True:
            with self._lock:
                for each in self._live:  # the last request may never have been sent
                    each.open.pop(thread, None)
                op = self._next_request(thread, rng)
            if op is None:
                return
            yield op

    def on_answer(self, thread: int, op: Invocation, outcome: Outcome, result: Any) -> None:
        with self._lock:
            if op.f not in self.definition.methods:
                return
            if thread >= 0 and outcome == "ok":
                self._troubled.discard(self._node_of(thread))
            elif thread >= 0:
                self._troubled.add(self._node_of(thread))
            if (target := self._objects.get(op.key)) is None:
                return
            target.open.pop(thread, None)
            self._lock.notify_all()
            if outcome == "fail":
                return
            target.answers += 1
            if op.f not in self.reads and self.definition.methods[op.f].has_body:
                target.note_command(
                    op,
                    is_unknown=outcome == "info",
                    accumulates=op.f in self._rehearsal.accumulating,
                    may_repeat=outcome == "info" and target.is_lasting and self._may_repeat(op),
                )
            self._note_values(target, op, result)
            self._note_effect(target, op, result)
            if target in self._live and self._is_worn(target):
                self._replace(target)

    def _may_repeat(self, op: Invocation) -> bool:
        """Return whether the argument generators produce the same arguments again when `op` is repeated."""
        return op.f not in self._unrepeatable or thaw(self.recordable_repetition(op).value) == thaw(op.value)

    def _note_values(self, target: ServerObject, op: Invocation, result: Any) -> None:
        """Collect the values for `seen`. In the random load, the ids that are alive come first."""
        method, arguments = self.definition.methods[op.f], dict(thaw(op.value))
        shown: list[Any] = []
        for source, value in self._rehearsal.seen_in(op.f, result, typed=target.seen):
            # The model skips local queries, so it would not know an id that only such a query has shown.
            if not method.is_local or source.partition(".")[0] == op.f:
                target.remember(source, value)
                shown.append(value)
        if not method.is_query:
            target.recent = [*arguments.values(), *shown]
        if target in self._live:  # a script counts on the order in which the values first came
            for value in shown:
                target.reorder(value, is_alive=True)
            for name, value in arguments.items():
                if (op.f, name) in self._rehearsal.ending:
                    target.reorder(value, is_alive=False)

    def _note_effect(self, target: ServerObject, op: Invocation, result: Any) -> None:
        """Take a request that took effect, or may have."""

    def _replace(self, target: ServerObject) -> None:
        """Put a new object in place of a live one."""
        new = ServerObject(next(self._keys), target.is_lasting)
        self._objects[new.key] = self._live[self._live.index(target)] = new
        self._old.append(target)

    def skip_operations(self, names: str) -> None:
        super().skip_operations(names)
        if unknown := self.skipped_operations - {*self.definition.methods, WATCH}:
            raise no_such("operation", min(unknown), self.definition.methods, flag="--skip-operations")

    def final_reads(self, keys: Iterable[Value]) -> list[Invocation]:
        return [
            op
            for key in keys
            for method in self._unless_skipped(self._load_queries)
            for op in self._examples(method, key, MAX_STATE_QUERIES if key == 0 else MAX_FINAL_READS)
        ]

    def without_query(self, keys: Iterable[Value]) -> list[Value]:
        """Return the objects that cannot be queried: each query needs a `seen` value that their answers lacked."""
        return [key for key in keys if not self.final_reads([key])]

    def state_queries(self, keys: Iterable[Value]) -> list[Invocation]:
        keys = [0] if self.definition.one_state else keys
        queries = self._unless_skipped(self._queries)
        return [op for key in keys for each in queries for op in self._examples(each, key, MAX_STATE_QUERIES)]

    def next_command(self, key: Value) -> Invocation | None:
        """Return a further command for an object, after the load; None if there is none."""
        with self._lock:
            rng = stream(self.seed, "further", next(self._probe_numbers))
            return self._generate(self._commands, self._objects[key], rng) if key in self._objects else None

    def new_object(self) -> int:
        """Return the key of an object that has had no command, and that the load does not use."""
        with self._lock:
            new = ServerObject(next(self._keys))
            self._objects[new.key] = new
            return new.key

    def probe_change(self, key: str, number: int) -> Invocation | None:
        if self.definition.one_state:
            return None
        changes = self._first_changes(self._spare(key), number)
        best = max(changes, key=changes.__getitem__)
        op = self.recordable_repetition(best)
        if all(changes[best]) or key != READY_KEY:  # any other key stands for its Raft group
            return op
        # An object may refuse this command the second time, as a lock does.
        return Invocation(op.f, self._spare(f"{key}-{next(self._probe_numbers)}"), op.value)

    def recorded_change(self) -> Invocation | None:
        """Return always the same command, if possible an idempotent one: many unknown outcomes then count as one."""
        if not self.definition.one_state:
            return None
        changes = self._first_changes(0, 0)
        op = min(changes, key=lambda op: (op.f in self._unrepeatable, changes[op][1], not changes[op][0]))
        return self.recordable_repetition(op)

    def recordable_repetition(self, op: Invocation) -> Invocation:
        """Return a copy of `op` with new values for the arguments that may have to be unique; the others stay."""
        if op.f not in self.definition.methods:
            return op
        if op.f not in self._unrepeatable:  # an operation of the history has pairs, but clients get a mapping
            return _invocation(self.definition.methods[op.f], op.key, Arguments(thaw(op.value) or {}))
        generators, arguments = self.definition.methods[op.f].arguments, Arguments(thaw(op.value))
        with self._lock:
            seen = self._objects[op.key].seen if op.key in self._objects else {}
            supply = Supply(stream(self.seed, "again", next(self._probe_numbers)), self._numbers, seen)
            for name in arguments:
                if generators[name].is_unique():
                    arguments[name] = generators[name].generate_like(supply, arguments[name])
        return _invocation(self.definition.methods[op.f], op.key, arguments)

    def probe_query(self, key: Value) -> Invocation | None:
        key = 0 if self.definition.one_state else self._spare(key)
        return next(
            (op for method in self._unless_skipped(self._load_queries) for op in self._examples(method, key, 1)), None
        )

    def explain_unsent(self, history: History) -> dict[str, str]:
        """Return why operations of the load are not in `history`, by their names."""
        reasons: dict[str, str] = {}
        for method in (*self._commands, *self._load_queries):
            if method.name not in history.words and method.name not in self.skipped_operations:
                sources = [source for each in method.arguments.values() for source in each.sources()]
                hint = f'; check that an answer has a value for seen("{sources[0]}")' if sources else ""
                reasons[method.name] = f"no such request was sent{hint}"
        return reasons

    def renamed(self, op: Invocation, key: Value, earlier: Sequence[tuple[str, Any, Any]]) -> Invocation | None:
        """Return `op` for another object, whose ids differ; None if it needs an answer that is not in `earlier`.

        `earlier` has the operations so far, each with its result in the old object and in the new one.
        """
        new_values: dict[tuple[str, Any], Any] = {}
        for f, *results in earlier:
            old, new = (self._rehearsal.seen_in(f, thaw(result)) for result in results)
            for seen, (_, value) in zip(old, new, strict=False):
                new_values.setdefault(seen, value)
        arguments: Any = Arguments(thaw(op.value))
        for name, value in arguments.items():
            generator = self.definition.methods[op.f].arguments[name]
            fitting = [
                new for (source, old), new in new_values.items() if source in generator.sources() and old == value
            ]
            if fitting:
                arguments[name] = fitting[0]
            elif not generator.is_ready(Supply(Random(0), self._numbers, {})):
                return None
        return Invocation(op.f, key, arguments)

    def _next_request(self, thread: int, rng: Random) -> Invocation | None:
        if (
            self._old
            and rng.random() < OLD_SHARE
            and (op := self._generate(self._load_queries, rng.choice(self._old), rng))
        ):
            return op
        target = rng.choice(self._live)
        share = 0.0 if self.only_reads(thread) else COMMAND_SHARE
        if share and self.definition.has_model and self.threads > 1:
            share = target.command_share(is_troubled=self._node_of(thread) in self._troubled)
        op = None
        if rng.random() < share:
            if target.to_repeat and rng.random() < REPEAT_SHARE:
                op = rng.choice(target.to_repeat)
            else:
                op = self._generate(self._commands, target, rng, target.accumulating_weight())
        op = op or self._generate(self._load_queries, target, rng) or self._without_query(target, rng)
        if op is not None and op.f not in self.reads:
            target.open[thread] = op.f in self._rehearsal.accumulating
        return op

    def _without_query(self, target: ServerObject, rng: Random) -> Invocation | None:
        """Return a request while no query about `target` is possible, as when all need an id, and there is none yet.

        If all clients sent commands now, the checker would have to try these in every order.
        """
        if target.open and self.definition.has_model:
            for other in (*self._live, *self._old[-1:]):
                if op := self._generate(self._load_queries, other, rng):
                    return op
            self._lock.wait_for(lambda: not target.open, self.wait_s)
        return self._generate(self._load_queries, target, rng) or self._generate(self._commands, target, rng)

    def _generate(
        self,
        methods: Sequence[Method],
        target: ServerObject,
        rng: Random,
        accumulating_weight: float = 1.0,
        like: Sequence[Any] = (),
    ) -> Invocation | None:
        """Return a request for one of `methods`, if possible with values of `like`; None if none can be sent now."""
        supply = Supply(rng, self._numbers, target.seen)
        left_out = self._left_out(target)
        ready = [each for each in methods if each.name not in left_out and each.is_ready(supply)]
        accumulating = self._rehearsal.accumulating
        weights = [each.weight * (accumulating_weight if each.name in accumulating else 1) for each in ready]
        if not any(weights):
            return None
        (method,) = rng.choices(ready, weights)
        arguments = method.generate(supply)
        if not like and method.is_query and arguments and target.doubtful and not target.open:
            like = list(target.doubtful.popleft().values())
        for name in arguments if like else ():
            same = [value for value in method.arguments[name].examples(supply) if value in like]
            arguments[name] = rng.choice(same or [arguments[name]])
        return _invocation(method, target.key, arguments)

    def _left_out(self, target: ServerObject) -> Collection[str]:
        """Return the operations that an object must not get now."""
        return self.skipped_operations

    def _is_worn(self, target: ServerObject) -> bool:
        if not target.is_lasting:
            is_kept = self.kept_keys is not None and target.key in self.kept_keys.keys
            return target.unknown >= MAX_UNKNOWN or (target.answers >= self.ops_per_key and not is_kept)
        if self.definition.one_state or not self.definition.has_model:
            return False
        return target.commands >= LASTING_COMMANDS or target.unknown >= LASTING_UNKNOWN

    def _node_of(self, thread: int) -> int:
        return thread % max(1, self.threads // self.clients_per_node)

    def _examples(self, method: Method, key: Value, most: int) -> list[Invocation]:
        """Return a query with each combination of its arguments, or with a repeatable sample of `most` of them."""
        rng = stream(self.seed, "examples", method.name, str(key))
        supply = Supply(rng, itertools.count(1), self._objects[key].seen if key in self._objects else {})
        choices = [
            [*([None] if name in method.optional else []), *((name, value) for value in generator.examples(supply))]
            for name, generator in method.arguments.items()
        ]
        combinations: Iterable[Sequence[tuple[str, Any] | None]] = itertools.product(*choices)
        if math.prod(map(len, choices)) > most:
            combinations = ([rng.choice(each) for each in choices] for _ in range(4 * most))
        requests = (_invocation(method, key, Arguments(filter(None, each))) for each in combinations)
        return list(dict.fromkeys(requests))[:most]

    def _first_changes(self, key: Value, number: int) -> dict[Invocation, tuple[bool, bool]]:
        """Return a request for each command that needs no earlier answer, with its `Rehearsal.effects`."""
        supply = Supply(stream(self.seed, "probe", number), self._probe_numbers, {})
        possible = self._unless_skipped([method for method in self._commands if method.is_ready(supply)])
        ready = {method: method.generate(supply) for method in possible}
        with self._lock:
            return {_invocation(each, key, ready[each]): self._rehearsal.effects(each, ready[each]) for each in ready}

    def _unless_skipped(self, methods: Sequence[Method]) -> Sequence[Method]:
        """Return those that the user has not left out; all if there is no other, because probes and checks need one."""
        return [method for method in methods if method.name not in self.skipped_operations] or methods

    @staticmethod
    def _spare(key: Value) -> Value:
        """Return the number for a probe's key, because clients of a class expect numbers."""
        return SPARE_KEYS + zlib.crc32(key.encode()) % SPARE_KEYS if isinstance(key, str) else key


def _invocation(method: Method, key: Value, arguments: Any) -> Invocation:
    return Invocation(method.name, key, arguments)
