"""Removes leftovers of runs: containers, networks, frozen disks, loop devices, processes, folders.

Everything that capsize creates has the run's label in a place that only capsize writes: manifests, labels of containers
and networks, $CAPSIZE_RUN of processes, the mark of a loop device. A name alone proves nothing, and is never enough.

Most things also record the process that owns the run. Clean-up removes a run if its owner is certainly dead or has
ended the run, or if it is forced. It spares and lists all other runs.

The order matters: first thaw disks. A process that waits for a frozen disk cannot be killed, its container cannot be
removed, and a frozen file system even outlives its last mount.
"""

import contextlib
import logging
import os
import shlex
import shutil
import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence, Set
from concurrent.futures import Future, ThreadPoolExecutor, wait
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import psutil

from capsize.cluster.agent.clocks.faketime import remove_shared_clock
from capsize.cluster.agent.polling import attempts
from capsize.cluster.agent.process_table import processes_since, runs
from capsize.cluster.agent.sweep import detach, holds, loops, remove_groups, remove_root, thaw
from capsize.cluster.backends.engine_sockets import engine_sockets
from capsize.cluster.backends.run_manifest import ProcessIdentity, RunManifest, run_manifests
from capsize.errors import BackendError

log = logging.getLogger(__name__)

ROUNDS = 5
"""How often to search for processes again: a killed one may have started another one before."""
ENDED_WITHIN_S = 5.0
POLL_S = 0.1
ANSWERS_WITHIN_S = 10
REMOVED_WITHIN_S = 300
"""Removing a container took over a minute when a copied image was in it."""


@dataclass(frozen=True, slots=True)
class Cleaned:
    """The result of a clean-up, with one line for each thing."""

    removed: list[str] = field(default_factory=list[str])
    spared: list[str] = field(default_factory=list[str])
    """Runs that are still running, or may be running in another container."""
    stuck: list[str] = field(default_factory=list[str])
    """Things that could not be removed, with a command that tries again."""


def cleanup(labels: Iterable[str] | None = None, *, force: bool = False) -> Cleaned:
    """Remove leftovers of crashed runs, or only of the runs `labels`; with `force` also those of live runs.

    Runs of root need root: only root can thaw their disks.
    """
    return Sweep(None if labels is None else frozenset(labels), force=force).run()


def finish(manifest: RunManifest, *, thawed: bool = False) -> Sequence[str]:
    """Remove everything that is left of our own run; return one sentence for each thing that could not be removed.

    `thawed` means that no disk is frozen, as each agent has confirmed.
    """
    cleaned = Sweep(frozenset([manifest.label]), force=True, is_own=True, thawed=thawed).run()
    for line in cleaned.removed:
        log.debug("removed: %s", line)
    for line in cleaned.stuck:
        log.warning("%s", line)
    if cleaned.stuck:  # so that the next clean-up tries again, although this process is alive
        with contextlib.suppress(OSError):
            manifest.end()
    return cleaned.stuck


