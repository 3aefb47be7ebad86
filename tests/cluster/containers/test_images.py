"""A description names an image or a Dockerfile."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest
from composing import ROOT, created, describe, edit, log_with, run_valid

from capsize.api import run
from capsize.cli import invoke

pytestmark = [pytest.mark.slow, pytest.mark.long, pytest.mark.realtime, pytest.mark.docker]


def test_a_dockerfile_goes_from_init_to_a_verdict_with_shifted_clocks(folder):
    for name in ("tests/cli/commands/http_pebble.py", "examples/pebble/pebble.py"):
        shutil.copy(ROOT / name, folder)
    Path("Dockerfile").write_text(
        'FROM debian:bookworm-slim\nCOPY *.py /srv/\nUSER nobody\nENTRYPOINT ["python3", "/srv/http_pebble.py"]\n'
    )
    assert invoke(["init"]) == 0
    run_valid(
        "capsize-tests/system.toml", ["power-loss", "clock-jump", "pause-process"], "--nodes=3", "--time-limit=20"
    )


@pytest.mark.program("go")
def test_a_go_program_of_another_user_in_an_empty_image_gets_its_clocks(folder):
    source = ROOT / "tests/cluster/agent/clocks/programs/timers.go"
    subprocess.run(
        ["go", "build", "-trimpath", "-o", "timers", source], check=True, env={**os.environ, "CGO_ENABLED": "0"}
    )
    Path("Dockerfile").write_text('FROM scratch\nCOPY timers /\nUSER 1234\nENTRYPOINT ["/timers"]\n')
    with created(describe(folder, {"kv": {"build": "."}}, 'compose = "compose.yaml"')) as cluster:
        cluster.prepare(frozenset({"skip"}))
        cluster.start()
        (node,) = cluster.nodes
        log_with(node, "ways 4")
        node.agent.clock.stand_still()
        node.skip_time(3600)
        node.agent.clock.go_on()
        log_with(node, "sleep 0.05")


PEBBLE = ROOT / "examples/pebble"


def test_a_description_with_files_runs_in_a_plain_image(folder):
    shutil.copytree(PEBBLE, folder, dirs_exist_ok=True)
    edit("pebble.toml", 'name = "pebble"', 'name = "pebble"\nimage = "debian:bookworm-slim"')
    run_valid("pebble.toml", ["kill", "partition"], "--nodes=3", "--time-limit=10", "--opt=reads=quorum")


@pytest.mark.program("docker-compose")
def test_an_option_in_a_compose_file_can_be_upgraded(folder):
    server = {"command": "sh -c 'echo ${version} >>/data/seen; cat /data/seen; sleep 300'", "volumes": ["/data"]}
    path = describe(folder, {"kv": server}, 'compose = "compose.yaml"\noptions.version = "old"')
    with created(path, then={"version": "new"}) as cluster:
        cluster.start()
        (node,) = cluster.nodes
        log_with(node, "old")
        cluster.switch(node, upgraded=True)
        cluster.restart(node)
        log_with(node, "old\nnew")


@pytest.mark.program("docker-compose")
@pytest.mark.parametrize(("privileged", "valid"), [(True, "unknown"), (False, False)])
def test_a_crash_counts_only_if_the_copy_lacks_nothing(folder, privileged, valid):
    shutil.copytree(PEBBLE, folder, dirs_exist_ok=True)
    pebble = "python3 /pebble.py kv --listen 0.0.0.0:7000 --data /data"
    command = f"sh -c 'mkdir /data/once && exec timeout 12 {pebble}; exec {pebble}'"
    server = {"command": command, "privileged": privileged, "volumes": ["./pebble.py:/pebble.py:ro", "/data"]}
    path = describe(folder, {"kv": server}, 'compose = "compose.yaml"\nports = ["7000"]')
    edit(path, '["true"]', '["{python}", "pebble_client.py", "{reach.7000}"]')
    verdict = run(system=path, faults=[], time_limit=14, rate=20, recovery_timeout=3).verdict
    assert verdict.valid == valid
    assert ("`privileged` is left out" in str(verdict.axes)) is privileged


@pytest.mark.program("docker-compose")
def test_a_restart_policy_hides_no_server_that_never_starts_again(folder):
    shutil.copytree(PEBBLE, folder, dirs_exist_ok=True)
    pebble = "python3 /pebble.py kv --listen 0.0.0.0:7000 --data /data"
    command = f"sh -c 'mkdir /data/once && exec timeout 12 {pebble}; exit 1'"
    server = {"command": command, "restart": "always", "volumes": ["./pebble.py:/pebble.py:ro", "/data"]}
    path = describe(folder, {"kv": server}, 'compose = "compose.yaml"\nports = ["7000"]')
    edit(path, '["true"]', '["{python}", "pebble_client.py", "{reach.7000}"]')
    verdict = run(system=path, faults=[], time_limit=14, rate=20, recovery_timeout=2).verdict
    assert "crashed" in [anomaly.name for anomaly in verdict.anomalies]


def test_an_image_without_a_shell_gets_configs_init_and_an_upgrade(folder):
    programs = ["/usr/bin/tail", "/usr/bin/cp"]
    libraries = re.findall(r"(/\S+) \(", subprocess.check_output(["ldd", *programs], text=True))
    Path("root").mkdir()
    subprocess.run(["cp", "--parents", "-L", *programs, *set(libraries), "root"], check=True)
    for version in ("old", "new"):
        Path(version).write_text(f"release {version}\n")
    Path("Dockerfile").write_text('FROM scratch\nARG V\nCOPY root /\nCOPY $V /release\nUSER 7\nENTRYPOINT ["tail"]\n')
    toml = """
        options.version = "old"
        [roles.plain]
        count = 1
        command = ["sh", "-c", "echo no image; sleep 300"]
        [roles.store]
        count = 1
        dockerfile = {path = "Dockerfile", args = {V = "{option.version}"}}
        init = ["cp", "/release", "{data}/formatted"]
        command = ["-qf", "/release", "{data}/formatted", "/etc/kv.conf"]
        configs = {"/etc/kv.conf" = "{name} of {count}\\n"}
    """
    with created(describe(folder, toml=toml), then={"version": "new"}) as cluster:
        cluster.start()
        plain, store = cluster.nodes
        log_with(plain, "no image")
        log_with(store, "release old\nrelease old\nn2 of 2")
        cluster.switch(store, upgraded=True)
        cluster.restart(store)
        log_with(store, "release new\nrelease old\nn2 of 2")


def test_a_server_in_an_image_gets_the_arguments_of_its_first_start_once(folder):
    toml = """
        image = "debian:bookworm-slim"
        node.command = ["sh", "-c", "echo started with [$*]; sleep 300", "kv"]
        node.founding_once = ["--new", "{name}"]
    """
    with created(describe(folder, toml=toml)) as cluster:
        cluster.start()
        (node,) = cluster.nodes
        log_with(node, "[--new n1]")
        cluster._finish_first_starts([])
        node.kill()
        cluster.restart(node)
        log_with(node, "[]")
