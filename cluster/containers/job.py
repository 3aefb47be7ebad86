"""A set-up job. No fault hits it, so it is an ordinary container of its own image, on the network of the run."""

from collections.abc import Mapping
from typing import Any

from capsize.cluster.backends.docker_engine import OWNER_LABEL, RUN_LABEL
from capsize.cluster.backends.docker_node import DockerNode
from capsize.cluster.containers.archives import changed_since, empty_folders
from capsize.cluster.containers.container import Container
from capsize.cluster.containers.mount_copies import MountCopies
from capsize.cluster.containers.mounted_files import ContainerFiles
from capsize.cluster.fetch.builds import first_error
from capsize.cluster.node import Node

SECOND_NS = 10**9


class Job:
    """Creates the container. It has the run's label, so the run's clean-up removes it.

    It mounts nothing of the user's: files are copied in before its start, and out after its end.
    """

    def __init__(self, container: Container, cluster: Mapping[Node, Container], mounts: MountCopies) -> None:
        self._container, self._mounts = container, mounts
        named = (node for node, other in cluster.items() if container.network_mode == f"service:{other.service}")
        node = next(named, next(iter(cluster)))
        assert isinstance(node, DockerNode)
        self._api = api = node.engine
        of_node = api.inspect_container(node.container)
        settings: dict[str, Any] = {}
        network: dict[str, Any]
        has_fixed_addresses = any(other.address for other in cluster.values())  # only the nodes translate them
        if has_fixed_addresses or container.network_mode.startswith(("service:", "container:")):
            network = {"network_mode": f"container:{node.container}"}
        else:
            name = next(iter(of_node["NetworkSettings"]["Networks"]))
            network = {"network_mode": name, "extra_hosts": list(container.hosts)}
            endpoint = api.create_endpoint_config(aliases=list(container.names))
            settings = {
                "hostname": container.hostname,
                "networking_config": api.create_networking_config({name: endpoint}),
            }
        if container.health is not None:
            settings["healthcheck"] = {"test": ["CMD", *container.health.argv], "interval": SECOND_NS}
        self._id: str = api.create_container(
            container.image,
            entrypoint=list(container.argv),
            environment=container.env,
            user=container.user,
            working_dir=container.cwd,
            volumes=[
                mount.target
                for mount in container.mounts
                if not container.files.is_file(mount.target) and not mount.read_only
            ],
            labels={key: of_node["Config"]["Labels"][key] for key in (RUN_LABEL, OWNER_LABEL)},
            host_config=api.create_host_config(
                tmpfs=container.tmpfs, group_add=list(container.groups), **container.options, **network
            ),
            **settings,
        )["Id"]
        is_root = container.user.partition(":")[0] in ("", "0", "root")
        has_nodes_image = any(other.image == container.image for other in cluster.values())
        for mount in container.mounts:
            # Under Docker, the folder would have its owner from the host, or from the nodes' image.
            lacks_owner = mount.begins == "empty" or (mount.begins == "image" and not has_nodes_image)
            if lacks_owner and not is_root:
                api.put_archive(self._id, "/", empty_folders([mount.target], 0o777))
            for archive in mounts.contents(container, mount, mount.target):
                api.put_archive(self._id, "/", archive)
        self._files = ContainerFiles(api, self._id)
        follows_nodes = any(other.service in container.depends_on for other in cluster.values())
        self._received = {
            mount: self._files.archive(mount.target)
            for mount in container.mounts
            if follows_nodes and mount.is_data and mounts.has_readers(container, mount)
        }
        """Files of running servers. Handed back, they would restore a part of a store after a deletion or a wipe."""

    def start(self) -> None:
        """Start it, or start it again."""
        self._api.start(self._id)

    def exit_code(self) -> int | None:
        """Return its exit code; None while it runs."""
        state = self._api.inspect_container(self._id)["State"]
        return None if state["Running"] else int(state["ExitCode"])

    def is_healthy(self) -> bool:
        """Return whether it has a health check that succeeds."""
        return bool((self._api.inspect_container(self._id)["State"].get("Health") or {}).get("Status") == "healthy")

    def last_error(self) -> str:
        """Return the error at the end of its output."""
        return first_error(self._api.logs(self._id, tail=10).decode(errors="replace"))

    def hand_over(self) -> None:
        """Give what it wrote to the containers that share its mounts."""
        for mount in self._container.mounts:
            if self._mounts.has_readers(self._container, mount):
                archive = self._files.archive(mount.target)
                if mount in self._received:
                    archive = changed_since(archive, self._received[mount])
                self._mounts.hand_over(mount, archive)
