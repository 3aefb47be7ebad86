"""The plugin as its users have it: a repository of their own, its tests run by pytest in a process of its own."""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

import psutil
import pytest
from retry import Inconclusive, expect_verdict

import capsize.testing.fixture  # numpy can be imported once in a process: before the runs inside this one  # noqa: F401
from capsize.test.scenarios.manual_nemesis import UNTIL_HEALED_S

pytest_plugins = ["pytester"]

PEBBLE = Path(__file__).resolve().parents[2] / "examples" / "pebble"
OURS = """import pytest
pytestmark = pytest.mark.capsize(system='pebble_system:PebbleSystem', backend='local', timeout=0.5)
"""


@pytest.fixture
def repository(pytester: pytest.Pytester) -> pytest.Pytester:
    for name in ("pebble.py", "pebble_system.py"):
        shutil.copy(PEBBLE / name, pytester.path)
    return pytester


def said(result: pytest.RunResult) -> str:
    return result.stdout.str() + result.stderr.str()


def block(text: str, test: str) -> str:
    """Return what pytest tells of one failed test."""
    found = re.search(rf"_+ (?:ERROR at setup of )?{test} _+\n(.*?)(?=\n_{{5,}}|\n={{5,}})", text, re.DOTALL)
    assert found is not None, text
    return found[1]


def expect_started(text: str) -> None:
    """Assert that the cluster of each test has started. A crash of the plugin is not retried."""
    if "ERROR at setup" in text:
        assert not re.search(r"^E  ", text, re.MULTILINE), text
        raise Inconclusive(f"a cluster did not start\n{text}")


def verdict_of(repository: pytest.Pytester, test: str) -> bool | str:
    return json.loads((repository.path / "store" / test / "latest" / "verdict.json").read_text())["valid"]


def running(label_part: str) -> list[int]:
    """Return the processes whose run's label has this in it."""
    found: list[int] = []
    for process in psutil.process_iter():
        try:
            if label_part in process.environ().get("CAPSIZE_RUN", ""):
                found.append(process.pid)
        except psutil.Error:
            continue
    return found


