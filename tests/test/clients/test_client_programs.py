"""Whole tests with the client that `init` writes: how many programs start, and whose bug a missing answer is."""

from pathlib import Path

import psutil
import pytest

from capsize.cli.scaffold.clients import http_client
from capsize.cluster.agent.polling import wait_until
from capsize.config import RunConfig
from capsize.test.runner import run

pytestmark = [pytest.mark.slow, pytest.mark.realtime]
SERVER = Path(__file__).parents[2] / "fakes" / "http_store.py"
DESCRIPTION = f"""
name = "store"
files = ["{SERVER}"]
ports = ["http"]
lacks = ["cas", "get", "put", "delete", "append", "incr"]
election_s = 0.5
node.command = ["{{python}}", "{{install}}/{SERVER.name}", "{{listen.http}}", "{{data}}", "GARBAGE"]
client = {{command = ["{{python}}", "client.py", "{{reach.http}}"], reconnects = true, status = true}}
"""
NOTES_START = 'print(os.getpid(), sys.argv[1], file=open("starts", "a"), flush=True)\nHOST, '
HANGS = """    if f == "write" and key in range(10):
        open("is-loaded", "w").close()
    if f == "read" and os.path.exists("is-loaded"):
        threading.Event().wait(120)
    text = """


def play(folder, *edits, garbage=b"", faults=("restart",), **settings):
    """Return the verdict, and the address of each client program by its process id."""
    client = http_client(folder, "python", spec=False).texts["client.py"]
    for old, new in (("HOST, ", NOTES_START), ('r"""\n', 'r"""\nabsent 200 None\n'), *edits):
        assert old in client
        client = client.replace(old, new, 1)
    (folder / "client.py").write_text(client)
    (folder / "system.toml").write_text(DESCRIPTION.replace("GARBAGE", garbage.hex()))
    config = RunConfig(
        system=str(folder / "system.toml"), workload="register", seed=1, nodes=1, backend="local", disk="plain",
        faults=faults, recovery_timeout_s=2, **settings,
    )  # fmt: skip
    verdict = run(config, folder / "store").verdict
    return verdict, {int(pid): address for pid, address in map(str.split, (folder / "starts").read_text().splitlines())}


def is_running(pid):
    try:
        return psutil.Process(pid).status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


@pytest.mark.parametrize("settings", [{}, {"faults": (), "time_limit_s": 1, "concurrency": 6}], ids=["restart", "load"])
def test_a_test_starts_one_program_for_its_node(settings, tmp_path):
    verdict, pids = play(tmp_path, **settings)
    assert verdict.valid is True
    assert len(pids) == len({*pids.values()}) <= 2  # the check for hidden retries reaches the node through a proxy
    assert not any(map(is_running, pids))


def test_a_program_that_does_not_declare_it_gets_one_client_at_a_time(tmp_path):
    verdict, pids = play(
        tmp_path, ('"concurrent": True', '"concurrent": False'), faults=(), time_limit_s=1, concurrency=3
    )
    assert verdict.valid is True
    assert len(pids) > 3


@pytest.mark.parametrize("garbage", [b"\x00\xfe\x07", b'{"val'])
def test_a_server_that_returns_garbage_after_a_restart_is_invalid(garbage, tmp_path):
    verdict, _ = play(tmp_path, garbage=garbage)
    assert verdict.valid is False
    assert {anomaly.name for anomaly in verdict.anomalies} == {"unreadable-reply"}
    assert len({anomaly.key for anomaly in verdict.anomalies}) > 1  # also the keys that the scenario writes again


@pytest.mark.parametrize("is_concurrent", [True, False])
def test_a_program_that_never_answers_is_no_stall_of_the_server_and_ends_with_the_run(is_concurrent, tmp_path):
    edits = ("    text = ", HANGS), ('"concurrent": True', f'"concurrent": {is_concurrent}')
    verdict, pids = play(tmp_path, *edits, faults=(), time_limit_s=2, timeout_s=0.5, concurrency=2)
    assert (verdict.valid, verdict.anomalies) == ("unknown", ())
    assert "gave no answer at all" in str(verdict.axes)
    assert wait_until(lambda: not any(map(is_running, pids)), 60.0)
