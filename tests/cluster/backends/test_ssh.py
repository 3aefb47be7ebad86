"""What only hosts reached by ssh have: keys of both sides, users, sudo, and nothing left on the host."""

import contextlib
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import paramiko
import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from sshd import Hosts, sshd_hosts

from capsize.cluster.backends import ssh
from capsize.cluster.backends.choose import choose_backend
from capsize.cluster.backends.nodes_file import Host, read_nodes_file
from capsize.cluster.backends.ssh import SshBackend
from capsize.cluster.backends.ssh_connection import Connector, _private_key, run_on
from capsize.cluster.node import Command
from capsize.config import Ssh
from capsize.errors import BackendError, UsageError

pytestmark = [pytest.mark.slow, pytest.mark.realtime]

LABEL = f"test-sshd-{os.getpid()}"


@pytest.fixture(scope="module")
def hosts(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hosts]:
    hosts = sshd_hosts(f"hosts-{LABEL}", 1, tmp_path_factory.mktemp("ssh"))
    yield hosts
    hosts.destroy()


def backend(hosts: Hosts, **more: Any) -> SshBackend:
    options: dict[str, Any] = {"user": "root", "key": hosts.key, "known_hosts": hosts.known_hosts, **more}
    return SshBackend(LABEL, hosts=hosts.hosts, way=Connector(**options))


def left_on_host(hosts: Hosts) -> list[str]:
    """Return what is on the host, as its own docker agent sees it, of processes, folders, mounts and firewall rules."""
    (host,) = hosts.engine.nodes
    script = (
        f"ls -d /var/tmp/capsize-{LABEL}-* /tmp/capsize-{LABEL}-*;"
        f" grep capsize-{LABEL}- /proc/mounts; iptables -S | grep CAPSIZE;"
        f" grep -lz CAPSIZE_RUN={LABEL}$ /proc/[0-9]*/environ"
    )
    return host.run(["sh", "-c", f"({script}) 2>/dev/null"]).out.split("\n")[:-1]


def eventually_clean(hosts: Hosts) -> None:
    deadline = time.monotonic() + 10.0
    while (left := left_on_host(hosts)) and time.monotonic() < deadline:
        time.sleep(0.05)
    assert left == []


@pytest.mark.docker
def test_a_host_whose_key_is_not_known_is_refused_and_a_way_is_named(hosts: Hosts, tmp_path: Path) -> None:
    (tmp_path / "empty").write_text("")
    with pytest.raises(BackendError, match=r"ssh: n1 \(198.*\): its host key is unknown; .*ssh-keyscan -p 22 198"):
        backend(hosts, known_hosts=tmp_path / "empty").create(1)


@pytest.mark.docker
def test_a_host_that_shows_another_key_than_the_known_one_is_refused(hosts: Hosts, tmp_path: Path) -> None:
    name = hosts.known_hosts.read_text().split()[0]
    other = paramiko.ECDSAKey.generate()
    (tmp_path / "wrong").write_text(f"{name} {other.get_name()} {other.get_base64()}\n")
    with pytest.raises(BackendError, match="its host key differs from the known one"):
        backend(hosts, known_hosts=tmp_path / "wrong").create(1)


@pytest.mark.long
@pytest.mark.docker
def test_a_key_that_opens_nothing_is_told_with_user_and_key(hosts: Hosts, tmp_path: Path) -> None:
    paramiko.ECDSAKey.generate().write_private_key_file(str(tmp_path / "key"))
    with pytest.raises(BackendError, match=r"login refused \(user root, key .*key\)"):
        backend(hosts, key=tmp_path / "key").create(1)


@pytest.mark.long
@pytest.mark.docker
def test_a_plain_user_gets_processes_only_and_with_sudo_everything(hosts: Hosts) -> None:
    plain = backend(hosts, user="plain")
    try:
        (node,) = plain.create(1)
        assert {"network", "shape", "disks", "power"}.isdisjoint(plain.capabilities())
        assert "processes" in plain.capabilities()
        assert "root, or with sudo" in plain.why_not("disks")
        assert "root, or with sudo" in plain.why_not("network")
        assert node.run(["id", "-un"]).out == "plain\n"
    finally:
        plain.destroy()
    eventually_clean(hosts)
    with_sudo = backend(hosts, user="plain", sudo=True)
    try:
        (node,) = with_sudo.create(1)
        assert {"processes", "network", "shape", "disks", "power"} <= with_sudo.capabilities()
        node.disk.freeze()
        assert node.disk.probe(wait_s=0.2).outcome == "stalled"
    finally:
        with_sudo.destroy()
    eventually_clean(hosts)