@pytest.mark.slow
@pytest.mark.realtime
def test_tests_of_ones_own_are_judged_and_failures_are_explained(repository: pytest.Pytester) -> None:
    repository.makepyfile(
        test_own=OURS
        + """
from capsize.cluster.agent.polling import wait_until

@pytest.mark.capsize(options={"reads": "quorum"})
def test_no_write_is_lost_when_the_leader_dies(capsize):
    client = capsize.client()
    client.write("x", 1, within_s=60)
    with capsize.nemesis("kill-leader") as fault:
        (dead,) = fault.targets
        survivor = next(node for node in capsize.nodes if node.name != dead)
        capsize.client(survivor).write("x", 2, within_s=60)
    assert capsize.client(survivor).read("x", within_s=60) == 2
    assert capsize.history.check().valid is True
    assert [op.value for op in capsize.history if op.f == "write" and op.outcome == "ok"] == [1, 2]

def test_a_replaced_leader_answers_no_reads(capsize):
    capsize.client(capsize.leader()).write("x", 1, within_s=60)
    with capsize.nemesis("isolate-leader") as fault:
        (old,) = fault.targets
        other = next(node for node in capsize.nodes if node.name != old)
        capsize.client(other).write("x", 2, within_s=60)
        capsize.client(old).read("x", within_s=60)

@pytest.mark.capsize(options={"reads": "quorum"})
def test_what_the_author_asserts(capsize):
    client = capsize.client()
    client.write("x", 1, within_s=60)
    assert client.read("x", within_s=60) == 5

def test_a_fault_that_is_none(capsize):
    capsize.nemesis.strike("kill-leadr")

def test_a_client_of_a_dead_node(capsize):
    with capsize.nemesis("kill", on="n1"):
        capsize.client("n1").write("x", 3)

@pytest.mark.capsize(options={"reads": "quorum"})
def test_a_load_under_a_schedule(capsize):
    with capsize.load(rate=100):
        capsize.nemesis.follow(3, "kill-leader")
        assert wait_until(lambda: len(capsize.history) > 50, 60)
"""
    )
    result = repository.runpytest_subprocess("--junit-xml=junit.xml", "--capsize-seed=4")
    text = said(result)
    expect_started(text)
    for test, valid in {
        "test_no_write_is_lost_when_the_leader_dies": True,
        "test_a_replaced_leader_answers_no_reads": False,
        "test_what_the_author_asserts": True,
        "test_a_load_under_a_schedule": True,
    }.items():
        expect_verdict(verdict_of(repository, test), valid, text)
    result.assert_outcomes(passed=2, failed=4)

    stale = block(text, "test_a_replaced_leader_answers_no_reads")
    assert re.match(r"INVALID .* old value\s+test_a_replaced_leader_answers_no_reads · seed 4", stale), stale
    assert "key x" in stale
    assert "isolate-leader" in stale
    assert "repeat  pytest test_own.py::test_a_replaced_leader_answers_no_reads --capsize-seed 4" in stale
    assert "Traceback" not in text
    assert "/capsize/testing/" not in text  # no frame of ours is between the author and what happened

    own = block(text, "test_what_the_author_asserts")
    assert 'assert client.read("x", within_s=60) == 5' in own
    assert re.search(r"^VALID    test_what_the_author_asserts", own, re.MULTILINE)

    line = block(text, "test_a_fault_that_is_none").splitlines()[0]
    lines = (repository.path / "test_own.py").read_text().splitlines()
    number = lines.index('    capsize.nemesis.strike("kill-leadr")') + 1
    message = f"test_own.py:{number}: capsize: unknown fault 'kill-leadr'; did you mean 'kill-leader'?"
    assert line.startswith(message), line
    assert "NotDone: write of 'x' on n1: cannot connect" in block(text, "test_a_client_of_a_dead_node")

    kept = repository.path / "store" / "test_a_replaced_leader_answers_no_reads" / "latest"
    assert json.loads((kept / "verdict.json").read_text())["valid"] is False
    assert {"run.json", "history.jsonl", "report.html", "nodes"} <= {path.name for path in kept.iterdir()}
    header = (kept / "report.html").read_text().partition("<header")[2].partition("</header>")[0]
    assert "::test_a_replaced_leader_answers_no_reads" in header
    assert 'href="../../index.html"' in header
    steps = json.loads((kept / "schedule.json").read_text())["steps"]
    assert [(step["kind"], step["duration_s"] < UNTIL_HEALED_S) for step in steps] == [("isolate-leader", True)]
    assert str(kept.resolve()) in text
    junit = (repository.path / "junit.xml").read_text()
    assert f'name="capsize_store" value="{kept.resolve()}"' in junit
    assert 'name="capsize_verdict" value="INVALID"' in junit


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize("workers", [0, 2])
@pytest.mark.long
def test_where_each_run_is_kept_is_printed_once_whichever_process_ran_it(
    repository: pytest.Pytester, workers: int
) -> None:
    repository.makepyfile(
        test_own=OURS.replace("timeout", "nodes=1, timeout")
        + """
def test_one(capsize):
    capsize.client().write("x", 1, within_s=5)

def test_two(capsize):
    assert capsize.client().read("x", within_s=5) == 5

def test_without_a_cluster():
    pass
"""
    )
    text = said(repository.runpytest_subprocess("-n", str(workers)))
    last = text[text.index("= capsize =") :].splitlines()[1:]
    lines = sorted(line.split() for line in last if "test_own.py::" in line and not line.startswith("FAILED"))
    assert [line[:2] for line in lines] == [["UNKNOWN", "test_own.py::test_two"], ["VALID", "test_own.py::test_one"]]
    assert all((Path(line[2]) / "history.jsonl").is_file() for line in lines)
    index = (repository.path / "store" / "index.html").read_text()
    assert all(f"{Path(*Path(line[2]).parts[-2:])}/report.html" in index for line in lines)


