"""One call of a method, and the decisions that the class leaves to the server meanwhile."""

import itertools
import math
import re
from collections.abc import Collection, Hashable, Iterable, Mapping, Sequence, Set
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from capsize.checker.spec.answers import as_answer
from capsize.checker.spec.definition import Definition, Method, Spec, raised_in
from capsize.checker.spec.ids import Bindings, UnknownId, can_be_id, for_class, is_less, unguarded
from capsize.checker.spec.ledger import Ledger
from capsize.checker.spec.state import OrderMatters, looked_at
from capsize.checker.spec.text import call_text
from capsize.checker.spec.timers import FINISH_STEP, RUN_TIMER
from capsize.history.operation import Invocation, thaw

MAX_CHOICES = 10_000
"""The most ways through one call of a method."""
MAX_DEPTH = 7
"""Objects that lie deeper within an option do not count for its likeness."""


@dataclass(frozen=True, slots=True)
class Request:
    """A method with JSON arguments. `id_kinds` has, for each `seen` argument, the kinds of ids that it usually is."""

    method: Method
    arguments: Any
    id_kinds: Mapping[str, Collection[str]]

    def __str__(self) -> str:
        name = self.method.name
        return name if name in (RUN_TIMER, FINISH_STEP) else call_text(Invocation(name, None, self.arguments))


class Choice(NamedTuple):
    """An option of `choose`. Its `likeness` finds it again if the options come in another order, as in a set."""

    position: int
    likeness: str = ""


@dataclass(frozen=True, slots=True, eq=False)
class DecidedCall:
    """A call with all decisions of the server, so that it can be repeated. Without a request, it is `__init__`.

    `bindings` are the ids that became known in it, and `ledger` is what was known at its end.
    """

    request: Request | None
    actual: Any
    choices: Sequence[Choice]
    new_ids: Sequence[UnknownId]
    bindings: Bindings
    ledger: Ledger
    previous: DecidedCall | None = field(repr=False)


