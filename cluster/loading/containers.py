"""Tests copies of containers: those that `compose` describes, or those that exist. The user's own are only read."""

import contextlib
import logging
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

import docker.errors

from capsize.cluster.agent.image.restarts import STARTED_AFTER_S
from capsize.cluster.agent.polling import wait_until
from capsize.cluster.backends.backend import CAPABILITIES
from capsize.cluster.backends.docker_node import DockerNode
from capsize.cluster.containers.archives import overlaps
from capsize.cluster.containers.compose import UNSET_VARIABLES, containers_of
from capsize.cluster.containers.container import Container, read_container
from capsize.cluster.containers.facts import (
    COMPOSE,
    Facts,
    find_named,
    jobs_of,
    label,
    name_of,
    service_of,
    short_name,
    with_image,
)
from capsize.cluster.containers.images import Image, image_of_service
from capsize.cluster.containers.launch import exits_file, launch_settings, launcher
from capsize.cluster.containers.mount_copies import MountCopies
from capsize.cluster.containers.mounted_files import ContainerFiles, HostFiles
from capsize.cluster.containers.sharing import with_shared_mounts
from capsize.cluster.containers.start_order import StartOrder
from capsize.cluster.loading.contained import ContainedSystem
from capsize.cluster.loading.image_keys import project_of
from capsize.cluster.node import Command, Node
from capsize.cluster.runs_images import Start
from capsize.errors import AdapterError
from capsize.text.formatting import count

log = logging.getLogger(__name__)

NEEDS_DOCKER = "copies of containers need --backend docker"


class CopiedSystem(ContainedSystem):
    """Base class of described systems with `compose` or `containers`."""

    _not_started: tuple[str, ...] = ()
    """The project's services that are neither nodes nor jobs."""
    _unset_variables: Sequence[str] = ()
    _mounts: MountCopies | None = None

    def _read_containers(self) -> tuple[list[Container], list[Container]]:
        composed = project_of(self.description, self.folder, self.chosen) if "compose" in self.description else None
        if composed is None:
            nodes = {name: _existing(self._engine.api, name) for name in self.description["containers"]}
            project = _with_siblings(self._engine.api, list(nodes.values()))
        else:
            project, self._unset_variables = containers_of(composed), composed.get(UNSET_VARIABLES, ())
            nodes = {name: _named(name, project) for name in self.description["containers"]}
        if "jobs" not in self.description:
            found = jobs_of(list(nodes.values()), project, awaited_only=composed is None)
            jobs = {short_name(job, project): job for job in found}
        elif composed is None:
            jobs = {
                name: find_named(name, project) or _existing(self._engine.api, name)
                for name in self.description["jobs"]
            }
        else:
            jobs = {name: _named(name, project) for name in self.description["jobs"]}
        taken = [*nodes.values(), *jobs.values()]
        self._not_started = tuple(sorted({service_of(each) for each in project if each not in taken}))

        def read(name: str, facts: Facts) -> Container:
            if composed is None:
                self._inspect(_image_of_existing(self._engine, facts))
                return read_container(name, facts, ContainerFiles(self._engine.api, facts["Name"].strip("/")))
            image = image_of_service(composed, service_of(facts))
            files = HostFiles(facts["Mounts"], self.folder)
            return replace(read_container(name, with_image(facts, self._inspect(image)), files), image_name=image.tag)

        return with_shared_mounts([read(*node) for node in nodes.items()]), [read(*job) for job in jobs.items()]

    def prepare_images(self) -> None:
        super().prepare_images()
        for container in self.containers:
            if not container.argv:
                raise AdapterError(f"{self.name}: neither {container.name} nor its image has a command")
        for name in self._unset_variables:
            log.warning("the variable %s of the compose file is not set, so it is empty; export it or use .env", name)
        for what, names in self._by_difference(self._surprises).items():
            log.warning("%s: %s", ", ".join(names), what)

    @property
    def _cluster(self) -> dict[Node, Container]:
        if len(self.nodes) != len(self.containers):
            raise AdapterError(f"{self.name} has {len(self.containers)} containers; use --nodes {len(self.containers)}")
        return dict(zip(self.nodes, self.containers, strict=True))

    def host_names(self) -> Sequence[Sequence[str]]:
        return [container.names for container in self.containers]

    def shares_files(self) -> bool:
        return any(mount.is_shared for container in self.containers for mount in container.mounts)

    def install(self, node: Node) -> None:
        if not isinstance(node, DockerNode):
            raise AdapterError(f"{self.name}: {NEEDS_DOCKER}")
        super().install(node)
        cluster = self._cluster
        MountCopies(cluster, self._jobs).install(node, cluster[node])
        if fixed := {peer.address: its.address for peer, its in cluster.items() if its.address is not None}:
            node.agent.firewall.translate(node.address, fixed)

    def command(self, node: Node) -> Command:
        cluster = self._cluster
        own = self.started(node, Command(cluster[node].argv, env=cluster[node].env))
        cluster[node] = replace(cluster[node], argv=own.argv, env=dict(own.env))
        return Command(launcher(node, "start", launch_settings(node, cluster)), stacks=self._stacks(node))

    def commands(self) -> Iterable[Command]:
        return [Command(container.argv, env=container.env) for container in self.containers if container.argv]

    def starting(self, start: Start) -> contextlib.AbstractContextManager[Start]:
        self._mounts = MountCopies(self._cluster, self._jobs)
        return StartOrder(self._cluster, self._jobs, self._mounts, self.start_timeout_s).starting(start)

    def stays_up(self, node: Node) -> bool:
        recent_exits = ["find", exits_file(node), "-newermt", f"{STARTED_AFTER_S:g} seconds ago"]
        within_s = max(self.start_timeout_s, 2 * STARTED_AFTER_S)
        return wait_until(lambda: not node.run(recent_exits).out, within_s, 0.5) and node.process().alive

    def last_exit_code(self, node: Node) -> int | None:
        codes = node.run(["cat", exits_file(node)]).out.split()
        return int(codes[-1]) if codes else None

    def unchecked(self) -> Mapping[str, str]:
        unchecked = dict(super().unchecked())
        for node in self.nodes:
            if codes := node.run(["cat", exits_file(node)]).out.split():
                why = f"it was restarted after {count(len(codes), 'exit')}, the last with code {codes[-1]}; see its log"
                unchecked[f"why the server of {node.name} exited"] = why
        return unchecked

    def has_jobs(self) -> bool:
        return bool(self._jobs) or any(container.health for container in self.containers)

    def repeat_jobs(self) -> None:
        assert self._mounts is not None
        StartOrder(self._cluster, self._jobs, self._mounts, self.start_timeout_s).repeat()

    def refuses(self, backend: str) -> dict[str, str]:
        if backend != "docker":
            return dict.fromkeys(CAPABILITIES, NEEDS_DOCKER)
        return {
            "clients": "its servers use fixed ports",
            **self._refused_by_images(),
            **self.description.get("refuses", {}),
        }

    def differences(self) -> Mapping[str, Sequence[str]]:
        differences = self._by_difference(self._surprises) | self._by_difference(self._plain_differences)
        if self._not_started:
            differences["services run only if `containers` or `jobs` names them"] = list(self._not_started)
        return differences

    def unmet_needs(self) -> Sequence[str]:
        return list(dict.fromkeys(what for container in self.containers for what in self._unmet_needs(container)))

    def _by_difference(self, find: Callable[[Container], Iterable[str]]) -> dict[str, list[str]]:
        names: dict[str, list[str]] = {}
        for container in (*self.containers, *self._jobs):
            for what in dict.fromkeys(find(container)):
                names.setdefault(what, []).append(container.name)
        return names

    def _surprises(self, container: Container) -> Iterator[str]:
        """Yield the differences that matter even if the cluster starts."""
        yield from self._unmet_needs(container)
        for mount in container.mounts:
            if mount.begins == "empty" and mount.source is not None:
                yield f"{mount.target} starts empty in copies, because it may be data; mount configuration read-only"

    def _unmet_needs(self, container: Container) -> Iterator[str]:
        yield from container.unmet_needs
        for service in container.depends_on.keys() & self._not_started:
            yield f"{service} is in depends_on, but is not started"
        others = [mount for other in self.containers if other is not container for mount in other.mounts]
        for mount in container.mounts:
            if container in self._jobs or re.search(r"/logs?(/|$)", mount.target):
                continue  # what a job writes reaches all nodes, and no node reads the log of another
            if any(overlaps(mount.source, its.source) and its.is_data for its in others):
                yield f"each node has its own {mount.target}, and does not see what others write there"

    def _plain_differences(self, container: Container) -> Iterator[str]:
        yield from container.differences
        for mount in container.mounts:
            is_named = mount.source is not None and not re.fullmatch(r"[0-9a-f]{12,}", mount.source)
            if mount.begins == "image" and is_named and not self._is_prepared(mount.source):
                yield f"the volume at {mount.target} is a new one"

    def _is_prepared(self, source: str | None) -> bool:
        return any(overlaps(source, mount.source) for job in self._jobs for mount in job.mounts)


