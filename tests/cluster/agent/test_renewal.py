"""After `renew`, a new agent serves the same channel, and nothing of the old cluster reaches it."""

import json
import subprocess

import psutil
import pytest

from capsize.cluster.agent.connection import AgentConnection
from capsize.cluster.agent.launch import command
from capsize.cluster.backends.docker import MAIN
from capsize.errors import BackendError


@pytest.mark.parametrize("disk", ["plain", pytest.param("fuse", marks=[pytest.mark.fuse, pytest.mark.slow])])
def test_the_next_agent_has_no_process_no_files_and_no_old_connection(tmp_path, disk):
    config = {"label": "test-renewal", "node": "n1", "root": str(tmp_path), "renews": True}
    argv = command("agent.server", json.dumps(config))
    ends = []
    with subprocess.Popen(
        ["sh", "-c", MAIN, "agent", *argv], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0
    ) as host:
        for _ in range(2):
            lines = iter(host.stdout.readline, b"")
            agent = AgentConnection("n1", host.stdin.write, lines, report_end=lambda *end: ends.append(end)).remote
            assert agent.process.probe().pid is None
            assert [path for path in tmp_path.rglob("*") if path.is_file()] == []
            if disk == "fuse":
                agent.create_disk(disk)
            assert agent.run(["touch", f"{tmp_path}/disk/data/state"], timeout_s=60)[0] == 0
            pid = agent.start(["sleep", "600"], {}, None, "node.log")
            agent.process.signal("SIGSTOP")
            assert agent.renew() == []
            assert not psutil.pid_exists(pid)
            with pytest.raises(BackendError, match="n1: its cluster was removed"):
                agent.hello()
    assert (host.returncode, ends) == (0, [])