@pytest.mark.long
@pytest.mark.docker
def test_when_the_tool_is_killed_in_the_middle_of_faults_nothing_is_left_on_the_host(
    hosts: Hosts, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(ssh, "WAITS_S", 1.0)
    lost = backend(hosts)
    try:
        (node,) = lost.create(1)
        node.start(Command(("sleep", "600")))
        node.disk.freeze()
        node.drop_from([node])
        assert node.disk.probe(wait_s=0.2).outcome == "stalled"
        assert left_on_host(hosts)
        lost._ended.set()  # a tool that is gone does not come back
        lost._clients["n1"].close()
        eventually_clean(hosts)
        with pytest.raises(BackendError, match="n1: the agent is gone"):
            node.process()
    finally:
        lost.destroy()


@pytest.mark.long
@pytest.mark.docker
def test_an_agent_killed_while_its_disk_was_paused_leaves_nothing_when_the_run_ends(hosts: Hosts) -> None:
    killed = backend(hosts)
    try:
        (node,) = killed.create(1)
        node.disk.freeze()
        assert node.disk.probe(wait_s=0.2).outcome == "stalled"
        killed._ended.set()  # nobody is there to come back to
        agent = f"capsize-{LABEL}-n1/agent.zip.*agent.server"
        assert hosts.engine.nodes[0].run(["pkill", "-KILL", "-f", agent]).code == 0
    finally:
        assert not killed.destroy()
    assert left_on_host(hosts) == []


@pytest.mark.long
@pytest.mark.docker
def test_a_connection_that_is_lost_comes_back_and_what_was_healed_meanwhile_is_told_once(hosts: Hosts) -> None:
    lost = backend(hosts)
    try:
        (node,) = lost.create(1)
        pid = node.start(Command(("sleep", "600")))
        node.signal(signal.SIGSTOP)
        node.disk.freeze()
        node.drop_from([node])
        lost._clients["n1"].close()
        state = node.process()  # waits for the new connection
        assert (state.alive, state.pid, state.state) == (True, pid, "S")
        assert node.disk.probe(wait_s=5.0).outcome == "done"
        assert not node.blocked_from(node)
        (output,) = lost.heal()
        assert re.match(r"n1: .*ssh.*lost.* \d+\.\d s.*healed.*stopped process.*paused disk.*cut links", output)
        assert lost.heal() == []
        node.disk.freeze()
        assert node.disk.probe(wait_s=0.2).outcome == "stalled"
    finally:
        lost.destroy()
    eventually_clean(hosts)


@pytest.mark.long
@pytest.mark.docker
def test_a_lost_connection_over_which_nothing_was_held_changes_nothing(hosts: Hosts) -> None:
    lost = backend(hosts)
    try:
        (node,) = lost.create(1)
        for _ in range(2):
            lost._clients["n1"].close()
            assert not node.process().alive  # asked again where it must be
            assert node.run(["echo", "there"]).out == "there\n"
        assert lost.heal() == []
    finally:
        lost.destroy()
    eventually_clean(hosts)


@pytest.mark.long
@pytest.mark.docker
def test_a_connection_that_went_silent_is_dropped_and_made_anew(hosts: Hosts, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ssh, "KEEPALIVE_S", 0.2)
    monkeypatch.setattr(ssh, "SILENT_S", 2.0)
    silent = backend(hosts)
    try:
        (node,) = silent.create(1)
        before = silent._clients["n1"]
        transport = before.get_transport()
        assert transport is not None
        transport.packetizer.send_message = lambda data: None  # type: ignore[method-assign]
        deadline = time.monotonic() + 10.0
        while silent._clients["n1"] is before and time.monotonic() < deadline:
            time.sleep(0.05)
        assert node.run(["echo", "there"]).out == "there\n"
    finally:
        silent.destroy()
    eventually_clean(hosts)


def test_a_key_file_that_cannot_be_used_is_told(tmp_path: Path) -> None:
    here = [Host("127.0.0.1", port=1)]
    with pytest.raises(BackendError, match=r"ssh: cannot read the key .*none: No such file"):
        SshBackend(LABEL, hosts=here, way=Connector(key=tmp_path / "none")).create(1)
    (tmp_path / "text").write_text("no key\n")
    with pytest.raises(BackendError, match=r"ssh: .*text is not a usable private key"):
        SshBackend(LABEL, hosts=here, way=Connector(key=tmp_path / "text")).create(1)


@pytest.mark.parametrize("form", ["OpenSSH", "TraditionalOpenSSL", "PKCS8"])
def test_a_key_with_a_passphrase_gets_the_advice_about_ssh_agent(tmp_path: Path, form: str) -> None:
    key, encryption = ec.generate_private_key(ec.SECP256R1()), serialization.BestAvailableEncryption(b"secret")
    content = key.private_bytes(serialization.Encoding.PEM, getattr(serialization.PrivateFormat, form), encryption)
    (tmp_path / "key").write_bytes(content)
    with pytest.raises(BackendError, match="has a passphrase; add it to ssh-agent"):
        _private_key(tmp_path / "key")


def test_a_host_that_nobody_answers_at_is_told_after_a_few_tries() -> None:
    nobody = SshBackend(LABEL, hosts=[Host("127.0.0.1", port=1)], way=Connector("root"))
    with pytest.raises(BackendError, match=r"ssh: n1 \(127.0.0.1\): no connection after 5 tries"):
        nobody.create(1)


@pytest.mark.long
def test_a_host_where_no_sshd_answers_is_told_in_one_line(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        threading.Thread(target=_hang_up, args=[server], daemon=True).start()
        (tmp_path / "hosts").write_text(f"root@127.0.0.1:{server.getsockname()[1]}\n")
        command = [sys.executable, "-m", "capsize", "run", "--nodes-file", "hosts", "--nodes", "1"]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False, timeout=60)
    assert done.returncode == 255
    assert re.fullmatch(r"capsize: ssh: n1 \(127.0.0.1\): no connection after 5 tries: [^\n]+\n", done.stderr)


def _hang_up(server: socket.socket) -> None:
    with contextlib.suppress(OSError):  # closed: the test is over
        while True:
            server.accept()[0].close()


def test_more_nodes_than_hosts_are_refused() -> None:
    with pytest.raises(UsageError, match="5 nodes need 5 hosts, but the nodes file has only 1"):
        SshBackend(LABEL, hosts=[Host("127.0.0.1")], way=Connector()).create(5)


def test_a_nodes_file_names_hosts_with_users_ports_and_comments(tmp_path: Path) -> None:
    path = tmp_path / "nodes"
    path.write_text("# the lab\nalpha\nroot@beta:2222  # the slow one\n\n[::1]:22\n")
    assert read_nodes_file(path) == (Host("alpha"), Host("beta", "root", 2222), Host("::1", None, 22))


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("alpha\nbeta gamma\n", r"nodes:2: 'beta gamma' is not a host; use \[user@\]host\[:port\]"),
        ("# nothing\n", "has no host; write one"),
        ("alpha\nalpha\n", "has a host twice"),
    ],
)
def test_a_nodes_file_that_cannot_be_used_is_told_by_line(tmp_path: Path, text: str, said: str) -> None:
    path = tmp_path / "nodes"
    path.write_text(text)
    with pytest.raises(UsageError, match=said):
        read_nodes_file(path)


