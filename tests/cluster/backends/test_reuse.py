"""A cluster takes the hosts of an earlier one only if that has passed, and has left nothing on them."""

import itertools
import os
from unittest.mock import Mock

import pytest

from capsize.cluster.backends.docker import DockerBackend
from capsize.cluster.backends.docker_engine import RUN_LABEL, connect
from capsize.cluster.backends.reuse import keeping_hosts, kept_hosts
from capsize.cluster.backends.run_manifest import run_manifests
from capsize.cluster.node import Command

LABEL = f"test-reuse-{os.getpid()}"
NUMBERS = itertools.count()


def test_the_oldest_hosts_make_room_and_the_end_of_the_block_removes_all():
    oldest, taken, idle, late = holders = [Mock() for _ in range(4)]
    with keeping_hosts():
        kept = kept_hosts()
        for kind, holder in enumerate(holders[:3]):
            kept.put(kind, holder)
        assert (oldest.destroy.called, idle.destroy.called) == (True, False)
        assert (kept.take(1), kept.take(1)) == (taken, None)
    kept.put(3, late)
    assert [holder.destroy.call_count for holder in holders] == [1, 0, 1, 1]
    assert kept_hosts() is None


@pytest.fixture
def create():
    """Creates two nodes within `keeping_hosts`; afterwards, nothing may be left."""
    backends = []

    def create():
        backends.append(DockerBackend(f"{LABEL}-{next(NUMBERS)}"))
        return backends[-1], backends[-1].create(2)

    with keeping_hosts():
        yield create
        for backend in backends:
            backend.destroy()
    containers = connect().api.containers(all=True, filters={"label": RUN_LABEL})
    labels = [each["Labels"][RUN_LABEL] for each in containers] + [each.label for each in run_manifests()]
    assert not [label for label in labels if label.startswith(f"{LABEL}-")]


@pytest.mark.docker
@pytest.mark.slow
def test_the_next_cluster_gets_the_containers_without_their_data_faults_and_ports(create):
    backend, (one, two) = create()
    port = one.listen("peer")
    one.upload(b"old", f"{one.data_dir}/state")
    one.start(Command(("sleep", "600")))
    two.drop_from([one])
    one.disk.freeze()
    backend.has_passed = True
    assert not backend.destroy()

    backend, (first, second) = create()
    assert (first.container, second.container) == (one.container, two.container)
    assert first.listen("peer") != port
    assert first.run(["find", first.data_dir, "-type", "f"]).out == ""
    assert first.process().pid is None
    assert not second.blocked_from(first)
    second.drop_from([first])
    assert second.blocked_from(first)
    backend.has_passed = True


@pytest.mark.docker
@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(("has_passed", "argv"), [(False, ["true"]), (True, ["touch", "/var/lib/state"])])
def test_after_a_failure_or_with_a_file_left_the_next_cluster_gets_new_containers(create, has_passed, argv):
    backend, (one, _) = create()
    one.run(argv)
    backend.has_passed = has_passed
    backend.destroy()
    _, (first, _) = create()
    assert first.container != one.container
    assert first.run(["test", "-e", "/var/lib/state"]).code == 1
