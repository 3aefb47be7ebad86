"""A running appender on each kind of place: local on either kind of disk, docker, ssh. Every test leaves it healed."""

import contextlib
import os
from collections.abc import Generator, Iterator
from functools import partial
from pathlib import Path

import pytest
from appender import Appender
from sshd import sshd_hosts

from capsize.cluster.backends.backend import Backend
from capsize.cluster.backends.docker import DockerBackend
from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.backends.ssh import SshBackend
from capsize.cluster.backends.ssh_connection import Connector
from capsize.cluster.cluster import Cluster


@contextlib.contextmanager
def hosts_over_ssh(label: str, folder: Path) -> Generator[Backend]:
    hosts = sshd_hosts(f"{label}-hosts", 3, folder)
    try:
        yield SshBackend(
            label, hosts=hosts.hosts, way=Connector(user="root", key=hosts.key, known_hosts=hosts.known_hosts)
        )
    finally:
        hosts.destroy()


@pytest.fixture(
    scope="module",
    params=[
        pytest.param("local", marks=pytest.mark.root),
        pytest.param("fuse", marks=pytest.mark.fuse),
        pytest.param("docker", marks=[pytest.mark.docker, pytest.mark.slow]),
        pytest.param("ssh", marks=[pytest.mark.docker, pytest.mark.slow]),
    ],
)
def place(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Three nodes with real disks, started once for each kind of place and module."""
    label = f"test-{request.param}-{os.getpid()}"
    with contextlib.ExitStack() as stack:
        backend: Backend
        if request.param == "ssh":
            backend = stack.enter_context(hosts_over_ssh(label, tmp_path_factory.mktemp("ssh")))
        else:
            kinds = {"local": LocalBackend, "fuse": partial(LocalBackend, disk="fuse"), "docker": DockerBackend}
            backend = kinds[request.param](label)
        cluster = Cluster(Appender(), backend, backend.create(3))
        stack.callback(cluster.destroy)
        cluster.start()
        cluster.wait_ready(60.0)
        yield cluster


@pytest.fixture
def cluster(place: Cluster) -> Iterator[Cluster]:
    """The place of this module, every process running, and healed afterwards."""
    for node in place.nodes:
        place.restart(node)
    place.wait_ready(60.0)
    yield place
    assert not place.heal()
