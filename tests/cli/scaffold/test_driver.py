"""`capsize init --core`: each skeleton runs at once, and the examples use the same protocol files."""

import subprocess
from pathlib import Path

import pytest

from capsize.cli import invoke
from capsize.cli.scaffold.driver import CORES, TEMPLATES

EXAMPLES = Path(__file__).resolve().parents[3] / "examples" / "cores"
SHARED = {
    "go/protocol.go": "../../cluster/systems/drivers/etcd-raft/protocol.go",
    "c/protocol.h": "../../cluster/systems/drivers/canonical-raft/protocol.h",
    "java/Protocol.java": "microraft/src/main/java/Protocol.java",
    "rust/src/protocol.rs": "raft-rs/src/protocol.rs",
}
"""Template -> the same file in an example, which a reader can copy as a whole."""


@pytest.mark.parametrize(
    ("template", "example"), [*SHARED.items(), ("rust/src/protocol.rs", "openraft/runtime/src/protocol.rs")]
)
def test_an_example_has_the_shared_protocol_file(template: str, example: str) -> None:
    assert (TEMPLATES / template).read_text() == (EXAMPLES / example).read_text()


def test_each_example_with_goroutines_has_the_package_live_as_init_writes_it() -> None:
    copies = sorted(EXAMPLES.glob("*/live/*.go"))
    assert copies
    for copy in copies:
        assert copy.read_text() == (TEMPLATES / "goroutines" / "live" / copy.name).read_text(), copy


def test_a_shared_protocol_file_stays_short() -> None:
    shared = [path for path in TEMPLATES.rglob("[pP]rotocol.*") if path.suffix != ".pyc"]
    lengths = {path.name: len(path.read_text().splitlines()) for path in shared}
    assert len(lengths) == len(CORES)
    assert lengths.pop("protocol.h") <= 170, "C has no JSON and no exceptions of its own"
    assert lengths.pop("protocol.go") <= 210, "Go's own JSON would take more time than the library"
    assert max(lengths.values()) <= 160


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    return tmp_path


@pytest.mark.slow
def test_the_python_core_is_a_valid_raft_at_once(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert invoke(["init", "--core", "--lang", "python"]) == 0
    assert "capsize simulate --core 'python3 core.py' --runs 20" in capsys.readouterr().out
    assert invoke(["simulate", "--core", "python3 capsize-core/core.py", "--seed", "3", "--runs", "2"]) == 0


@pytest.mark.slow
@pytest.mark.long
def test_a_broken_line_of_it_is_found(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert invoke(["init", "--core", "mine", "--lang", "python"]) == 0
    core = folder / "mine" / "core.py"
    text = core.read_text()
    assert "[(len(self.members) - 1) // 2]" in text
    core.write_text(text.replace("[(len(self.members) - 1) // 2]", "[-1]"))  # commits what one node has
    assert any(invoke(["simulate", "--core", f"python3 {core}", "--seed", str(seed)]) == 1 for seed in range(1, 21))
    assert "INVALID" in capsys.readouterr().out


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(1000)
@pytest.mark.download
@pytest.mark.parametrize(
    "language",
    [pytest.param(name, marks=pytest.mark.program(build.split()[0])) for name, (_, build, _) in CORES.items() if build],
)
def test_the_other_skeletons_run_and_lack_raft(
    language: str, folder: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    assert invoke(["init", "--core", ".", "--lang", language]) == 0
    _, build, run = CORES[language]
    subprocess.run(build, shell=True, cwd=folder, check=True, timeout=900)
    assert invoke(["simulate", "--core", run, "--seed", "1", "--faults", "none"]) == 1
    assert "INVALID" in capsys.readouterr().out


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.program("go")
def test_the_skeleton_with_goroutines_runs_by_the_printed_commands(
    folder: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert invoke(["init", "--core", "--lang", "go", "--goroutines"]) == 0
    (steps,) = [line.removeprefix("now") for line in capsys.readouterr().out.splitlines() if line.startswith("now")]
    build, _, simulate = steps.rpartition(" && capsize ")
    subprocess.run(build, shell=True, cwd=folder, check=True, timeout=250)
    assert invoke([*simulate.replace("driver.wasm", "capsize-core/driver.wasm").split(), "--seed", "1"]) == 1
    assert "INVALID" in capsys.readouterr().out


def test_only_go_has_goroutines(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert invoke(["init", "--core", "--lang", "rust", "--goroutines"]) != 0
    assert "only Go has them" in capsys.readouterr().err
