"""Why a fault or a scenario is impossible, or is played only by name. Every caller gets the same reason from here."""

from collections.abc import Iterable, Iterator
from functools import cache
from random import Random

from capsize.cluster.request_ids import NEEDS_REQUEST_IDS
from capsize.cluster.system import OPTIONAL, why_without
from capsize.errors import Refused, UsageError, no_such
from capsize.history.cluster import rollbacks
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults import find
from capsize.nemesis.scenario import Scenario
from capsize.nemesis.schedule import Schedule, Step, step_of
from capsize.nemesis.target import asks_for_status
from capsize.nemesis.trigger import POINT_SYNTAX, Failpoint
from capsize.test.plan import time_faults
from capsize.test.plan.defaults import explain_no_outage
from capsize.test.plan.facts import Facts
from capsize.test.plan.fairness import explain_unlisted, explain_unwanted
from capsize.test.plan.missing_hooks import can_add, quoted
from capsize.test.plan.recipe import aim_schedule
from capsize.test.plan.scenarios import explain_wrong_workload, scenario_step
from capsize.test.plan.upgrade import explain_upgrade
from capsize.workloads.framework.objects import has_objects


def why_not(name: str, facts: Facts, *, is_named: bool = False) -> str:
    """Return why capsize does not choose a fault or a scenario; "" if it may. If `is_named`, only what is impossible.

    The text leaves out the name, so all that lack the same thing get the same text.
    """
    return next(filter(None, _reasons(find(name), facts, is_named=is_named)), "")


def _reasons(kind: type[Fault], facts: Facts, *, is_named: bool) -> Iterator[str]:
    config, system = facts.config, facts.system
    if issubclass(kind, Scenario):
        yield from _obstacles(scenario_step(kind), facts, is_named=is_named)
        if not is_named:
            yield explain_no_scenarios(facts)
            yield explain_unwanted(kind, config, system)
            yield from (explain_unlisted(name, system) for name in kind.faults)
            if kind.promises and not any(getattr(system, promise) for promise in kind.promises):
                yield f"needs the promise {' or '.join(f'`{name}`' for name in kind.promises)} in the adapter"
        return
    if not is_named:
        yield explain_unwanted(kind, config, system)
        yield explain_no_outage(config, system) if kind.is_outage else ""
    for step in aim_schedule(_example_schedule(kind), [kind], system).steps:
        yield from _obstacles(step, facts, is_named=is_named)
    if not is_named:
        yield time_faults.why_not_chosen(kind, facts)


def explain_no_scenarios(facts: Facts) -> str:
    """Return why capsize chooses no scenario at all; "" if it may."""
    if facts.has_groups and not (has_objects(facts.workload) and "group_of" in facts.hooks):
        return "with several Raft groups, it needs a workload with objects, and the hook group_of"
    return ""


def refuse_impossible(steps: Iterable[Step], facts: Facts) -> None:
    """Raise Refused for the first step that is impossible, and UsageError for a role or a failpoint that is unknown."""
    flag, system = "--schedule" if facts.config.schedule else "--faults", facts.system
    for step in steps:
        if step.role is not None and step.role not in system.roles:
            known = ", ".join(system.roles) or "none"
            raise UsageError(f"{step.kind}: unknown role {step.role!r}; {system.name} has {known}")
        if (place := _unknown_failpoint(step, facts)) is not None:
            if "failpoints" in facts.hooks:
                raise no_such(f"failpoint of {facts.config.system}", place, system.failpoints(), flag=flag)
            if " " in place:
                raise UsageError(f"{flag}: {place!r} is not a crash point; expected {POINT_SYNTAX}")
        if reason := next(filter(None, _obstacles(step, facts, is_named=True)), ""):
            raise Refused(f"{flag}: {step.kind} {reason}")


def _obstacles(step: Step, facts: Facts, *, is_named: bool) -> Iterator[str]:
    """Yield what a step lacks, and "" for what it has."""
    config, system, fault = facts.config, facts.system, step.fault
    if isinstance(fault, Scenario):
        yield explain_wrong_workload(type(fault), config, facts.workload)
    if fault.least_nodes > config.nodes:
        yield f"needs {fault.least_nodes} nodes or more; --nodes is {config.nodes}"
    yield _explain_hooks(step, facts)
    if isinstance(fault, Scenario) and fault.request_ids and not system.deduplicates_requests:
        yield NEEDS_REQUEST_IDS
    yield explain_upgrade(system, facts.upgraded, step)
    if fault.word in rollbacks.FAULTS and not facts.workload.takes_rollbacks():
        yield (
            f"may lose writes, which the checkers of the workload {config.workload} do not allow for; "
            "use another one, such as register (docs/explanation/verdicts.md)"
        )
    yield _explain_backend(step, facts, is_named=is_named)
    if step.role is not None and step.role not in system.roles:
        yield f"needs the role {step.role}, which {config.system} does not have"
    if (place := _unknown_failpoint(step, facts)) is not None:
        yield f"needs the failpoint {place}, which {config.system} does not have"


def _explain_hooks(step: Step, facts: Facts) -> str:
    system, when, target = facts.system, step.when, step.fault.target
    targets = [target, when.node] if isinstance(when, Failpoint) else [target]
    needed = step.fault.hooks.union(*(trigger.needed_hooks for trigger in step.triggers))
    if any(map(asks_for_status, targets)):
        needed |= {"status"}
    if not (missing := [hook for hook in OPTIONAL if hook in needed - facts.hooks]):
        return ""
    need = f"needs the {'hook' if len(missing) == 1 else 'hooks'} {quoted(missing)}"
    if why := why_without(system, (hook for hook in missing if not can_add(system, hook))):
        return f"{need}, but {why}"
    return f"{need} (docs/reference/hooks.md)"


def _explain_backend(step: Step, facts: Facts, *, is_named: bool) -> str:
    """`fail-fsync` loses data as a power loss does, but cuts no power. So `refuses` bars it only as a default fault."""
    if (backend := facts.backend) is None:
        return ""
    for need in sorted(step.needs - facts.able):
        lacks = "disks" if need in ("power", "fuse") and "disks" not in facts.able else need  # one cause, one text
        return f"needs {lacks}, which {backend.name} cannot do here: {backend.why_missing(need)}"
    tolerated = {"power"} if step.fault.word == "fail-fsync" and is_named else set[str]()
    for need in sorted((step.needs - tolerated) & facts.refused.keys()):
        return f"needs {need}, which {facts.config.system} does not have on {backend.name}: {facts.refused[need]}"
    return ""


def _unknown_failpoint(step: Step, facts: Facts) -> str | None:
    """Return the failpoint at which a step waits, if the system has no such one."""
    when = step.when
    if not isinstance(when, Failpoint) or when.is_on_disk:
        return None
    return None if "failpoints" in facts.hooks and when.place in facts.system.failpoints() else when.place


@cache
def _example_schedule(kind: type[Fault]) -> Schedule:
    examples = enumerate(kind.examples())
    return Schedule(tuple(step_of(kind, Random(nth), nth, 0.0, 1.0, fault) for nth, fault in examples), 0)
