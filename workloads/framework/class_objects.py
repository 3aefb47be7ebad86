"""The objects of a user's class, for scenarios."""

import itertools
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from random import Random
from typing import Any

from capsize.checker.cases.script import Event, Script, Send
from capsize.history.operation import Invocation, Outcome
from capsize.seed import stream
from capsize.workloads.framework.spec_objects import MAX_UNKNOWN, ServerObject
from capsize.workloads.framework.spec_texts import free_text_argument
from capsize.workloads.framework.spec_workload import SpecWorkload

MIN_FILL, MAX_FILL = 5, 30
GROWTH = 3
"""While an object is filled, commands that add to it are this many times as likely as in the random load."""
CASE_SHARE = 0.4
"""The share of objects that, after they are filled, get the setup of a script for one of the class's cases."""
REPEATS, MAX_DRAIN = 2, 8
CYCLES = 3
OUT_OF_TURN = 1e-6
"""The weight of fallback commands, which are chosen only if an object cannot take the wanted command."""


@dataclass
class _Object:
    target: ServerObject
    rng: Random
    commands: list[Invocation] = field(default_factory=list[Invocation])
    """The commands that succeeded."""
    script: Script | None = None
    """The script whose setup has been sent. Draining the object starts with this script's action."""


class ClassObjects:
    """The `ObjectSource` for a workload that is defined by a user's class."""

    def __init__(self, workload: SpecWorkload) -> None:
        self._workload = workload
        self._objects: dict[Any, _Object] = {}
        self._weights = {name: each.weight for name, each in workload.definition.methods.items() if not each.is_query}
        self._turns = itertools.count()
        self.has_own_keys = not workload.definition.one_state

    @cached_property
    def _scripts(self) -> list[Script]:
        """The scripts that wait for no timer. Races are left to the scenario `no-fault`."""
        if not self._workload.has_scripts:
            return []
        scripts = self._workload.exploration.scripts(Event.RESTART).values()
        return [each for each in scripts if all(isinstance(action, Send) for action in each.setup)]

    def new_keys(self, count: int) -> list[int]:
        targets = self._workload.script_objects(count if self.has_own_keys else 1)
        for target in targets:
            self._objects.setdefault(target.key, _Object(target, stream(self._workload.seed, "objects", target.key)))
        return [target.key for target in targets]

    def filling(self, key: int) -> Iterator[Invocation]:
        each, growing = self._objects[key], self._workload.growing_commands
        weights = {name: weight * (GROWTH if name in growing else 1) for name, weight in self._weights.items()}
        longest = MAX_FILL if self.has_own_keys and growing else 2 * MIN_FILL
        yield from self._commands(key, weights, MIN_FILL + int((longest - MIN_FILL + 1) * each.rng.random() ** 3))
        if self._scripts and each.rng.random() < CASE_SHARE:
            case = each.rng.choice(list(dict.fromkeys(script.case for script in self._scripts)))
            each.script = each.rng.choice([script for script in self._scripts if script.case == case])
            yield from self._requests(key, each.script.setup)

    def command(self, key: int) -> Invocation | None:
        """Every second object gets one that adds to it: many others change nothing, so their fate would not show."""
        return next(self._commands(key, self._weights, 1) if key % 2 else self.addition(key), None)

    def storing(self, key: int) -> Invocation | None:
        if (argument := free_text_argument(self._workload.definition)) is None:
            return None
        f, name = argument
        is_required = name not in self._workload.definition.methods[f].optional
        return next(self._commands(key, {f: 1}, 1, only_required=is_required), None)

    def change(self, key: int, *, rare: bool = False) -> Iterator[Invocation]:
        names = [name for name, weight in self._weights.items() if weight]
        if rare:
            names = sorted(names, key=self._weights.__getitem__)[: (len(names) + 1) // 2]
        turn = names[next(self._turns) % len(names)] if names else None
        return self._commands(key, {name: 1 if name == turn else OUT_OF_TURN for name in names}, 1)

    def addition(self, key: int) -> Iterator[Invocation]:
        """Yield a command that adds to the object, without its optional arguments.

        Optional arguments are often conditions, or ids that make a repeated command harmless.
        """
        growing = self._workload.growing_commands
        weights = {name: 1 if name in growing else OUT_OF_TURN for name in self._weights}
        return self._commands(key, weights, 1, only_required=True)

    def removal(self, key: int) -> Iterator[Invocation]:
        removing = self._workload.removing_commands or self._consuming
        return self._commands(key, dict.fromkeys(removing, 1), 2)

    def use_and_empty(self, key: int) -> Iterator[Invocation]:
        if emptying := [each for each in self._scripts if each.is_emptied]:
            yield from self.removal(key)
            for _ in range(CYCLES):
                yield from self._requests(key, self._objects[key].rng.choice(emptying).setup)

    def rivals(self, key: int) -> tuple[Invocation, Invocation] | None:
        first = self.command(key)
        if first is None:
            return None
        is_same = self._objects[key].rng.random() < 0.5
        second = self._workload.recordable_repetition(first) if is_same else self.command(key)
        return None if second is None else (first, second)

    def queries(self, key: int) -> Iterable[Invocation]:
        return self._workload.final_reads([key])

    def draining(self, key: int) -> Iterator[Invocation]:
        each = self._objects[key]
        if each.script is not None:
            yield from self._requests(key, [each.script.action])
        earlier = list(each.commands)
        for op in [*earlier[-1:], *each.rng.sample(earlier, min(REPEATS, len(earlier)))]:
            if op.f not in self._workload.timer_commands or each.target.takes_timer(op.f):
                yield self._workload.recordable_repetition(op)
        held = each.target.accumulated if self.has_own_keys else 0
        yield from self._commands(key, self._consuming, min(MAX_DRAIN, 2 + held))

    def is_in_doubt(self, key: int) -> bool:
        return False

    def note(self, op: Invocation, outcome: Outcome, result: Any) -> None:
        if outcome == "ok" and op.f in self._weights:
            self._objects[op.key].commands.append(op)

    @property
    def _consuming(self) -> Mapping[str, float]:
        growing = self._workload.growing_commands
        return {name: weight for name, weight in self._weights.items() if name not in growing} or self._weights

    def _commands(
        self, key: int, weights: Mapping[str, float], count: int, *, only_required: bool = False
    ) -> Iterator[Invocation]:
        target = self._objects[key].target
        for _ in range(count):
            if self.has_own_keys and target.unknown >= MAX_UNKNOWN:
                return
            if (op := self._workload.random_command(target, weights, only_required=only_required)) is not None:
                yield op

    def _requests(self, key: int, actions: Iterable[object]) -> Iterator[Invocation]:
        for action in actions:
            if not isinstance(action, Send):
                return
            if (op := self._workload.script_request(self._objects[key].target, action)) is None:
                return
            yield op
