"""Tests copies of existing containers: `containers = ["raft1", "raft2", "raft3"]` in a TOML file, as in `docker ps -a`.

The containers themselves are only read. Each node gets the image, command, environment and volumes of one container.
The image needs no preparation: the node is our own container with the agent, and the server runs in it with the image's
files as its root.
"""

from __future__ import annotations

import contextlib
import json
import logging
import posixpath
import re
import tempfile
from collections.abc import Generator, Iterable, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import IO, Any

import docker.errors

from capsize.cluster.backends.backend import CAPABILITIES
from capsize.cluster.backends.docker_engine import connect
from capsize.cluster.backends.docker_node import DockerNode
from capsize.cluster.loading import entrypoint
from capsize.cluster.loading.container_images import files_of, node_image_with
from capsize.cluster.loading.declarative import DescribedSystem
from capsize.cluster.node import Command, Node
from capsize.errors import AdapterError, CapsizeError

log = logging.getLogger(__name__)

FOLDER = 1 << 31
"""The bit for folders in file modes from Docker (Go's os.ModeDir)."""
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


@dataclass(frozen=True)
class Container:
    """The configuration of a container."""

    name: str
    image: str
    hostname: str
    names: tuple[str, ...]
    """The names under which other containers reach it."""
    argv: tuple[str, ...]
    env: dict[str, str]
    cwd: str
    volumes: tuple[str, ...]
    """Volumes; in the copy they start with the image's contents."""
    shared: tuple[str, ...] = ()
    """Writable folders of the host. In the copy they start empty: they may contain another cluster's state."""
    given: tuple[str, ...] = ()
    """Files of the host, read-only folders, and folders with the server's configuration file; they are copied."""
    user: str = ""
    groups: tuple[str, ...] = ()
    tmpfs: dict[str, str] = field(default_factory=dict)
    """Folder -> mount options."""
    hosts: tuple[str, ...] = ()
    """Additional entries for /etc/hosts, as "name:address"."""
    resolver: str = ""
    """Its own /etc/resolv.conf; "" for Docker's default."""
    limits: tuple[tuple[str, int, int], ...] = ()
    read_only: bool = False
    options: dict[str, Any] = field(default_factory=dict)
    """Arguments of docker-py's `HostConfig` for the copy."""


