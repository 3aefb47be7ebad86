"""The commands with which a node runs a container; `cluster/agent/image/launcher.py` executes them."""

import json
from collections.abc import Iterator, Mapping
from typing import Any

from capsize.cluster.agent.launch import command
from capsize.cluster.containers.container import Container, Mount
from capsize.cluster.containers.node_image import files_of
from capsize.cluster.fetch.builds import digest
from capsize.cluster.fetch.images import USUAL_PATH
from capsize.cluster.node import Node


def prepared_path(node: Node, mount: Mount) -> str:
    """Return where a node keeps the copy of a mount, or what other containers wrote into a volume."""
    return f"{node.root}/mounts/{digest([mount.target, mount.source])}/content"


def live_path(node: Node, mount: Mount) -> str:
    """Return the node's path of what the server sees at a mount."""
    if mount.is_shared:
        return f"{node.root}/shared/{digest(mount.source)}"
    return prepared_path(node, mount) if mount.begins == "copy" else f"{node.data_dir}{mount.target}"


def exits_file(node: Node) -> str:
    """Return the file in which the launcher lists the exit codes after which it restarted the server."""
    return f"{node.root}/run/exits"


def host_entries(own: Container, cluster: Mapping[Node, Container]) -> Iterator[tuple[str, tuple[str, ...]]]:
    """Yield the addresses that a container resolves, each with its names."""
    gateway = f"{next(iter(cluster)).address.rpartition('.')[0]}.1"
    for pair in own.hosts:
        name, _, address = pair.partition(":")
        yield gateway if address == "host-gateway" else address, (name,)
    for node, container in sorted(cluster.items(), key=lambda pair: pair[1] is not own):
        yield (container.address or node.address).partition("/")[0], tuple(dict.fromkeys((*container.names, node.name)))


def launch_settings(node: Node, cluster: Mapping[Node, Container]) -> dict[str, Any]:
    """Return the launcher's settings for the container of `node`."""
    container = cluster[node]
    assert container.image is not None
    hosts = ["127.0.0.1\tlocalhost", "::1\tlocalhost ip6-localhost ip6-loopback"]
    hosts += [f"{address}\t{' '.join(names)}" for address, names in host_entries(container, cluster)]
    etc = {"hosts": "\n".join(hosts) + "\n", "hostname": f"{container.hostname}\n"}
    if container.resolver:
        etc["resolv.conf"] = container.resolver
    mounts = {path: {"options": options} for path, options in container.tmpfs.items()}
    for mount in container.mounts:
        mounts[mount.target] = {"source": live_path(node, mount)}
        if mount.begins != "copy":
            mounts[mount.target] |= {"begins": mount.begins, "prepared": prepared_path(node, mount)}
    read_only = [mount.target for mount in container.mounts if mount.read_only]
    follows_nodes = any(other.service in container.depends_on for other in cluster.values())
    return {
        "root": files_of(container.image),
        "work": f"{node.root}/run",
        "shared": f"{node.root}/shared",
        "exits": exits_file(node),
        "data": node.data_dir,
        "argv": container.argv,
        "entrypoint": (),
        "init": (),
        "cwd": container.cwd,
        "env": {"PATH": USUAL_PATH, "HOSTNAME": container.hostname, **container.env},
        "user": container.user,
        "groups": container.groups,
        "capabilities": container.options["cap_add"],
        "limits": container.limits,
        "hostname": container.hostname,
        "etc": etc,
        "mounts": mounts,
        "owned": (),
        "read_only": [*read_only, "/"] if container.read_only else read_only,
        "reaper": container.reaper,
        "stop_signal": container.stop_signal,
        "open_stdin": container.open_stdin,
        "restart": {"policy": container.restart, "out_of_order": follows_nodes and node.started_with is not None},
    }


def launcher(node: Node, action: str, settings: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the command line for one action of the launcher."""
    arguments = action, json.dumps(settings)
    return tuple(command("agent.image.launcher", *arguments, python=node.python, path=f"{node.root}/agent"))
