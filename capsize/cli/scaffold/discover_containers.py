"""Finds the containers of a cluster for `capsize init`: in a compose file, made by Compose, or running."""

import contextlib
import json
import os
import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from capsize.cli.scaffold.container_files import base_of, engine_if_any, profiles_in, services_of
from capsize.cli.scaffold.container_ports import (
    FALLBACK_PORT,
    grpc_port,
    known_ports,
    likely_ports,
    states_port,
)
from capsize.cli.scaffold.container_roles import (
    client_roles,
    image_of,
    replica_sets,
    split_roles,
    with_partners,
    without_outsiders,
)
from capsize.cluster.containers.compose import USUAL_FILES
from capsize.cluster.containers.facts import (
    Facts,
    addresses,
    command_of,
    find_named,
    is_job,
    jobs_of,
    label,
    name_of,
    program_of,
    short_name,
    uses,
)
from capsize.cluster.loading.builtin_client import PORTS
from capsize.errors import AdapterError
from capsize.text.formatting import count

FINDS = "capsize finds the leader and changes members itself; the program below sends the operations"
WHOSE = "a finding that disappears without `command`, with capsize's own client, is a bug of yours"
TAKING_PORT = "taking port"
LEAST = 3
"""Without a compose file, this many running containers of one image count as a cluster."""


@dataclass(frozen=True, slots=True)
class MadeRole:
    """The containers of one role."""

    name: str
    containers: tuple[str, ...]
    clients: bool

    @property
    def table(self) -> str:
        """Its table in a TOML file."""
        containers, clients = json.dumps(self.containers), json.dumps(self.clients)
        return (
            f"[roles.{self.name}]\ncontainers = {containers}\nclients = {clients}    # whether clients talk to them\n"
        )


@dataclass(frozen=True, slots=True)
class MadeContainers:
    """The containers of one cluster."""

    names: tuple[str, ...]
    ports: tuple[str, ...]
    """The port for clients; then those for other members, unless they are the usual ones."""
    known: str = ""
    """The system that they run, if it is one of `PORTS`."""
    alike: bool = True
    """Whether they run the same image; if not, these are all containers of the folder."""
    note: str = field(default="", compare=False)
    """What the user should know about them, a line for each thing."""
    own_ports: Mapping[str, Sequence[int]] = field(default_factory=dict[str, Sequence[int]])
    """If the containers differ: the name of a port -> its number in each of them."""
    roles: tuple[MadeRole, ...] = ()
    jobs: tuple[str, ...] = ()
    compose_files: tuple[Path, ...] = ()
    """The files that Compose made them from."""
    is_readable: bool = False
    """Whether Compose finds them in these files now. Then the containers themselves are not needed."""
    source: Path | None = None
    """The compose file, from the project's root."""
    is_built: bool = False
    """Whether Compose builds their image."""
    has_replicas: bool = field(default=True, compare=False)
    """Whether two of them run the same program. Otherwise they may be only tools around the server."""
    over_grpc: MadeContainers | None = field(default=None, compare=False)
    """Has the ports for a gRPC client, and the note on them, if those differ."""

    def for_protocol(self, protocol: str) -> MadeContainers:
        """Return the cluster with the ports for a client that speaks "http" or "grpc"."""
        if protocol != "grpc" or (other := self.over_grpc) is None:
            return self
        notes = [other.note if line.startswith(TAKING_PORT) else line for line in self.note.splitlines()]
        return replace(self, ports=other.ports, own_ports=other.own_ports, note="\n".join(notes))

    @property
    def is_replicated(self) -> bool:
        """Whether they are several nodes of one cluster."""
        return self.alike and len(self.names) > 1

    @property
    def description(self) -> str:
        """One line for the user."""
        return f"{count(len(self.names), 'container')}{f' of {self.known}' * bool(self.known)}: {', '.join(self.names)}"

    def words(self, folder: Path) -> dict[str, str]:
        """Return the words for the templates that `capsize init` writes to `folder`."""
        lines: list[str] = []
        if self.is_readable:
            paths = [os.path.relpath(file, folder) for file in self.compose_files]
            lines.append(f"compose = {json.dumps(paths if len(paths) > 1 else paths[0])}\n")
        if not self.roles:
            lines.append(f"containers = {json.dumps(self.names)}\n")
        if self.jobs:
            lines.append(f"jobs = {json.dumps(self.jobs)}    # they set the cluster up, and end\n")
        own_ports = ", ".join(f"{name} = {list(numbers)}" for name, numbers in self.own_ports.items())
        return {
            "CONTAINERS": "".join(lines),
            "ROLES": "".join(f"{role.table}\n" for role in self.roles),
            "PORT": self.ports[0],
            "KNOWN": self.known,
            "PORTS": f"{{{own_ports}}}" if own_ports else json.dumps(self.ports),
            "WHICH": "The containers below" if self.alike else "(1) WHICH CONTAINERS",
            "SYSTEM": f'system = "{self.known}"    # {FINDS}\n# {WHOSE}\n' if self.known else "",
            **({"STATUS": ""} if self.known else {}),
            "COMPOSE": f"      - run: {create_command(self.source)}   # capsize copies these containers\n"
            if self.source and not self.is_readable
            else "",
        }


