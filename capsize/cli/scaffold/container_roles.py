"""Sorts the containers of a Compose project into roles, by their names, their programs and their dependencies."""

import re
from collections.abc import Mapping, Sequence
from itertools import islice
from pathlib import Path

from capsize.cli.scaffold.container_ports import published_ports
from capsize.cli.scaffold.project import reachable, read_text
from capsize.cluster.containers.facts import (
    Facts,
    addresses,
    command_of,
    dependencies,
    fixed_addresses,
    host_names,
    label,
    program_of,
    service_of,
    stem_of,
    uses,
)

MAX_MOUNTED_FILES = 20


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


def without_outsiders(servers: Sequence[Facts], jobs: Sequence[Facts]) -> list[Facts]:
    """Return the largest group of servers that name each other. A single server or a second cluster has its own data.

    Servers may also find each other in ways that cannot be seen here. So the replicas of a program stay unless some
    of them name each other.
    """
    named = [_named_by(each, servers) for each in servers]
    linked = [
        each
        for each, others in zip(servers, named, strict=True)
        if any(servers[other] is not each and _are_twins(each, servers[other]) for other in others)
    ]
    if not linked:
        return list(servers)
    links = [{index, *others} for index, others in enumerate(named)] + [_named_by(job, servers) for job in jobs]
    for each in (*servers, *jobs):
        services = {service_of(each), *dependencies(each)}
        links.append({index for index, other in enumerate(servers) if service_of(other) in services})
    groups = [
        reachable([index], lambda member: (other for link in links if member in link for other in link))
        for index in range(len(servers))
    ]
    cluster = [servers[index] for index in max(groups, key=len)]

    def is_tier(server: Facts) -> bool:
        is_replicated = sum(stem_of(each) == stem_of(server) for each in servers) > 1
        return is_replicated and not any(_are_twins(server, each) for each in linked)

    return [each for each in servers if each in cluster or is_tier(each)]


def _named_by(sender: Facts, servers: Sequence[Facts]) -> set[int]:
    """Return the indexes of the servers whose hosts are in the settings of `sender`, or in files that it mounts."""
    command = command_of(sender)
    texts = [*(word for word in command.argv if word not in program_of(sender).split()), *command.env.values()]
    for mount in sender.get("Mounts", ()):
        if mount.get("Type") == "bind" and "Source" in mount:
            source = Path(mount["Source"])
            texts += map(read_text, [source, *islice(source.glob("*"), MAX_MOUNTED_FILES)])
        texts.append(mount.get("Content", ""))
    text = " ".join(texts)
    outside_paths = re.findall(r"(?:(?<=//)|(?<![\w./-]))[\w.-]+", text)
    words = {*outside_paths, *re.findall(r"/([\w.-]+)(?::\d|/tcp/)", text)}
    return {
        index
        for index, each in enumerate(servers)
        if words & {host.partition("/")[0] for host in (service_of(each), *host_names(each), *fixed_addresses(each))}
    }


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
