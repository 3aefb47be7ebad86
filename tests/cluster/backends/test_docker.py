"""What only containers have: networks, the image, and a run without real disks."""

import os
import subprocess
from hashlib import sha256

import docker.errors
import pytest

from capsize.cluster.backends.docker import SUBNETS, DockerBackend
from capsize.cluster.backends.docker_engine import connect, node_image
from capsize.errors import BackendError, Refused

pytestmark = [pytest.mark.docker, pytest.mark.slow, pytest.mark.realtime]
LABEL = f"test-engine-{os.getpid()}"


def test_without_disks_a_container_gets_two_capabilities_and_disk_faults_are_refused() -> None:
    backend = DockerBackend(LABEL, disk="plain")
    try:
        one, two = backend.create(2)
        granted = connect().api.inspect_container(f"capsize-{LABEL}-n1")["HostConfig"]
        assert (granted["CapAdd"], granted["Privileged"], granted["Devices"]) == (
            ["NET_ADMIN", "SYS_PTRACE"],
            False,
            None,
        )
        assert not backend.capabilities() & {"disks", "power"}
        assert {"processes", "network", "shape", "clients", "pressure"} <= backend.capabilities()
        two.drop_from([one])
        assert two.blocked_from(one)
        with pytest.raises(Refused, match="n1: disks were switched off"):
            one.disk.freeze()
    finally:
        backend.destroy()


@pytest.mark.long
def test_a_large_file_arrives_even_if_no_connection_of_its_own_is_possible(monkeypatch: pytest.MonkeyPatch) -> None:
    backend, content = DockerBackend(LABEL, disk="plain"), os.urandom(2 << 20)
    try:
        (node,) = backend.create(1)
        monkeypatch.setattr("capsize.cluster.backends.docker_node.CONNECTED_WITHIN_S", 1e-9)
        node.upload(content, f"{node.install_dir}/server")
        assert node.run(["sha256sum", f"{node.install_dir}/server"]).out.startswith(sha256(content).hexdigest())
    finally:
        backend.destroy()


