"""The decorator that turns a function of `FaultSteps` into a kind of fault."""

import random
from collections.abc import Callable, Mapping
from dataclasses import dataclass, fields, replace
from typing import Any, ClassVar, Concatenate

from capsize.class_loader.signature import signature_of
from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.catching_up import catching_up
from capsize.nemesis.fault import Fault, Plan, Situation, Skip
from capsize.nemesis.faults.composite.steps import FaultSteps
from capsize.nemesis.faults.partition import split
from capsize.nemesis.target import Target

Details = Mapping[str, Any] | None
"""What the function of a composite fault returns: details for the history line that records the heal."""
Aim = Callable[[tuple[str, ...], Situation, random.Random], Plan | Skip]
"""Returns the plan for these targets, with the links that the fault will cut."""


@dataclass(frozen=True)
class Composite(Fault):
    """Base of the kinds that `composite` makes. `play` replaces `inject` and `during`."""

    function: ClassVar[Callable[..., Details]]
    aim: ClassVar[Aim | None] = None
    nodes: ClassVar[int] = 1
    """The size of the smallest cluster in which the fault makes sense."""
    when_caught_up: ClassVar[bool] = False
    """Whether the fault begins only when no node is behind."""
    only_waits: ClassVar[bool] = False
    """Whether the fault changes nothing between its probe and its heal.

    The mix `brisk` can end such a fault as soon as a majority serves.
    """
    brisk: ClassVar[Mapping[str, Any]] = {}
    """The fields that differ in the mix `brisk`."""

    @classmethod
    def draw(cls, rng: random.Random, nth: int) -> Fault:
        return cls(cls.hits[0] if len(cls.hits) == 1 else rng.choice(cls.hits))

    @property
    def least_nodes(self) -> int:
        return max(self.nodes, super().least_nodes)

    def shortened(self) -> Fault:
        return replace(self, **self.brisk)

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        if self.when_caught_up and active.admin.has("status") and (behind := catching_up(active)):
            return behind
        plan, aim = super().plan(situation, rng, active), type(self).aim
        return plan if aim is None or isinstance(plan, Skip) else aim(plan.targets, situation, rng)

    def play(self, steps: FaultSteps) -> Mapping[str, Any]:
        """Call the function with the fault's fields; return its details."""
        function = type(self).function
        return function(steps, **{name: getattr(self, name) for name in _defaults_of(function)}) or {}

    def heal(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        return active.links.heal(number) | super().heal(number, plan, active)  # type: ignore[safe-super]


def composite[**P](
    name: str, plain: type[Fault], **values: Any
) -> Callable[[Callable[Concatenate[FaultSteps, P], Details]], Callable[Concatenate[Target, P], Fault]]:
    """Return a decorator that turns a function into the fault `name`.

    The function's parameters after the first become the fault's fields, and its docstring becomes the description. The
    `plain` fault chooses the targets, and probes and heals them. `values` set the defaults of the fields of `plain`,
    such as `target`, and class attributes of `Fault` and `Composite`. The decorator returns the fault's class: call it
    to get a fault.
    """

    def make_kind(function: Callable[..., Details]) -> Any:
        inherited = {item.name for item in fields(plain)}
        if unknown := [key for key in values if key not in inherited and not hasattr(Composite, key)]:
            raise TypeError(f"the fault {name} has no attribute {unknown[0]}")
        defaults = {key: value for key, value in values.items() if key in inherited} | _defaults_of(function)
        attributes = {
            "__module__": function.__module__,
            "__doc__": function.__doc__,
            "__annotations__": dict.fromkeys(defaults, Any),
            "word": name,
            "short": "",
            "hits": (values.get("target", "one"),),
            "function": function,
        }
        return dataclass(frozen=True)(type(function.__name__, (Composite, plain), attributes | values | defaults))

    return make_kind


def _defaults_of(function: Callable[..., Details]) -> dict[str, Any]:
    _, *parameters = signature_of(function).parameters.values()
    return {parameter.name: parameter.default for parameter in parameters}


def isolated(targets: tuple[str, ...], situation: Situation, rng: random.Random) -> Plan:
    """Return the plan that cuts the targets off from all other nodes."""
    return Plan(targets, split([targets, [name for name in situation.nodes if name not in targets]]))
