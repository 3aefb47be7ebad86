"""Run the methods of a `Spec` on copies of its state, once for each choice that the server has.

`new_id` returns an unknown id. It becomes known when an answer or an argument shows it: usually at once, but much later
if the first answer was lost.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection, Hashable, Iterable, Iterator, Mapping, Set
from dataclasses import dataclass, field
from functools import partial
from typing import Any, TypeVar

from capsize.checker.spec.answers import ANY, as_answer
from capsize.checker.spec.definition import Definition, Method, Spec, error_in, raised_in
from capsize.checker.spec.ids import Bindings, KnownId, UnknownId, can_be_id
from capsize.checker.spec.matching import Matcher
from capsize.checker.spec.state import Saver, Snapshot, restore
from capsize.checker.spec.text import call_text
from capsize.history.operation import Invocation, thaw

T = TypeVar("T")

MAX_CHOICES = 10_000
"""The most ways through one call of a method."""
CALL_COST, COMPARISON_COST = 80, 6
"""The time to call a method and to compare two values, in copied leaves."""

Distinct = frozenset[tuple[UnknownId, KnownId]]
"""Unknown ids, each with a value that it does not have."""


@dataclass(frozen=True, slots=True)
class State:
    """The attributes of an instance, and what is known about its ids. `taken` has the bits of all known ids so far."""

    snapshot: Snapshot
    taken: int
    distinct: Distinct
    unknown: frozenset[UnknownId] = field(compare=False)
    size: int = field(compare=False)


@dataclass(frozen=True, slots=True)
class Request:
    """A method with JSON arguments. `id_kinds` has, for each argument that may be an id, the kinds of that id."""

    method: Method
    arguments: Any
    id_kinds: Mapping[str, Collection[str]]

    def __str__(self) -> str:
        return call_text(Invocation(self.method.name, None, self.arguments))


@dataclass(frozen=True, slots=True)
class Branch:
    """One way through a method: its answer, the instance afterwards, and what was assumed about the arguments."""

    answer: Any
    instance: Spec
    bindings: Bindings
    distinct: Distinct


class Machine:
    """Runs one class. It ignores the order of the dicts named in `unordered`, and may then raise OrderMatters.

    Its methods raise SpecError if the class raises an exception. `cost` counts their work in copied leaves.
    """

    def __init__(self, definition: Definition, unordered: Collection[str] = ()) -> None:
        self.definition, self._unordered = definition, unordered
        self.cost = 0
        self._known: dict[tuple[str, str], KnownId] = {}
        self._unknown: dict[Hashable, UnknownId] = {}

    def start(self) -> State:
        """Return the state of a new object."""
        cls = self.definition.cls
        try:
            instance = object.__new__(cls)
            instance.__server__ = _Server(self, None, (), [])
            cls.__init__(instance)
            return self._save(instance, {}, 0, frozenset())
        except Exception as error:  # the user's code
            raise raised_in(cls.__init__, f"{cls.__name__}()", error) from error

    def successors(self, state: State, request: Request, actual: Any) -> list[State]:
        """Return the states after a request that got the answer `actual`, which is `ANY` if it was lost."""
        states: list[State] = []
        for branch in self.branches(state, request):
            ways = [branch.bindings]
            if actual is not ANY:
                matcher = self.matcher(state, branch)
                ways = matcher.match(branch.answer, actual, branch.bindings)
                self.cost += COMPARISON_COST * matcher.comparisons
            states += [self.after(state, request, branch, bindings) for bindings in ways]
        return states

    def branches(self, state: State, request: Request) -> Iterator[Branch]:
        """Call the method once for each meaning of its ids, and for each sequence of choices."""
        method = request.method
        for arguments, bindings, distinct in self._meanings(state, request):
            snapshot = state.snapshot
            if bindings:
                snapshot = self._save(restore(self.definition.cls, snapshot), bindings, 0, distinct).snapshot
            scripts: list[list[int]] = [[]]
            for script in scripts:
                self.cost += CALL_COST + state.size
                server = _Server(self, request, state.unknown, script)
                try:
                    instance = restore(self.definition.cls, snapshot)
                    instance.__server__ = server
                    answer = as_answer(method.function(instance, **thaw(arguments)))
                except (Exception, SystemExit) as error:  # the user's code
                    raise raised_in(method.function, str(request), error) from error
                scripts += server.other_scripts
                if len(scripts) > MAX_CHOICES:
                    raise error_in(method.function, f"{request} has more than {MAX_CHOICES:,} choices; use ANY")
                yield Branch(method.without_ignored(answer), instance, bindings, distinct)

    def after(self, state: State, request: Request, branch: Branch, bindings: Bindings) -> State:
        """Return the state at the end of a branch. A query changes only what is known about ids."""
        instance = branch.instance
        if request.method.is_query:
            if not bindings and branch.distinct == state.distinct:
                return state
            instance = restore(self.definition.cls, state.snapshot)
        try:
            return self._save(instance, bindings, state.taken, branch.distinct)
        except Exception as error:  # the user's objects
            raise raised_in(request.method.function, f"copying the state after {request}", error) from error

    def matcher(self, state: State, branch: Branch) -> Matcher:
        """Return the matcher for the answer of a branch."""
        return Matcher(partial(self._candidate, state.taken, branch.distinct))

    def known_id(self, kind: str, value: int | str) -> KnownId:
        """Return the one object for this id."""
        name = kind, str(value)
        return self._known.get(name) or self._known.setdefault(name, KnownId(kind, value, 1 << len(self._known)))

    def unknown_ids(self, kind: str, request: Request | None) -> Iterator[UnknownId]:
        """Yield the ids that equal requests create. So different requests get the same ids in any order."""
        origin = None if request is None else (request.method.name, repr(request.arguments))
        for number in itertools.count():
            yield self._unknown.setdefault((kind, origin, number), UnknownId(kind, len(self._unknown)))

    def _candidate(self, taken: int, distinct: Distinct, unknown: UnknownId, value: int | str) -> KnownId | None:
        known = self.known_id(unknown.kind, value)
        return None if taken & known.bit or (unknown, known) in distinct else known

    def _save(self, instance: Spec, bindings: Bindings, taken: int, distinct: Distinct) -> State:
        saver = Saver(bindings, self._unordered)
        snapshot = saver.save(instance)
        self.cost += CALL_COST + 2 * saver.size
        for known in bindings.values():
            taken |= known.bit
        distinct = frozenset(pair for pair in distinct if pair[0] in saver.unknown)
        return State(snapshot, taken, distinct, frozenset(saver.unknown), saver.size)

    def _meanings(self, state: State, request: Request) -> list[tuple[dict[str, Any], Bindings, Distinct]]:
        """Return the arguments with ids in place of their values. A new value may be any unknown id, or no id."""
        meanings: list[tuple[dict[str, Any], Bindings, Distinct]] = [(request.arguments, {}, state.distinct)]
        for name, kinds in request.id_kinds.items():
            if can_be_id(value := request.arguments.get(name)):
                meanings = [
                    ({**arguments, name: meant}, bound, apart)
                    for arguments, bindings, distinct in meanings
                    for meant, bound, apart in self._meanings_of(value, kinds, state, bindings, distinct)
                ]
        return meanings

    def _meanings_of(
        self, value: int | str, kinds: Collection[str], state: State, bindings: Bindings, distinct: Distinct
    ) -> list[tuple[Any, Bindings, Distinct]]:
        ids = {kind: self.known_id(kind, value) for kind in kinds}
        certain = [known for known in ids.values() if state.taken & known.bit or known in bindings.values()]
        if certain:
            return [(each, bindings, distinct) for each in certain]
        unbound = sorted(state.unknown - bindings.keys(), key=lambda unknown: unknown.number)
        pairs = [(unknown, ids[unknown.kind]) for unknown in unbound if unknown.kind in ids]
        return [
            (value, bindings, distinct.union(pairs)),
            *((known, {**bindings, each: known}, distinct) for each, known in pairs if (each, known) not in distinct),
        ]


class _Server:
    """Answers `new_id` and `choose` during one call. It follows `script`, and then takes each first option."""

    def __init__(self, machine: Machine, request: Request | None, ids: Iterable[UnknownId], script: list[int]) -> None:
        self.other_scripts: list[list[int]] = []
        self._machine, self._request, self._script = machine, request, script
        self._in_use = set(ids)
        self._chosen: list[int] = []

    def new_id(self, kind: str) -> UnknownId:
        if self._request is not None and self._request.method.is_query:
            raise TypeError("a query cannot create an id; make it a @command, or answer ANY")
        new = next(each for each in self._machine.unknown_ids(kind, self._request) if each not in self._in_use)
        self._in_use.add(new)
        return new

    def choose(self, options: Iterable[T]) -> T:
        if self._request is None:
            raise TypeError("only a command or a query can choose")
        listed = list(itertools.islice(options, MAX_CHOICES + 1))
        if not listed:
            raise ValueError("there is nothing to choose from")
        if isinstance(options, Set):
            listed.sort(key=lambda option: (repr(option), option.number if isinstance(option, UnknownId) else 0))
        if len(self._chosen) < len(self._script):
            self._chosen.append(self._script[len(self._chosen)])
        else:
            self.other_scripts += [[*self._chosen, other] for other in range(1, len(listed))]
            self._chosen.append(0)
        return listed[self._chosen[-1]]