class Sweep:
    """One clean-up of this machine. It decides which runs to remove before it removes anything."""

    def __init__(
        self, labels: frozenset[str] | None, *, force: bool, is_own: bool = False, thawed: bool = False
    ) -> None:
        """Find all leftovers; `is_own`: this process has made and healed the run; `thawed`: no disk is frozen."""
        self.is_own = is_own
        self.thawed = thawed
        self.cleaned = Cleaned()
        self.kept: set[str] = set()
        """The labels of runs with something that could not be removed."""
        self.manifests = [manifest for manifest in run_manifests() if labels is None or manifest.label in labels]
        self.processes = list(_processes(only_newer=is_own))
        self.engine = _Engine(labels, self.manifests)
        owners: dict[str, set[ProcessIdentity]] = defaultdict(set)
        for label, owner in self._carriers():
            if labels is None or label in labels:
                owners[label].update([owner] if owner is not None else [])
        ended = {manifest.label for manifest in self.manifests if manifest.ended}
        self.doomed = {label for label in owners if force or label in ended or _abandoned(owners[label])}
        for label in sorted(owners.keys() - self.doomed):
            alive = any(owner.alive() for owner in owners[label])
            why = "is still running" if alive else "may be running in another container or machine"
            self.cleaned.spared.append(f"run {label} {why}; {_again(label)} removes it")

    def _carriers(self) -> Iterator[tuple[str, ProcessIdentity | None]]:
        """Yield the label, and the owner if known, of each thing that has a label."""
        yield from ((manifest.label, manifest.owner) for manifest in self.manifests)
        yield from ((label, owner) for _, label, owner in self.processes)
        yield from ((thing.label, thing.owner) for thing in self.engine.things)
        yield from ((label, None) for _, label in loops())

    def run(self) -> Cleaned:
        """Remove everything of the chosen runs."""
        for device, label in () if self.thawed else self._loops():  # each check costs a new process for each disk
            if thaw(device):
                self.cleaned.removed.append(f"freeze of the disk {device} of run {label}")
        for thing, problem in self.engine.remove(self.doomed, healed=self.is_own):
            self._note(f"{thing.kind} {thing.name}", thing.label, problem)
        self._end_processes()
        for device, label in self._loops():
            self._note(f"loop device {device}", label, "" if detach(device) else "it is still in use")
        for manifest in self.manifests:
            if manifest.label in self.doomed:
                self._close(manifest)
        return self.cleaned

    def _note(self, what: str, label: str, problem: str) -> None:
        """Record that something was removed or, with a `problem`, that it was not."""
        if not problem:
            self.cleaned.removed.append(f"{what} of run {label}")
            return
        self.kept.add(label)
        self.cleaned.stuck.append(f"{what} of run {label} is still there: {problem}; {_again(label)} tries again")

    def _loops(self) -> list[tuple[str, str]]:
        """Return (device, label) of the loop devices to remove; without root, those that manifests list."""
        if os.geteuid() == 0:
            return [(device, label) for device, label in loops() if label in self.doomed]
        recorded = [(manifest.label, entry) for manifest in self.manifests for entry in manifest.all("loop")]
        return [
            (str(entry["device"]), label)
            for label, entry in recorded
            if label in self.doomed and holds(str(entry["device"]), str(entry["image"]))
        ]

    def _end_processes(self) -> None:
        """Kill the processes that have a chosen label in their environment, or are in its manifest."""
        spared = {os.getpid(), *(parent.pid for parent in psutil.Process().parents())}
        processes = [(process, label) for process, label, _ in self.processes]
        processes += [(process, manifest.label) for manifest in self.manifests for process in _recorded(manifest)]
        left: dict[psutil.Process, str] = {}
        for _ in range(ROUNDS):
            doomed = {
                process: label for process, label in processes if label in self.doomed and process.pid not in spared
            }
            names = {process: name for process in doomed if (name := _kill(process)) is not None}
            if not names:
                break
            for _ in attempts(ENDED_WITHIN_S, 0.01):
                if not (left := {each: doomed[each] for each in names if each.is_running() and runs(each.pid)}):
                    break
            for process in names.keys() - left.keys():
                remove_shared_clock(process.pid)
                self._note(f"process {process.pid} ({names[process]})", doomed[process], "")
            if left:
                break
            processes = [(process, label) for process, label, _ in _processes(only_newer=self.is_own)]
        for process, label in left.items():
            self._note(f"process {process.pid}", label, "it was killed, but has not ended")

    def _close(self, manifest: RunManifest) -> None:
        for folder in manifest.all("folder"):
            path = Path(str(folder["path"]))
            if path.is_dir() and path.name.startswith(f"capsize-{manifest.label}-"):
                remove_root(str(path))
                self._note(
                    f"folder {path}", manifest.label, "some of its files could not be removed" if path.exists() else ""
                )
        remove_groups(manifest.label)
        if self.engine.problem and (manifest.all("network") or manifest.all("container")):
            self._note("what Docker has", manifest.label, self.engine.problem)
        if manifest.label in self.kept:
            return  # the next clean-up needs the manifest
        manifest.close()
        hosts = ", ".join(str(entry["host"]) for entry in manifest.all("host"))
        elsewhere = f" (to clean up {hosts}, too, use --nodes-file)" if hosts else ""
        self.cleaned.removed.append(f"manifest of run {manifest.label}{elsewhere}")


def _again(label: str) -> str:
    """Return the command that removes a run. The label is quoted: any process may have set it."""
    return f"{'sudo ' if os.geteuid() else ''}capsize cleanup --label {shlex.quote(label)} --force"


def _abandoned(owners: set[ProcessIdentity]) -> bool:
    return bool(owners) and all(owner.dead() for owner in owners)


# -- processes ---------------------------------------------------------------------------------------------------
def _processes(*, only_newer: bool) -> Iterator[tuple[psutil.Process, str, ProcessIdentity | None]]:
    """Yield the processes whose environment has a run's label, with the label and the owner.

    With `only_newer`, those that are older than this process may be left out.
    """
    for pid in processes_since([os.getpid()]) if only_newer and sys.platform == "linux" else psutil.pids():
        try:
            process = psutil.Process(pid)
            environment = process.environ()
        except psutil.Error, OSError:
            continue
        if label := environment.get("CAPSIZE_RUN"):
            yield process, label, ProcessIdentity.parse(environment.get("CAPSIZE_OWNER"))


def _recorded(manifest: RunManifest) -> Iterator[psutil.Process]:
    for entry in manifest.all("process"):
        known = ProcessIdentity(int(entry["pid"]), str(entry["start"]), manifest.owner.boot, manifest.owner.namespace)
        if known.start and known.alive():
            with contextlib.suppress(psutil.NoSuchProcess):
                yield psutil.Process(known.pid)


def _kill(process: psutil.Process) -> str | None:
    """Kill a process and return its name; None if it had ended, or belongs to another user."""
    try:
        name = process.name()
        process.kill()
    except psutil.NoSuchProcess, psutil.AccessDenied:
        return None
    return str(name)


