"""What all described systems have in common whose servers run in the user's images."""

import contextlib
import posixpath
import re
from abc import abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Any

from capsize.cluster.backends.docker_engine import connect, docker_errors
from capsize.cluster.containers.archives import content_digest
from capsize.cluster.containers.clocks import examine_clock, why_no_clock
from capsize.cluster.containers.container import Container, Mount
from capsize.cluster.containers.facts import Facts
from capsize.cluster.containers.images import Image
from capsize.cluster.containers.node_image import node_image_with
from capsize.cluster.fetch.builds import digest
from capsize.cluster.loading.declarative import DescribedSystem
from capsize.cluster.node import Command
from capsize.cluster.runs_images import RunsImages
from capsize.cluster.system import LIBFAKETIME, System
from capsize.errors import CapsizeError

NODE_CAPABILITIES = ("SYS_ADMIN", "SYS_PTRACE")
"""To mount the server's root, and to look into a server that has another user."""
SETTINGS = (
    "argv", "env", "cwd", "user", "groups", "tmpfs", "hosts", "limits", "read_only", "reaper", "restart", "health",
    "depends_on", "address",
)  # fmt: skip
"""The fields of a `Container` that are part of the tested program, and the same on every machine."""


class ContainedSystem(DescribedSystem, RunsImages):
    """A subclass says which containers there are. Until `prepare_images`, they may lack their images' settings."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self._builds_images = False
        self._images: dict[str, Facts] = {}
        self._read: dict[bool, tuple[list[Container], list[Container]]] = {}

    @abstractmethod
    def _read_containers(self) -> tuple[list[Container], list[Container]]:
        """Return the containers of the nodes, and those of the jobs."""

    @cached_property
    def _engine(self) -> Any:
        return connect()

    @property
    def containers(self) -> list[Container]:
        """The containers that nodes run."""
        return self._containers_and_jobs()[0]

    @property
    def _jobs(self) -> list[Container]:
        return self._containers_and_jobs()[1]

    def _containers_and_jobs(self) -> tuple[list[Container], list[Container]]:
        if self._builds_images not in self._read:
            with docker_errors(f"docker: cannot read the containers of {self.name}"):
                nodes, jobs = self._read_containers()
            self._read.setdefault(self._builds_images, ([self._completed(container) for container in nodes], jobs))
        return self._read[self._builds_images]

    def _inspect(self, image: Image) -> Facts | None:
        if not self._builds_images:
            return image.current(self._engine)
        if image.tag not in self._images:
            self._images[image.tag] = image.get(self._engine)
        return self._images[image.tag]

    def _completed(self, container: Container) -> Container:
        """Add the description's capabilities, and a volume for a known data folder that is in none."""
        added = self.description.get("container", {}).get("cap_add", ())
        container = replace(
            container, options={**container.options, "cap_add": [*container.options["cap_add"], *added]}
        )
        folder = self.data_folder(Command(container.argv, env=container.env))
        path = posixpath.normpath(posixpath.join(container.cwd, folder))
        mounted = (*(mount.target for mount in container.mounts), *container.tmpfs)
        if not folder or "{" in folder or any(posixpath.commonpath([path, each]) == each for each in mounted):
            return container
        return replace(container, mounts=(*container.mounts, Mount(path, "empty")))

    def prepare_images(self) -> None:
        self._builds_images = True
        for container in self.containers:
            examine_clock(self._engine.api, container)

    def node_image(self, then: System | None) -> str:
        containers = [*self.containers, *(then.containers if isinstance(then, ContainedSystem) else ())]
        options = {name: value for container in containers for name, value in container.options.items()}
        added = [
            word for each in (self.container, *(its.options for its in containers)) for word in each.get("cap_add", ())
        ]
        self.container = {**options, **self.container, "cap_add": sorted({*NODE_CAPABILITIES, *added})}
        return node_image_with({each.image: each.image_name for each in containers if each.image is not None})

    def _refused_by_images(self) -> dict[str, str]:
        refused: dict[str, str] = {}
        with contextlib.suppress(CapsizeError):  # a missing container ends the run itself
            for container in reversed(self.containers):
                if why := why_no_clock(container):
                    refused[LIBFAKETIME] = why
                if no_disk := self._why_no_disk(container):
                    refused |= dict.fromkeys(("disks", "power", "fuse"), no_disk)
        return refused

    def _why_no_disk(self, container: Container) -> str | None:
        if container.image is None:
            return None
        if any(mount.is_data for mount in container.mounts):
            return None
        return f"{container.name} has no volume of its own, so capsize does not control its disk: declare one"

    def image_digests(self) -> Sequence[str]:
        layers = {image["Id"]: image["RootFS"] for image in self._images.values()}
        containers = [*self.containers, *self._jobs] if self._builds_images else []
        return [*sorted(map(digest, layers.values())), *map(_digest, containers)]


def _digest(container: Container) -> str:
    settings: Mapping[str, object] = {name: getattr(container, name) for name in SETTINGS}
    mounts = {
        mount.target: content_digest(container.files.archive(mount.target)) if mount.begins == "copy" else mount.begins
        for mount in container.mounts
    }
    hostname = None if re.fullmatch(r"[0-9a-f]{12}", container.hostname) else container.hostname
    return digest([settings, mounts, hostname, container.options.get("sysctls")])
