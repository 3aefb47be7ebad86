"""Adapters that raise, hang, return nonsense or lack a method: the error names them, and the run ends soon."""

import shutil
from pathlib import Path

import pytest

from capsize.cli import invoke
from capsize.cluster.backends.run_manifest import ProcessIdentity, run_manifests
from capsize.cluster.hook_table import HOOK_TABLE, HookRow

pytestmark = [pytest.mark.slow, pytest.mark.realtime]
LONG = pytest.mark.long
PEBBLE = Path(__file__).resolve().parents[2] / "examples" / "pebble"
WRONG = """
import threading
from capsize.adapter import Reply
from pebble_system import PebbleClient, PebbleSystem

def hang(*args):
    threading.Event().wait(60)

class Forgets:
    name = "forgets"

class RaisesInInstall(PebbleSystem):
    def install(self, node):
        raise KeyError("version")

class RaisesInCommand(PebbleSystem):
    def command(self, node):
        return self.nodes[7]

class ReturnsNoCommand(PebbleSystem):
    def command(self, node):
        return ["pebble"]

class HangsInCommand(PebbleSystem):
    command = hang_in_command = lambda self, node: hang()

class ReturnsNoStatus(PebbleSystem):
    def status(self, node):
        return {"role": "leader"}

class HangsInStatus(PebbleSystem):
    def status(self, node):
        hang()

class RaisesInClient(PebbleSystem):
    def client(self, node, process):
        raise OSError("no licence")

class AnswersNonsense(PebbleSystem):
    def client(self, node, process):
        return Nonsense(node)

class Nonsense(PebbleClient):
    def invoke(self, op):
        return 7

class EndsAtOnce(PebbleSystem):
    def command(self, node):
        from capsize.adapter import Command
        return Command(("sh", "-c", "echo no such flag >&2; exit 3"))
"""


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    for name in ("pebble.py", "pebble_system.py", "pebble_client.py", "pebble.toml"):
        shutil.copy(PEBBLE / name, tmp_path)
    (tmp_path / "wrong_adapters.py").write_text(WRONG)
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(str(tmp_path))
    return tmp_path


def ended(words: list[str], capsys: pytest.CaptureFixture[str]) -> tuple[int, str]:
    """Start a short run; return its exit code and the one line that it ended with."""
    run = [
        "run",
        "--backend",
        "local",
        "--nodes",
        "3",
        "--faults",
        "none",
        "--time-limit",
        "1",
        "--recovery-timeout",
        "4",
        "--seed",
        "1",
        "-q",
    ]
    code = invoke([*run, *words])
    told = capsys.readouterr()
    assert "Traceback" not in told.err, told.err
    assert not [manifest.label for manifest in run_manifests() if manifest.owner == ProcessIdentity.this()]
    return code, told.err.strip().splitlines()[-1]


@pytest.mark.parametrize(
    ("name", "said"),
    [
        ("Forgets", "has 1 problem: it is not a subclass of capsize.adapter.System"),
        ("RaisesInInstall", "n1, n2, n3: RaisesInInstall.install(n1) raised KeyError: 'version' (wrong_adapters.py:"),
        pytest.param(
            "RaisesInCommand",
            "n1, n2, n3: RaisesInCommand.command(n1) raised IndexError: tuple index out of range",
            marks=LONG,
        ),
        pytest.param(
            "ReturnsNoCommand",
            "n1, n2, n3: ReturnsNoCommand.command(n1) returned ['pebble']; expected a Command",
            marks=LONG,
        ),
        pytest.param(
            "HangsInCommand", "n1, n2, n3: HangsInCommand.command(n1) did not return within 0.5 s", marks=LONG
        ),
        pytest.param(
            "ReturnsNoStatus",
            "ReturnsNoStatus.status(n1) returned {'role': 'leader'}; expected a NodeStatus",
            marks=LONG,
        ),
        pytest.param("RaisesInClient", "RaisesInClient.client(n1, 1000000000) raised OSError: no licence", marks=LONG),
        pytest.param("AnswersNonsense", "returned 7 from invoke('write'); expected a Reply", marks=LONG),
        pytest.param("EndsAtOnce", "every node's process has ended; n1 has ended (code 3): no such flag", marks=LONG),
    ],
)
def test_it_is_named_in_one_line_with_its_hook_and_node(
    folder: Path, name: str, said: str, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    if name == "HangsInCommand":
        monkeypatch.setitem(HOOK_TABLE, "command", HookRow(timeout_s=0.5))
    code, line = ended(["--system", f"wrong_adapters:{name}"], capsys)
    assert code == 255
    assert said in line


def test_a_status_that_hangs_is_reported_when_there_is_no_leader(
    folder: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("capsize.test.running.READY_S", 2.5)
    monkeypatch.setattr("capsize.test.running.ELECTIONS", 1)
    code, line = ended(["--system", "wrong_adapters:HangsInStatus"], capsys)
    assert code == 255
    assert all(fact in line for fact in ("leader", "n1: TimeoutError", "status()", "within 1 s", "n2"))


@pytest.mark.parametrize(
    ("program", "said"),
    [
        ("import sys; sys.exit('no module named raft')", "has ended (code 1: no module named raft)"),
        pytest.param("print('hello', flush=True); input()", "is not a valid answer; expected", marks=LONG),
        pytest.param("import time; time.sleep(60)", "did not", marks=LONG),
        pytest.param(
            "import json, sys\nfor line in sys.stdin: print(json.dumps({'id': 999, 'type': 'ok'}), flush=True)",
            "an answer to request 999, which does not exist",
            marks=LONG,
        ),
    ],
    ids=["ends", "nonsense", "hangs", "wrong-id"],
)
def test_an_invalid_client_program_is_reported(
    folder: Path, program: str, said: str, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("capsize.test.running.READY_S", 4.0)
    monkeypatch.setattr("capsize.test.running.ELECTIONS", 1)
    (folder / "pebble_client.py").write_text(program)
    toml = (folder / "pebble.toml").read_text().replace("status = true", "status = false")
    (folder / "pebble.toml").write_text(toml)
    code, line = ended(["--system", "pebble.toml"], capsys)
    assert code == 255
    assert said.replace("has ended", "") in line, line
