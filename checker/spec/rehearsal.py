"""Run a `Spec` by itself on random requests, before there is a server.

This finds most errors of the class in a moment. It also shows what the load needs and the class does not declare: where
its answers have ids, and which commands make its state grow. It may miss some of that, so no verdict rests on it.
"""

import itertools
from collections import defaultdict
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any

from capsize.checker.models.model import SpecError
from capsize.checker.spec.answers import ANY, EACH, Including
from capsize.checker.spec.arguments import Supply
from capsize.checker.spec.call import Request
from capsize.checker.spec.definition import Definition, Method, error_in
from capsize.checker.spec.ids import Id, IdTable, IdValue, TextWithIds, UnknownId, can_be_id, map_leaves
from capsize.checker.spec.machine import Branch, Machine, State
from capsize.checker.spec.paths import Path, paths_in, values_at
from capsize.checker.spec.shared import CLASS_ATTRIBUTE, SharedState
from capsize.checker.spec.source import names_kind
from capsize.checker.spec.state import restore
from capsize.checker.spec.text import json_text
from capsize.checker.spec.time_steps import TimeUse, time_steps, uses_time
from capsize.checker.spec.timers import FINISH_STEP, RUN_TIMER, timers_of
from capsize.class_loader.scope import once_per_call
from capsize.seed import stream

WALKS, STEPS = 6, 100
REPEATS, GROWTHS = 24, 7
"""A command accumulates if the state grows this often while the command is repeated."""
LOST_SHARE, TIMER_SHARE = 0.1, 0.2
FIRST_NUMBER = 900_000_000
"""Ids that are numbers start here, so that they differ from the other numbers in an answer."""


@dataclass(frozen=True)
class _MadeUpId(Id):
    """The value that the rehearsal gives an id."""

    kind: str
    value: IdValue