def test_ssh_without_a_nodes_file_or_with_a_missing_one_is_one_clear_error(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="--backend ssh: --nodes-file is missing"):
        choose_backend("ssh", "t")
    with pytest.raises(UsageError, match=r"--nodes-file: .*: there is no such file"):
        choose_backend("ssh", "t", ssh=Ssh(str(tmp_path / "none")))
    (tmp_path / "nodes").write_text("alpha\n")
    made, why = choose_backend("ssh", "t", ssh=Ssh(str(tmp_path / "nodes"), sudo=True))
    assert (made.name, why) == ("ssh", f"ssh: {tmp_path / 'nodes'} lists 1 hosts")


@pytest.mark.long
@pytest.mark.docker
def test_a_host_is_reached_through_a_proxy_command_that_needs_a_shell(
    hosts: Hosts, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / ".ssh").mkdir()
    login = f"-F /dev/null -i {hosts.key} -o UserKnownHostsFile={hosts.known_hosts}"
    (tmp_path / ".ssh" / "config").write_text(
        f"Host inner\n  HostName {hosts.hosts[0].host}\n  ProxyCommand ssh $LOGIN -W %h:%p %r@%h 2>$HOME/%n.log\n"
    )
    for name, value in {"HOME": str(tmp_path), "LOGIN": login, "SHELL": "/bin/sh"}.items():
        monkeypatch.setenv(name, value)
    place = SshBackend(
        LABEL, hosts=[Host("inner", "root")], way=Connector(key=hosts.key, known_hosts=hosts.known_hosts)
    )
    assert place.platform.os == "linux"
    assert (tmp_path / "inner.log").exists()


