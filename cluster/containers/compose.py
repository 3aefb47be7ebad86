"""Asks Compose for the services of a compose file, and describes the containers that it would make of them."""

import json
import os
import posixpath
import re
import shutil
import subprocess
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import Any

from capsize.cluster.containers.compose_keys import keys_left_out
from capsize.cluster.containers.facts import COMPOSE, Facts
from capsize.cluster.fetch.builds import digest, first_error, once_for_command
from capsize.errors import AdapterError

USUAL_FILES = ("compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml")
"""Compose finds these without -f, and adds their override file."""
PROFILES = "COMPOSE_PROFILES"
ANSWERS_WITHIN_S = 60
UNSET_VARIABLES = "x-unset-variables"
"""The key under which a project lists the variables that Compose has replaced by empty text."""
NOT_SET = re.compile(r'The \\?"(\w+)\\?" variable is not set')
CONFIG = {
    "command": "Cmd", "entrypoint": "Entrypoint", "working_dir": "WorkingDir", "user": "User",
    "domainname": "Domainname", "stdin_open": "OpenStdin", "tty": "Tty", "stop_signal": "StopSignal",
}  # fmt: skip
HOST_CONFIG = {
    "cap_add": "CapAdd", "cap_drop": "CapDrop", "group_add": "GroupAdd", "dns": "Dns", "dns_search": "DnsSearch",
    "dns_opt": "DnsOptions", "sysctls": "Sysctls", "read_only": "ReadonlyRootfs", "init": "Init", "pid": "PidMode",
    "ipc": "IpcMode", "network_mode": "NetworkMode", "privileged": "Privileged", "devices": "Devices",
    "security_opt": "SecurityOpt", "cpuset": "CpusetCpus", "cpu_quota": "CpuQuota", "post_start": "PostStart",
}  # fmt: skip
NANOSECONDS = {"h": 3600e9, "m": 60e9, "s": 1e9, "ms": 1e6, "µs": 1e3, "ns": 1}


def compose_command() -> tuple[str, ...]:
    """Return the command that runs Compose; raises AdapterError if version 2 or later is not installed."""
    return _compose_on(os.environ.get("PATH", ""))


@cache
def _compose_on(path: str) -> tuple[str, ...]:
    for command in (("docker", "compose"), ("docker-compose",)):
        if shutil.which(command[0], path=path):
            done = _run([*command, "version", "--short"], {})
            if done.returncode == 0 and not done.stdout.startswith("1."):
                return command
    raise AdapterError("a compose file needs Compose 2 or later, as `docker compose` or `docker-compose`")


