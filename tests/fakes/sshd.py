"""Hosts for the tests of the ssh place: containers that run sshd, and a key that opens them."""

from __future__ import annotations

import fcntl
import io
from dataclasses import dataclass
from pathlib import Path

import docker.errors
import paramiko
import pytest

from capsize.cluster.backends.docker import DockerBackend
from capsize.cluster.backends.docker_engine import PORTABLE_BASE, connect, node_image
from capsize.cluster.backends.nodes_file import Host

IMAGE = "capsize-test-sshd:2"
DOCKERFILE = """
FROM {base}
RUN apt-get update && \\
    DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends openssh-server sudo && \\
    rm -rf /var/lib/apt/lists/* && mkdir -p /run/sshd && \\
    useradd --create-home --shell /bin/sh plain && echo 'plain ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/plain
"""


@dataclass
class Hosts:
    """Running sshds, with the files a user has: a private key and the known hosts."""

    engine: DockerBackend
    hosts: tuple[Host, ...]
    key: Path
    known_hosts: Path

    def destroy(self) -> None:
        self.engine.destroy()


def sshd_image() -> str:
    client = connect()
    with Path(__file__).open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # so that only one of pytest's workers builds it
        try:
            client.images.get(IMAGE)
        except docker.errors.ImageNotFound:
            dockerfile = DOCKERFILE.format(base=node_image(client, PORTABLE_BASE)).encode()
            try:
                client.images.build(fileobj=io.BytesIO(dockerfile), tag=IMAGE, rm=True)
            except docker.errors.BuildError as error:
                pytest.skip(f"no image with sshd could be built (Debian's packages are needed): {error.msg}")
    return IMAGE


def sshd_hosts(label: str, count: int, folder: Path, *, disk: str = "auto") -> Hosts:
    """Bring up `count` hosts that let root and the user `plain` in with one key."""
    engine = DockerBackend(label, disk=disk, base=sshd_image())
    try:
        key = paramiko.ECDSAKey.generate()
        key.write_private_key_file(str(folder / "key"))
        known = folder / "known_hosts"
        lines: list[str] = []
        for node in engine.create(count):
            allowed = f"{key.get_name()} {key.get_base64()} test\n".encode()
            for home in ("/root", "/home/plain"):
                node.upload(allowed, f"{home}/.ssh/authorized_keys", mode=0o600)
            script = "chown -R plain /home/plain/.ssh; chmod 755 /home/plain/.ssh; mkdir -p /run/sshd; /usr/sbin/sshd"
            listens = "until [ -s /run/sshd.pid ]; do sleep 0.01; done"  # sshd detaches before it listens
            started = node.run(["sh", "-c", f"{script} && {listens}"], timeout_s=60.0)
            assert started.code == 0, started
            public = node.run(["cat", "/etc/ssh/ssh_host_ed25519_key.pub"]).out.split()
            lines.append(f"{node.listen('ssh')[0]} {public[0]} {public[1]}\n")
        known.write_text("".join(lines))
        for node in engine.nodes:
            node.agent.firewall.remove()  # as on a host that has never seen us
        hosts = tuple(Host(node.address) for node in engine.nodes)
    except BaseException:
        engine.destroy()
        raise
    return Hosts(engine, hosts, folder / "key", known)