NO_CONTAINERS = MadeContainers((), ())


def create_command(compose: Path) -> str:
    """Return the command that makes the containers of a compose file."""
    flags = [] if str(compose) in USUAL_FILES else ["-f", str(compose)]
    return shlex.join(["docker", "compose", *flags, "create"])


def find_composed(files: Sequence[Path]) -> tuple[list[MadeContainers], dict[Path, AdapterError]]:
    """Return the containers of each compose file, those that exist first; and why other files cannot be read."""
    found: dict[Path, MadeContainers] = {}
    for folder in dict.fromkeys(path.parent for path in files):
        made = made_containers(folder.absolute())
        if made is not None and made.names:
            with contextlib.suppress(AdapterError):
                project = services_of(made.compose_files, ["*"]) if made.compose_files else []
                made = replace(made, is_readable=all(find_named(name, project) for name in (*made.names, *made.jobs)))
            own = [path for path in files if path.parent == folder]
            file = next((path for path in own if path.absolute() in made.compose_files), own[0])
            found[file] = replace(made, source=file)
    errors: dict[Path, AdapterError] = {}
    for file in files:
        if file in found:
            continue
        try:
            merged = _with_base(file)
            found[file] = replace(_cluster_in(merged), compose_files=merged, is_readable=True, source=file)
        except AdapterError as error:
            errors[file] = error
    return [cluster for cluster in found.values() if cluster.names], errors


def _with_base(file: Path) -> tuple[Path, ...]:
    """Return the files to merge. A file extends another if it is incomplete alone, or names that one's services."""
    if (base := base_of(file)) is None:
        return (file,)
    own: list[Facts] | None = None
    with contextlib.suppress(AdapterError):
        own = services_of([file])
    with contextlib.suppress(AdapterError):
        names = set(map(name_of, own or ()))
        added = [each for each in services_of([base, file]) if name_of(each) not in names]
        if own is None or addresses(own, added):
            return base, file
    return (file,)


def _cluster_in(files: Sequence[Path]) -> MadeContainers:
    """Return the cluster among the selected services, or else the best one of a profile. Raises AdapterError."""

    def cluster_with(*profiles: str) -> MadeContainers:
        project = services_of(files, profiles)
        return _cluster_among([{**each, "Name": short_name(each, project)} for each in project])

    def rank(cluster: MadeContainers) -> tuple[bool, bool]:
        is_cluster = cluster.is_replicated and cluster.has_replicas
        return is_cluster, is_cluster and (cluster.is_built or bool(cluster.known))

    clusters = [cluster_with()]
    with contextlib.suppress(AdapterError):
        for profile in () if all(rank(clusters[0])) else profiles_in(files):
            with contextlib.suppress(AdapterError):  # it may need another profile
                clusters.append(cluster_with(profile))
    return max(clusters, key=rank)


def made_containers(composed: Path | None) -> MadeContainers | None:
    """Return the containers of the cluster that Compose made for a folder; for None, of one that runs.

    Returns None without a Docker engine. `names` is empty if there is no such cluster.
    """
    from capsize.cluster.backends.docker_engine import OWNER_LABEL

    client = engine_if_any()
    if client is None:
        return None
    of_folder = {"label": f"com.docker.compose.project.working_dir={composed}"} if composed else None
    listed = client.containers.list(all=composed is not None, filters=of_folder, ignore_removed=True)
    made = [each.attrs for each in listed if OWNER_LABEL not in (each.attrs["Config"]["Labels"] or {})]
    made = [each for each in made if label(each, "oneoff") != "True"]
    if not composed:
        by_image = [[other for other in made if image_of(other) == image_of(each)] for each in made]
        made = max((them for them in by_image if len(them) >= LEAST), key=partial(_rank, sets=()), default=[])
    return _cluster_among(made)


def _cluster_among(project: Sequence[Facts]) -> MadeContainers:
    """Return the cluster with its jobs. Other services, such as a web application, may stand beside it."""
    servers = sorted((each for each in project if not is_job(each, project)), key=name_of)
    sets = replica_sets(servers)
    if not sets:
        return NO_CONTAINERS
    chosen = max(sets, key=partial(_rank, sets=sets))
    if not _known(chosen):
        chosen = with_partners(chosen, sets)
    chosen = without_outsiders(chosen, [each for each in project if each not in servers])
    alike = len(chosen) > 1 or len(sets) == 1 or bool(_known(chosen))
    nodes = chosen if alike else servers
    jobs, cluster = jobs_of(nodes, project), _described(nodes)
    notes = [cluster.note]
    if jobs:
        notes.append(f"taking {', '.join(map(name_of, jobs))} for set-up. If that is wrong, change `jobs`")
    if others := sorted(name_of(each) for each in project if each not in (*nodes, *jobs)):
        notes.append(f"not taken as part of the cluster: {', '.join(others)}")
    return replace(cluster, alike=alike, jobs=tuple(map(name_of, jobs)), note="\n".join(notes))


