"""Run a `Spec` by itself on random requests, before there is a server.

This finds most errors of the class in a moment. It also shows what the class does not declare: where its answers have
ids, and which commands make its state grow.
"""

from __future__ import annotations

import itertools
from collections import defaultdict
from collections.abc import Collection, Iterator
from functools import cache
from typing import Any

from capsize.checker.models.model import SpecError
from capsize.checker.spec.answers import ANY, EACH
from capsize.checker.spec.arguments import Supply
from capsize.checker.spec.definition import Definition, Method, error_in
from capsize.checker.spec.ids import Id, KnownId, UnknownId
from capsize.checker.spec.machine import Branch, Machine, Request, State
from capsize.checker.spec.paths import Path, paths_in, values_at
from capsize.checker.spec.text import json_text
from capsize.seed import stream

WALKS, STEPS = 6, 100
REPEATS, GROWTHS = 24, 7
"""A command accumulates if the state grows this often while the command is repeated."""


class Rehearsal:
    """What random requests have shown about a class.

    `accumulating` are the commands that make the state grow again and again, such as `submit`.
    """

    def __init__(self, definition: Definition) -> None:
        self.accumulating: set[str] = set()
        self._definition, self._machine = definition, Machine(definition)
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
        self._answers: list[tuple[str, Any]] = []

        self._start = self._machine.start()
        shared = _class_attributes(definition.cls)
        for _ in range(WALKS):
            self._walk()
        if changed := [name for name, text in _class_attributes(definition.cls).items() if text != shared.get(name)]:
            raise SpecError(
                f"{definition.cls.__name__} changes the class attribute {changed[0]}; create it in __init__"
            )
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
        once = self._machine.successors(self._start, request, ANY)[0]
        return once != self._start, self._machine.successors(once, request, ANY)[0] != once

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
            state = self._learn(state, request, self._run_twice(state, request), seen)

    def _run_twice(self, state: State, request: Request) -> Branch:
        first, second = (list(self._machine.branches(state, request)) for _ in range(2))
        if [json_text(each.answer) for each in first] != [json_text(each.answer) for each in second]:
            advice = "create all state in __init__, and use new_id, choose or ANY instead of clocks and random numbers"
            raise error_in(request.method.function, f"{request} gave two answers in the same state; {advice}")
        return self._rng.choice(first)

    def _learn(self, state: State, request: Request, branch: Branch, seen: dict[str, list[Any]]) -> State:
        """Note where the answer has ids, add its values to `seen`, and return the next state."""
        f = request.method.name
        self._answers.append((f, branch.answer))
        bindings: dict[Any, KnownId] = {}
        for path, value in paths_in(branch.answer):
            self._is_free[f, path] = value is ANY and self._is_free.get((f, path), True)
            if isinstance(value, Id):
                self._id_paths[value.kind].add((f, path))
            if isinstance(value, UnknownId):
                bindings[value] = self._machine.known_id(value.kind, f"{value.kind}-{next(self._numbers)}")
        for source in self._sources:
            values = seen.setdefault(source, [])
            new = {bindings.get(value, value) for value in self._found(source, f, branch.answer)}.difference(values)
            values += sorted(new, key=repr)
            if new:
                self._values[source].update(new)
                self._kinds.setdefault(source, set()).update(value.kind for value in new if isinstance(value, Id))
            if not all(isinstance(value, str) for value in self._values[source]):
                values[:] = [value for value in values if not isinstance(value, str)]
        return self._machine.after(state, request, branch, bindings)

    def _accumulates(self, method: Method, state: State, supply: Supply) -> bool:
        if method.is_query or method.name in self.accumulating:
            return False
        growths, largest = 0, state.size
        for _ in range(REPEATS):
            state = self._machine.successors(state, Request(method, method.generate(supply), {}), ANY)[0]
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

    def _refusals_of(self, source: str) -> set[str]:
        """Return the texts, such as "sold out", that stand where other answers have an id or a number."""
        values = {value for f, answer in self._answers for value in self._found(source, f, answer)}
        texts = {value for value in values if isinstance(value, str)}
        return set() if texts == values else texts

    def _check_sources(self) -> None:
        methods = self._definition.methods
        for source, method in self._sources.items():
            if source not in self._id_paths and source.partition(".")[0] not in methods:
                raise error_in(
                    method.function,
                    f'seen("{source}"): no answer has an id from new_id("{source}"), and no operation has this name; '
                    f"expected one of {', '.join([*self._id_paths, *methods])}",
                )
        nothing = Supply(self._rng, self._numbers, {})
        if not any(method.is_ready(nothing) and not method.is_query for method in methods.values()):
            raise SpecError(f"{self._definition.cls.__name__} needs a command that uses no earlier answer")


def _class_attributes(cls: type) -> dict[str, str]:
    """Return the containers that all instances share, as text."""
    values = {name: getattr(cls, name) for name in dir(cls) if not name.startswith("__")}
    return {name: repr(value) for name, value in values.items() if isinstance(value, Collection)}


@cache
def rehearse(definition: Definition) -> Rehearsal:
    """Return the rehearsal of a class, which is the same in every run. Raises SpecError."""
    return Rehearsal(definition)