# -- the Docker engine -------------------------------------------------------------------------------------------
@dataclass(frozen=True, slots=True)
class _Thing:
    """A container, network or volume with a run's label."""

    kind: str
    id: str
    name: str
    label: str
    owner: ProcessIdentity | None
    running: bool = False


class _Engine:
    """Our containers and networks in Docker. If it does not answer, there are no `things`, but a `problem`."""

    def __init__(self, labels: frozenset[str] | None, known: Sequence[RunManifest]) -> None:
        self.things: list[_Thing] = []
        self.problem = "there is no Docker engine"
        if not _may_have_engine() or _made_nothing_there(labels, known):
            return
        import docker.errors
        import requests.exceptions

        from capsize.cluster.backends.docker_engine import OWNER_LABEL, RUN_LABEL, connect

        try:
            self.api: Any = connect(ANSWERS_WITHIN_S).api
            listed = [("container", it) for it in self.api.containers(all=True, filters={"label": RUN_LABEL})]
            listed += [("network", it) for it in self.api.networks(filters={"label": RUN_LABEL})]
            listed += [("volume", it) for it in self.api.volumes(filters={"label": RUN_LABEL})["Volumes"] or ()]
        except (BackendError, docker.errors.DockerException, requests.exceptions.RequestException) as error:
            self.problem = str(error)
            return
        self.api.timeout = REMOVED_WITHIN_S
        self.problem = ""
        for kind, it in listed:
            name = it["Name"] if kind != "container" else (it["Names"] or [it["Id"]])[0].lstrip("/")
            label, owner = it["Labels"][RUN_LABEL], ProcessIdentity.parse(it["Labels"].get(OWNER_LABEL))
            self.things.append(_Thing(kind, it.get("Id", name), name, label, owner, it.get("State") == "running"))

    def remove(self, labels: Set[str], *, healed: bool) -> list[tuple[_Thing, str]]:
        """Remove the things of these runs; return each with "", or with the reason why it could not be removed.

        Unless all are `healed`, first thaw the disk from inside each container: Docker may use another kernel.
        """
        doomed = [thing for thing in self.things if thing.label in labels]
        containers = [thing for thing in doomed if thing.kind == "container"]

        def remove(thing: _Thing) -> str | None:
            if thing.running and not healed:
                thaw_inside(self.api, thing.id)
            return self._remove(thing)

        others = [thing for thing in doomed if thing.kind != "container"]
        with ThreadPoolExecutor(max(1, len(doomed))) as pool:
            removals = [pool.submit(remove, thing) for thing in containers]
            removals += [pool.submit(self._remove_unused, thing, tuple(removals)) for thing in others]
            problems = [removal.result() for removal in removals]
        return [
            (thing, problem)
            for thing, problem in zip([*containers, *others], problems, strict=True)
            if problem is not None
        ]

    def _remove_unused(self, network: _Thing, removals: Sequence[Future[str | None]]) -> str | None:
        """Remove a network or volume as soon as no container uses it: Docker needs long for each removal."""
        while wait(removals, POLL_S).not_done:
            if not (problem := self._remove(network)):
                return problem
        return self._remove(network)

    def _remove(self, thing: _Thing) -> str | None:
        """Return "" if it was removed, None if it was already gone or is being removed, else the problem."""
        import docker.errors
        import requests.exceptions

        try:
            if thing.kind == "container":
                remove_container(self.api, thing.id)
            elif thing.kind == "volume":
                self.api.remove_volume(thing.id)
            else:
                self.api.remove_network(thing.id)
        except docker.errors.NotFound:
            return None
        except docker.errors.APIError as error:
            reason = str(error.explanation or error)
            return None if "already in progress" in reason else reason
        except requests.exceptions.RequestException as error:
            return str(error)
        return ""


def remove_container(api: Any, container: str) -> None:
    """Remove a container with its anonymous volumes. Raises the engine's errors."""
    import docker.errors

    try:
        api.remove_container(container, force=True, v=True)
    except docker.errors.APIError:  # Podman fails to kill a container that is ending by itself
        api.remove_container(container, force=True, v=True)


def thaw_inside(api: Any, container: str) -> None:
    """Thaw a node's disk from within its container."""
    import docker.errors
    import requests.exceptions

    with contextlib.suppress(docker.errors.APIError, requests.exceptions.RequestException):
        argv = ["timeout", "5", "fsfreeze", "--unfreeze", "/capsize/disk"]
        api.exec_start(api.exec_create(container, argv)["Id"])


def _made_nothing_there(labels: frozenset[str] | None, known: Sequence[RunManifest]) -> bool:
    """Return whether, by their manifests, these runs created nothing in Docker, so that it need not be asked."""
    without = {manifest.label for manifest in known if not manifest.all("network") and not manifest.all("container")}
    return labels is not None and labels <= without


def _may_have_engine() -> bool:
    """Return whether this machine may have Docker: a socket, an address or a docker command. Saves a slow import."""
    if os.environ.get("DOCKER_HOST") or os.environ.get("DOCKER_CONTEXT") or shutil.which("docker"):
        return True
    return any(os.access(path, os.F_OK) for path in engine_sockets())
