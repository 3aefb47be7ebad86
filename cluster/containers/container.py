"""The settings with which capsize runs a container, and those that it leaves out."""

import posixpath
import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Literal

from capsize.cluster.containers.compose_keys import LIMITS
from capsize.cluster.containers.facts import (
    Facts,
    command_of,
    dependencies,
    fixed_addresses,
    host_names,
    networks_of,
    restart_policy,
    service_of,
)
from capsize.cluster.containers.mounted_files import MountedFiles
from capsize.credentials import note_command, note_settings
from capsize.masking import add_public

CONFIGURATION = re.compile(r"^/etc/|/(conf|configs?|scripts?|certs?|ssl|tls|secrets|[^/]*\.d)$")
"""Folders that hold no data, by their path in the container."""
WRITTEN_FILES = (".log", ".pid", ".db", ".rdb", ".aof", ".sqlite")
"""An earlier start of the user's own container may have left these in a data folder."""
OF_THE_MACHINE = re.compile(r"/(dev|proc|sys)(/.*)?|.*\.sock|/")
LEFT_OUT = {
    "Privileged": "`privileged` is left out",
    "Devices": "`devices` are left out",
    "PostStart": "`post_start` is left out",
}
LIMITS_LEFT_OUT = {
    "Memory": "the memory limit is left out",
    "NanoCpus": "the CPU limit is left out",
    "CpuQuota": "the CPU limit is left out",
    "CpusetCpus": "`cpuset` is left out",
    "SecurityOpt": "`security_opt` is left out",
    "CapDrop": "`cap_drop` is left out",
}
NAMESPACES = {"NetworkMode": "network_mode", "PidMode": "pid", "IpcMode": "ipc"}


@dataclass(frozen=True, slots=True)
class Mount:
    """A volume, or a file or folder of the host."""

    target: str
    begins: Literal["image", "empty", "copy"]
    """What it holds at first. A copy is configuration; the others are on the node's disk."""
    source: str | None = None
    """The volume's name or the host's path, by which containers share it."""
    read_only: bool = False
    is_shared: bool = False
    """Whether all nodes see the same files in it. It is then on no node's disk."""

    @property
    def is_data(self) -> bool:
        """Whether the server can write to it, and disk faults reach it."""
        return self.begins != "copy" and not (self.read_only or self.is_shared)


@dataclass(frozen=True, slots=True)
class HealthCheck:
    """A command that succeeds once the container is ready."""

    argv: tuple[str, ...]
    timeout_s: float
    within_s: float
    """When Docker would call the container unhealthy."""


@dataclass(frozen=True)
class Container:
    """A node or a job."""

    name: str
    service: str
    image: str | None
    """The id of its image; None before that is built or pulled."""
    image_name: str
    hostname: str
    names: tuple[str, ...]
    """The names under which other containers reach it."""
    address: str | None
    """Its fixed address, such as "172.20.0.11/24"."""
    entrypoint: tuple[str, ...]
    argv: tuple[str, ...]
    env: dict[str, str]
    cwd: str
    user: str
    groups: tuple[str, ...]
    mounts: tuple[Mount, ...]
    files: MountedFiles
    tmpfs: dict[str, str]
    """Folder -> mount options."""
    hosts: tuple[str, ...]
    """Additional entries for /etc/hosts, as "name:address"."""
    resolver: str
    """Its own /etc/resolv.conf; "" for Docker's default."""
    limits: tuple[tuple[str, int, int], ...]
    read_only: bool
    reaper: bool
    """Whether process 1 is an init, and not the server."""
    open_stdin: bool
    stop_signal: str
    restart: str
    health: HealthCheck | None
    depends_on: dict[str, str]
    network_mode: str
    options: dict[str, Any]
    """Arguments of docker-py's `HostConfig` for the copy."""
    unmet_needs: tuple[str, ...]
    """What the copy lacks, and a running server may need."""
    differences: tuple[str, ...]
    """Its other differences, which can only explain a failed start."""


def read_container(name: str, facts: Facts, files: MountedFiles) -> Container:
    """Return the settings in `facts`; `name` is what the description calls the container."""
    config, host, command = facts["Config"], facts["HostConfig"], command_of(facts)
    note_command(command.argv, command.env)
    note_settings(config.get("Healthcheck"))
    add_public([name, config["Image"], *host_names(facts)])
    tmpfs = _tmpfs(facts)
    mounts = {
        posixpath.normpath(path): Mount(posixpath.normpath(path), "image") for path in config.get("Volumes") or ()
    }
    mounts |= {mount.target: mount for mount in _mounts(facts, files)}
    return Container(
        name=name,
        service=service_of(facts),
        image=facts.get("Image"),
        image_name=config["Image"],
        hostname=config["Hostname"],
        names=tuple(host_names(facts)),
        address=next(fixed_addresses(facts), None),
        entrypoint=tuple(config.get("Entrypoint") or ()),
        argv=command.argv,
        env=dict(command.env),
        cwd=config.get("WorkingDir") or "/",
        user=config.get("User") or "",
        groups=tuple(host.get("GroupAdd") or ()),
        mounts=tuple(mounts[path] for path in sorted(mounts.keys() - tmpfs.keys())),
        files=files,
        tmpfs=tmpfs,
        hosts=tuple(sorted(host.get("ExtraHosts") or ())),
        resolver=_resolver(host),
        limits=tuple(sorted((limit["Name"], limit["Soft"], limit["Hard"]) for limit in host.get("Ulimits") or ())),
        read_only=bool(host.get("ReadonlyRootfs")),
        reaper=bool(host.get("Init")),
        open_stdin=bool(config.get("OpenStdin") or config.get("Tty")),
        stop_signal=config.get("StopSignal") or "SIGTERM",
        restart=restart_policy(facts),
        health=_health_check(config),
        depends_on=dependencies(facts),
        network_mode=host.get("NetworkMode") or "",
        options=_options(host),
        unmet_needs=tuple(_unmet_needs(facts)),
        differences=tuple(_differences(facts)),
    )


