"""Runs the commands of a description in the image that `image` or `dockerfile` names."""

import logging
import posixpath
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from capsize.cluster.backends.docker_engine import IMAGE_LABEL
from capsize.cluster.backends.docker_node import DockerNode
from capsize.cluster.containers.container import Container, read_container
from capsize.cluster.containers.facts import with_image
from capsize.cluster.containers.images import DockerfileImage, Image
from capsize.cluster.containers.launch import launch_settings, launcher
from capsize.cluster.containers.mounted_files import HostFiles
from capsize.cluster.loading.contained import ContainedSystem
from capsize.cluster.loading.declarative import config_path
from capsize.cluster.loading.image_keys import Dockerfile
from capsize.cluster.loading.node_tables import node_tables
from capsize.cluster.node import Command, Node
from capsize.cluster.system import System
from capsize.errors import AdapterError, Refused

log = logging.getLogger(__name__)


class ImageSystem(ContainedSystem):
    """It has one container for each role with an image, named after the role."""

    def _read_containers(self) -> tuple[list[Container], list[Container]]:
        containers: list[Container] = []
        for role, table in node_tables(self.description).items():
            if (image := self._image(table)) is None:
                continue
            inspected = self._inspect(image)
            has_agent = inspected is not None and IMAGE_LABEL in ((inspected.get("Config") or {}).get("Labels") or {})
            if has_agent and image.tag == self.image:  # it was made from capsize's own, to be the image of the nodes
                continue
            name = role or self.name
            config = {"Image": image.tag, "Hostname": name, "Labels": {}}
            facts = {"Name": name, "Config": config, "HostConfig": {}, "Mounts": []}
            container = read_container(name, with_image(facts, inspected), HostFiles(()))
            containers.append(replace(container, argv=tuple(map(str, table.get("command", container.argv)))))
        return containers, []

    def _image(self, table: Mapping[str, Any]) -> Image | None:
        if "dockerfile" not in table:
            name = self.image if table.get("image") == self.description.get("image") else table.get("image")
            return Image(self._with_options(name)) if name else None
        stated = table["dockerfile"]
        build = Dockerfile(stated) if isinstance(stated, str) else Dockerfile(**stated)
        file = (self.folder / self._with_options(build.path)).resolve()
        context = (self.folder / self._with_options(build.context)).resolve() if build.context else file.parent
        flags = [f"--build-arg={name}={value}" for name, value in build.args.items()]
        if build.target:
            flags.append(f"--target={build.target}")
        return DockerfileImage.of(file, context, [self._with_options(flag) for flag in flags])

    def _container(self, node: Node) -> Container | None:
        """Return the container of a node; None if its server runs on the node itself."""
        containers = self.containers if isinstance(node, DockerNode) else []
        own = (each for each in containers if each.name == (node.role or self.name))
        return next((replace(each, hostname=node.name, names=()) for each in own), None)

    def node_image(self, then: System | None) -> str:
        if self.containers:
            return super().node_image(then)
        if then is not None and then.image != self.image:
            raise Refused("--then: a node cannot change an image that was made from capsize's own")
        return self.image

    def install(self, node: Node) -> None:
        if not isinstance(node, DockerNode):
            if self.only_on == "docker":
                raise AdapterError(f"{self.name}: images need --backend docker")
            if node is self.nodes[0]:
                log.warning("only the docker backend uses `image`; the command runs without it")
        super().install(node)

    def _values(self, node: Node) -> dict[str, str]:
        values = super()._values(node)
        return values if self._container(node) is None else values | {"python": "python3"}

    def _default_command(self, node: Node) -> Sequence[str]:
        container = self._container(node)
        if container is None or not container.argv:
            raise AdapterError(f"{self.name}: node.command is missing, and the image has no command")
        return container.argv

    def _launched(self, node: Node, command: Command, init: Sequence[str]) -> Command:
        container = self._container(node)
        if container is None:
            return super()._launched(node, command, init)
        cwd = posixpath.join(container.cwd, command.cwd) if command.cwd else container.cwd
        own = replace(container, argv=command.argv, env={**container.env, **command.env}, cwd=cwd)
        settings = launch_settings(node, {peer: own if peer is node else container for peer in self.nodes})
        folders = [node.install_dir, node.data_dir, node.log_dir]
        settings["mounts"] |= {folder: {"source": folder} for folder in folders}
        for name in self._table(node)["configs"]:
            if name.startswith("/"):
                settings["mounts"][name] = {"source": config_path(node, name)}
        settings |= {"owned": folders, "entrypoint": container.entrypoint, "init": init}
        return replace(command, argv=launcher(node, "start", settings), env={}, cwd=None)

    def refuses(self, backend: str) -> Mapping[str, str]:
        refused = self._refused_by_images() if backend == "docker" else {}
        if backend == "docker" and any(port.isdigit() and not 7000 < int(port) < 8000 for port in self._ports()):
            refused["clients"] = "its servers use fixed ports"
        return {**refused, **super().refuses(backend)}

    def _why_no_disk(self, container: Container) -> str | None:
        tables = node_tables(self.description)
        if "{data}" in str(tables.get(container.name) or tables[None]) or not super()._why_no_disk(container):
            return None
        return f"the image of {container.name} has no VOLUME; let the server keep its data in {{data}}"