class Rehearsal:
    """What random requests have shown about a class.

    `accumulating` are the commands that make the state grow again and again, such as `submit`.
    """

    def __init__(self, definition: Definition, *, has_text_ids: bool) -> None:
        self.accumulating: set[str] = set()
        self.ending: set[tuple[str, str]] = set()
        """The commands that end the life of an id, such as `finish`, each with the argument that names it."""
        self._chosen_ids: defaultdict[str, set[Any]] = defaultdict(set)
        self.time = TimeUse()
        self._time_steps = time_steps(definition)
        self.has_text_ids = has_text_ids
        self.shared = SharedState(definition.cls)
        self._definition = definition
        self._machine = Machine(definition, self.shared, IdTable(lambda _: has_text_ids))
        self._planned: dict[UnknownId, IdValue] = {}
        """The values that unknown ids will turn out to have."""
        self._created: set[str] = set()
        """The kinds of all ids, also of those that no answer has shown."""
        self._ids: dict[str, _MadeUpId] = {}
        """By the text of their values."""
        self._rng, self._numbers = stream(0, "rehearsal"), itertools.count(1)
        self._modelled = [method for method in definition.methods.values() if method.has_body]
        self._sources = {
            source: method
            for method in definition.methods.values()
            for generator in method.arguments.values()
            for source in generator.sources()
        }
        self._id_paths: defaultdict[str, set[tuple[str, Path]]] = defaultdict(set)
        """By kind of id, the operations and paths that show it."""
        self._values: defaultdict[str, set[Any]] = defaultdict(set)
        """By source, all values that were found there."""
        self._kinds: dict[str, set[str]] = {}
        """By source, the kinds of ids among them."""
        self._is_free: dict[tuple[str, Path], bool] = {}
        self.answers: list[tuple[str, Any]] = []
        """The pairs of operation and answer, in their order."""

        with self.shared.watched():
            self._start = self._machine.start()
            for _ in range(WALKS):
                self._walk()
        self._check_sources()
        self._places = {source: self._places_of(source) for source in self._sources}
        self._refusals = {source: self._refusals_of(source) for source in self._sources}

    def id_kinds(self, method: Method) -> dict[str, list[str]]:
        """Return the kinds of ids that each argument may be. A source without a body may give any kind."""
        kinds: defaultdict[str, set[str]] = defaultdict(set)
        for name, generator in method.arguments.items():
            for source in generator.sources():
                kinds[name].update(self._kinds.get(source, self._id_paths))
        return {name: sorted(each) for name, each in kinds.items()}

    @property
    def kinds(self) -> set[str]:
        """The kinds of ids that answers have shown."""
        return set(self._id_paths)

    @property
    def allows_further_fields(self) -> bool:
        """Whether some query has answered with `including`."""
        methods = self._definition.methods
        return any(_has_including(answer) for f, answer in self.answers if f in methods and methods[f].is_query)

    def ids_in(self, f: str, result: Any) -> Iterator[tuple[str, Any]]:
        """Yield what the server's answer to an `f` has where the class had ids, each after its kind. Keys are texts."""
        refusals = {value for _, value in self._definition.methods[f].constants}
        for kind, places in self._id_paths.items():
            for path in (path for name, path in places if name == f and None not in path):
                yield from ((kind, value) for value in values_at(result, path) if value not in refusals)

    def seen_in(self, f: str, result: Any, *, typed: Collection[str] | None = None) -> Iterator[tuple[str, Any]]:
        """Yield the values for `seen` in the server's answer to an `f`, each after its source.

        The key "7" of a JSON object may be a text or a number. If other answers can tell which, such a key counts only
        for the sources in `typed`.
        """
        for source, places in self._places.items():
            awaits_type = typed is not None and source not in typed and any(None not in path for _, path in places)
            for path in (path for name, path in places if name == f):
                for value in values_at(result, path):
                    is_ambiguous = awaits_type and None in path and str(value).removeprefix("-").isdecimal()
                    if value not in self._refusals[source] and not is_ambiguous:
                        yield source, value

    def free_fields(self, f: str) -> list[str]:
        """Return the paths from the top, such as ".jobs.*.age", at which the answers to an `f` always had `ANY`."""
        paths = [path for (name, path), is_free in self._is_free.items() if name == f and is_free and path]
        return sorted("".join(f".{step if step and not step.isdecimal() else EACH}" for step in path) for path in paths)

    def effects(self, method: Method, arguments: Any) -> tuple[bool, bool]:
        """Return whether a command changes a new object, and whether it changes it again when it is repeated."""
        request = Request(method, arguments, {})
        once = self._unanswered(self._start, request)
        return once != self._start, self._unanswered(once, request) != once

    def _walk(self) -> None:
        seen: dict[str, list[Any]] = {}
        state, supply = self._start, Supply(self._rng, self._numbers, seen)
        weights = {method: self._rng.choice((1, 4)) for method in self._modelled}
        for step in range(STEPS):
            ready = [method for method in self._modelled if method.is_ready(supply)]
            if not ready:
                return
            if step == STEPS // 5:
                self.accumulating.update(each.name for each in ready if self._accumulates(each, state, supply))
            (method,) = self._rng.choices(ready, [weights[each] for each in ready])
            request = Request(method, method.generate(supply), {})
            state = self._finished(self._step(state, request, seen), state, request)
            if uses_time(state) and self._rng.random() < TIMER_SHARE:
                position = self._rng.randrange(len(timers_of(restore(self._definition.cls, state.snapshot))))
                request = Request(self._time_steps[RUN_TIMER], {"position": position}, {})
                state = self._finished(self._step(state, request, seen), state, request)

    def _finished(self, state: State, before: State, request: Request) -> State:
        """Note what a request did with timers and events, and return the state without its traces."""
        if not uses_time(state) and not uses_time(before):
            return state
        self.time.note(request, *(restore(self._definition.cls, each.snapshot) for each in (before, state)))
        return self._machine.successors(state, Request(self._time_steps[FINISH_STEP], {"count": 0}, {}), ANY)[0]

    def _unanswered(self, state: State, request: Request) -> State:
        return self._finished(self._machine.successors(state, request, ANY)[0], state, request)

    def _step(self, state: State, request: Request, seen: dict[str, list[Any]]) -> State:
        """Return the next state. Unless the answer is lost, learn from it."""
        branches = self._run_twice(state, request)
        self._rng.shuffle(branches)
        for branch in branches:
            self._plan_ids(branch)
            ledger = branch.call.ledger
            if ledger.with_values({each.id: self._planned[each.id] for each in ledger.ranges}) is not None:
                shown: dict[UnknownId, IdValue] = {}
                answer = map_leaves(partial(self._with_id, shown), branch.answer)
                is_lost = self._rng.random() < LOST_SHARE
                self._note_id_paths(request.method.name, answer)
                if not is_lost:
                    self._learn(request.method.name, answer, seen)
                move = self._machine.move(state, branch, {} if is_lost else shown)
                after = state if move is None else move[1]
                self._note_ids(request, branch.answer, state, after)
                return after
        return state

    def _run_twice(self, state: State, request: Request) -> list[Branch]:
        runs: list[list[Branch]] = []
        for _ in range(2):
            runs.append(list(self._machine.branches(state, request)))
            self._refuse_changed_class()
        first, second = (sorted(json_text(branch.answer) for branch in run) for run in runs)
        if first != second:
            advice = "create all state in __init__, and use new_id, choose or ANY instead of clocks and random numbers"
            raise error_in(request.method.function, f"{request} gave two answers in the same state; {advice}")
        return runs[0]

    def _refuse_changed_class(self) -> None:
        for name in self.shared.reset():
            if name.startswith(CLASS_ATTRIBUTE):
                raise SpecError(f"{self._definition.cls.__name__} changes {name}; create it in __init__")

    def _plan_ids(self, branch: Branch) -> None:
        unplanned = sorted(branch.call.ledger.unknown - self._planned.keys(), key=lambda each: each.number)
        for unknown in dict.fromkeys(
            [*(each for each in unplanned if each not in branch.call.new_ids), *branch.call.new_ids]
        ):
            number = next(self._numbers)
            self._created.add(unknown.kind)
            value = self._planned[unknown] = f"{unknown.kind}-{number}" if unknown.is_text else FIRST_NUMBER + number
            self._ids[str(value)] = _MadeUpId(unknown.kind, value)

    def _with_id(self, shown: dict[UnknownId, IdValue], answer: Any) -> Any:
        """Return a single value, or its `_MadeUpId` if it is an id. `shown` gets the ids that were unknown."""
        if isinstance(answer, UnknownId):
            answer = shown.setdefault(answer, self._planned[answer])
        elif isinstance(answer, TextWithIds):
            shown.update((part, self._planned[part]) for part in answer.parts if isinstance(part, UnknownId))
            answer = "".join(part if isinstance(part, str) else str(shown[part]) for part in answer.parts)
        return self._ids.get(str(answer), answer) if can_be_id(answer) else answer

    def _note_id_paths(self, f: str, answer: Any) -> None:
        """Note where an answer has ids, even if it is lost: a lock may never be granted again after that."""
        for path, value in paths_in(answer):
            if isinstance(value, Id):
                self._id_paths[value.kind].add((f, path))

    def _learn(self, f: str, answer: Any, seen: dict[str, list[Any]]) -> None:
        """Add the values of an answer to `seen`."""
        self.answers.append((f, answer))
        for path, value in paths_in(answer):
            self._is_free[f, path] = value is ANY and self._is_free.get((f, path), True)
        for source in self._sources:
            found, values = self._found(source, f, answer), seen.setdefault(source, [])
            if found:
                self._values[source].update(found)
                self._kinds.setdefault(source, set()).update(value.kind for value in found if isinstance(value, Id))
            values += sorted(
                {each.value if isinstance(each, _MadeUpId) else each for each in found} - {*values}, key=repr
            )
            if not all(isinstance(value, str) for value in self._values[source]):
                values[:] = [value for value in values if not isinstance(value, str) or value in self._ids]

    def _accumulates(self, method: Method, state: State, supply: Supply) -> bool:
        if method.is_query or method.name in self.accumulating:
            return False
        growths, largest = 0, state.size
        for _ in range(REPEATS):
            state = self._unanswered(state, Request(method, method.generate(supply), {}))
            growths += state.size > largest
            largest = max(largest, state.size)
        return growths >= GROWTHS

    def _places_of(self, source: str) -> list[tuple[str, Path]]:
        if source in self._id_paths:
            return sorted(self._id_paths[source], key=repr)
        f, *path = source.split(".")
        return [(f, tuple(path))]

    def _found(self, source: str, f: str, answer: Any) -> list[Any]:
        return [value for name, path in self._places_of(source) if name == f for value in values_at(answer, path)]

    def _refusals_of(self, source: str) -> set[Any]:
        """Return the constants, such as "sold out" or 0, that stand where other answers have an id or a number."""
        values = {value for f, answer in self.answers for value in self._found(source, f, answer)}
        if not values:  # a method without a body; protobuf fills the fields of a refusal with these
            return {0, ""}
        texts = {value for value in values if isinstance(value, str)}
        refusals: set[Any] = set() if texts == values else texts
        if any(isinstance(value, Id) for value in values):
            refusals |= {value for value in values if not isinstance(value, Id)} - self._chosen_ids[source]
        return refusals

    def _note_ids(self, request: Request, answer: Any, before: State, after: State) -> None:
        """Note the ids that the client has chosen itself, and the commands after which the state lacks an id."""
        method = request.method
        constants = {value for _, value in method.constants}
        for name, value in request.arguments.items():
            if name not in method.arguments or not can_be_id(value):
                continue
            if str(value) in self._ids:
                if repr(value) in repr(before.snapshot) and repr(value) not in repr(after.snapshot):
                    self.ending.add((method.name, name))
            elif value not in constants and not method.arguments[name].sources():
                for source in self._sources:
                    if value in self._found(source, method.name, answer):
                        self._chosen_ids[source].add(value)

    def _check_sources(self) -> None:
        methods = self._definition.methods
        for source, method in self._sources.items():
            is_rare = source not in self._created and names_kind(self._definition.cls, source)
            if source not in self._id_paths and source.partition(".")[0] not in methods and not is_rare:
                raise error_in(
                    method.function,
                    f'seen("{source}"): no answer has an id from new_id("{source}"), and no operation has this name; '
                    f"expected one of {', '.join([*self._id_paths, *methods])}",
                )
        nothing = Supply(self._rng, self._numbers, {})
        if not any(method.is_ready(nothing) and not method.is_query for method in methods.values()):
            raise SpecError(f"{self._definition.cls.__name__} needs a command that uses no earlier answer")


def _has_including(answer: Any) -> bool:
    if isinstance(answer, dict):
        return isinstance(answer, Including) or any(map(_has_including, answer.values()))
    return isinstance(answer, list) and any(map(_has_including, answer))


def rehearse(definition: Definition) -> Rehearsal:
    """Return the rehearsal of a class, which is the same in every run. Raises SpecError."""
    return once_per_call(_rehearse, definition)


def _rehearse(definition: Definition) -> Rehearsal:
    try:
        return Rehearsal(definition, has_text_ids=True)
    except SpecError as error:  # the class may know that its server's ids are numbers
        try:
            return Rehearsal(definition, has_text_ids=False)
        except SpecError:
            raise error from error.__cause__
