"""Files that the agent expects over a connection of their own."""

from __future__ import annotations

import socket
from pathlib import Path

from capsize.cluster.agent.files import Files
from capsize.cluster.file_transfer import packed


def send(port: int, content: bytes) -> bytes:
    with socket.create_connection(("127.0.0.1", port), 60.0) as connection:
        connection.sendall(content)
        connection.shutdown(socket.SHUT_WR)
        return connection.recv(20)


def test_only_a_sender_with_the_right_word_writes_an_expected_file(tmp_path: Path) -> None:
    port, word = Files(str(tmp_path)).expect(str(tmp_path / "server"))
    assert send(port, b"x" * 16 + b"wrong") == b""
    assert not (tmp_path / "server").exists()
    assert send(port, word + b"right") == b"5"
    assert (tmp_path / "server").read_bytes() == b"right"


def test_an_uploaded_folder_keeps_absolute_links_and_links_that_leave_it(tmp_path: Path) -> None:
    links = {"python": Path("/usr/bin/env"), "sibling": Path("../../elsewhere")}
    source, archive, target = tmp_path / "source", tmp_path / "upload.tar", tmp_path / "target"
    source.mkdir()
    for name, destination in links.items():
        (source / name).symlink_to(destination)
    for _ in range(2):  # an upgrade uploads it again
        archive.write_bytes(packed(source))
        Files(str(tmp_path)).unpack(str(archive), str(target))
        assert {path.name: path.readlink() for path in target.iterdir()} == links
