"""A host serves one run at a time."""

import socket

from capsize.cluster.agent import host_lock


def test_the_lock_is_free_again_when_its_agent_has_ended(monkeypatch):
    with socket.create_server(("127.0.0.1", 0)) as free:
        monkeypatch.setattr(host_lock, "PORT", free.getsockname()[1])
    first, second = host_lock.HostLock(), host_lock.HostLock()
    assert first.take("127.0.0.1", wait_s=0)
    assert not second.take("127.0.0.1", wait_s=0)
    first._socket.close()
    assert second.take("127.0.0.1", wait_s=0)
    second._socket.close()
