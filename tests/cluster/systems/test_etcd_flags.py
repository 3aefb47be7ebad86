"""How etcd is started: flags that depend on its release, and one member before the others."""

import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

import pytest

from capsize.cluster.systems.etcd import Etcd


class FirstMember(BaseHTTPRequestHandler):
    asked: list[str] = []  # noqa: RUF012

    def do_GET(self) -> None:
        self.asked.append(self.path)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"{}")

    def log_message(self, format: str, *args: Any) -> None:
        pass


class Place:
    """A node of which only the addresses are known."""

    install_dir = data_dir = log_dir = "/nowhere"
    wipes = 0

    def __init__(self, name: str, port: int) -> None:
        self.name, self.port = name, port

    def listen(self, port: str) -> tuple[str, int]:
        return "127.0.0.1", self.port

    def reach(self, port: str, *, frm: Place | None = None) -> tuple[str, int]:
        return "127.0.0.1", self.port


def test_the_other_members_start_when_the_one_that_they_ask_first_serves_its_peers(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("capsize.cluster.systems.etcd.FIRST_MEMBER_S", 60.0)
    with HTTPServer(("127.0.0.1", 0), FirstMember) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        etcd = Etcd()
        nodes: Any = (Place("n1", server.server_port + 1), Place("n2", server.server_port))
        etcd.nodes = nodes
        etcd.command(nodes[1])
        assert FirstMember.asked == []
        etcd.command(nodes[0])
        assert FirstMember.asked == ["/version"]
        etcd.command(nodes[0])  # a restart asks nobody
        assert FirstMember.asked == ["/version"]
        server.shutdown()


@pytest.mark.parametrize(("knows", "given"), [
    ("--snapshot-catchup-entries", ("--snapshot-catchup-entries=20",)),
    ("--experimental-snapshot-catchup-entries", ("--experimental-snapshot-catchup-entries=20",)),
    ("--nothing", ()),
])  # fmt: skip
def test_as_little_is_kept_for_slow_followers_as_lies_between_two_snapshots(
    tmp_path: Path, knows: str, given: tuple[str, ...]
) -> None:
    binary = tmp_path / "etcd"
    binary.write_text(f'#!/bin/sh\ncase "$1" in {knows}=*) exit 0;; *) exit 2;; esac\n')
    binary.chmod(0o755)
    assert Etcd(version=str(binary), snapshot_count="20").catch_up_flag == given
    assert Etcd(version=str(binary)).catch_up_flag == ()
