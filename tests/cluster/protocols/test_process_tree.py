"""A client program ends with all that it has started."""

import subprocess
import sys

import psutil
import pytest

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.protocols.json_lines import ProgramClient

HANGS = """
import json, os, sys, time
if sys.argv[1:]:
    os.setsid()
for _ in range(2):
    print(json.dumps({"id": json.loads(input())["id"], "type": "ok", "result": os.getpid()}), flush=True)
time.sleep(120)
"""


def has_ended(pid):
    try:
        return psutil.Process(pid).status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


@pytest.mark.parametrize("script", ['"$@"; exit', '"$@" own-session; exit', 'exec 3<&0; ("$@" <&3 &); sleep 120'])
def test_a_client_that_hangs_behind_a_script_ends_with_it(script):
    client = ProgramClient(["sh", "-c", script, "sh", sys.executable, "-S", "-c", HANGS])
    client.timeout_s = 60.0
    client.open()
    pid = client.request("pid")
    client.close()
    assert wait_until(lambda: has_ended(pid), 60.0)


STARTS_CLIENT = """
import sys
from capsize.cluster.protocols.json_lines import ProgramClient
client = ProgramClient(["sh", "-c", '"$@"; exit', "sh", sys.executable, "-S", "-c", sys.argv[1]])
client.timeout_s = 60.0
client.open()
print(client.request("pid"), flush=True)
input()
"""


@pytest.mark.slow
def test_a_client_that_hangs_ends_when_capsize_is_killed():
    command = [sys.executable, "-c", STARTS_CLIENT, HANGS]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as capsize:
        pid = int(capsize.stdout.readline())
        assert not has_ended(pid)
        capsize.kill()
    assert wait_until(lambda: has_ended(pid), 60.0)


def test_a_program_that_cannot_start_shows_its_error_and_not_the_end_of_its_stack():
    client = ProgramClient(["sh", "-c", r"read _; printf 'Error: no module raft\n  at load\nNode.js v22\n' >&2"])
    client.timeout_s = 60.0
    with pytest.raises(ConnectionResetError, match="no module raft"):
        client.open()
    client.close()
