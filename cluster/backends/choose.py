"""Chooses the backend of a run, and lists the capabilities that each backend lacks on this machine."""

import os
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from pathlib import Path

from capsize.cluster.backends.backend import CAPABILITIES, Backend
from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.backends.nodes_file import read_nodes_file
from capsize.cluster.fetch.executables import UnfitProgram
from capsize.cluster.system import System
from capsize.config import BACKENDS, RunConfig, Ssh
from capsize.errors import BackendError, UsageError, no_such

ANSWER_S, NAMED_S = 10, 30
"""How long a busy Docker engine may take to answer: with --backend auto, and if the user named docker."""
LOCAL = "local: processes on this machine"


def backend_for_run(config: RunConfig, label: str) -> tuple[Backend, str]:
    """Return the backend for a run's configuration and the reason for this choice, as `choose_backend` does."""
    return choose_backend(config.backend, label, disk=config.disk, ssh=config.ssh)


def backend_for(system: System, name: str) -> str:
    """Return the backend for this system: its only possible one, if it has one, else `name`."""
    if system.only_on and name not in ("auto", system.only_on):
        raise UsageError(f"--backend {name}: {system.name} runs on {system.only_on} only")
    return system.only_on or name


def choose_backend(name: str, label: str, *, disk: str = "auto", ssh: Ssh | None = None) -> tuple[Backend, str]:
    """Return the backend for the run `label`, and one sentence with the reason.

    "auto" means ssh if `ssh` has a nodes file, else docker if an engine answers, else local. It also means local once
    this process has failed to build the node image.
    Raises UsageError for an unknown name, BackendError if the named backend does not work here.
    """
    if name not in BACKENDS:
        raise no_such("backend", name, BACKENDS, flag="--backend")
    if name in ("ssh", "auto") and ssh is not None and ssh.nodes_file:
        from capsize.cluster.backends.ssh import SshBackend
        from capsize.cluster.backends.ssh_connection import Connector

        nodes_file = Path(ssh.nodes_file).expanduser()
        hosts = read_nodes_file(nodes_file)
        backend = SshBackend(label, hosts=hosts, way=Connector.of(ssh), disk=disk)
        return backend, f"ssh: {nodes_file} lists {len(hosts)} hosts"
    if name == "ssh":
        raise UsageError("--backend ssh: --nodes-file is missing; it lists the hosts, one [user@]host[:port] per line")
    if name == "local":
        return LocalBackend(label, disk=disk), LOCAL
    # Imported here, because it takes a quarter of a second, which a local run need not wait for.
    from capsize.cluster.backends.docker_engine import engine_answers, image_problem

    answers, why = engine_answers(NAMED_S if name == "docker" else ANSWER_S)
    if answers and name == "auto" and (problem := image_problem()) is not None:
        return LocalBackend(label, disk=disk), f"local: {problem.removeprefix('docker: ')}"
    if answers:
        from capsize.cluster.backends.docker import DockerBackend

        return DockerBackend(label, disk=disk), f"docker: {why}"
    if name == "docker":
        remedy = (
            "check DOCKER_HOST"
            if os.environ.get("DOCKER_HOST", "").startswith("tcp:")
            else "start Docker on this machine"
        )
        raise BackendError(f"--backend docker: {why}; {remedy}, or use --backend local")
    reason = "Docker is optional, and not running" if _has_no_socket() else f"Docker is optional; {why}"
    return LocalBackend(label, disk=disk), f"{LOCAL} ({reason})"


def _has_no_socket() -> bool:
    """Return whether Docker is simply absent. For any other failure the user may want the reason."""
    from capsize.cluster.backends.docker_engine import engine_address

    try:
        scheme, _, path = engine_address().partition("://")
        if scheme == "unix":
            Path(path).stat()
    except (BackendError, OSError) as error:
        return isinstance(error, FileNotFoundError)
    return False


def try_node_image(name: str, backend: Backend) -> None:
    """Build the node image now if "auto" chose docker, so that all later clusters get the same backend at once."""
    if name == "auto" and backend.name == "docker":
        from capsize.cluster.backends.docker_engine import NO_IMAGE, connect, docker_errors, node_image

        with suppress(BackendError), closing(connect()) as client, docker_errors(NO_IMAGE):
            node_image(client)


def prepared_backend(
    name: str, choose: Callable[[str], tuple[Backend, str]], prepare: Callable[[Backend], object]
) -> tuple[Backend, str]:
    """Return the backend that `choose` makes of `name`, and the reason, after `prepare` has built the system for it.

    "auto" becomes local if the built programs cannot run in Docker.
    """
    backend, why = choose(name)
    try:
        prepare(backend)
    except UnfitProgram as error:
        if name != "auto" or backend.name != "docker":
            advice = "" if backend.name == "local" else ", or use --backend local"
            raise UnfitProgram(f"{error}; build it for them{advice}") from None
        backend, why = choose("local")[0], f"local: {error}"
        prepare(backend)
    return backend, why


def fallback_backend(config: RunConfig, label: str, backend: Backend, error: BackendError) -> tuple[Backend, str]:
    """Return a replacement for a `backend` that could not create its nodes, and the reason; else raise `error`.

    Only docker is replaced, by local, and only if the user did not name it.
    """
    if config.backend != "auto" or backend.name != "docker":
        raise error
    reason = str(error).removeprefix("docker: ")
    return LocalBackend(label, disk=config.disk), f"local: {reason}"


def missing_here(name: str | None = None) -> Mapping[str, Mapping[str, str]]:
    """Return the missing capabilities of each backend on this machine, with reasons, without creating a node.

    With `name`, return only that backend; "auto" is the one that a run would take.
    Some capabilities can only be checked on a node, such as loop devices and packet queues of Docker's kernel. They
    count as available here. The same holds for ssh hosts: root on Linux has all capabilities.
    """
    missing: dict[str, Mapping[str, str]] = {}
    if name in (None, "auto", "docker"):
        from capsize.cluster.backends.docker_engine import engine_answers

        answers, why = engine_answers(ANSWER_S)
        missing["docker"] = {} if answers else dict.fromkeys(CAPABILITIES, why)
        if name == "auto":
            name = "docker" if answers else "local"
    if name in (None, "local"):
        missing["local"] = LocalBackend("capsize-asks").missing
    missing["ssh"] = {}
    return missing if name is None else {name: missing[name]}