@pytest.mark.long
@pytest.mark.parametrize("disk", ["auto", "ext4"])
def test_an_engine_without_loop_devices_gives_our_own_disk_unless_ext4_was_named(
    disk: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("capsize.cluster.backends.docker.LOOP_CONTROL", "/dev/no-such-device")
    backend = DockerBackend(LABEL, disk=disk)
    try:
        if disk == "ext4":
            with pytest.raises(BackendError, match=r"--disk ext4: docker: .*no-such-device"):
                backend.create(1)
            return
        node, *_ = backend.create(3)  # hosts under way when one was refused must be gone before the next try
        assert {"disks", "power", "fuse"} <= backend.capabilities()
        node.disk.freeze()
        assert node.disk.probe(wait_s=0.2).outcome == "stalled"
        node.disk.thaw()
    finally:
        backend.destroy()


@pytest.mark.long
def test_an_engine_that_refuses_what_disks_need_gives_nodes_without_and_says_why(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("capsize.cluster.backends.docker.LOOP_CONTROL", "/dev/no-such-device")
    monkeypatch.setattr("capsize.cluster.backends.docker.FUSE", "/dev/no-such-fuse")
    backend = DockerBackend(LABEL)
    try:
        (node,) = backend.create(1)
        assert not backend.capabilities() & {"disks", "power"}
        assert {"processes", "network", "shape", "clients", "pressure"} <= backend.capabilities()
        assert "no-such-device" in backend.why_not("disks")
        assert node.run(["test", "-d", node.data_dir]).code == 0
        with pytest.raises(Refused, match=r"n1: no fuse disks .Docker refuses such a container: .*; no ext4 disks"):
            node.disk.freeze()
    finally:
        backend.destroy()


@pytest.mark.parametrize("owns_gateway", [True, pytest.param(False, marks=pytest.mark.long)])
def test_without_a_route_the_relay_is_started_and_no_probe_leaves_for_a_foreign_network(
    owns_gateway: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    probes: list[object] = []
    monkeypatch.setattr("capsize.cluster.backends.docker.send_token", lambda *probe: probes.append(probe))
    monkeypatch.setattr("capsize.cluster.backends.docker.has_address", lambda _: owns_gateway)
    backend = DockerBackend(LABEL, disk="plain")
    try:
        (node,) = backend.create(1)
        assert bool(probes) is owns_gateway
        assert backend.describe()["relayed"] is True
        assert node.reach("client")[0] == "127.0.0.1"
        assert node.reach("client", frm=node) == node.listen("client")
    finally:
        backend.destroy()


@pytest.mark.long
def test_limits_that_the_engine_accepts_and_ignores_are_missing(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("docker.APIClient.update_container", lambda *_, **__: {"Warnings": None})
    backend = DockerBackend(LABEL, disk="plain")
    try:
        backend.create(1)
        assert "the kernel does not apply them" in backend.why_not("pressure")
    finally:
        backend.destroy()


@pytest.mark.long
def test_trying_limits_keeps_those_that_the_adapter_has_set() -> None:
    backend = DockerBackend(LABEL, disk="plain")
    backend.container = {"mem_limit": 512 << 20}
    try:
        (node,) = backend.create(1)
        assert node.agent.limits.read().memory_bytes == 512 << 20
        assert "pressure" in backend.capabilities()
    finally:
        backend.destroy()


@pytest.mark.long
def test_two_runs_side_by_side_get_networks_of_their_own_and_no_foreign_rule_is_flushed() -> None:
    first, second = DockerBackend(f"{LABEL}-a", disk="plain"), DockerBackend(f"{LABEL}-b", disk="plain")
    try:
        (one,), (other,) = first.create(1), second.create(1)
        assert one.listen("peer")[0].rsplit(".", 1)[0] != other.listen("peer")[0].rsplit(".", 1)[0]
        assert str(first.describe()["subnet"]).startswith(str(SUBNETS.network_address)[:4])
        assert one.run(["iptables", "-A", "INPUT", "-s", "192.0.2.1", "-j", "DROP"]).code == 0
        one.drop_from([other])
        one.drop_from([])
        assert "192.0.2.1" in one.run(["iptables", "-S", "INPUT"]).out
    finally:
        first.destroy()
        second.destroy()
    networks = subprocess.check_output(["docker", "network", "ls", "--format", "{{.Name}}"], text=True)
    assert LABEL not in networks


@pytest.mark.long
def test_a_node_container_that_was_removed_is_told_by_name_and_the_rest_is_taken_away() -> None:
    backend = DockerBackend(LABEL, disk="plain")
    try:
        _, two = backend.create(2)
        subprocess.run(["docker", "rm", "-f", f"capsize-{LABEL}-n2"], check=True, capture_output=True)
        with pytest.raises(BackendError, match="n2: the agent"):
            two.process()
        assert [problem.startswith("n2: the agent") for problem in backend.heal()] == [True]
    finally:
        backend.destroy()
    listed = ["docker", "ps", "-aq", "--filter", f"label=capsize.run={LABEL}"]
    assert subprocess.check_output(listed, text=True) == ""


@pytest.mark.long
def test_an_image_is_built_once_and_a_base_that_cannot_be_had_is_one_clear_error(monkeypatch) -> None:
    monkeypatch.setenv("CAPSIZE_MIRROR", "off")
    client = connect()
    assert node_image(client) == node_image(client)
    with pytest.raises(BackendError, match=r"docker: cannot build the node image: .*make image-base"):
        node_image(client, "no-such-base:0")


@pytest.mark.long
def test_a_passing_error_of_the_engine_does_not_cost_the_disk(monkeypatch: pytest.MonkeyPatch) -> None:
    errors, start = [docker.errors.APIError("the engine is busy")], docker.APIClient.start

    def start_or_fail(api: docker.APIClient, container: str) -> None:
        if errors:
            raise errors.pop()
        start(api, container)

    monkeypatch.setattr(docker.APIClient, "start", start_or_fail)
    backend = DockerBackend(LABEL)
    try:
        backend.create(1)
        assert (backend.disk, errors) == ("fuse", [])
    finally:
        backend.destroy()
