"""Find faults by name, or a user's fault by `module:Class`. Each module here holds one family of faults.

A new family needs its module and a line in `FAMILIES`. `composite/` has the faults that consist of several steps.
"""

import importlib
from collections.abc import Iterable, Mapping
from dataclasses import fields
from difflib import get_close_matches
from inspect import isasyncgenfunction, iscoroutinefunction, isfunction, isgeneratorfunction, unwrap
from random import Random
from typing import Any, cast, get_args

from capsize.class_loader import load_object, unknown_name
from capsize.class_loader.signature import signature_of
from capsize.cluster.backends.backend import CAPABILITIES
from capsize.cluster.system import OPTIONAL
from capsize.errors import AdapterError, UsageError, no_such
from capsize.history.cluster.fault_table import Harm
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults.preemption import Preempt
from capsize.nemesis.faults.rare import Rare
from capsize.nemesis.scenario import SCENARIOS, built_in_scenario, users_scenario
from capsize.nemesis.target import SYMBOLS

FAMILIES = (
    "process",
    "restarts",
    "upgrade",
    "partition",
    "clients",
    "shaping",
    "messages",
    "disk",
    "damage",
    "clock",
    "skip_time",
    "pressure",
    "membership",
    "admin_requests",
    "composite.hand_over",
    "composite.catch_up_kill",
    "composite.followers",
    "composite.leaders",
    "composite.restarts",
    "crash_point",
    "recovery",
)
"""The modules of this package, in the order in which their faults are listed."""
for _family in FAMILIES:
    importlib.import_module(f"{__name__}.{_family}")

FAULTS: Mapping[str, type[Fault]] = Fault.known


def choose(given: Iterable[str], *, flag: str = "--faults") -> tuple[type[Fault], ...]:
    """Return the faults with the `given` names; see `fault_names`.

    Raises UsageError with the nearest known name, AdapterError for a module that cannot be imported.
    """
    return tuple(find(name, flag=flag) for name in fault_names(given, flag=flag))


def fault_names(given: Iterable[str], *, flag: str = "--faults") -> tuple[str, ...]:
    """Return the full names of the `given` faults, each once, in their order; "none" alone means no faults.

    >>> fault_names(["pause", " kill ", "kill", ""]), fault_names(["none"])
    (('pause-process', 'kill'), ())
    """
    longer = {fault.short: name for name, fault in FAULTS.items() if fault.short}
    parts = (name.strip().partition("@") for name in given if name.strip())
    names = tuple(dict.fromkeys(longer.get(name, name) + at + role for name, at, role in parts))
    if names == ("none",):
        return ()
    if "none" in names:
        raise UsageError(f"{flag}: 'none' cannot be combined with faults; got {','.join(names)}")
    if not names:
        raise UsageError(f"{flag}: no fault given; see `capsize list faults`, or write none")
    return names


def find(name: str, *, flag: str = "") -> type[Fault]:
    """Return the fault or scenario called `name`, or a user's `module:Class` or `module:function`.

    `name@role` hits only the nodes of that role.
    """
    plain, _, role = name.partition("@")
    if plain and role:
        return _aimed_at_role(find(plain, flag=flag), role)
    if name in FAULTS:
        return FAULTS[name]
    if scenario := built_in_scenario(name):
        return scenario
    if ":" not in name:
        if name[:1].isupper():
            where = flag or "fault"
            raise UsageError(f"{where}: unknown fault {name!r}; expected module:{name} for a fault of your own")
        raise unknown_name("fault", name, [*FAULTS, *SCENARIOS], flag=flag, listing="faults")
    try:
        fault = load_object(name, flag=flag or "fault", what="fault")
    except UsageError:
        if _resembles_a_known_fault(name):
            raise no_such("fault", name, [*FAULTS, *SCENARIOS], flag=flag, listing="faults") from None
        raise
    if isfunction(fault):
        try:
            signature_of(fault).bind("the session")
        except TypeError:
            raise UsageError(f"{flag or 'fault'}: the scenario {name} must take one argument, the session") from None
        if any(is_lazy(unwrap(fault)) for is_lazy in (isgeneratorfunction, iscoroutinefunction, isasyncgenfunction)):
            raise UsageError(f"{flag or 'fault'}: the scenario {name} must be a plain function, without async or yield")
        return users_scenario(name, fault)
    if not (isinstance(fault, type) and issubclass(fault, Fault)):
        raise UsageError(
            f"{flag or 'fault'}: {name} is not a subclass of capsize.nemesis.NodeFault (docs/how-to/extend.md)"
        )
    problems = validate(fault)
    if problems:
        raise AdapterError(f"the fault {name} cannot be used: {'; '.join(problems)} (docs/how-to/extend.md)")
    return fault


