"""Containers that exist are copied, and the copies hurt: nothing is asked of their image."""

import io
import json
import os
import tarfile
import tomllib
from collections.abc import Iterator
from pathlib import Path

import docker
import pytest

from capsize.cli import invoke
from capsize.cluster.backends.docker import DockerBackend
from capsize.cluster.cluster import Cluster
from capsize.cluster.loading.find import make

ROOT = Path(__file__).resolve().parents[3]
SERVER = (ROOT / "tests" / "cli" / "commands" / "http_pebble.py", ROOT / "examples" / "pebble" / "pebble.py")
IMAGE = """
FROM debian:bookworm-slim
COPY *.py /srv/
WORKDIR /srv
VOLUME /var/lib/pebble
EXPOSE 8080
ENTRYPOINT ["python3", "http_pebble.py", "--raft=0.0.0.0:7000", "--http=0.0.0.0:8080", "--data=/var/lib/pebble"]
"""
NAMES = ("one", "two", "three")


@pytest.fixture
def composed(tmp_path: Path) -> Iterator[list[str]]:
    """Three containers as Compose makes them of the folder, never started."""
    client = docker.from_env()
    context = io.BytesIO()
    with tarfile.open(fileobj=context, mode="w") as tar:
        for name, data in [("Dockerfile", IMAGE.encode()), *((file.name, file.read_bytes()) for file in SERVER)]:
            member = tarfile.TarInfo(name)
            member.size = len(data)
            tar.addfile(member, io.BytesIO(data))
    context.seek(0)
    tag = f"capsize-test-{os.getpid()}"
    client.images.build(fileobj=context, custom_context=True, tag=tag, rm=True)
    made = [
        client.containers.create(
            tag, [f"--id={name}", f"--peers={','.join(f'{peer}={peer}:7000' for peer in NAMES if peer != name)}"],
            name=f"{tag}-{name}", hostname=name, labels={"com.docker.compose.project.working_dir": str(tmp_path)},
        )
        for name in NAMES
    ]  # fmt: skip
    yield [container.name for container in made]
    for container in made:
        container.remove(force=True, v=True)
    client.images.remove(tag, force=True)


@pytest.mark.long
@pytest.mark.realtime
@pytest.mark.docker
@pytest.mark.slow
def test_what_compose_made_is_found_copied_and_hurt(
    composed: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "compose.yaml").write_text("")
    assert invoke(["init"]) == 0
    system = make("capsize-tests/system.toml", {})
    system.prepare()
    backend = DockerBackend(f"contained-{os.getpid()}")
    backend.prepare_images(system)
    backend.fit(system)
    cluster = Cluster(system, backend, backend.create(3))
    try:
        cluster.start()
        cluster.wait_ready(60.0)
        for node in cluster.nodes:
            assert node.kill()
        for node in cluster.nodes:
            cluster.restart(node)
        assert all(node.process().alive for node in cluster.nodes)
        journal = "var/lib/pebble/journal"  # in a volume, which lies on the node's disk
        found = [node.run(["grep", "-q", "capsize-ready", f"{node.data_dir}/{journal}"]).code for node in cluster.nodes]
        assert found.count(0) >= 2
    finally:
        backend.destroy()
        docker.from_env().images.remove(backend.image)
    assert {docker.from_env().containers.get(name).status for name in composed} == {"created"}


