"""The service that a run could not demand. Each gap becomes a note under the verdict."""

from collections.abc import Iterator, Sequence

from capsize.checker.liveness.after_heal import LastChecks
from capsize.checker.liveness.service import Service
from capsize.text.joining import joined

SHORT_FAULT_NS = 1_000_000_000
"""Even a busy group may get no write during a shorter fault."""


def find_unchecked(services: Sequence[Service], last: LastChecks) -> dict[str, str]:
    """Return each check that did not run, with the reason. The first service is that of the whole cluster."""
    whole, *groups = services
    unchecked: dict[str, str] = {}
    if last.had_no_change:
        why = "the workload has no change that a healthy server must accept; define its probe_change"
        unchecked["stalls of writes, and that members catch up"] = why
    if whole.majorities.roster.guesses_among_roles:
        unchecked["service while any role had no majority"] = "the adapter has no members hook to name the voters"
    if whole.limits.spans_groups:
        unchecked.update(_of_groups(whole, groups))
    return unchecked


def _of_groups(whole: Service, services: Sequence[Service]) -> Iterator[tuple[str, str]]:
    keys, groups = whole.history.keys(), whole.timeline.groups
    if needs := groups.unknown_needs():  # the terminal shows only the check, so that names the group
        yield f"service that needs the unknown group {joined(needs)}", "no node reports a group of that name"
    if unknown := sum(all(name is None for _, name in groups.places(key)) for key in keys):
        which = "the keys" if unknown == len(keys) else f"{unknown} of {len(keys)} keys"
        yield "service by single nodes, or while any group had no quorum", f"group_of named no group for {which}"
    if idle := [name for service in services for name in _idle_faults(service)]:
        yield f"writes during {joined(list(dict.fromkeys(idle)))}", "no client wrote to the fault's group meanwhile"


def _idle_faults(service: Service) -> Iterator[str]:
    """Yield the faults that aimed at this group while it got no write."""
    for fault in service.timeline.faults.values():
        end_ns = fault.time_ns("heal") or 0
        is_long = fault.landed and end_ns - fault.start_ns >= SHORT_FAULT_NS
        if is_long and fault.group == service.timeline.group and not service.writes.was_asked(fault.start_ns, end_ns):
            yield f"{fault.name} in {fault.group}"
