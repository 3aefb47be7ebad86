"""What an adapter could still tell capsize, and what that would gain: the last lines of `capsize doctor`."""

from collections.abc import Collection, Iterable, Mapping

from capsize.cluster.loading.declarative import DescribedSystem
from capsize.cluster.system import NodeStatus, System
from capsize.nemesis.scenario import SCENARIOS
from capsize.test.liveness.write_probes import declares_election_time
from capsize.test.plan.missing_hooks import can_add, missing_hooks, quoted
from capsize.text.formatting import count

STATUS_FIELDS = {
    "term": "the check that no two nodes lead in one term",
    "commit_index": "the check that every member catches up",
    "last_index": "proof that a scenario has overwritten the end of a log",
    "base_index": "proof that a scenario has reached its snapshot, or that no snapshot has hidden the log",
}
"""Field of the status -> what it gains."""
WITH_STATUS = "capsize can then make any node lead, and most tests need no other hook"
EFFECTS: Mapping[tuple[str, ...], str] = {
    ("status",): WITH_STATUS,
    ("transfer_leadership",): "makes a node lead faster and more surely than capsize's cuts do",
    ("snapshot",): "causes a snapshot faster and more surely than filling the log does",
}
"""What these hooks change in a default run. All others only add faults and scenarios."""


def gains(system: System, able: Collection[str], statuses: Iterable[NodeStatus]) -> list[str]:
    """Return one line for each addition; `able` are the backend's capabilities that work with `system`."""
    lines: list[str] = []
    for group in missing_hooks(system, able):
        faults = f"{count(len(group.faults), 'more fault')} ({', '.join(group.faults)})"
        effects = [EFFECTS.get(group.hooks), faults]
        if "status" not in group.hooks:
            effects += [f"the scenario {name}" for name, kind in SCENARIOS.items() if kind.hooks >= set(group.hooks)]
        lines.append(f"{quoted(group.hooks)}: {'; '.join(filter(None, effects))}")
    answers = list(statuses)
    for field, gain in STATUS_FIELDS.items():
        if answers and all(getattr(status, field) is None for status in answers):
            lines.append(f"`{field}` to the status: {gain}")
    if "cas" in system.lacks and "write" not in system.lacks:
        lines.append("the operation `cas`: the workloads that are built on it, and a stricter check of registers")
    if can_add(system, "replica"):
        lines.append("`replica`: a comparison of all nodes' data after each run")
    if not system.durable and "fuse" in able and "restarts" not in system.unfair:
        lines.append("`durable`, if the system promises it: the check that an acknowledged write is on disk")
    if "status" in system.capabilities() and not declares_election_time(system):
        lines.append("`election_s`: a stall is proved after three elections, not after 90 s")
    client = system.description["client"] if isinstance(system, DescribedSystem) else {}
    if "command" in client and "reconnects" not in client:
        lines.append("`reconnects`, if the client does: no new program after each refusal or timeout")
    if not system.states and not system.moments:
        lines.append("`states` or `moments`: faults that strike when the log shows a snapshot or an election")
    return lines