@pytest.mark.long
@pytest.mark.docker
def test_an_alias_is_reached_as_the_users_ssh_configuration_says_through_other_hosts(
    hosts: Hosts, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The way to `inner` goes over `gate`, as another user, and there is no option about it on capsize's side."""
    (tmp_path / ".ssh").mkdir()
    address = hosts.hosts[0].host
    (tmp_path / ".ssh" / "config").write_text(
        f"Host inner\n  User root\n  ProxyJump gate\nHost gate\n  User plain\n"
        f"Host *\n  HostName {address}\n  IdentityFile {hosts.key}\n  UserKnownHostsFile {hosts.known_hosts}\n"
    )
    monkeypatch.setenv("HOME", str(tmp_path))
    place = SshBackend(LABEL, hosts=[Host("inner")], way=Connector())
    try:
        (node,) = place.create(1)
        assert node.address == address
        assert node.run(["id", "-un"]).out == "root\n"
        comes_from = node.run(["sh", "-c", "tr '\\0' '\\n' < /proc/$PPID/environ | grep ^SSH_CONNECTION"]).out
        assert comes_from.startswith(f"SSH_CONNECTION={address} "), "from the host before it, not from here"
    finally:
        assert not place.destroy()
    eventually_clean(hosts)


@pytest.mark.long
@pytest.mark.docker
@pytest.mark.program("ssh-agent")
def test_with_identities_only_the_other_keys_of_the_agent_are_not_offered(
    hosts: Hosts, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """sshd gives up after six wrong keys. The right one is only in the agent; known_hosts names an authority, too."""
    (tmp_path / ".ssh").mkdir()
    (tmp_path / "lab.pub").write_bytes(subprocess.check_output(["ssh-keygen", "-y", "-f", hosts.key]))
    (tmp_path / ".ssh" / "config").write_text("User root\nIdentitiesOnly yes\nIdentityFile ~/lab.pub\n")
    (tmp_path / ".ssh" / "known_hosts").write_text(f"@cert-authority * ssh-rsa AAAA\n{hosts.known_hosts.read_text()}")
    monkeypatch.setenv("HOME", str(tmp_path))
    wrong = [tmp_path / f"key{number}" for number in range(7)]
    for key in wrong:
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
    with tempfile.TemporaryDirectory() as short, subprocess.Popen(
        ["ssh-agent", "-D", "-a", f"{short}/agent"], stdout=subprocess.PIPE
    ) as agent:  # fmt: skip
        try:
            agent.stdout.readline()
            monkeypatch.setenv("SSH_AUTH_SOCK", f"{short}/agent")
            subprocess.run(["ssh-add", "-q", *wrong, hosts.key], check=True)
            with Connector().connect("n1", hosts.hosts[0]) as connection:
                assert run_on(connection, "id -un") == b"root\n"
        finally:
            agent.kill()


@pytest.mark.long
@pytest.mark.docker
def test_a_host_before_another_that_lets_nobody_in_is_named(
    hosts: Hosts, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / ".ssh").mkdir()
    (tmp_path / ".ssh" / "config").write_text(
        f"Host inner\n  ProxyJump gate\nHost gate\n  User stranger\nHost *\n  HostName {hosts.hosts[0].host}\n"
    )
    monkeypatch.setenv("HOME", str(tmp_path))
    with pytest.raises(BackendError, match=r"ssh: n1 \(inner\), through gate: login refused \(user stranger"):
        SshBackend(LABEL, hosts=[Host("inner")], way=Connector(key=hosts.key, known_hosts=hosts.known_hosts)).create(1)
