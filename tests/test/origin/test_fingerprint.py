"""The fingerprint follows the content of a program, and nothing else."""

import shlex
import shutil
import sys
import zipfile
from pathlib import Path
from types import SimpleNamespace

import pytest

from capsize.cluster.loading.find import make
from capsize.cluster.network import attach
from capsize.cluster.node import Command
from capsize.finding.confirmation import Replay
from capsize.finding.file import Finding
from capsize.finding.replay_output import sentences_of
from capsize.finding.reproducer import SimulatedReproducer
from capsize.test.origin.fingerprint import (
    digest_of,
    fingerprint_of_cluster,
    fingerprint_of_command,
)
from capsize.test.origin.program_files import files_of_command


def test_a_copy_has_the_same_digest_until_its_content_changes(tmp_path):
    first, second = tmp_path / "first", tmp_path / "second"
    (first / "__pycache__").mkdir(parents=True)
    (first / "server.py").write_text("bug")
    shutil.copytree(first, second)
    (second / "__pycache__" / "server.pyc").write_text("compiled")
    assert digest_of([first]) == digest_of([second])
    (second / "server.py").write_text("repair")
    assert digest_of([first]) != digest_of([second])


def test_a_jar_that_is_built_again_is_the_same_program(tmp_path):
    def build(year, content):
        with zipfile.ZipFile(tmp_path / f"{year}.jar", "w") as jar:
            jar.writestr(zipfile.ZipInfo("Server.class", (year, 1, 1, 0, 0, 0)), content)
        return digest_of([tmp_path / f"{year}.jar"])

    assert build(2020, "bug") == build(2021, "bug") != build(2022, "repair")


@pytest.fixture
def write(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def write(files):
        for name, text in files.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(text)

    return write


@pytest.mark.parametrize(
    ("command", "program"),
    [
        ("python3 main.py", {"main.py": "import raft", "raft/__init__.py": "from . import log", "raft/log.py": ""}),
        (f"{sys.executable} -m raft", {"raft/__main__.py": "import_module('disk')", "disk.py": ""}),
        ("node main.js", {"main.js": "require('./lib/raft-log')", "lib/raft-log.js": ""}),
        ("./start data", {"start": "#!/bin/sh\nexec ruby main.rb", "main.rb": ""}),
        ("./node " + "x" * 5000, {"node": "a server, not the interpreter"}),
        ("python3 main.py", {"main.py": '''"""See test_bugs."""\nimport raft  # test_bugs''', "raft.py": ""}),
        ("node main.js", {"main.js": "/* test_bugs\n*/ require('./raft') // test_bugs", "raft.js": ""}),
        ("sh -c './driver --x 2>junit.xml'", {"driver": ""}),
        ("bash -ec 'sleep 1; cd bin && exec python3 main.py >> ../junit.xml 2>&1'", {"bin/main.py": ""}),
        ("java Driver", {"Driver.class": "", "raft/Log.class": ""}),
        ("java -cp 'lib/*:.' Driver", {"lib/raft.jar": "", "Driver.class": "", "raft.properties": ""}),
    ],
    ids=lambda value: str(value)[-20:] if isinstance(value, str) else "",
)
def test_a_command_has_the_files_of_its_program_and_no_others(write, command, program):
    write(program | dict.fromkeys(["README.md", "test_bugs.py", "junit.xml", "data/wal", "findings/bug.json"], "raft"))
    assert set(map(str, files_of_command(shlex.split(command), Path()))) == set(program)


GO = {
    "go.mod": "module example/raft\nreplace other/wal => ./wal",
    "cmd/main.go": 'import (\n\t"fmt"\n\tl "example/raft/log"\n)',
    "log/log.go": 'import "other/wal"',
    "wal/wal.go": "",
}
RUST = {"Cargo.toml": 'log = { path = "log" }', "src/main.rs": "", "log/Cargo.toml": "", "log/src/a/b.rs": ""}


@pytest.mark.parametrize(
    ("command", "program"),
    [
        ("go run -tags x ./cmd --flag", GO),
        ("go run example/raft/cmd", GO),
        ("go -C cmd run .", GO),
        ("sh -c 'cd cmd && go run main.go'", GO),
        ("cargo run -q --release -- x", RUST),
    ],
)
def test_a_command_that_compiles_has_its_sources_and_no_others(write, tmp_path, command, program):
    write(program | dict.fromkeys(["cmd/main_test.go", "plot/plot.go", "target/debug/out.rs"], ""))
    files = files_of_command(shlex.split(command), Path())
    assert {str(file.resolve().relative_to(tmp_path.resolve())) for file in files} == set(program)


def test_a_replay_says_that_the_fingerprint_covers_no_file(write):
    finding = Finding("crashed", SimulatedReproducer(None), Path(), fingerprint_of_command("python3 -c pass"))
    assert "no file" in sentences_of(Replay(finding, runs=1))[1]


def test_the_shell_that_runs_init_does_not_hide_the_server():
    command = Command(("sleep", "1")).with_init(["format"], "data").as_service()
    assert files_of_command(command.argv, Path()) == {Path(shutil.which("sleep"))}


def test_findings_and_stores_in_an_uploaded_folder_do_not_count(write):
    write({"server.py": ""})
    before = digest_of([Path()])
    write({"tests/bug.json": '{"capsize": "finding"}', "runs/register/20260101T000000Z-s1/run.json": "{}"})
    assert digest_of([Path()]) == before
    write({"settings.json": "{}"})
    assert digest_of([Path()]) != before


def test_a_maelstrom_program_counts_with_its_modules_and_without_the_files_of_capsize(write):
    write({"main.py": "import storage", "storage.py": "bug"})
    node = SimpleNamespace(uploaded=set())
    cluster = SimpleNamespace(system=make("maelstrom", {"bin": "python3 main.py"}), then=None, nodes=[node])
    before = fingerprint_of_cluster(cluster)
    node.uploaded.add(Path(attach.__file__))
    assert fingerprint_of_cluster(cluster) == before
    write({"storage.py": "fixed"})
    assert fingerprint_of_cluster(cluster) != before