def _aimed_at_role(kind: type[Fault], role: str) -> type[Fault]:
    """Return a kind that generates the same faults as `kind`, and has the role in its name."""
    attributes = {"__module__": kind.__module__, "__doc__": kind.__doc__, "draw": kind.draw, "phase": kind.phase}
    aimed = cast("type[Fault]", type(kind.__name__, (kind,), attributes))
    aimed.word = f"{kind.word}@{role}"
    return aimed


def _resembles_a_known_fault(name: str) -> bool:
    """Return whether a name with a colon is more likely a mistyped `fault:variant` than a `module:Class`."""
    kind, _, variant = name.partition(":")
    kinds = {known.partition(":")[0] for known in (*FAULTS, *SCENARIOS)}
    if get_close_matches(name.lower(), [known for known in (*FAULTS, *SCENARIOS) if ":" in known], n=1, cutoff=0.78):
        return True
    return not variant[:1].isupper() and bool(get_close_matches(kind, kinds, n=1, cutoff=0.8))


def validate(fault: type[Fault]) -> list[str]:
    """Return all problems of a user's fault class, each in one sentence.

    >>> from capsize.nemesis import NodeFault
    >>> class Forgetful(NodeFault):
    ...     does = {"restart"}
    ...     def do(self, node): ...
    ...     def undoo(self, node): ...
    ...     def landed(self, node): ...
    >>> for problem in validate(Forgetful):
    ...     print(problem)
    undo(self, node: Node) -> None is missing
    undoo is never called; did you mean undo?
    does names 'restart'; expected some of restarts, ends, forgets, damages
    """
    missing = sorted(fault.__abstractmethods__)
    problems = [f"{name}{signature_of(getattr(fault, name))} is missing".replace("'", "") for name in missing]
    for name in vars(fault):
        near = get_close_matches(name, missing, n=1, cutoff=0.8)
        if near:
            problems.append(f"{name} is never called; did you mean {near[0]}?")
    known = {"needs": CAPABILITIES, "hooks": OPTIONAL, "does": get_args(Harm), "hits": SYMBOLS}
    for name, accepted in known.items():
        given: Any = getattr(fault, name)
        if isinstance(given, str) or not isinstance(given, Iterable | None):
            problems.append(f"{name} is {given!r}; expected a tuple or a set, e.g. {(given,)!r}")
            continue
        wrong = [] if name == "hits" else [value for value in given or () if value not in accepted]
        problems += [f"{name} names {value!r}; expected some of {', '.join(accepted)}" for value in wrong]
    return problems


def fault_from_json(data: object) -> Fault:
    """Return the fault in JSON data. Raises UsageError with the problem.

    >>> fault_from_json({"fault": "kill", "target": "leader"})
    Kill(target='leader')
    """
    if not isinstance(data, dict) or not isinstance(data.get("fault"), str):
        raise UsageError(f"a fault is an object with the key 'fault'; got {data!r}")
    name = data["fault"]
    cls = Preempt if name == Preempt.word else Rare if name == Rare.word else find(name)
    example = cls.draw(Random(0), 0)
    if type(example) is not cls:
        raise UsageError(f"{name} works with --faults only; in a schedule, write {example.to_json()}")
    accepted = {item.name for item in fields(cls)}
    defaults = {item.name: item.default for item in fields(cls)}
    given: dict[str, Any] = {}
    for key, value in data.items():
        if key == "fault":
            continue
        if key not in accepted:
            raise no_such(f"field of the fault {name}", str(key), accepted)
        given[key] = tuple(value) if isinstance(value, list) else value
        if key != "target" and not _fits(given[key], defaults[key]):
            raise UsageError(f"{key} of the fault {name} is {value!r}; expected something like {defaults[key]!r}")
    target = given.get("target", "one")
    if not isinstance(target, str) and not (isinstance(target, tuple) and all(isinstance(n, str) for n in target)):
        raise UsageError(f"the target of {name} is {target!r}; expected node names or one of {', '.join(SYMBOLS)}")
    return cls(**given)


def _fits(value: object, default: object) -> bool:
    """Return whether a value has the type of the field's default. Names may be one text or several."""
    if isinstance(default, bool) or isinstance(value, bool):
        return isinstance(value, bool) and isinstance(default, bool)
    if isinstance(default, int | float):
        return isinstance(value, int | float) and value >= 0
    if isinstance(default, str | tuple):
        return isinstance(value, str) or (isinstance(value, tuple) and all(isinstance(item, str) for item in value))
    return True