def _rank(containers: Sequence[Facts], sets: Sequence[Sequence[Facts]]) -> tuple[bool, bool, bool, int]:
    """Prefer replicated servers, then a known system, then the project's own server, then more containers.

    What the project builds is only an application if it uses other replicas, and its own do not name each other.
    """
    is_built = containers[0].get("IsBuilt") or image_of(containers[0]).startswith("built:")
    has_peers = any(addresses([each], [other for other in containers if other is not each]) for each in containers)
    uses_others = any(uses(containers, others) for others in sets if others is not containers and len(others) > 1)
    is_own = bool(is_built) and (has_peers or not uses_others)
    return len(containers) > 1, bool(_known(containers)), is_own, len(containers)


def _described(containers: Sequence[Facts]) -> MadeContainers:
    containers = sorted(containers, key=name_of)
    known, notes = _known(containers), list[str]()
    by_role = {} if known else split_roles(containers)
    roles = tuple(
        MadeRole(name, tuple(map(name_of, own)), name in client_roles(by_role)) for name, own in by_role.items()
    )
    if roles:
        containers = [container for own in by_role.values() for container in own]
        serving = ", ".join(role.name for role in roles if role.clients)
        notes.append(f"taking the roles {', '.join(by_role)}; clients talk to {serving}. If not, change [roles]")
    own_ports = _own_ports(containers, known)
    notes.append(_port_note(containers, own_ports["client"], known))
    over_grpc = None
    if not known and (of_grpc := list(map(grpc_port, containers, own_ports["client"]))) != own_ports["client"]:
        shared, own = _shared_and_own({"client": of_grpc})
        over_grpc = MadeContainers((), shared, own_ports=own, note=_port_note(containers, of_grpc, known))
    ports, own_ports = _shared_and_own(own_ports)
    if known == "etcd" and _etcd_needs_tls(containers[0]):
        known = ""
        notes.append("this etcd needs TLS, which capsize's own clients do not speak")
    files = filter(None, label(containers[0], "project.config_files").split(","))
    return MadeContainers(
        tuple(map(name_of, containers)),
        ports,
        known,
        note="\n".join(notes),
        own_ports=own_ports,
        roles=roles,
        compose_files=tuple(map(Path, files)),
        is_built=any(container.get("IsBuilt") for container in containers),
        has_replicas=len(replica_sets(containers)) < len(containers),
        over_grpc=over_grpc,
    )


def _shared_and_own(ports: dict[str, list[int]]) -> tuple[tuple[str, ...], dict[str, list[int]]]:
    """Return `ports` and `own_ports` of a cluster: only numbers if all containers have the same, else names."""
    if all(len(set(numbers)) == 1 for numbers in ports.values()):
        return tuple(str(numbers[0]) for numbers in ports.values()), {}
    return tuple(ports), ports


def _own_ports(containers: Sequence[Facts], known: str) -> dict[str, list[int]]:
    """Return each container's port for clients, and those other ports of a known system that are not the usual ones."""
    if known:
        ports = {name: [known_ports(known, each)[name] for each in containers] for name in PORTS[known]}
        return {name: own for name, own in ports.items() if name == "client" or set(own) != {PORTS[known][name]}}
    numbers: list[int] = []
    for container in containers:
        # Often only one node publishes its port, and the others have the same.
        replicas = next(them for them in replica_sets(containers) if container in them)
        model = next(filter(states_port, (container, *replicas)), container)
        numbers.append(next(iter(likely_ports(model)), FALLBACK_PORT))
    return {"client": numbers}


def _port_note(containers: Sequence[Facts], chosen: Sequence[int], known: str) -> str:
    """Return which port was taken for clients, and which others there are."""
    seen = {port for container in containers for port in likely_ports(container)}
    note = f"{TAKING_PORT} {', '.join(map(str, dict.fromkeys(chosen)))} for clients"
    if others := sorted(seen - set(chosen)):
        note += f", rather than {', '.join(map(str, others))}"
    if not seen and not known:
        note += ", since the containers name none"
    return f"{note}. If that is wrong, change `ports` and its placeholder"


def _etcd_needs_tls(container: Facts) -> bool:
    from capsize.cluster.systems.etcd.flags import setting

    return setting("listen-client-urls", command_of(container)).startswith("https:")


def _known(containers: Sequence[Facts]) -> str:
    """Return which of `PORTS` these containers run, by their image and their program; "" for other systems."""
    texts = [f"{each['Config']['Image'].rpartition('/')[2]} {program_of(each)}".lower() for each in containers]
    return next((name for name in PORTS if all(re.search(rf"\b{name}(-server)?\b", text) for text in texts)), "")