@pytest.mark.slow
@pytest.mark.realtime
def test_a_client_that_hangs_and_one_that_lies_hold_up_no_test(repository: pytest.Pytester) -> None:
    repository.makepyfile(
        hanging="""
import threading
from pebble_system import PebbleClient, PebbleSystem

class Hangs(PebbleSystem):
    name = "hangs"
    def client(self, node, process):
        return HangingClient(node) if process < 10 else PebbleClient(node)

class HangingClient(PebbleClient):
    def invoke(self, op):
        if op.f == "cas":
            return "done"
        if op.f == "write":
            threading.Event().wait()  # for ever: that this test ends is what it is about
        return super().invoke(op)
""",
        test_hanging="""
import pytest

@pytest.mark.capsize(system="hanging:Hangs", backend="local", timeout=0.3, unknown="pass")
def test_it_is_not_known(capsize):
    client = capsize.client()
    operation = client.invoke("write", "x", 1)
    assert operation.outcome == "info", operation
    assert "did not return within" in operation.error
    for _ in range(3):  # a busy machine can hold up this client, too
        operation = client.invoke("cas", "x", [1, 2])
        if "did not return" not in operation.error:
            break
    assert operation.outcome == "info", operation
    assert "returned 'done' from invoke('cas'); expected a Reply" in operation.error
    with pytest.raises(Exception, match="unknown operation of the workload register 'put'"):
        client.invoke("put", "x", 1)

@pytest.mark.capsize(system="hanging:Hangs", backend="local", timeout=0.3)
def test_an_unknown_verdict_is_no_green_test(capsize):
    client = capsize.client()
    client.invoke("write", "x", 1)
""",
    )
    result = repository.runpytest_subprocess()
    text = said(result)
    expect_started(text)
    result.assert_outcomes(passed=1, failed=1)
    assert block(text, "test_an_unknown_verdict_is_no_green_test").startswith("UNKNOWN ")


def test_a_setting_that_is_none_is_told_in_one_line_with_the_nearest(repository: pytest.Pytester) -> None:
    repository.makepyfile(
        test_settings="""
import pytest

@pytest.mark.capsize(sytem="raft")
def test_a_mistyped_setting(capsize): ...

@pytest.mark.capsize("raft")
def test_a_setting_without_its_name(capsize): ...

@pytest.mark.capsize(system="pebble_systm:PebbleSystem")
def test_a_system_that_is_not_there(capsize): ...

@pytest.mark.capsize(system="raft", unknown="maybe")
def test_a_word_that_means_nothing(capsize): ...

@pytest.mark.capsize(system="raft", backend="ssh")
def test_hosts_that_nobody_named(capsize): ...

def test_nothing_to_test(capsize): ...
"""
    )
    result = repository.runpytest_inprocess()
    text = said(result)
    result.assert_outcomes(errors=6)
    for test, message in {
        "test_a_mistyped_setting": "unknown setting of @pytest.mark.capsize 'sytem'; did you mean 'system'?",
        "test_a_setting_without_its_name": "takes only named settings, e.g. system='raft'",
        "test_a_system_that_is_not_there": "unknown module 'pebble_systm'",
        "test_a_word_that_means_nothing": "unknown='maybe'): expected 'fail' or 'pass'",
        "test_hosts_that_nobody_named": "--nodes-file is missing",
        "test_nothing_to_test": "the fixture capsize needs a system under test: mark the test",
    }.items():
        lines = block(text, test).splitlines()
        assert message in lines[0], lines
        assert len(lines) == 1, lines


