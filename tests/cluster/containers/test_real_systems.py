"""Three released systems go from their compose file to a verdict. Their images are made from registry packages."""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from composing import ROOT, edit, run_valid

from capsize.cli import invoke
from capsize.cluster.fetch.toolchains import go_command, java_runtime
from capsize.cluster.systems.zookeeper import ZooKeeper

pytestmark = [
    pytest.mark.slow, pytest.mark.realtime, pytest.mark.docker, pytest.mark.download,
    pytest.mark.program("docker-compose"), pytest.mark.timeout(1500),
]  # fmt: skip
SYSTEMS = Path(__file__).with_name("systems")
TOML = Path("capsize-tests/system.toml")
FAULTS = ("kill", "partition", "pause-disk")
SCHEDULE = SYSTEMS / "kill-first.json"
"""Kills a node that is up to date: ZooKeeper may not start again if it is killed while it syncs (ZOOKEEPER-2354)."""


def output_of(*argv, cwd=None):
    return subprocess.run(argv, cwd=cwd, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def make_zookeeper():
    shutil.copytree(java_runtime(), "java", dirs_exist_ok=True)
    shutil.copytree(ZooKeeper()._jars(), "lib", dirs_exist_ok=True)
    output_of("docker", "build", "--tag=capsize-test/zookeeper", ".")
    assert invoke(["init"]) == 0


def make_mongodb():
    conda = Path("conda").absolute()
    output_of("micromamba", "create", "-y", "-q", "-p", conda, "-c", "conda-forge", "mongodb")
    libraries = re.findall(rf"=> {re.escape(str(conda))}/\S*/(\S+)", output_of("ldd", conda / "bin/mongod"))
    for name in ("bin/mongod", *(f"lib/{library}" for library in libraries)):
        Path("mongodb", name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(conda / name, Path("mongodb", name))
    shutil.rmtree(conda)
    output_of(sys.executable, "-m", "pip", "install", "-q", "--target=pymongo", "pymongo")
    output_of("docker", "build", "--tag=capsize-test/mongodb", ".")
    assert invoke(["init"]) == 0
    shutil.copytree("pymongo", TOML.parent, dirs_exist_ok=True)
    edit(shutil.copy(ROOT / "examples/mongodb/client.py", TOML.parent), '["db"]', '["27017"]')
    edit(TOML, '"client.py", "{reach.27017}"', '"client.py", "{reach.27017}", "majority", "linearizable"')
    edit(TOML, "# status = true", "status = true")


def make_nats():
    go = go_command()
    shutil.copytree(output_of(go, "env", "GOROOT"), "golang/go", ignore=shutil.ignore_patterns("test", "testdata"))
    Path("golang/Dockerfile").write_text("FROM debian:bookworm-slim\nCOPY go /opt/go\nENV PATH=/opt/go/bin:$PATH\n")
    output_of("docker", "build", "--tag=capsize-test/golang", "golang")
    shutil.rmtree("golang")
    module = json.loads(output_of(go, "mod", "download", "-json", "github.com/nats-io/nats-server/v2@v2.14.4"))
    output_of("cp", "-r", "--no-preserve=mode", module["Dir"], "source")
    output_of(go, "mod", "vendor", cwd="source")
    assert invoke(["init"]) == 0


@pytest.mark.parametrize(
    "make",
    [
        make_zookeeper,
        pytest.param(make_mongodb, marks=[pytest.mark.long, pytest.mark.program("micromamba")]),
        pytest.param(make_nats, marks=pytest.mark.long),
    ],
)
def test_a_system_survives_kills_partitions_and_paused_disks(make, tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(SYSTEMS / make.__name__.removeprefix("make_"), tmp_path / "shop"))
    make()
    published_bug_of_nats = "--ignore=jetstream-leader-reads"
    run_valid(TOML, FAULTS, "--time-limit=20", published_bug_of_nats, schedule=SCHEDULE)
