"""Coverage is read with the real tools of Go and LLVM, from small programs whose unreached code is known."""

import os
import subprocess
from pathlib import Path

import pytest

from capsize.cli import invoke
from capsize.cli.scaffold.driver import TEMPLATES
from capsize.errors import UsageError
from capsize.simulator.coverage.counters import collect_counters
from capsize.simulator.coverage.profile import Block, FileProfile, Position
from capsize.simulator.coverage.summary import summarize

GO = """package main
func vote(term int) int {
    if term < 0 {
        panic("negative :)")
    }
    if term > 5 {
        return 5
    }
    return term
}
func unused() int { return 1 }
func main() { vote(1) }
"""
RUST = """#![allow(dead_code)]
fn vote(term: i32) -> i32 {
    if term < 0 {
        panic!("negative :)");
    }
    if term > 5 {
        return 5;
    }
    term
}
fn unused() -> i32 { 1 }
fn main() { vote(1); }
"""
C = """#include <stdlib.h>
static int vote(int term) {
    if (term < 0) {
        abort();
    }
    if (term > 5) {
        return 5;
    }
    return term;
}
int unused(void) { return 1; }
int main(void) { vote(1); }
"""
BUILDS = {
    "go": ("raft.go", GO, "go mod init example.org/library && go build -cover -o driver ."),
    "rustc": ("raft.rs", RUST, "rustc -C instrument-coverage -o driver raft.rs"),
    "clang": ("raft.c", C, "clang -fprofile-instr-generate -fcoverage-mapping -o driver raft.c"),
}


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    "compiler",
    [
        pytest.param("go", marks=pytest.mark.program("go")),
        pytest.param("rustc", marks=pytest.mark.program("rust-llvm-tools")),
        pytest.param("clang", marks=pytest.mark.program("clang", "llvm-cov")),
    ],
)
def test_unreached_functions_and_branches_are_listed_without_panics(compiler: str, tmp_path: Path) -> None:
    name, source, build = BUILDS[compiler]
    (tmp_path / name).write_text(source)
    subprocess.run(build, shell=True, cwd=tmp_path, check=True)
    driver = str(tmp_path / "driver")
    with collect_counters(driver, "raft") as counters:
        subprocess.run(driver, check=True)
        (file,) = counters.take().files
        with pytest.raises(UsageError, match="wrote no counters"):
            counters.take()
    assert [(part.kind, part.function) for part in file.unreached] == [("branch", "vote"), ("function", "unused")]
    assert (file.path, file.statements - file.reached) == (name, 2)
    with collect_counters(driver, "paxos") as counters:
        subprocess.run(driver, check=True)
        with pytest.raises(UsageError, match="no instrumented file matches 'paxos'"):
            counters.take()


@pytest.mark.parametrize(
    ("function", "code", "statements"),
    [
        ("step", 'r.logger.Infof("a ) b", f(x)); return', 1),
        ("step", 'r.logger.Panicf("x"); return', 0),
        ("step", 'x := "panic(" /* panic(x) */; return err.Error()', 2),
        ("step", 'warn!(logger, "x"); debug_assert!(x);', 0),
        ("Progress.String", "x := 1; return x", 0),
    ],
)
@pytest.mark.parametrize("reached", [False, True])
def test_printing_and_panics_do_not_count(function: str, code: str, statements: int, reached: bool) -> None:
    block = Block(Position(1, 1), Position(1, len(code) + 1), 2, reached)
    coverage = summarize([FileProfile("raft/raft.go", [block], {1: function}, code.encode())])
    assert (coverage.statements, coverage.reached) == (statements, statements if reached else 0)


def test_a_file_without_source_is_listed_with_a_note() -> None:
    blocks = [Block(Position(1, 1), Position(2, 1), 2, True), Block(Position(7, 1), Position(8, 1), 1, False)]
    text = "\n".join(summarize([FileProfile("raft/raft.go", blocks, {1: "step"}, None)]).as_text())
    assert "2 of 3 statements (66.6 %)" in text
    assert "7  branch in step" in text
    assert "source of 1 file was not found" in text


@pytest.mark.parametrize(("written", "advice"), [("covcounters.1", "install Go"), ("1.profraw", "llvm-tools")])
def test_a_missing_tool_is_named(written: str, advice: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    driver = tmp_path / "driver"
    driver.write_bytes(b"__llvm_covmap")
    driver.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    before = dict(os.environ)
    with collect_counters(str(driver), "raft") as counters:
        (counters.folder / written).touch()
        with pytest.raises(UsageError, match=advice):
            counters.take()
    assert os.environ == before


@pytest.mark.parametrize(
    ("words", "problem"),
    [
        (["--coverage"], "needs --core"),
        (["--core", "driver.wasm", "--coverage"], "WebAssembly"),
        (["--core", "driver", "--coverage", "("], "not a regular expression"),
    ],
)
def test_what_cannot_be_measured_is_refused(words: list[str], problem: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert invoke(["simulate", *words]) == UsageError.exit_code
    assert problem in capsys.readouterr().err


@pytest.mark.slow
def test_a_driver_that_is_not_instrumented_is_refused_before_the_runs(capsys: pytest.CaptureFixture[str]) -> None:
    assert (
        invoke(["simulate", "--core", f"python3 -B {TEMPLATES}/python/core.py", "--coverage"]) == UsageError.exit_code
    )
    output = capsys.readouterr()
    assert "go build -cover" in output.err
    assert output.out == ""
