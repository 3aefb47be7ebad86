"""`capsize init`: its files work once the two marked places are filled in, with a client in each language."""

import json
import os
import re
import shutil
import socket
import subprocess
import sys
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace

import pytest
from retry import Inconclusive, expect_exit

from capsize.cli import invoke
from capsize.cli.scaffold import discover_processes
from capsize.cli.scaffold.discover_containers import NO_CONTAINERS, MadeContainers
from capsize.cli.scaffold.requirement import FILL_IN
from capsize.cluster.loading.find import make
from capsize.history.store import new_folder

HERE = Path(__file__).parent
EXAMPLES = HERE.parents[2] / "examples"
PEBBLE = EXAMPLES / "pebble" / "pebble.py"
CAPSIZE = (sys.executable, "-c", "from capsize.cli import main; main()")

SERVER = """
import re, socket, sys
from http.server import BaseHTTPRequestHandler, HTTPServer
raft, web = (("127.0.0.1", int(re.findall(r"\\d+$", flag)[0])) for flag in sys.argv[1:3])
listens, server = socket.create_server(raft), HTTPServer(web, BaseHTTPRequestHandler)
print("ready", flush=True)
server.serve_forever()
"""


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/no.sock")  # other tests have containers, which init would use
    return tmp_path


@pytest.mark.slow
@pytest.mark.realtime
def test_the_doctor_passes_once_the_marked_place_is_filled_in(folder: Path) -> None:
    for file in (PEBBLE, HERE / "http_pebble.py"):
        shutil.copy(file, folder)
    subprocess.run([*CAPSIZE, "init"], cwd=folder, check=True, timeout=60)
    system = folder / "capsize-tests" / "system.toml"
    text = system.read_text()
    assert "(1)" in text
    text = re.sub(r"^files = .*", 'files = ["../http_pebble.py", "../pebble.py"]', text, flags=re.MULTILINE)
    system.write_text(re.sub(r"\{install\}/\w+\.py", "{install}/http_pebble.py", text))
    assert_healthy(system, "answers,refused,kill")


def assert_healthy(system: Path, checks: str) -> None:
    line = [*CAPSIZE, "doctor", str(system), "--backend", "local", "--only", checks, "--json"]
    done = subprocess.run(line, capture_output=True, text=True, timeout=240, check=False)
    if '"check": "start", "verdict": "bad"' in done.stdout:
        raise Inconclusive(f"the cluster did not start\n{done.stdout}")
    expect_exit(done.returncode, 0, done.stdout + done.stderr)
    assert json.loads(done.stdout)["healthy"] is True, done.stdout + done.stderr


@pytest.mark.slow
@pytest.mark.download
@pytest.mark.program("go")
@pytest.mark.long
@pytest.mark.realtime
def test_the_doctor_passes_on_a_go_server_that_redirects_to_its_leader(folder: Path) -> None:
    shutil.copy(HERE / "http_server.go", folder / "main.go")
    for name in ("go.mod", "go.sum"):
        shutil.copy(EXAMPLES / "servers" / "hashicorp-raft" / name, folder)
    assert invoke(["init", "--lang", "go"]) == 0
    system = folder / "capsize-tests" / "system.toml"
    text = system.read_text()
    assert "{peer.name}={peer.raft}" in text
    system.write_text(text.replace("{peer.name}={peer.raft}", "{peer.name}={peer.raft}={peer.client}"))
    assert_healthy(system, "answers,refused,links,kill,restart")