class ContainedSystem(DescribedSystem):
    """Base class of described systems with `containers`."""

    @cached_property
    def containers(self) -> list[Container]:
        """The configuration of every container; raises AdapterError if one does not exist."""
        client = connect()
        return [_configuration(client, str(name)) for name in self.description["containers"]]

    def prepare(self) -> None:
        super().prepare()
        self.image = node_image_with(
            (container.image for container in self.containers),
            containers=(container.name for container in self.containers),
        )
        capabilities = dict.fromkeys(word for container in self.containers for word in container.options["cap_add"])
        merged = {name: value for container in self.containers for name, value in container.options.items()}
        merged |= self.description.get("container", {})
        needed = ["SYS_ADMIN", *capabilities, *merged["cap_add"]]  # the first one to mount volumes
        self.container = {**merged, "cap_add": list(dict.fromkeys(needed))}

    def install(self, node: Node) -> None:
        super().install(node)
        if not isinstance(node, DockerNode):
            raise AdapterError(f"{self.name}: copies of containers need --backend docker")
        node.upload(Path(entrypoint.__file__), f"{node.install_dir}/enter.py")
        container = self._container(node)
        for number, path in enumerate(container.given):
            folder = f"{node.install_dir}/given/{number}"
            node.run(["mkdir", "-p", folder])
            with _copied(node.engine, container.name, path) as files:
                node.engine.put_archive(node.container, folder, files)

    def command(self, node: Node) -> Command:
        container = self._container(node)
        gateway = f"{node.address.rpartition('.')[0]}.1"
        hosts = ["127.0.0.1 localhost"]
        hosts += [f"{peer.address} {' '.join((peer.name, *self._container(peer).names))}" for peer in self.nodes]
        for pair in container.hosts:
            name, _, address = pair.partition(":")
            hosts.append(f"{gateway if address == 'host-gateway' else address} {name}")
        etc = {"hosts": "\n".join(hosts) + "\n", "hostname": f"{container.hostname}\n"}
        if container.resolver:
            etc["resolv.conf"] = container.resolver
        mounts: dict[str, dict[str, str]] = {path: {"options": options} for path, options in container.tmpfs.items()}
        for begins, paths in {"image": container.volumes, "empty": container.shared}.items():
            mounts |= {path: {"source": f"{node.data_dir}{path}", "begins": begins} for path in paths}
        if data := self._data(container):
            mounts[data] = {"source": f"{node.data_dir}{data}", "begins": "empty"}
        for number, path in enumerate(container.given):
            mounts[path] = {"copy": f"{node.install_dir}/given/{number}"}
        command = self.started(node, Command(container.argv, env=container.env))
        given = {
            "root": files_of(container.image),
            "argv": command.argv,
            "cwd": container.cwd,
            "env": {"PATH": PATH, "HOSTNAME": container.hostname, **command.env},
            "user": container.user,
            "groups": container.groups,
            "hostname": container.hostname,
            "mounts": mounts,
            "limits": container.limits,
            "read_only": container.read_only,
            "etc": etc,
        }
        argv = ("unshare", "--mount", "--uts", node.python, f"{node.install_dir}/enter.py", json.dumps(given))
        return Command(argv)

    def commands(self) -> Iterable[Command]:
        return [Command(container.argv, env=container.env) for container in self.containers]

    def refuses(self, backend: str) -> dict[str, str]:
        if backend != "docker":
            return dict.fromkeys(CAPABILITIES, "copies of containers need --backend docker")
        inside = "capsize cannot change the clock of a copied container"
        refused = {"clock": inside, "monotonic": inside, "clients": "its servers use fixed ports"}
        with contextlib.suppress(CapsizeError):  # a missing container ends the run itself
            if bare := [each.name for each in self.containers if not (each.volumes or each.shared or self._data(each))]:
                why = f"{bare[0]} has no volume, so its data is not on a disk that capsize controls: declare one"
                refused |= dict.fromkeys(("disks", "power", "fuse"), why)
        return {**refused, **self.description.get("refuses", {})}

    def _data(self, container: Container) -> str:
        """Return the folder with the server's data if it is known, and in no volume; else ""."""
        folder = self.data_folder(Command(container.argv, env=container.env))
        path = posixpath.normpath(posixpath.join(container.cwd, folder))
        mounted = (*container.volumes, *container.shared, *container.given, *container.tmpfs)
        inside = any(posixpath.commonpath([path, each]) == each for each in mounted)
        return path if folder and not inside else ""

    def _container(self, node: Node) -> Container:
        if len(self.nodes) != len(self.containers):
            raise AdapterError(f"{self.name} has {len(self.containers)} containers; use --nodes {len(self.containers)}")
        return self.containers[self.nodes.index(node)]