def _tmpfs(facts: Facts) -> dict[str, str]:
    """Return the folders in memory, with their mount options."""
    host = facts["HostConfig"]
    tmpfs = {mount["Destination"]: "" for mount in facts["Mounts"] if mount["Type"] == "tmpfs"}
    for mount in host.get("Mounts") or ():
        stated = mount.get("TmpfsOptions") or {}
        options = [f"size={stated['SizeBytes']}"] if stated.get("SizeBytes") else []
        if mode := stated.get("Mode"):
            options.append(f"mode={mode}" if isinstance(mode, str) else f"mode={mode:o}")
        if options:
            tmpfs[mount["Target"]] = ",".join(options)
    return {**tmpfs, **(host.get("Tmpfs") or {})}


def _mounts(facts: Facts, files: MountedFiles) -> Iterator[Mount]:
    for mount in facts["Mounts"]:
        target, read_only = posixpath.normpath(mount["Destination"]), not mount["RW"]
        if mount["Type"] == "volume":
            yield Mount(target, "copy" if read_only and files.has_volumes else "image", mount.get("Name"), read_only)
        elif mount["Type"] == "bind" and not _is_of_the_machine(mount):
            is_copied = read_only or _is_configuration(target, facts, files)
            yield Mount(target, "copy" if is_copied else "empty", mount.get("Source"), read_only)


def _is_of_the_machine(mount: Facts) -> bool:
    source = mount.get("Source") or ""
    return mount["Type"] == "bind" and bool(OF_THE_MACHINE.fullmatch(source)) and not source.startswith("/dev/shm/")


def _is_configuration(target: str, facts: Facts, files: MountedFiles) -> bool:
    """Return whether a mount is a file, has a telling path, or has a file that the command or environment names."""
    command, cwd = command_of(facts), facts["Config"].get("WorkingDir") or "/"
    words = re.findall(r"[\w./-]+", " ".join(command.argv)) + re.findall(r"/[\w./-]+", " ".join(command.env.values()))
    paths = {posixpath.normpath(posixpath.join(cwd, word)) for word in words if re.search(r"/|\.[a-z]", word)}
    inner = tuple(
        mount["Destination"] for mount in facts["Mounts"] if mount["Destination"].rstrip("/").startswith(f"{target}/")
    )
    named = [
        path
        for path in paths
        if path.startswith(f"{target}/") and not path.startswith(inner) and not path.endswith(WRITTEN_FILES)
    ]
    has_telling_path = bool(CONFIGURATION.search(target)) and not target.endswith("data")
    return has_telling_path or any(map(files.is_file, (target, *named)))


def _health_check(config: Facts) -> HealthCheck | None:
    check = config.get("Healthcheck") or {}
    kind, *words = check.get("Test") or ["NONE"]
    if kind == "NONE":
        return None
    shell = (config.get("Shell") or ["/bin/sh", "-c"]) if kind == "CMD-SHELL" else []
    interval_s, timeout_s = ((check.get(key) or 30e9) / 1e9 for key in ("Interval", "Timeout"))
    within_s = (check.get("StartPeriod") or 0) / 1e9 + interval_s * (check.get("Retries") or 3)
    return HealthCheck((*shell, *words), timeout_s, within_s)


def _unmet_needs(facts: Facts) -> Iterator[str]:
    host = facts["HostConfig"]
    yield from (text for key, text in LEFT_OUT.items() if host.get(key))
    yield from (f"`{key}` is left out" for key in facts.get("KeysLeftOut", ()) if key not in LIMITS)
    for mount in facts["Mounts"]:
        if mount["Type"] not in ("volume", "bind", "tmpfs"):
            yield f"{mount['Destination']} is not mounted (`type: {mount['Type']}`)"
    for key, word in NAMESPACES.items():
        if (host.get(key) or "").partition(":")[0] in ("host", "container", "service"):
            yield f"`{word}: {host[key]}` is left out"
    yield from (f"{mount['Source']} is not mounted" for mount in facts["Mounts"] if _is_of_the_machine(mount))
    if len(list(fixed_addresses(facts))) > 1:
        yield "only the first fixed address is kept"
    if any(fixed_addresses(facts, "IPv6Address")):
        yield "the fixed address for IPv6 is left out"
    text = str(command_of(facts))
    if host.get("PortBindings") and ("host.docker.internal" in text or "host-gateway" in str(host.get("ExtraHosts"))):
        yield "no port is published on the host"


def _differences(facts: Facts) -> Iterator[str]:
    host = facts["HostConfig"]
    yield from (text for key, text in LIMITS_LEFT_OUT.items() if host.get(key))
    yield from (f"`{key}` is left out" for key in facts.get("KeysLeftOut", ()) if key in LIMITS)
    if (host.get("DnsSearch") or host.get("DnsOptions")) and not host.get("Dns"):
        yield "`dns_search` and `dns_opt` are left out, because there is no `dns`"
    if len(networks_of(facts)) > 1:
        yield "there is one network"
    if facts["Config"].get("Tty"):
        yield "there is no terminal (`tty`)"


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
