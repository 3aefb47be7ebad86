"""Sorts the containers of a Compose project into roles, by the names of their services and whom they address."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence

from capsize.cli.scaffold.container_ports import Container, command_of


def name_of(container: Container) -> str:
    """Return the name that `docker ps` shows."""
    return str(container["Name"]).strip("/")


def with_partners(servers: Sequence[Container], images: Iterable[Sequence[Container]]) -> list[Container]:
    """Return `servers` with the containers of other images that belong to their cluster.

    Those are replicated services that the servers address, and services of the same publisher that address them.
    """
    cluster = list(servers)
    for others in images:
        if others is servers:
            continue
        is_related = _publisher(servers[0]) != "" and _publisher(others[0]) == _publisher(servers[0])
        is_needed = _addresses(servers, others) and (is_related or len(others) > 1)
        if is_needed or (is_related and _addresses(others, servers)):
            cluster += others
    return cluster


def split_roles(containers: Sequence[Container]) -> dict[str, list[Container]]:
    """Return the containers by their service's name without its number; {} if that shows no roles."""
    roles: dict[str, list[Container]] = {}
    for container in containers:
        stem = re.sub(r"([-_.]?\d+|[-_.][a-z])$", "", _service(container))
        roles.setdefault(re.sub(r"[^A-Za-z0-9_-]", "-", stem) or "node", []).append(container)
    return roles if 1 < len(roles) < len(containers) else {}


def takes_clients(role: str, roles: Mapping[str, Sequence[Container]]) -> bool:
    """Return False for a replicated role that others address while it addresses none of them, as with controllers."""
    own, others = roles[role], [container for name in roles if name != role for container in roles[name]]
    return len(own) == 1 or _addresses(own, others) or not _addresses(others, own)


def _service(container: Container) -> str:
    return str((container["Config"]["Labels"] or {}).get("com.docker.compose.service") or name_of(container))


def _publisher(container: Container) -> str:
    return str(container["Config"]["Image"]).rpartition("/")[0]


def _addresses(senders: Sequence[Container], receivers: Sequence[Container]) -> bool:
    """Return whether the command or the environment of a sender has the host name of a receiver."""
    text = " ".join(word for command in map(command_of, senders) for word in (*command.argv, *command.env.values()))
    hosts = {host for each in receivers for host in (_service(each), name_of(each), each["Config"].get("Hostname"))}
    return not hosts.isdisjoint(re.findall(r"[\w.-]+", text))