@pytest.mark.slow
def test_hosts_and_ini_settings_are_read_and_mistakes_in_them_are_told(repository: pytest.Pytester) -> None:
    repository.makepyfile("def test_it(capsize): ...")
    repository.makeini("[pytest]\ncapsize_system = pebble_system:PebbleSystem\ncapsize_backend = ssh\n")
    (repository.path / "hosts").write_text("127.0.0.1:1\n")
    hosts = ["--capsize-nodes-file", "hosts", "--capsize-ssh"]
    for given, message in (
        ([], "--nodes-file is missing"),
        ([*hosts, "usr=root"], "unknown ssh option 'usr'; did you mean 'user'?"),
        ([*hosts, "port=ssh"], "--capsize-ssh: port is 'ssh'; expected a number"),
        ([*hosts, "user=root,key=none"], "3 nodes need 3 hosts, but the nodes file has only 1"),
        (["--capsize-backend", "dokcer"], "unknown backend 'dokcer'"),
    ):
        result = repository.runpytest_inprocess(*given)
        result.assert_outcomes(errors=1)
        assert message in block(said(result), "test_it").splitlines()[0]


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.long
def test_other_tests_and_other_plugins_are_left_alone(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        theirs="""
import pytest

@pytest.fixture(scope="session")
def client():
    return "theirs"

@pytest.fixture(scope="session")
def cluster(client):
    return client
""",
        test_theirs="""
import sys

def test_a_session_of_another_plugin(cluster, client):
    assert cluster == client == "theirs"

def test_nothing_of_capsize_was_loaded_but_the_plugin():
    loaded = sorted(name for name in sys.modules if name.startswith("capsize"))
    assert loaded == ["capsize", "capsize.testing", "capsize.testing.plugin", "capsize.version"]
    assert "numpy" not in sys.modules
""",
    )
    for order in (["-p", "capsize.testing.plugin", "-p", "theirs"], ["-p", "theirs", "-p", "capsize.testing.plugin"]):
        result = pytester.runpytest_subprocess("-p", "no:capsize", *order)
        result.assert_outcomes(passed=2)
        assert "capsize" not in result.stdout.str().split("2 passed")[1]


@pytest.mark.slow
@pytest.mark.realtime
def test_ctrl_c_takes_the_cluster_away_and_keeps_the_history(repository: pytest.Pytester) -> None:
    repository.makepyfile(
        test_long=OURS
        + """
import time, pathlib

def test_that_takes_long(capsize):
    with capsize.load(), capsize.nemesis("pause-process", on="n2"):
        pathlib.Path("written").write_text(capsize.session.record.label)
        pathlib.Path("written").rename("label")
        for _ in range(2400):  # Python misses a signal that comes just before a sleep, until the sleep ends
            time.sleep(0.1)
"""
    )
    # What a shell starts in the background ignores SIGINT, and so would all that it starts.
    heeded = "import signal, sys; signal.signal(signal.SIGINT, signal.default_int_handler); "
    words = [sys.executable, "-c", heeded + "import pytest; sys.exit(pytest.main(['-q']))"]
    process = subprocess.Popen(words, cwd=repository.path, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    try:
        deadline = time.monotonic() + 240  # only against a hang
        while not (repository.path / "label").exists() and time.monotonic() < deadline:
            if process.poll() is not None:
                expect_started(output := process.communicate()[0])
                pytest.fail(output)
            time.sleep(0.05)
        label = (repository.path / "label").read_text()
        assert running(label)
        os.kill(process.pid, signal.SIGINT)
        output, _ = process.communicate(timeout=120)
    finally:
        process.kill()
    assert process.returncode == 2, output
    assert "KeyboardInterrupt" in output
    assert "not checked test_long.py::test_that_takes_long" in output
    assert running(label) == []
    kept = repository.path / "store" / "test_that_takes_long" / "latest"
    assert '"f":"pause-process"' in (kept / "history.jsonl").read_text()


STEPS = """
def test_old(cluster, client, nemesis, history):
    client.write("x", 1, within_s=10)
    assert client.node == "n1"
    assert len(history) >= 1
    assert nemesis is cluster.nemesis


def test_long_names(capsize_cluster, capsize_client, capsize_nemesis, capsize_history):
    assert capsize_client.read("x", within_s=10) is None
    capsize_client.write("x", 2)
    assert capsize_client.read("x") == 2
"""


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.long
def test_the_parts_of_a_cluster_are_fixtures_where_their_plugin_is_named(repository: pytest.Pytester) -> None:
    repository.makepyfile(test_steps=OURS + STEPS)
    result = repository.runpytest_subprocess("-p", "capsize.testing.step_fixtures", "--capsize-seed=4")
    assert result.parseoutcomes() == {"passed": 2}, said(result)


def test_a_missing_part_of_a_cluster_names_its_plugin(repository: pytest.Pytester) -> None:
    repository.makepyfile(test_steps=OURS + "def test_old(nemesis): ...", test_other="def test_theirs(client): ...")
    result = repository.runpytest_inprocess()
    assert result.parseoutcomes() == {"errors": 2}
    assert 'pytest_plugins = ["capsize.testing.step_fixtures"]' in block(said(result), "test_old")
    assert "capsize.testing" not in block(said(result), "test_theirs")