def _named(name: str, project: Sequence[Facts]) -> Facts:
    facts = find_named(name, project)
    if facts is None:
        names = ", ".join(short_name(each, project) for each in project) or "none"
        raise AdapterError(f"the compose file has no container {name}; it has {names}")
    return facts


def _existing(api: Any, name: str) -> Facts:
    for called in (name, name.replace("_", "-")):  # Compose 1 names containers app_db_1, Compose 2 app-db-1
        with contextlib.suppress(docker.errors.NotFound):
            return dict(api.inspect_container(called))
    raise AdapterError(f'there is no container {name}; `docker ps -a` lists all. For a service, add compose = "FILE"')


def _image_of_existing(client: Any, facts: Facts) -> Image:
    """Return a container's image. The container's own files are no substitute: they may hold a cluster's state."""
    image = Image(facts["Image"])
    if image.present(client) is None:
        raise AdapterError(
            f"the engine no longer has the image of {name_of(facts)}, as happens when {facts['Config']['Image']} is "
            'built again; create the container again, or add compose = "FILE" to test the service'
        )
    return image


def _with_siblings(api: Any, nodes: Sequence[Facts]) -> list[Facts]:
    """Return the nodes with the other containers of their Compose project."""
    project = {each["Id"]: each for each in nodes}
    for name in {label(each, "project") for each in nodes} - {""}:
        for listed in api.containers(all=True, filters={"label": f"{COMPOSE}project={name}"}):
            if listed["Id"] not in project and listed["Labels"].get(f"{COMPOSE}oneoff") != "True":
                with contextlib.suppress(docker.errors.NotFound):
                    project[listed["Id"]] = api.inspect_container(listed["Id"])
    return list(project.values())
