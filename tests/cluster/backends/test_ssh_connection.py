"""Connecting to an sshd that is too busy to answer."""

import socket
import threading

import pytest

from capsize.cluster.backends import ssh_connection
from capsize.cluster.backends.ssh_config import HostSettings
from capsize.errors import BackendError


@pytest.mark.slow
def test_an_sshd_without_a_key_exchange_is_tried_again_and_no_key_is_blamed(monkeypatch):
    monkeypatch.setattr(ssh_connection, "CONNECT_S", 0.5)
    monkeypatch.setattr(ssh_connection, "TRIES", 2)
    accepted = []

    def greet_and_wait():
        for _ in range(2):
            accepted.append(server.accept()[0])
            accepted[-1].sendall(b"SSH-2.0-busy\r\n")

    with socket.create_server(("127.0.0.1", 0)) as server:
        threading.Thread(target=greet_and_wait, daemon=True).start()
        with pytest.raises(BackendError, match="no connection after 2 tries"):
            ssh_connection.Connector()._connect(
                "n1", HostSettings("127.0.0.1"), "me", server.getsockname()[1], None, None
            )
    for connection in accepted:
        connection.close()
