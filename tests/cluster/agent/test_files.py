"""Files that the agent expects over a connection of their own."""

from __future__ import annotations

import socket
from pathlib import Path

from capsize.cluster.agent.files import Files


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