@pytest.mark.long
@pytest.mark.realtime
@pytest.mark.docker
@pytest.mark.slow
def test_running_containers_of_one_image_are_found_without_compose(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    client = docker.from_env()
    image = client.images.get("debian:bookworm-slim")
    tag = f"capsize-test-plain-{os.getpid()}"
    image.tag(tag)
    made = [client.containers.create(tag, ["sleep", "60"], name=f"{tag}-{name}") for name in NAMES]
    try:
        for container in made:
            container.start()
        assert invoke(["init"]) == 0
    finally:
        for container in made:
            container.remove(force=True)
        client.images.remove(tag)
    described = tomllib.loads((tmp_path / "capsize-tests" / "system.toml").read_text())
    # Another test may be running containers of the same image.
    assert {container.name for container in made} <= set(described["containers"])


SAYS = """
import grp, json, os, resource, socket
def text(path):
    try:
        return open(path).read()
    except OSError as error:
        return error.strerror
def written(path):
    try:
        open(path, 'w').close()
        return True
    except OSError:
        return False
print(json.dumps({
    'env': dict(os.environ), 'user': [os.getuid(), os.getgid()], 'groups': os.getgroups(), 'cwd': os.getcwd(),
    'hostname': [socket.gethostname(), text('/etc/hostname')], 'resolver': text('/etc/resolv.conf'),
    'file': text('/etc/server.conf'), 'named': text('/etc/server/b.conf'),
    'folder': text('/etc/more/a.conf'), 'stale': os.listdir('/state'),
    'volume': os.path.exists('/var/log/apt'), 'files': resource.getrlimit(resource.RLIMIT_NOFILE),
    'writes': [path for path in ('/', '/etc/more/', '/run/', '/state/') if written(path + 'new')],
    'hosts': [socket.gethostbyname(name) for name in ('db.lab', 'localhost', socket.gethostname())],
    'system': os.path.isdir('/sys/kernel'), 'stdout': written('/dev/stdout'),
}))
"""


@pytest.mark.long
@pytest.mark.realtime
@pytest.mark.docker
@pytest.mark.slow
@pytest.mark.parametrize("disk", ["plain", "auto"])
def test_a_copied_server_has_what_docker_gives_the_first_one(tmp_path: Path, disk: str) -> None:
    """The same program says what it finds: first in its own container, then in the copy."""
    (tmp_path / "server.conf").write_text("port = 1\n")
    (tmp_path / "server").mkdir()
    (tmp_path / "server" / "b.conf").write_text("port = 2\n")
    for folder in ("more", "state"):
        (tmp_path / folder).mkdir()
        (tmp_path / folder / "a.conf").write_text("of the host")
    (tmp_path / "state").chmod(0o777)
    client = docker.from_env()
    name = f"capsize-test-given-{os.getpid()}"
    first = client.containers.create(
        "debian:bookworm-slim", ["-c", SAYS], entrypoint=["python3"], name=name, hostname="raft-1", user="backup:34",
        working_dir="/srv/made", environment={"LEVEL": "a=b", "SERVER_CONF": "/etc/server/b.conf"},
        group_add=["adm"], read_only=True,
        tmpfs={"/run": "size=1m"}, extra_hosts={"db.lab": "10.1.2.3"},
        ulimits=[docker.types.Ulimit(name="nofile", soft=300, hard=400)],
        volumes=[
            f"{tmp_path}/server.conf:/etc/server.conf", f"{tmp_path}/more:/etc/more:ro", f"{tmp_path}/state:/state",
            f"{tmp_path}/server:/etc/server", "/var/log",
        ],
    )  # fmt: skip
    backend = DockerBackend(f"given-{os.getpid()}", disk=disk)
    try:
        first.start()
        first.wait()
        own = json.loads(first.logs())
        (tmp_path / "system.toml").write_text(
            f'name = "given"\ncontainers = ["{name}"]\nports = ["80"]\n[client]\ncommand = ["true"]\n'
        )
        system = make(str(tmp_path / "system.toml"), {})
        system.prepare()
        backend.prepare_images(system)
        backend.fit(system)
        (node,) = system.nodes = tuple(backend.create(1))
        system.install(node)
        command = system.command(node)
        done = node.run(command.argv)
        copy = json.loads(done.out.splitlines()[0])
    finally:
        backend.destroy()
        first.remove(force=True, v=True)
    assert copy["env"] == own["env"]
    assert own["env"]["HOSTNAME"] == "raft-1"
    assert own["env"]["HOME"] == "/var/backups"
    assert copy["named"] == "port = 2\n", "a folder with the configuration file is no data"
    assert copy["stale"] == [], "what the host's folder holds may be the state of another cluster"
    assert copy["resolver"].startswith("nameserver"), "the engine's own, by its network"
    assert copy["hosts"][:2] == own["hosts"][:2] == ["10.1.2.3", "127.0.0.1"]
    assert copy["hosts"][2] == node.address
    differing = {"env", "stale", "resolver", "hosts"}
    assert {key: copy[key] for key in copy.keys() - differing} == {key: own[key] for key in own.keys() - differing}
    assert own["writes"] == ["/state/"], "the image's /run is root's, and a file system in memory keeps its mode"
