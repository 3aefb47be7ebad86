"""Finds the containers of a cluster for `capsize init`: made by Docker Compose for a folder, or running."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from capsize.cli.scaffold.container_ports import (
    FALLBACK_PORT,
    Container,
    command_of,
    known_ports,
    likely_ports,
    states_port,
)
from capsize.cli.scaffold.container_roles import name_of, split_roles, takes_clients, with_partners
from capsize.cluster.loading.builtin_client import PORTS
from capsize.errors import BackendError
from capsize.text.formatting import count

COMPOSE_FILE = re.compile(r"(.*[-_.])?(docker)?compose([-_.].*)?\.ya?ml", re.IGNORECASE)
USUAL_COMPOSE_FILES = ("compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml")
"""Compose finds these without -f."""
COMPOSE_FOLDERS = (".", "docker", "compose", "docker-compose", "deploy", "deployment", "deployments")
FINDS = "capsize finds the leader and changes members itself; the program below sends the operations"
WHOSE = "a finding that disappears without `command`, with capsize's own client, is a bug of yours"
THEN = 'use this once the client answers "status": then faults can hit the leader'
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
    compose_file: str | None = None
    """The name of the file that Compose made them from."""

    @property
    def description(self) -> str:
        """One line for the user."""
        return f"{count(len(self.names), 'container')}{f' of {self.known}' * bool(self.known)}: {', '.join(self.names)}"

    def words(self, compose: Path | None) -> dict[str, str]:
        """Return the words for the templates that `capsize init` fills in."""
        own_ports = ", ".join(f"{name} = {list(numbers)}" for name, numbers in self.own_ports.items())
        return {
            "CONTAINERS": "" if self.roles else f"containers = {json.dumps(self.names)}\n",
            "ROLES": "".join(f"{role.table}\n" for role in self.roles),
            "PORT": self.ports[0],
            "KNOWN": self.known,
            "PORTS": f"{{{own_ports}}}" if own_ports else json.dumps(self.ports),
            "WHICH": "The containers below" if self.alike else "(1) WHICH CONTAINERS",
            "SYSTEM": f'system = "{self.known}"    # {FINDS}\n# {WHOSE}\n' if self.known else "",
            "STATUS": "" if self.known else f"# status = true    # {THEN}\n",
            "COMPOSE": f"      - run: {create_command(compose)}   # capsize copies these containers\n"
            if compose
            else "",
        }


NO_CONTAINERS = MadeContainers((), ())


def compose_files() -> list[Path]:
    """Return the compose files of the current folder and its usual subfolders, those with the usual names first."""
    files: list[Path] = []
    for folder in filter(Path.is_dir, map(Path, COMPOSE_FOLDERS)):
        own = [path for path in folder.glob("*") if COMPOSE_FILE.fullmatch(path.name)]
        files += sorted(own, key=lambda path: (path.name not in USUAL_COMPOSE_FILES, path.name))
    return files


def create_command(compose: Path) -> str:
    """Return the command that makes the containers of a compose file."""
    flags = [] if str(compose) in USUAL_COMPOSE_FILES else ["-f", str(compose)]
    return shlex.join(["docker", "compose", *flags, "create"])


def find_composed(files: Sequence[Path]) -> tuple[Path, MadeContainers | None]:
    """Return the compose file that has containers, with them; else the first file."""
    made = None
    for folder in dict.fromkeys(path.parent for path in files):
        made = made_containers(folder.absolute())
        if made is not None and made.names:
            own = [path for path in files if path.parent == folder]
            return next((path for path in own if path.name == made.compose_file), own[0]), made
    return files[0], made


def made_containers(composed: Path | None) -> MadeContainers | None:
    """Return the containers of the cluster that Compose made for a folder; for None, of one that runs.

    Of several images, take a known system, then the most frequent one: other services, such as a web application, may
    stand beside it. Returns None without a Docker engine. `names` is empty if there is no such cluster.
    """
    from capsize.cluster.backends.docker_engine import OWNER_LABEL, connect

    try:
        client = connect(3)
    except BackendError:
        return None
    of_folder: dict[str, str | list[str] | bool] | None = (
        {"label": f"com.docker.compose.project.working_dir={composed}"} if composed else None
    )
    listed = client.containers.list(all=composed is not None, filters=of_folder, ignore_removed=True)
    made = [each.attrs for each in listed]
    by_image: dict[str, list[Container]] = {}
    for facts in made:
        if OWNER_LABEL not in (facts["Config"]["Labels"] or {}) and not _single_use(facts):
            by_image.setdefault(facts["Image"], []).append(facts)
    if not composed:
        by_image = {image: them for image, them in by_image.items() if len(them) >= LEAST}
    if not by_image:
        return NO_CONTAINERS
    chosen = max(by_image.values(), key=lambda them: (bool(_known(them)), len(them)))
    if len(chosen) == 1 < len(by_image) and not _known(chosen):
        return replace(_described([facts for them in by_image.values() for facts in them]), alike=False)
    if composed and not _known(chosen):
        chosen = with_partners(chosen, by_image.values())
    cluster = _described(chosen)
    others = sorted(name_of(each) for them in by_image.values() for each in them if each not in chosen)
    if composed and others:
        return replace(cluster, note=f"{cluster.note}\nnot taken as part of the cluster: {', '.join(others)}")
    return cluster


def _single_use(container: Container) -> bool:
    """Return whether `docker compose run` made the container, or it only runs etcdctl, to set up a cluster."""
    words = " ".join(command_of(container).argv)
    tool = "etcdctl" in words and not re.search(r"(^|[\s/])etcd(\s|$)", words)
    return tool or (container["Config"]["Labels"] or {}).get("com.docker.compose.oneoff") == "True"


def _described(containers: Sequence[Container]) -> MadeContainers:
    containers = sorted(containers, key=name_of)
    known, notes = _known(containers), list[str]()
    by_role = {} if known else split_roles(containers)
    roles = tuple(
        MadeRole(name, tuple(map(name_of, own)), takes_clients(name, by_role)) for name, own in by_role.items()
    )
    if roles:
        containers = [container for own in by_role.values() for container in own]
        serving = ", ".join(role.name for role in roles if role.clients)
        notes.append(f"taking the roles {', '.join(by_role)}; clients talk to {serving}. If not, change [roles]")
    own_ports = _own_ports(containers, known)
    notes.append(_port_note(containers, own_ports["client"], known))
    ports = tuple(own_ports)
    if all(len(set(numbers)) == 1 for numbers in own_ports.values()):
        ports, own_ports = tuple(str(numbers[0]) for numbers in own_ports.values()), {}
    if known == "etcd" and _etcd_needs_tls(containers[0]):
        known = ""
        notes.append("this etcd needs TLS, which capsize's own clients do not speak")
    files = (containers[0]["Config"]["Labels"] or {}).get("com.docker.compose.project.config_files")
    return MadeContainers(
        tuple(map(name_of, containers)),
        ports,
        known,
        note="\n".join(notes),
        own_ports=own_ports,
        roles=roles,
        compose_file=Path(files.split(",")[0]).name if files else None,
    )


def _own_ports(containers: Sequence[Container], known: str) -> dict[str, list[int]]:
    """Return each container's port for clients, and those other ports of a known system that are not the usual ones."""
    if known:
        ports = {name: [known_ports(known, each)[name] for each in containers] for name in PORTS[known]}
        return {name: own for name, own in ports.items() if name == "client" or set(own) != {PORTS[known][name]}}
    numbers: list[int] = []
    for container in containers:
        # Often only one node publishes its port, and the others have the same.
        same_image = [each for each in containers if each["Image"] == container["Image"]]
        model = next(filter(states_port, (container, *same_image)), container)
        numbers.append(next(iter(likely_ports(model)), FALLBACK_PORT))
    return {"client": numbers}


def _port_note(containers: Sequence[Container], chosen: Sequence[int], known: str) -> str:
    """Return which port was taken for clients, and which others there are."""
    seen = {port for container in containers for port in likely_ports(container)}
    note = f"taking port {', '.join(map(str, dict.fromkeys(chosen)))} for clients"
    if others := sorted(seen - set(chosen)):
        note += f", rather than {', '.join(map(str, others))}"
    if not seen and not known:
        note += ", since the containers name none"
    return f"{note}. If that is wrong, change `ports` and its placeholder"


def _etcd_needs_tls(container: Container) -> bool:
    from capsize.cluster.systems.etcd.flags import setting

    return setting("listen-client-urls", command_of(container)).startswith("https:")


def _known(containers: Sequence[Container]) -> str:
    """Return which of `PORTS` these containers run, by their image and their program; "" for other systems."""
    for facts in containers:
        text = " ".join([facts["Config"]["Image"].rpartition("/")[2], *command_of(facts).argv[:1]]).lower()
        for name in PORTS:
            if re.search(rf"\b{name}(-server)?\b", text):
                return name
    return ""
