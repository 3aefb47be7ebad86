"""Finds the containers of a cluster for `capsize init`: made by Docker Compose for a folder, or running."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from capsize.cluster.node import Command
from capsize.errors import BackendError
from capsize.text.formatting import count

KNOWN: Mapping[str, tuple[str, ...]] = {"etcd": ("2379", "2380"), "nats": ("4222", "8222"), "zookeeper": ("2181",)}
"""Systems for which capsize has clients, with the usual ports in the order of `ports` in a TOML file."""
FINDS = "capsize finds the leader and changes members itself; the program below sends the operations"
WHOSE = "a finding that disappears without `command`, with capsize's own client, is a bug of yours"
THEN = 'use this once the client answers "status": then faults can hit the leader'
LEAST = 3
"""Without a compose file, this many running containers of one image count as a cluster."""


@dataclass(frozen=True, slots=True)
class MadeContainers:
    """The containers of one cluster."""

    names: tuple[str, ...]
    ports: tuple[str, ...]
    """The port for clients; then those for other members, unless they are the usual ones."""
    known: str = ""
    """The system that they run, if it is one of `KNOWN`."""
    alike: bool = True
    """Whether they run the same image; if not, these are all containers of the folder."""
    note: str = ""
    """What the user should know about them."""

    @property
    def description(self) -> str:
        """One line for the user."""
        return f"{count(len(self.names), 'container')}{f' of {self.known}' * bool(self.known)}: {', '.join(self.names)}"

    def words(self, *, composed: bool) -> dict[str, str]:
        """Return the words for the templates that `capsize init` fills in."""
        return {
            "CONTAINERS": ", ".join(map(json.dumps, self.names)),
            "PORT": self.ports[0],
            "KNOWN": self.known,
            "PORTS": ", ".join(map(json.dumps, self.ports)),
            "WHICH": "These containers" if self.alike else "(1) WHICH CONTAINERS",
            "SYSTEM": f'system = "{self.known}"    # {FINDS}\n# {WHOSE}\n' if self.known else "",
            "STATUS": "" if self.known else f"# status = true    # {THEN}\n",
            "COMPOSE": "      - run: docker compose create   # capsize copies these containers\n" if composed else "",
        }


NO_CONTAINERS = MadeContainers((), ())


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
    made = [each.attrs for each in client.containers.list(all=composed is not None, filters=of_folder)]
    by_image: dict[str, list[Mapping[str, Any]]] = {}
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
    return _described(chosen)


def _single_use(container: Mapping[str, Any]) -> bool:
    """Return whether `docker compose run` made the container, or it only runs etcdctl, to set up a cluster."""
    words = " ".join(_words(container))
    tool = "etcdctl" in words and not re.search(r"(^|[\s/])etcd(\s|$)", words)
    return tool or (container["Config"]["Labels"] or {}).get("com.docker.compose.oneoff") == "True"


def _described(containers: Sequence[Mapping[str, Any]]) -> MadeContainers:
    names = tuple(sorted(facts["Name"].strip("/") for facts in containers))
    configs = [facts["Config"] for facts in containers]
    known = _known(containers)
    if known == "etcd":
        return _etcd(names, containers[0])
    if known:
        return MadeContainers(names, KNOWN[known][:1], known)
    ports = sorted(int(port.partition("/")[0]) for config in configs for port in config.get("ExposedPorts") or ())
    return MadeContainers(names, (str(ports[-1] if ports else 8080),))


def _words(container: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the command of a container."""
    return (*(container["Config"]["Entrypoint"] or ()), *(container["Config"]["Cmd"] or ()))


def _etcd(names: tuple[str, ...], container: Mapping[str, Any]) -> MadeContainers:
    """Read the ports from etcd's own flags and variables."""
    from capsize.cluster.systems.etcd.flags import setting

    command = Command(
        _words(container), env=dict(pair.split("=", 1) for pair in container["Config"]["Env"] or () if "=" in pair)
    )
    urls = [setting(name, command) for name in ("listen-client-urls", "listen-peer-urls")]
    found = [re.search(r":(\d+)", url.partition("//")[2]) for url in urls]
    client, peer = (port.group(1) if port else usual for port, usual in zip(found, KNOWN["etcd"], strict=True))
    ports = (client,) if peer == KNOWN["etcd"][1] else (client, peer)
    if urls[0].startswith("https:"):
        return MadeContainers(names, ports, note="this etcd needs TLS, which capsize's own clients do not speak")
    return MadeContainers(names, ports, "etcd")


def _known(containers: Sequence[Mapping[str, Any]]) -> str:
    """Return which of `KNOWN` these containers run, by their image and their program; "" for other systems."""
    for facts in containers:
        text = " ".join([facts["Config"]["Image"].rpartition("/")[2], *_words(facts)[:1]]).lower()
        for name in KNOWN:
            if re.search(rf"\b{name}(-server)?\b", text):
                return name
    return ""