def test_what_is_there_is_used_and_never_replaced(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (folder / "go.mod").write_text("module example.com/kv\n")
    (folder / "cmd" / "kv").mkdir(parents=True)
    (folder / "cmd" / "kv" / "main.go").write_text("package main\n")
    (folder / "capsize-tests").mkdir()
    (folder / "capsize-tests" / "client.go").write_text("mine")
    assert invoke(["init"]) == 0
    assert "kept   capsize-tests/client.go, which already exists" in capsys.readouterr().out
    assert (folder / "capsize-tests" / "client.go").read_text() == "mine"
    system = (folder / "capsize-tests" / "system.toml").read_text()
    assert 'build = "go build -o client client.go && go build -o server ../cmd/kv"' in system


def test_the_workflow_runs_a_built_server_on_the_machine_that_built_it(folder: Path) -> None:
    assert invoke(["init", "--lang", "rust"]) == 0
    steps = re.findall(r"run: capsize ([^#]*)", (folder / ".github/workflows/capsize.yml").read_text())
    assert [step.split()[-2:] for step in steps] == [["--backend", "local"]] * 2


def test_git_adds_neither_programs_nor_runs(folder: Path) -> None:
    git = ["git", "-c", "init.defaultBranch=main"]
    subprocess.run([*git, "init", "--quiet"], check=True)
    assert invoke(["init", "--lang", "go"]) == 0
    new_folder(folder / "store", "register", 1, datetime.now(UTC))
    for name in ("client", "server"):
        (folder / "capsize-tests" / name).write_bytes(b"")
    (folder / "store" / "register" / "a").write_text("a run")
    listed = subprocess.run([*git, "status", "--short", "-uall"], capture_output=True, text=True, check=True).stdout
    names = ("system.toml", "client.go", "test_capsize.py", ".gitignore")
    wanted = [*(f"?? capsize-tests/{name}" for name in names), "?? .github/workflows/capsize.yml"]
    assert sorted(listed.splitlines()) == sorted(wanted)


@pytest.mark.slow
def test_another_pytest_says_that_it_has_no_capsize(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert invoke(["init"]) == 0
    assert re.search(r"pytest capsize-tests$", capsys.readouterr().out.strip())
    hidden = "import sys; sys.modules['capsize'] = None; import pytest; sys.exit(pytest.main(sys.argv[1:]))"
    argv = [sys.executable, "-c", hidden, "capsize-tests", "-p", "no:capsize", "-p", "no:cacheprovider"]
    ended = subprocess.run(
        argv, capture_output=True, text=True, check=False, env=os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    )
    assert re.search(r"no such module.*\bpytest\b.*environment.*capsize", ended.stdout)


def test_without_pytest_init_prints_how_to_install_it(
    folder: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    assert invoke(["init"]) == 0
    assert "pip install" not in capsys.readouterr().out
    monkeypatch.setattr("importlib.util.find_spec", lambda name: None)
    assert invoke(["init"]) == 0
    install, run = capsys.readouterr().out.splitlines()[-2:]
    assert install.split() == [sys.executable, "-m", "pip", "install", "pytest"]
    assert run.endswith("pytest capsize-tests")


ETCD = MadeContainers(("e1", "e2", "e3"), ("2379",), "etcd")


def test_a_client_for_a_known_system_is_written_once_a_language_is_named(
    folder: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("capsize.cli.scaffold.discover_containers.made_containers", lambda composed: ETCD)
    (folder / "compose.yaml").write_text("")
    assert invoke(["init"]) == 0
    assert "to test yours, too, add --lang python" in capsys.readouterr().out
    assert not (folder / "capsize-tests" / "client.py").exists()
    assert make("capsize-tests/system.toml", {}).description["client"] == {"system": "etcd"}
    assert "docker compose create" in Path(".github/workflows/capsize.yml").read_text()
    assert "--backend" not in Path(".github/workflows/capsize.yml").read_text()
    assert invoke(["init", "--lang", "python"]) == 0
    assert "wrote  capsize-tests/system.toml" in capsys.readouterr().out, "its user has not changed it"
    client = make("capsize-tests/system.toml", {}).description["client"]
    assert client == {"system": "etcd", "command": ["python3", "client.py", "{reach.2379}"], "reconnects": True}
    assert "`value` is [old, new]" in (folder / "capsize-tests" / "client.py").read_text()


def test_a_changed_description_is_kept_and_the_missing_line_printed(
    folder: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("capsize.cli.scaffold.discover_containers.made_containers", lambda composed: ETCD)
    (folder / "compose.yaml").write_text("")
    assert invoke(["init"]) == 0
    system = folder / "capsize-tests" / "system.toml"
    system.write_text(mine := system.read_text() + "# mine\n")
    assert invoke(["init", "--lang", "go"]) == 0
    assert system.read_text() == mine
    assert 'command = ["./client", "{reach.2379}"] under [client]' in capsys.readouterr().out


def test_a_compose_file_that_cannot_be_read_is_reported_before_anything_is_written(
    folder: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("capsize.cli.scaffold.discover_containers.made_containers", lambda composed: NO_CONTAINERS)
    monkeypatch.setattr("capsize.cli.scaffold.servers.engine_if_any", object)
    (folder / "docker-compose.yml").write_text("")
    assert invoke(["init"]) == 254
    assert "or run `docker compose create`" in capsys.readouterr().err
    assert not (folder / "capsize-tests").exists()
    (folder / "go.mod").write_text("module example.com/kv\n")
    (folder / "main.go").write_text("package main\n")
    assert invoke(["init"]) == 0, "the server of this folder may have nothing to do with Compose"


@pytest.mark.parametrize("has_origin", [True, False])
def test_a_workflow_never_installs_capsize_by_name(
    has_origin: bool, folder: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    origin = json.dumps({"url": f"file://{folder}"}) if has_origin else None
    monkeypatch.setattr("importlib.metadata.distribution", lambda name: SimpleNamespace(read_text=lambda file: origin))
    assert invoke(["init"]) == 0
    assert f"replace {FILL_IN} with" in capsys.readouterr().out
    assert f'pip install "capsize @ git+{FILL_IN}@COMMIT"' in Path(".github/workflows/capsize.yml").read_text()


def test_a_cargo_package_is_built_and_a_binary_found(folder: Path) -> None:
    (folder / "Cargo.toml").write_text('[package]\nname = "kv"\n')
    assert invoke(["init"]) == 0
    assert '"../target/release/kv"' in (folder / "capsize-tests" / "system.toml").read_text()
    shutil.copy("/bin/true", folder / "my-raft")
    (folder / "Cargo.toml").unlink()
    assert invoke(["init", "other"]) == 0
    assert '"{install}/my-raft"' in (folder / "other" / "system.toml").read_text()


@pytest.fixture
def two_ports() -> Iterator[tuple[int, int]]:
    """Ports on which a server can listen, and which the kernel gives to no other socket meanwhile."""
    with socket.socket() as one, socket.socket() as other:
        for holder in (one, other):
            holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            holder.bind(("127.0.0.1", 0))
        yield one.getsockname()[1], other.getsockname()[1]


def test_init_takes_ports_and_flags_from_a_running_server(
    folder: Path, two_ports: tuple[int, int], capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    (folder / "kv.py").write_text(SERVER)
    raft, web = two_ports
    speaks_http, usual_s = discover_processes._speaks_http, discover_processes.ANSWERS_S

    def patient_with_the_web_port(ip: str, port: int) -> bool:
        monkeypatch.setattr(discover_processes, "ANSWERS_S", 60.0 if port == web else usual_s)
        return speaks_http(ip, port)

    monkeypatch.setattr(discover_processes, "_speaks_http", patient_with_the_web_port)
    argv = [sys.executable, "-X" + "long" * 100, "kv.py"]  # the second word is too long for a file name
    argv += [f"--raft=127.0.0.1:{raft}", f"--port={web}", f"--peer=10.0.0.1:{raft}0", "serve"]
    with subprocess.Popen(argv, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as server:
        assert server.stdout is not None
        try:
            assert server.stdout.readline() == b"ready\n"
            assert invoke(["init"]) == 0
        finally:
            server.kill()
    assert f"found  kv.py, which serves HTTP on port {web}; using its flags" in capsys.readouterr().out
    system = make(str(folder / "capsize-tests" / "system.toml"), {})
    assert system.description["node"]["command"] == [
        "{python}", "{install}/kv.py", "--raft={listen.raft}", "--port={port.client}", f"--peer=10.0.0.1:{raft}0",
        "serve",
    ]  # fmt: skip


def test_each_line_that_the_description_offers_can_be_switched_on(folder: Path) -> None:
    assert invoke(["init", "--lang", "python"]) == 0
    file = folder / "capsize-tests" / "system.toml"
    text = re.sub(r"(?m)^# (\w+ = )", r"\1", file.read_text())
    file.write_text(text.replace('ports = ["raft"', 'ports = ["gossip", "raft"'))
    system = make(str(file), {})
    assert {"status", "snapshot", "members", "replica", "set_up_cluster"} <= system.capabilities()
    assert system.durable
