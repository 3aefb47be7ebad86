"""Sorts the containers of a Compose project into roles, by their names, their programs and their dependencies."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from capsize.cli.scaffold.container_ports import published_ports
from capsize.cluster.containers.facts import (
    Facts,
    addresses,
    dependencies,
    label,
    program_of,
    service_of,
    stem_of,
    uses,
)


def replica_sets(containers: Sequence[Facts]) -> list[list[Facts]]:
    """Group the containers that run the same program of one image, or have the same name but for a number."""
    sets: list[list[Facts]] = []
    for new in containers:
        alike = [them for them in sets if any(stem_of(each) == stem_of(new) or _are_twins(each, new) for each in them)]
        sets = [them for them in sets if them not in alike] + [[*(each for them in alike for each in them), new]]
    return sets


def with_partners(servers: Sequence[Facts], sets: Sequence[Sequence[Facts]]) -> list[Facts]:
    """Return `servers` with the other replica sets that belong to their cluster."""
    tiers = [servers]
    while more := [others for others in sets if others not in tiers and _belongs(others, tiers)]:
        tiers += more
    return [container for tier in tiers for container in tier]


def _belongs(others: Sequence[Facts], tiers: Sequence[Sequence[Facts]]) -> bool:
    """Return whether the cluster needs `others`, or they are a further tier of it, and no application or dashboard."""
    cluster = [container for tier in tiers for container in tier]
    if any(image_of(others[0]) == image_of(each) or service_of(others[0]) in dependencies(each) for each in cluster):
        return True
    is_related = _publisher(others[0]) != "" and _publisher(others[0]) in map(_publisher, cluster)
    if addresses(cluster, others):
        return is_related or len(others) > 1
    is_front = addresses(others, cluster) and sum(uses(others, tier) for tier in tiers) > 1
    has_data = len(others) > 1 and any(mount["RW"] for mount in others[0].get("Mounts", ()))
    return is_front or ((is_related or has_data) and uses(others, cluster))


def split_roles(containers: Sequence[Facts]) -> dict[str, list[Facts]]:
    """Return the containers by their service's name without its number; {} if that shows no roles."""
    roles: dict[str, list[Facts]] = {}
    for container in containers:
        roles.setdefault(re.sub(r"[^A-Za-z0-9_-]", "-", stem_of(container)) or "node", []).append(container)
    return roles if 1 < len(roles) < len(containers) else {}


def client_roles(roles: Mapping[str, Sequence[Facts]]) -> list[str]:
    """Return the roles that clients talk to: of those that publish a port, the ones that stand behind no other."""

    def is_behind(own: Sequence[Facts], other: Sequence[Facts]) -> bool:
        return uses(other, own) and not uses(own, other)

    def are_one(own: Sequence[Facts], other: Sequence[Facts]) -> bool:
        return own is other or (1 in (len(own), len(other)) and _are_twins(own[0], other[0]))  # a founder

    reachable = [own for own in roles.values() if any(map(published_ports, own))] or list(roles.values())
    fronts = [own for own in reachable if not any(is_behind(own, other) for other in reachable)] or reachable
    return [name for name, own in roles.items() if any(are_one(own, front) for front in fronts)]


def image_of(container: Facts) -> str:
    """Return what identifies its image. Compose gives each service with `build` its own, so there it is the program."""
    name = str(container["Config"]["Image"])
    if name.removesuffix(":latest") in (f"{label(container, 'project')}{dash}{service_of(container)}" for dash in "-_"):
        return f"built: {program_of(container).partition(' ')[0]}"
    return str(container.get("Image", name))


def _are_twins(one: Facts, other: Facts) -> bool:
    return image_of(one) == image_of(other) and program_of(one) == program_of(other)


def _publisher(container: Facts) -> str:
    return str(container["Config"]["Image"]).rpartition("/")[0]
