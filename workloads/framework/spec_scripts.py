"""The objects and the requests of a class's scripts. The clients of a test decide when and where they are sent."""

from collections.abc import Collection, Mapping
from dataclasses import replace
from functools import cached_property
from random import Random
from typing import Any

from capsize.checker.cases.exploration import Exploration, explore
from capsize.checker.cases.script import Event, Send
from capsize.checker.spec.arguments import Supply
from capsize.history.operation import Invocation
from capsize.seed import stream
from capsize.workloads.framework.spec_objects import ServerObject
from capsize.workloads.framework.spec_requests import SpecRequests

MAX_OBSERVATIONS = 3
"""Of more kinds of queries, a script sends a sample."""


class SpecScripts(SpecRequests):
    """Safe from any thread."""

    @cached_property
    def exploration(self) -> Exploration:
        """The cases of the class, and their scripts."""
        return explore(self.definition, self.skipped_operations)

    @property
    def has_scripts(self) -> bool:
        """Whether scripts can have objects of their own, and the class says what their commands do."""
        return not self.definition.one_state and any(case.changes for case in self.exploration.names)

    @cached_property
    def is_fully_modelled(self) -> bool:
        """Whether the class judges each answer at once, and leaves nothing to a comparison of the nodes."""
        rules = self.query_rules.values()
        is_judged = all(rule.is_checked_under_load and not rule.compare and not rule.ordered for rule in rules)
        return is_judged and not self._rehearsal.allows_further_fields

    def script_objects(self, count: int) -> list[ServerObject]:
        """Return unused objects with consecutive keys; with one state, always the only object."""
        with self._lock:
            if self.definition.one_state:
                return self._live * count
            targets = [ServerObject(next(self._script_keys)) for _ in range(count)]
            self._objects.update((target.key, target) for target in targets)
            return targets

    def script_request(self, target: ServerObject, action: Send) -> Invocation | None:
        """Return the request for an action; None if it needs a value that no answer has had."""
        with self._lock:
            arguments: Any = action.resolve(Supply(self._rng_of(target), self._numbers, target.seen))
        return None if arguments is None else Invocation(action.method.name, target.key, arguments)

    def random_command(
        self, target: ServerObject, weights: Mapping[str, float], *, only_required: bool = False
    ) -> Invocation | None:
        """Return a command with new arguments; None if the object can take none of those that have a weight."""
        with self._lock:
            rng = self._rng_of(target)
            supply, left_out = Supply(rng, self._numbers, target.seen), self._left_out(target)
            ready = [each for each in self._commands if each.name not in left_out and each.is_ready(supply)]
            chances = [weights.get(each.name, 0.0) for each in ready]
            if not any(chances):
                return None
            (method,) = rng.choices(ready, chances)
            if only_required:
                required = {name: each for name, each in method.arguments.items() if name not in method.optional}
                method = replace(method, arguments=required)
            return self._generate([method], target, rng)

    @property
    def growing_commands(self) -> Collection[str]:
        """The commands that make an object grow again and again."""
        return self._rehearsal.accumulating

    @cached_property
    def removing_commands(self) -> Collection[str]:
        """The commands that were seen to empty an object, or to end the life of an id."""
        last = (each.setup[-1] for each in self.exploration.scripts(Event.RESTART).values() if each.is_emptied)
        emptying = {action.method.name for action in last if isinstance(action, Send)}
        return emptying | {name for name, _ in self._rehearsal.ending}

    def observations(self, target: ServerObject) -> list[Invocation]:
        """Return queries that the class judges, if possible with the values of the object's last command."""
        with self._lock:
            rng = self._rng_of(target)
            methods = [method for method in self._load_queries if method.has_body] or self._load_queries
            chosen = rng.sample(methods, min(MAX_OBSERVATIONS, len(methods)))
            return [op for method in chosen if (op := self._generate([method], target, rng, like=target.recent))]

    def _rng_of(self, target: ServerObject) -> Random:
        target.draws += 1
        return stream(self.seed, "script", target.key, target.draws)
