"""One row for each hook of an adapter: its time limit, its result, and how a TOML file or a client provides it.

A new hook needs a method of `System`, a row here, and its caller. Its arguments are read from the method.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Literal


@dataclass(frozen=True, slots=True, kw_only=True)
class HookRow:
    """What capsize knows about a hook, beyond its signature."""

    timeout_s: float | None = 10.0
    """After this time the hook counts as hanging; None if each caller has its own limit."""
    extended_by: Literal["rejoin_s", "start_timeout_s"] | None = None
    """The attribute that gives slow work more time. Hooks that are polled, also on isolated nodes, have none."""
    returns: str | None = None
    """The expected result, for an error message; None if the result is ignored."""
    accepts: Callable[[object], bool] | None = None
    """Tests the result. Without it, the result must be an instance of the method's return type."""
    capability: bool = True
    """Whether `System.capabilities` lists it, so that faults and checks can require it."""
    request: bool = True
    """Whether a client can answer it. It cannot if capsize calls the hook before any node runs."""
    request_name: str | None = None
    """The `f` of its request, if that differs from its name."""
    constant: bool = False
    """Whether a TOML file can state its result."""
    node_stopped: bool = False
    """Whether it is called for a stopped node, so that its client may fail to connect."""
    maelstrom: bool = False
    """Whether a Maelstrom program can answer it. That excludes hooks that need files, failpoints or the router."""


def _are_texts(result: object) -> bool:
    return isinstance(result, tuple | list) and all(isinstance(argument, str) for argument in result)


def are_texts_by_name(result: object) -> bool:
    """Return whether it is a dict of texts."""
    return isinstance(result, Mapping) and all(isinstance(k, str) and isinstance(v, str) for k, v in result.items())


def _is_replica(result: object) -> bool:
    return isinstance(result, tuple) and len(result) == 2 and isinstance(result[0], int) and isinstance(result[1], str)


def _are_entries(result: object) -> bool:
    return isinstance(result, tuple | list) and all(
        isinstance(entry, Mapping) and isinstance(entry.get("index"), int) and isinstance(entry.get("term"), int)
        for entry in result
    )


_NODE_NAMES = "a tuple of node names"

HOOK_TABLE: Mapping[str, HookRow] = {
    # For these five, a TOML file has `build`, `files`, `[node]` and `[client]`.
    "prepare": HookRow(timeout_s=1500.0, extended_by="start_timeout_s", capability=False, request=False),
    "install": HookRow(timeout_s=600.0, extended_by="start_timeout_s", capability=False, request=False),
    "command": HookRow(returns="a Command", capability=False, request=False),
    "client": HookRow(returns="a Client", capability=False, request=False),
    "own_client": HookRow(returns="a Client or None", capability=False, request=False),
    "refuses": HookRow(
        returns="a dict: capability -> why", accepts=are_texts_by_name, capability=False, request=False, constant=True
    ),
    "forgets": HookRow(returns="a reason, or an empty string", capability=False, constant=True),
    "unchecked": HookRow(
        returns="a dict: check -> why it did not run",
        accepts=are_texts_by_name,
        capability=False,
        constant=True,
    ),
    "status": HookRow(timeout_s=None, returns="a NodeStatus"),
    "traces": HookRow(returns="a tuple of file names", accepts=_are_texts, request=False, constant=True),
    "transfer_leadership": HookRow(timeout_s=30.0, extended_by="rejoin_s", request_name="transfer", maelstrom=True),
    "members": HookRow(returns=_NODE_NAMES, accepts=_are_texts, maelstrom=True),
    "add_member": HookRow(timeout_s=30.0, extended_by="rejoin_s", maelstrom=True),
    "remove_member": HookRow(timeout_s=30.0, extended_by="rejoin_s", maelstrom=True),
    "snapshot": HookRow(timeout_s=30.0, extended_by="rejoin_s", maelstrom=True),
    "shape_messages": HookRow(
        returns="a dict: type -> how many messages were sent, and hurt",
        accepts=lambda result: isinstance(result, Mapping),
    ),
    "failpoints": HookRow(
        returns="a dict: name -> one line of description", accepts=are_texts_by_name, request=False, constant=True
    ),
    "arm": HookRow(),
    "replica": HookRow(
        timeout_s=20.0, returns="(how far it has applied, a digest)", accepts=_is_replica, maelstrom=True
    ),
    "dump_log": HookRow(
        timeout_s=60.0,
        extended_by="start_timeout_s",
        returns="entries, each with a whole index and term",
        accepts=_are_entries,
        node_stopped=True,
    ),
    "library": HookRow(
        timeout_s=1500.0, extended_by="start_timeout_s", returns="a Library", request=False, constant=True
    ),
    "release": HookRow(returns='a release, such as "3.6.17"', constant=True, maelstrom=True),
    "set_up_cluster": HookRow(timeout_s=30.0, maelstrom=True),
    "learners": HookRow(returns=_NODE_NAMES, accepts=_are_texts, maelstrom=True),
    "force_alone": HookRow(timeout_s=60.0, extended_by="start_timeout_s", node_stopped=True),
    "backup": HookRow(timeout_s=60.0, extended_by="start_timeout_s", returns="bytes"),
    "restore": HookRow(timeout_s=120.0, extended_by="start_timeout_s", node_stopped=True),
    "group_of": HookRow(returns="the name of a group, or None", constant=True),
}
"""Messages list hooks in this order."""
