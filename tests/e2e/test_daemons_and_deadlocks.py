"""Real runs of servers that go into the background or hang, and what these runs keep."""

import json
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest
from retry import expect_exit

pytestmark = [pytest.mark.realtime, pytest.mark.slow, pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")]

FAKES = Path(__file__).parents[1] / "fakes"
LONG, DOCKER = pytest.mark.long, pytest.mark.docker
SERVER = "{python} {install}/memory_server.py {listen.main} {data}"
FILES = f'files = ["{FAKES}/memory_server.py"]'
KILL = "-f kill-all --fault-duration 1-1 -t 4"


def run(folder, code, script, options, *, top=FILES, stacks=None, backend="local"):
    """Run one node that a shell script starts, and return capsize's output."""
    node = f"command = {json.dumps(['sh', '-c', script])}\n" + (f"stacks = {json.dumps(stacks)}\n" if stacks else "")
    (folder / "system.toml").write_text(
        f'name = "memory"\nports = ["main"]\nlacks = ["cas", "delete"]\nelection_s = 1\nstart_timeout_s = 1\n{top}\n'
        f'[node]\n{node}[client]\nport = "main"\n'
    )
    words = f"run --system system.toml --backend {backend} --disk plain -n 1 -r 50 -s 1 --recovery-timeout 3 {options}"
    argv = [sys.executable, "-m", "capsize", *words.split()]
    done = subprocess.run(argv, cwd=folder, capture_output=True, text=True, timeout=280, check=False)
    expect_exit(done.returncode, code, done.stdout + done.stderr)
    return " ".join((done.stdout + done.stderr).split())


def stored(folder, name):
    return (folder / "store" / "latest" / name).read_text()


def anomalies(folder):
    return {anomaly["name"] for anomaly in json.loads(stored(folder, "verdict.json"))["anomalies"]}


@pytest.mark.parametrize(
    ("backend", "ending"),
    [("local", ""), pytest.param("docker", "&& tail -f /dev/null", marks=DOCKER)],
)
def test_a_kill_reaches_a_daemon_and_the_invalid_run_keeps_its_data(tmp_path, backend, ending):
    run(tmp_path, 1, f"env -i {SERVER} daemon {ending}", KILL, backend=backend)
    assert "crashed" not in anomalies(tmp_path)
    assert 'href="data/n1.tar.gz"' in stored(tmp_path, "report.html")
    with tarfile.open(tmp_path / "store/latest/data/n1.tar.gz") as archive:
        assert json.load(archive.extractfile("n1/journal"))[0]["f"] == "write"
    assert 'id="stacks"' not in stored(tmp_path, "report.html")


@LONG
def test_a_command_that_leaves_its_server_late_is_valid_and_keeps_no_data(tmp_path):
    run(tmp_path, 0, f"{SERVER} & sleep 3", "-f none -t 4")
    assert not (tmp_path / "store/latest/data").exists()


OUT_OF_REACH = f"CAPSIZE_TOOL=1 {SERVER} daemon"
"""The agent takes this daemon for a helper of the adapter, and spares it."""


@pytest.mark.parametrize("fault", ["kill", pytest.param("pause-process", marks=LONG)])
def test_a_fault_has_not_landed_while_the_node_still_answers(tmp_path, fault):
    step = {"at_s": 0.5, "duration_s": 0.5, "fault": {"fault": fault, "target": ["n1"]}}
    (tmp_path / "faults.json").write_text(json.dumps({"steps": [step]}))
    assert "n1 still answers" in run(tmp_path, 2, f"{OUT_OF_REACH}; sleep 300", "--schedule faults.json -t 3")


@LONG
@DOCKER
def test_a_failed_start_shows_a_log_from_anywhere_in_the_container(tmp_path):
    script = "cd /var; cd log; echo no licence > store.log; exit 1"
    assert "no licence (in store.log)" in run(tmp_path, 255, script, "-f none", backend="docker")
    (copy,) = tmp_path.glob("store/*/*/nodes/n1/store.*.log")
    assert copy.read_text() == "no licence\n"


STALLS = {"majority-stalled", "did-not-recover"}
ALARM = 'alarms = {compactJournal = "a function that only the stacks name"}'
GO = f'files = ["server"]\nbuild = "go build -o server {FAKES}/deadlock/main.go"\n{ALARM}'
JAVA = f'files = ["Store.class"]\nbuild = "javac -d . {FAKES}/deadlock/Store.java"\n{ALARM}'
BY_SIGNAL = ["sh", "-c", "kill -USR1 {pid}"]


@pytest.mark.parametrize(
    ("top", "script", "stacks", "function"),
    [
        pytest.param(FILES, f"{SERVER} deadlock", BY_SIGNAL, "compact_journal", id="command"),
        pytest.param(
            GO,
            "{install}/server {listen.main}",
            None,
            "main.compactJournal",
            id="go",
            marks=[LONG, pytest.mark.program("go")],
        ),
        pytest.param(
            JAVA,
            "java -cp {install} Store {listen.main}",
            None,
            "Store.compactJournal",
            id="jvm",
            marks=[LONG, pytest.mark.program("javac")],
        ),
    ],
)
def test_the_stack_of_a_deadlock_is_in_the_report(tmp_path, top, script, stacks, function):
    run(tmp_path, 1, f"{script}; exit 1", "-f none -t 60", top=top, stacks=stacks)
    assert anomalies(tmp_path) <= STALLS
    section = stored(tmp_path, "report.html").partition('id="stacks"')[2].partition("</section>")[0]
    assert function in section
    assert 'href="stacks/n1.txt"' in section


@LONG
@DOCKER
def test_the_command_for_stacks_runs_inside_the_image(tmp_path):
    (tmp_path / "server.py").write_text((FAKES / "memory_server.py").read_text())
    (tmp_path / "Dockerfile").write_text("FROM debian:bookworm-slim\nCOPY server.py /\nENV SIGNAL=USR1\nUSER nobody\n")
    stacks = ["sh", "-c", "test -f /server.py && kill -$SIGNAL {pid}"]
    script = "python3 /server.py {listen.main} /tmp deadlock"
    run(tmp_path, 1, script, "-f none -t 60", top='dockerfile = "Dockerfile"', stacks=stacks, backend="docker")
    assert "compact_journal" in stored(tmp_path, "stacks/n1.txt")


@LONG
def test_a_stall_that_is_proved_only_after_the_load_has_stacks_too(tmp_path):
    run(tmp_path, 1, f"{SERVER} deadlock", "-f none -t 1", stacks=BY_SIGNAL)
    assert "compact_journal" in stored(tmp_path, "stacks/n1.txt")


@LONG
@pytest.mark.parametrize("command", ["kill -ABRT {pid}", "echo no debugger; exit 3", "exec sleep 200"])
def test_a_bad_command_for_stacks_adds_no_anomaly(tmp_path, command):
    run(tmp_path, 1, f"exec {SERVER} deadlock", "-f none -t 60", stacks=["sh", "-c", command])
    assert anomalies(tmp_path) <= STALLS
    assert "not collected" in stored(tmp_path, "report.html")