def _configuration(client: Any, name: str) -> Container:
    facts: Any = None
    for called in (name, name.replace("_", "-")):  # Compose 1 names containers app_db_1, Compose 2 app-db-1
        with contextlib.suppress(docker.errors.NotFound):
            facts = facts or client.containers.get(called).attrs
    if facts is None:
        makes = "`docker compose create` makes those of a compose file"
        raise AdapterError(f"there is no container {name}; {makes}, `docker ps -a` lists all") from None
    name = facts["Name"].strip("/")
    config, host = facts["Config"], facts["HostConfig"]
    networks = facts["NetworkSettings"]["Networks"].values()
    known = {name, config["Hostname"], *(alias for each in networks for alias in each["Aliases"] or ())}
    if config.get("Domainname"):
        known.add(f"{config['Hostname']}.{config['Domainname']}")
    words = [*(config["Entrypoint"] or ()), *(config["Cmd"] or ()), *(config["Env"] or ())]
    volumes, shared, given, tmpfs = set[str](), set[str](), set[str](), dict(host.get("Tmpfs") or {})
    for mount in facts["Mounts"]:
        path = mount["Destination"].rstrip("/")
        if mount["Type"] == "tmpfs":
            tmpfs.setdefault(path, "")
        elif not mount["RW"] or (mount["Type"] == "bind" and _is_configuration(client, name, path, words)):
            given.add(path)
        else:
            (shared if mount["Type"] == "bind" else volumes).add(path)
    if shared:
        paths = ", ".join(sorted(shared))
        log.warning("%s: %s starts empty in copies, because it may be data; mount configuration read-only", name, paths)
    ulimits = host.get("Ulimits") or ()
    return Container(
        name=name,
        image=facts["Image"],
        hostname=config["Hostname"],
        names=tuple(sorted(known)),
        cwd=config["WorkingDir"] or "/",
        argv=(*(config["Entrypoint"] or ()), *(config["Cmd"] or ())),
        env=dict(pair.split("=", 1) for pair in config["Env"] or () if "=" in pair),
        volumes=tuple(sorted((volumes | set(config["Volumes"] or ())) - shared - given)),
        shared=tuple(sorted(shared)),
        given=tuple(sorted(given)),
        tmpfs=tmpfs,
        user=config.get("User") or "",
        groups=tuple(host.get("GroupAdd") or ()),
        hosts=tuple(host.get("ExtraHosts") or ()),
        resolver=_resolver(host),
        limits=tuple((limit["Name"], limit["Soft"], limit["Hard"]) for limit in ulimits),
        read_only=bool(host.get("ReadonlyRootfs")),
        options=_options(host),
    )


def _options(host: Any) -> dict[str, Any]:
    """Return the `HostConfig` arguments for the copy, without the limit for open files: the agent needs more."""
    options: dict[str, Any] = {"cap_add": [word.removeprefix("CAP_") for word in host.get("CapAdd") or ()]}
    if ulimits := [limit for limit in host.get("Ulimits") or () if limit["Name"] != "nofile"]:
        options["ulimits"] = ulimits
    if host.get("Sysctls"):
        options["sysctls"] = host["Sysctls"]
    if host.get("ShmSize"):
        options["shm_size"] = host["ShmSize"]
    return options


def _resolver(host: Any) -> str:
    """Return the resolv.conf that follows from a container's options; "" if it has none."""
    lines = [f"nameserver {address}" for address in host.get("Dns") or ()]
    if lines and host.get("DnsSearch"):
        lines.append(f"search {' '.join(host['DnsSearch'])}")
    if lines and host.get("DnsOptions"):
        lines.append(f"options {' '.join(host['DnsOptions'])}")
    return "".join(f"{line}\n" for line in lines)


def _is_configuration(client: Any, container: str, folder: str, words: Sequence[str]) -> bool:
    """Return whether `folder` is a file, or a folder with a file that the command or the environment names."""
    named = re.findall(rf"{re.escape(folder)}/[\w./-]+", " ".join(words))
    return any(_is_file(client, container, path) for path in (folder, *named))


def _is_file(client: Any, container: str, path: str) -> bool:
    try:
        stream, facts = client.api.get_archive(container, path)
    except docker.errors.NotFound:
        return False
    stream.close()
    return not facts["mode"] & FOLDER


@contextlib.contextmanager
def _copied(api: Any, container: str, path: str) -> Generator[IO[bytes], None, None]:
    """Provide an archive of a file or folder of a container."""
    try:
        parts, facts = api.get_archive(container, path)
        if facts.get("linkTarget"):
            parts, _ = api.get_archive(container, facts["linkTarget"])
    except docker.errors.APIError as error:
        raise AdapterError(f"{container}: cannot copy {path}: {error.explanation}") from None
    with tempfile.TemporaryFile() as file:
        for part in parts:
            file.write(part)
        file.seek(0)
        yield file