class Call:
    """Runs one method. It follows `script`, and then takes each first option; `other_scripts` lead to the others.

    New ids get their values from `known`, or else a stand-in.
    """

    def __init__(
        self, request: Request | None, ledger: Ledger, script: Sequence[Choice], known: Bindings, *, is_guarded: bool
    ) -> None:
        self.request, self.ledger = request, ledger
        self.other_scripts: list[list[Choice]] = []
        self.choices: list[Choice] = []
        self.new_ids: list[UnknownId] = []
        self._script, self._known, self._is_guarded = script, known, is_guarded
        self._decisions: list[Choice] = []
        """The choices, and the results of comparisons with unknown ids."""

    def run(self, definition: Definition, instance: Spec) -> Any:
        """Return the answer without its ignored fields. Raises SpecError and OrderMatters."""
        request, attributes = self.request, list[str]()
        function = definition.cls.__init__ if request is None else request.method.function
        instance.__server__ = self

        def call() -> Any:
            is_less.set(self.is_less)
            looked_at.set(attributes)
            return as_answer(function(instance, **self._arguments()))

        try:
            answer = definition.context.copy().run(call)
        except (Exception, SystemExit) as error:  # the user's code
            if attributes:
                raise OrderMatters(attributes[0]) from None
            problem = raised_in(function, str(request or f"{definition.cls.__name__}()"), error)
            raise type(problem)(self.ledger.table.readable(str(problem))) from error
        if attributes:  # a bare `except:` has caught the exception
            raise OrderMatters(attributes[0])
        return answer if request is None else request.method.without_ignored(answer)

    def _arguments(self) -> dict[str, Any]:
        """Return the arguments. An id that was shown as the key "7" may come back as the number 7, or the reverse."""
        if self.request is None:
            return {}
        arguments: dict[str, Any] = thaw(self.request.arguments)
        for name, kinds in self.request.id_kinds.items():
            if can_be_id(value := arguments.get(name)):
                ids = [known for kind, known in self.ledger.known(value).items() if kind in kinds]
                if ids:
                    arguments[name] = for_class(value if value in ids else ids[0], is_guarded=self._is_guarded)
        enums = self.request.method.enums
        return {name: enums[name].restored(value) if name in enums else value for name, value in arguments.items()}

    def new_id(self, kind: str, *, increasing: bool) -> Any:
        request, ledger = self.request, self.ledger
        if request is not None and request.method.is_query:
            raise TypeError("a query cannot create an id; make it a @command, or answer ANY")
        # Equal requests create the same ids, so different requests get the same ids in any order.
        origin = None if request is None else (request.method.name, repr(request.arguments))
        ids = (
            ledger.table.unknown(kind, (origin, number), ledger.taken, is_increasing=increasing)
            for number in itertools.count()
        )
        new = next(each for each in ids if each not in ledger.unknown)
        self.new_ids.append(new)
        self.ledger = ledger.with_new(new)
        return self.value_of(new)

    def require_command(self, name: str) -> None:
        if self.request is None or self.request.method.is_query:
            raise TypeError(f"only a command or a timer can call {name}")

    def value_of(self, unknown: UnknownId) -> Any:
        """Return what the class gets for a new id."""
        if unknown in self._known:
            return for_class(self._known[unknown], is_guarded=self._is_guarded)
        return unknown.stand_in(is_guarded=self._is_guarded)

    def choose[T](self, options: Iterable[T]) -> T:
        if self.request is None:
            raise TypeError("only a command or a query can choose")
        listed = list(itertools.islice(options, MAX_CHOICES + 1))
        if not listed:
            raise ValueError("there is nothing to choose from")
        if isinstance(options, Set):
            listed.sort(key=likeness)
        choice = self._decide(Choice(position, likeness(option)) for position, option in enumerate(listed))
        self.choices.append(choice)
        scripted = listed[min(choice.position, len(listed) - 1)]
        return next((each for each in (scripted, *listed) if likeness(each) == choice.likeness), scripted)

    def is_less(self, left: float, right: float) -> bool:
        """Compare with an unknown increasing id. If its range allows both results, the server chooses."""
        first, second = (self.unknown_in(each) for each in (left, right))
        if first is not None and second is not None:
            if first.kind != second.kind:
                raise TypeError(f"a new {first.kind} id cannot be compared with a new {second.kind} id")
            return self.ledger.range_of(first).low < self.ledger.range_of(second).low
        number: float = unguarded(right if second is None else left)
        if math.isinf(number):
            return (number > 0) == (second is None)
        if first is not None:
            least = math.ceil(number)
            ledgers = {True: self.ledger.narrowed(first, high=least - 1), False: self.ledger.narrowed(first, low=least)}
        else:
            assert second is not None
            most = math.floor(number)
            ledgers = {True: self.ledger.narrowed(second, low=most + 1), False: self.ledger.narrowed(second, high=most)}
        possible = [(result, ledger) for result, ledger in ledgers.items() if ledger is not None]
        result, self.ledger = possible[self._decide(map(Choice, range(len(possible)))).position]
        return result

    def unknown_in(self, number: float) -> UnknownId | None:
        """Return the id for which a number stands in, if any."""
        marked = self.ledger.table.marked(unguarded(number))
        return marked if isinstance(marked, UnknownId) else None

    def _decide(self, options: Iterable[Choice]) -> Choice:
        if len(self._decisions) < len(self._script):
            decision = self._script[len(self._decisions)]
        else:
            decision, *others = options
            self.other_scripts += [[*self._decisions, other] for other in others]
        self._decisions.append(decision)
        return decision


def likeness(option: Any, outer: tuple[int, ...] = ()) -> str:
    """Return a text that is the same for an option and its copies; "" for one that no set can hold."""
    if option is None or isinstance(option, str | int | float):
        return str(option)
    if id(option) in outer or not (outer or isinstance(option, Hashable)):
        return ""
    outer = (*outer, id(option))
    if isinstance(option, dict):
        entries = getattr(option, "unordered_items", option.items)()  # see `state.Watched`
        return str(sorted((likeness(name, outer), likeness(item, outer)) for name, item in entries))
    if isinstance(option, Set):
        return str(sorted(likeness(item, outer) for item in option))
    if isinstance(option, Sequence):
        return str([likeness(item, outer) for item in option])
    if not callable(option) and (attributes := object.__getstate__(option)) is not None:
        return f"{type(option).__name__}{likeness(attributes, outer)}" if len(outer) < MAX_DEPTH else ""
    return re.sub(r" at 0x\w+", "", repr(option))
