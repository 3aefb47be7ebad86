"""Programs from Go modules, out of a module proxy that is a folder on this machine."""

import subprocess
import zipfile
from pathlib import Path

import pytest

from capsize.adapter import from_go
from capsize.cluster.fetch import toolchains
from capsize.cluster.fetch.executables import why_unfit
from capsize.cluster.fetch.platforms import Platform, fetch_for, this_machine
from capsize.errors import AdapterError

MODULE = "example.test/server"
GO_MOD = f"module {MODULE}\n\ngo 1.20\n\nreplace {MODULE}/sibling => ./sibling\n"
"""`go install MODULE@VERSION` refuses a module with a `replace` line, and etcd has several."""


@pytest.fixture
def proxy(tmp_path: Path, own_cache: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    versions = tmp_path / "proxy" / MODULE / "@v"
    versions.mkdir(parents=True)
    (versions / "list").write_text("v1.2.3\n")
    (versions / "v1.2.3.info").write_text('{"Version": "v1.2.3", "Time": "2026-01-01T00:00:00Z"}')
    (versions / "v1.2.3.mod").write_text(GO_MOD)
    with zipfile.ZipFile(versions / "v1.2.3.zip", "w") as archive:
        archive.writestr(f"{MODULE}@v1.2.3/go.mod", GO_MOD)
        archive.writestr(f"{MODULE}@v1.2.3/main.go", 'package main\n\nfunc main() { println("served") }\n')
        archive.writestr(f"{MODULE}@v1.2.3/cmd/tool/main.go", 'package main\n\nfunc main() { println("helped") }\n')
    monkeypatch.setenv("GOPROXY", f"file://{tmp_path / 'proxy'}")
    monkeypatch.setenv("GOSUMDB", "off")
    monkeypatch.setenv("GOMODCACHE", str(tmp_path / "modules"))
    return versions


@pytest.mark.long
@pytest.mark.slow
@pytest.mark.program("go")
def test_a_module_with_replace_lines_is_built_once_and_a_version_that_nobody_has_is_refused(proxy: Path) -> None:
    program = from_go(MODULE, "1.2.3", "server")
    assert subprocess.run([program], capture_output=True, text=True, check=True).stderr == "served\n"
    tool = from_go(f"{MODULE}/cmd/tool", "1.2.3", "tool")
    assert subprocess.run([tool], capture_output=True, text=True, check=True).stderr == "helped\n"
    (proxy / "v1.2.3.zip").unlink()
    assert from_go(MODULE, "1.2.3", "server") == program
    with pytest.raises(AdapterError, match=r"cannot fetch server 1\.2\.4 as a Go module"):
        from_go(MODULE, "1.2.4", "server")


@pytest.mark.long
@pytest.mark.slow
@pytest.mark.program("go")
def test_a_program_is_built_for_the_nodes_processor(proxy: Path) -> None:
    own = from_go(MODULE, "1.2.3", "server")
    nodes = Platform("linux", "arm64" if this_machine().arch == "amd64" else "amd64")
    fetch_for(nodes)
    program = toolchains.GoModule("1.2.3", MODULE, "server").get(60.0)
    assert why_unfit(program.path, this_machine()) == f"is for {nodes.name}"
    assert why_unfit(own, this_machine()) == ""
    assert program.source == f"built from {MODULE}@v1.2.3"


@pytest.fixture
def fetched_go(proxy: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Stands for the Go that capsize fetches; its `build` writes the output file."""
    go = tmp_path / "fetched-go"
    go.write_text('#!/bin/sh\n[ "$1" != build ] || echo "by the fetched Go" > "$5"\n')
    go.chmod(0o755)
    monkeypatch.setattr(toolchains, "_fetched_go", lambda: go)
    return go


@pytest.mark.program("go")
def test_a_module_that_needs_a_newer_go_than_this_machines_is_built_with_a_fetched_one(
    proxy: Path, fetched_go: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("GOTOOLCHAIN", "local")
    (proxy / "v1.2.3.mod").write_text(GO_MOD.replace("1.20", "1.999"))
    assert toolchains.GoModule("1.2.3", MODULE, "server").get(60.0).path.read_text() == "by the fetched Go\n"


@pytest.mark.parametrize(
    ("release", "switches", "is_used"),
    [("1.19.8", "", False), ("1.22.2", "local", False), ("1.22.2", "auto", True), ("1.27.0", "local", True)],
)
def test_an_old_go_of_this_machine_is_passed_over(
    fetched_go: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, release: str, switches: str, is_used: bool
) -> None:
    own = tmp_path / "go"
    own.write_text(f'#!/bin/sh\n[ "$2" = GOVERSION ] && echo go{release} || echo {switches}\n')
    own.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert Path(toolchains.go_command()) == (own if is_used else fetched_go)


@pytest.mark.program("go")
@pytest.mark.parametrize(
    ("setting", "used"), [("https://proxy.invalid,direct", "https://proxy.invalid"), ("direct", "off")]
)
def test_with_the_mirror_off_go_never_asks_the_host_of_a_module(
    monkeypatch: pytest.MonkeyPatch, setting: str, used: str
) -> None:
    monkeypatch.setenv("GOPROXY", setting)
    assert toolchains.go_environment("go")["GOPROXY"] == used
