"""Which optional hooks a user's adapter could still add, and which faults each of them would allow."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from capsize.cluster.loading.declarative import LEFT_OUT
from capsize.cluster.system import OPTIONAL, System
from capsize.nemesis.faults import FAULTS

NEED_CHANGED_CODE = frozenset({"failpoints", "arm"})
"""Hooks that most servers cannot offer without changes to their code."""


@dataclass(frozen=True, slots=True)
class MissingHooks:
    """Hooks that only work together, and the faults that they would allow."""

    hooks: tuple[str, ...]
    faults: tuple[str, ...]


def is_users_own(word: str) -> bool:
    """Return whether the value of --system names an adapter that the user wrote."""
    return ":" in word or word.lower().endswith(".toml")


def can_add(system: System, hook: str) -> bool:
    """Return whether `system` lacks the hook, and gives no reason of its own for that."""
    if hook == "shape_messages":  # it needs a router between the nodes, as Maelstrom programs have
        return False
    return hook not in system.capabilities() and system.left_out.get(hook) in (None, LEFT_OUT.get(hook))


def missing_hooks(system: System, able: Collection[str]) -> list[MissingHooks]:
    """Return the hooks that would allow more faults with the capabilities `able`; the most rewarding come first.

    A fault that needs `status` and another missing hook counts for the other one.
    """
    has = system.capabilities()
    faults: dict[tuple[str, ...], list[str]] = {}
    for word, fault in FAULTS.items():
        missing = (fault.hooks | ({"status"} if fault.needs_status() else set[str]())) - has
        if missing and fault.needs <= set(able) and all(can_add(system, hook) for hook in missing):
            counted = missing - {"status"} or missing
            faults.setdefault(tuple(hook for hook in OPTIONAL if hook in counted), []).append(word)
    groups = [MissingHooks(hooks, tuple(words)) for hooks, words in faults.items()]
    return sorted(groups, key=lambda group: (needs_changed_code(group), group.hooks != ("status",), -len(group.faults)))


def needs_changed_code(group: MissingHooks) -> bool:
    """Return whether these hooks usually need changes to the server."""
    return not NEED_CHANGED_CODE.isdisjoint(group.hooks)


def join_left_out(left_out: Mapping[str, str], system: System) -> list[str]:
    """Return why these faults are left out: one sentence for each reason, and one for all that lack an optional hook.

    `left_out` maps each fault to its reason.
    """
    has = system.capabilities()
    without_hooks = [name for name in left_out if name in FAULTS and FAULTS[name].hooks - has]
    if len(without_hooks) < 2:
        without_hooks = []
    by_reason: dict[str, list[str]] = {}
    for name, reason in left_out.items():
        if name not in without_hooks:
            by_reason.setdefault(reason, []).append(name)
    if without_hooks:
        by_reason["they need optional hooks (docs/reference/hooks.md)"] = without_hooks
    return [f"{', '.join(names)}: {reason}" for reason, names in by_reason.items()]


def quoted(hooks: Sequence[str]) -> str:
    """Return the names of hooks for a sentence.

    >>> quoted(["members", "add_member"])
    '`members`, `add_member`'
    """
    return ", ".join(f"`{hook}`" for hook in hooks)
