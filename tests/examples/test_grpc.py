"""The guide to gRPC holds on examples/servers/grpc-inventory, and the same client works with etcd."""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from client_outcome import with_replies
from retry import Inconclusive, expect_exit

from capsize.cli import invoke
from capsize.cli.scaffold.clients import TEMPLATES
from capsize.cli.scaffold.operations import fit_operations
from capsize.cluster.systems import releases
from capsize.cluster.systems.etcd import Etcd

ROOT = Path(__file__).resolve().parents[2]
GUIDE = (ROOT / "docs" / "how-to" / "test-a-grpc-server.md").read_text()
MARK_THE_QUERY, PLANT_THE_BUG = re.findall(r"```diff\n-(.*)\n\+(.*)", GUIDE)
DOCTOR, RUN = re.findall(r"^\$ capsize (.+)", GUIDE, re.MULTILINE)
ETCD = """
name = "etcd-over-grpc"
files = ["{program}"]
ports = ["peer", "client"]
lacks = ["cas", "get", "put", "delete", "append", "incr"]
election_s = 3

[node]
command = [
    "{{install}}/etcd", "--name={{name}}", "--data-dir={{data}}/etcd", "--initial-cluster={{members}}",
    "--listen-peer-urls=http://{{listen.peer}}", "--initial-advertise-peer-urls=http://{{reach.peer}}",
    "--listen-client-urls=http://{{listen.client}}", "--advertise-client-urls=http://{{reach.client}}",
]
each_peer = ["{{peer.name}}=http://{{peer.peer}}"]

[client]
command = ["{{python}}", "client.py", "{{reach.client}}"]
reconnects = true
"""


def real(test):
    for mark in (pytest.mark.slow, pytest.mark.realtime, pytest.mark.download, pytest.mark.program("go")):
        test = mark(test)
    return pytest.mark.timeout(900)(test)


def edit(path, old, new):
    text = Path(path).read_text()
    assert text.count(old) == 1
    Path(path).write_text(text.replace(old, new))


def capsize(line, exit_code):
    argv = [sys.executable, "-m", "capsize", *line.split(), "--backend", "local", "--json"]
    done = subprocess.run(argv, capture_output=True, text=True, check=False)
    if '"check": "start", "verdict": "bad"' in done.stdout:
        raise Inconclusive(f"the cluster did not start\n{done.stdout}")
    expect_exit(done.returncode, exit_code, done.stdout + done.stderr)
    return json.loads(done.stdout)


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch, shared_go_builds):
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/no.sock")  # init would use the containers of other tests
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def inventory(tmp_path):
    shutil.copytree(ROOT / "examples" / "servers" / "grpc-inventory", tmp_path, dirs_exist_ok=True)
    assert invoke(re.search(r"^capsize (init .+)", GUIDE, re.MULTILINE)[1].split()) == 0
    edit("capsize-tests/spec.py", *MARK_THE_QUERY)


@pytest.mark.slow
def test_init_says_that_it_found_grpc_and_writes_http_only_on_request(tmp_path, capsys):
    shutil.copytree(ROOT / "examples" / "servers" / "grpc-inventory" / "api", tmp_path / "api")
    assert invoke(["init"]) == 0
    assert re.search(r"api/inventory.proto.*gRPC.*--http", capsys.readouterr().out)
    assert '["{python}", "client.py"' in Path("capsize-tests/system.toml").read_text()
    assert "capsize[grpc] @" in Path(".github/workflows/capsize.yml").read_text()
    assert invoke(["init", "--http", "other"]) == 0
    assert "import grpc" not in Path("other/client.py").read_text()


def test_the_table_of_the_guide_is_that_of_the_client():
    source = fit_operations((TEMPLATES / "grpc_client.py").read_text(), spec=True)
    names = {"re": re, "ABOUT_THE_CLUSTER": re.compile("leader")}
    exec(re.search(r"def meaning_of_status.*?\n\n\n", source, re.DOTALL)[0], names)
    rows = re.findall(r"^\| (`[A-Z].*?) \| `?(\w+)", GUIDE, re.MULTILINE)
    codes = {code: outcome for cell, outcome in rows for code in re.findall(r"[A-Z_]{7,}", cell)}
    assert len(codes) == 16
    assert codes == {code: names["meaning_of_status"]("put", 0, code, "") or "unknown" for code in codes}


@real
@pytest.mark.long
@pytest.mark.usefixtures("inventory")
def test_one_edited_line_leads_from_init_to_a_bug_of_snapshots():
    edit("inventory.go", *PLANT_THE_BUG)
    anomalies = capsize(f"{RUN} --disk plain", 1)["anomalies"]
    assert {anomaly["name"] for anomaly in anomalies} <= {"state-changed", "state-diverged"}
    assert "reservations" in json.dumps(anomalies)


@real
@pytest.mark.long
@pytest.mark.usefixtures("inventory")
def test_the_sound_server_is_healthy_and_valid():
    capsize(DOCTOR, 0)
    capsize(RUN, 0)


@real
@pytest.mark.long
def test_the_client_passes_the_doctor_on_etcd(tmp_path):
    version = Etcd().version
    download = ["go", "mod", "download", "-json", f"go.etcd.io/etcd/api/v3@v{version}"]
    api = Path(json.loads(subprocess.run(download, capture_output=True, check=True).stdout)["Dir"])
    for proto in api.rglob("*.proto"):
        (tmp_path / proto.parent.name).mkdir(exist_ok=True)
        shutil.copyfile(proto, tmp_path / proto.parent.name / proto.name)
    assert invoke(["init"]) == 0
    Path("capsize-tests/system.toml").write_text(ETCD.format(program=releases.etcd(version).path))
    unknown = capsize("doctor capsize-tests/system.toml", 1)["findings"][-1]
    assert (unknown["check"], unknown["verdict"]) == ("replies", "bad")  # each reply has a header
    client = Path("capsize-tests/client.py")
    client.write_text(with_replies(client.read_text(), unknown["says"].splitlines()[1:]))
    results = capsize("doctor capsize-tests/system.toml", 0)["findings"]
    passed = {result["check"] for result in results if result["verdict"] == "good"}
    assert passed >= {"answers", "lost-answer", "timeout", "refused", "cache", "restart"}