def _run(argv: Sequence[str], variables: Mapping[str, str]) -> subprocess.CompletedProcess[str]:
    try:
        return subprocess.run(
            argv,
            env={**os.environ, **variables},
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            timeout=ANSWERS_WITHIN_S,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise AdapterError(f"`{' '.join(argv)}` did not end within {ANSWERS_WITHIN_S} s") from None


def read_project(files: Sequence[Path], variables: Mapping[str, str]) -> dict[str, Any]:
    """Return the project as `docker compose config` prints it. That needs no engine, and creates nothing."""
    if len(files) == 1 and files[0].name in USUAL_FILES:
        files = [*files, *sorted(files[0].parent.glob(f"{files[0].stem}.override.y*ml"))[:1]]
    flags = [f"--file={os.path.normpath(file.absolute())}" for file in files]

    def ask() -> Any:
        done = _run([*compose_command(), *flags, "config", "--format=json"], variables)
        if done.returncode:
            raise AdapterError(f"Compose cannot read {files[0].name}: {first_error(done.stderr)}")
        return {**json.loads(done.stdout), UNSET_VARIABLES: sorted(set(NOT_SET.findall(done.stderr)))}

    return dict(once_for_command(["compose", flags, variables], ask))


def with_profiles(variables: Mapping[str, str], profiles: Iterable[str]) -> dict[str, str]:
    """Return the variables that select these profiles, too; "*" selects all."""
    selected = variables.get(PROFILES, os.environ.get(PROFILES, "")).split(",")
    return {**variables, PROFILES: ",".join(filter(None, dict.fromkeys([*selected, *profiles])))}


def containers_of(project: Mapping[str, Any]) -> list[Facts]:
    """Return the facts of each container of a project, without the defaults of its image."""
    project = json.loads(json.dumps(project).replace("$$", "$"))
    return [
        _facts(project, name, number + 1)
        for name, service in project.get("services", {}).items()
        for number in range(service.get("scale", service.get("deploy", {}).get("replicas", 1)))
    ]


def _facts(project: Mapping[str, Any], name: str, number: int) -> Facts:
    service = project["services"][name]
    needed = ",".join(f"{other}:{how['condition']}" for other, how in service.get("depends_on", {}).items())
    labels = {"project": project["name"], "service": name, "container-number": str(number), "depends_on": needed}
    identity = digest([name, number])
    config = {
        **{theirs: service.get(ours) for ours, theirs in CONFIG.items()},
        "Image": service.get("image") or f"{project['name']}-{name}",
        "Hostname": service.get("hostname") or identity,
        "Env": [f"{key}={value}" for key, value in service.get("environment", {}).items() if value is not None],
        "Labels": {COMPOSE + key: value for key, value in labels.items()},
        "ExposedPorts": dict.fromkeys(re.sub(r"-\d+", "", str(port)) for port in service.get("expose", ())),
        "Healthcheck": _health_check(service.get("healthcheck", {})),
    }
    return {
        "Id": identity,
        "Name": service.get("container_name") or f"{project['name']}-{name}-{number}",
        "Config": config,
        "HostConfig": _host_config(service),
        "Mounts": [*_volumes(project, name, number), *_configs_and_secrets(project, service)],
        "NetworkSettings": {"Networks": dict(_networks(project, name))},
        "KeysLeftOut": keys_left_out(project, name),
    }


def _host_config(service: Mapping[str, Any]) -> dict[str, Any]:
    deploy = service.get("deploy", {})
    limits, policy = deploy.get("resources", {}).get("limits", {}), deploy.get("restart_policy")
    restart, _, attempts = service.get("restart", "no").partition(":")
    if policy:
        restart = {"any": "always", "none": "no"}.get(policy.get("condition", "any"), "on-failure")
        attempts = policy.get("max_attempts")
    ulimits = {
        name: limit if isinstance(limit, dict) else {"soft": limit, "hard": limit}
        for name, limit in service.get("ulimits", {}).items()
    }
    hosts = service.get("extra_hosts", [])
    if isinstance(hosts, dict):  # older versions of Compose
        hosts = [f"{name}={address}" for name, address in hosts.items()]
    return {
        **{theirs: service.get(ours) for ours, theirs in HOST_CONFIG.items()},
        "RestartPolicy": {"Name": restart, "MaximumRetryCount": int(attempts or 0)},
        "Ulimits": [
            {"Name": name, "Soft": its.get("soft", 0), "Hard": its.get("hard", 0)} for name, its in ulimits.items()
        ],
        "ExtraHosts": [host.replace("=", ":", 1) for host in hosts],
        "Tmpfs": {path: options for path, _, options in (entry.partition(":") for entry in service.get("tmpfs", ()))},
        "Mounts": [
            {"Target": volume["target"], "TmpfsOptions": {"SizeBytes": its.get("size"), "Mode": its.get("mode")}}
            for volume in service.get("volumes", ())
            if (its := volume.get("tmpfs"))
        ],
        "ShmSize": int(service.get("shm_size", 0)),
        "Memory": service.get("mem_limit") or limits.get("memory"),
        "NanoCpus": service.get("cpus") or limits.get("cpus"),
        "PortBindings": {f"{port['target']}/{port.get('protocol', 'tcp')}": [] for port in service.get("ports", ())},
    }


def _health_check(check: Mapping[str, Any]) -> dict[str, Any]:
    stated = {"Test": ["NONE"] if check.get("disable") else check.get("test"), "Retries": check.get("retries")}
    for ours, theirs in {"interval": "Interval", "timeout": "Timeout", "start_period": "StartPeriod"}.items():
        parts = re.findall(r"([\d.]+)([^\d.]+)", check.get(ours, ""))
        stated[theirs] = sum(float(number) * NANOSECONDS[unit] for number, unit in parts)
    return {key: value for key, value in stated.items() if value}


def _volumes(project: Mapping[str, Any], name: str, number: int) -> Iterator[Facts]:
    service = project["services"][name]
    for entry in service.get("volumes_from", ()):
        other, _, mode = entry.partition(":")
        if other in project["services"]:
            yield from ({**mount, "RW": mount["RW"] and mode != "ro"} for mount in _volumes(project, other, 1))
    for volume in service.get("volumes", ()):
        mount = {"Type": volume["type"], "Destination": volume["target"], "RW": not volume.get("read_only")}
        options = (project.get("volumes", {}).get(volume.get("source")) or {}).get("driver_opts", {})
        if volume["type"] == "bind" or "bind" in options.get("o", ""):
            yield {**mount, "Type": "bind", "Source": options.get("device", volume["source"])}
        else:
            source = volume.get("source") or digest([name, number, volume["target"]])
            yield {**mount, "Name": posixpath.join(source, volume.get("volume", {}).get("subpath", "")).rstrip("/")}


def _configs_and_secrets(project: Mapping[str, Any], service: Mapping[str, Any]) -> Iterator[Facts]:
    for kind, folder in {"configs": "/", "secrets": "/run/secrets"}.items():
        for used in service.get(kind, ()):
            declared, mode = project[kind][used["source"]], used.get("mode", 0o444)
            target = posixpath.join(folder, used.get("target") or used["source"])
            mount = {"Type": "bind", "Destination": target, "RW": False}
            if "file" in declared:
                yield {**mount, "Source": declared["file"]}
                continue
            content = declared.get("content", os.environ.get(declared.get("environment", "")))
            if content is None:
                raise AdapterError(f"{kind}.{used['source']}: expected a file, a content, or an exported variable")
            owner = {"Uid": int(used.get("uid", 0)), "Gid": int(used.get("gid", 0))}
            yield {**mount, **owner, "Content": content, "Mode": int(mode, 8) if isinstance(mode, str) else mode}


def _networks(project: Mapping[str, Any], name: str) -> Iterator[tuple[str, Facts]]:
    links = (link.partition(":") for service in project["services"].values() for link in service.get("links", ()))
    linked = [alias for service, _, alias in links if service == name and alias]
    for key, stated in project["services"][name].get("networks", {}).items():
        network, own = project["networks"][key], stated or {}
        subnets = [
            pool["subnet"] for pool in network.get("ipam", {}).get("config", ()) if "." in pool.get("subnet", "")
        ]
        endpoint = {
            "Aliases": [name, *own.get("aliases", ()), *linked],
            "IPAMConfig": {"IPv4Address": own.get("ipv4_address"), "IPv6Address": own.get("ipv6_address")},
            "IPPrefixLen": int(subnets[0].partition("/")[2]) if subnets else None,
        }
        yield network["name"], endpoint
