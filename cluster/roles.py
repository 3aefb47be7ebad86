"""The roles of a system whose nodes run different programs, such as controllers and brokers."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Role:
    """One kind of node."""

    count: int
    clients: bool = True
    """Whether clients send operations to these nodes. Hooks such as `status` are called for all nodes."""

    def __post_init__(self) -> None:
        if self.count < 1:
            raise ValueError(f"count is {self.count}; expected 1 or more")


def are_roles(value: object) -> bool:
    """Return whether `value` can be `System.roles`."""
    return isinstance(value, Mapping) and all(isinstance(role, Role) for role in value.values())


def role_names(roles: Mapping[str, Role], nodes: Sequence[str]) -> dict[str, str]:
    """Return the role of each node; {} for a system without roles.

    >>> role_names({"master": Role(1), "store": Role(2)}, ["n1", "n2", "n3"])
    {'n1': 'master', 'n2': 'store', 'n3': 'store'}
    """
    in_order = [name for name, role in roles.items() for _ in range(role.count)]
    return dict(zip(nodes, in_order, strict=False))


def client_names(roles: Mapping[str, Role], nodes: Sequence[str]) -> list[str]:
    """Return the nodes that clients talk to."""
    role_of = role_names(roles, nodes)
    return [node for node in nodes if node not in role_of or roles[role_of[node]].clients]
