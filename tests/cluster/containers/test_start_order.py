"""The copies of a compose file's services start, and see their surroundings, as under Compose."""

import json
import os
import re
import shutil
import signal
import subprocess
from pathlib import Path

import pytest
from composing import created, describe, log_with

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.containers.launch import prepared_path
from capsize.errors import AdapterError

pytestmark = [pytest.mark.slow, pytest.mark.realtime, pytest.mark.docker, pytest.mark.program("docker-compose")]
NODES = ("first", "second")


def seen(log):
    return json.loads(re.findall(r"SEEN (.*) END", log)[-1])


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    """The folder of a project that runs under Compose, and what its processes see."""
    folder = shutil.copytree(Path(__file__).with_name("inside"), tmp_path_factory.mktemp("a") / f"inside{os.getpid()}")

    def compose(*words):
        return subprocess.run(
            ["docker-compose", *words], cwd=folder, check=True, stdout=subprocess.PIPE, text=True
        ).stdout

    try:
        compose("up", "--detach", "--pull=never")
        assert wait_until(lambda: "END" in compose("logs", "second"), 90, 0.5)
        yield folder, {name: seen(compose("logs", name)) for name in NODES}
        assert compose("logs").count("SEEN") == len(compose("ps", "--quiet").split()) == 2, "they were left alone"
    finally:
        compose("down", "--volumes", "--timeout=0")


def test_a_process_sees_the_same_under_compose_and_under_capsize(original):
    folder, expected = original
    with created(describe(folder), disk="auto") as cluster:
        cluster.start()
        assert {node.name: seen(log_with(node, "END")) for node in cluster.nodes} == expected
        first, second = cluster.nodes
        assert not first.blocked_from(second)
        first.drop_from([second])
        assert second.run(["timeout", "1", "bash", "-c", "</dev/tcp/198.51.100.11/7000"]).code == 124
        first.drop_from([])
        for node in cluster.nodes:
            assert node.kill()
        second.wipe()
        cluster.restart(second)
        log_with(second, "is restarted")  # it cannot join yet, and must not count as crashed
        assert "why the server of second exited" in cluster.unchecked()
        cluster.restart(first)
        assert seen(log_with(second, "END", 2)) == expected["second"]


@pytest.mark.long
def test_copies_of_the_existing_containers_see_the_same(original):
    folder, expected = original
    names = json.dumps([f"{folder.name}-{name}-1" for name in NODES])
    with created(describe(folder, toml=f"containers = {names}")) as cluster:
        cluster.start()
        first, second = (seen(log_with(node, "END")) for node in cluster.nodes)
    first["files"]["/etc/inline.conf"] = expected["first"]["files"]["/etc/inline.conf"]  # no mount shows it
    assert {"first": first, "second": second} == expected


@pytest.mark.long
def test_a_job_reaches_the_nodes_and_runs_again_when_all_have_lost_their_data(tmp_path):
    server = {"command": "python3 -um http.server 7000", "volumes": ["./out/kv:/data"], "working_dir": "/data"}
    ask = "exec 3<>/dev/tcp/kv/7000 && printf 'GET /formed HTTP/1.0\\n\\n' >&3 && cat <&3 && mkdir -p /out/kv/done"
    job = {"command": ["bash", "-c", ask], "depends_on": ["kv"], "restart": "on-failure", "volumes": ["./out:/out"]}
    with created(describe(tmp_path, {"kv": server, "init": job})) as cluster:
        cluster.start()
        (node,) = cluster.nodes
        assert node.run(["ls", f"{node.data_dir}/data"]).out == "done\n"
        node.kill()
        node.wipe()
        cluster.restart(node)
        log_with(node, "GET /formed", 2)
    assert not (tmp_path / "out").exists()


@pytest.mark.long
def test_a_job_reaches_a_fixed_address_by_name_and_hands_back_only_what_it_wrote(tmp_path):
    server = {
        "command": "sh -c 'touch /data/wal; exec python3 -um http.server -b 172.29.78.11 7000'",
        "volumes": ["data:/data"],
        "networks": {"default": {"ipv4_address": "172.29.78.11"}},
        "healthcheck": {"test": "test -e /data/wal"},
    }
    job = {
        "command": ["bash", "-c", "exec 3<>/dev/tcp/kv/7000 && cp /data/wal /data/formed"],
        "depends_on": {"kv": {"condition": "service_healthy"}},
        "restart": "on-failure",
        "volumes": ["data:/data"],
    }
    networks = {"default": {"ipam": {"config": [{"subnet": "172.29.78.0/24"}]}}}
    with created(describe(tmp_path, {"kv": server, "init": job}, volumes={"data": {}}, networks=networks)) as cluster:
        cluster.start()
        (node,), (mount,) = cluster.nodes, cluster.system.containers[0].mounts
        assert node.run(["ls", prepared_path(node, mount)]).out == "formed\n"


@pytest.mark.long
@pytest.mark.parametrize(
    ("other", "condition", "problem"),
    [
        ({"command": "cat /licence"}, "service_completed_successfully", "job other ended with code 1: .*/licence"),
        (
            {"command": "sleep 99", "healthcheck": {"test": "echo no quorum; false", "interval": "1s"}},
            "service_healthy",
            "other failed its health check.*no quorum",
        ),
        ({"command": "sh -c 'sleep 99 &'", "healthcheck": {"test": "false"}}, "service_healthy", "foreground"),
    ],
)
def test_a_failed_start_names_its_cause_and_what_the_copies_lack(tmp_path, other, condition, problem):
    server = {"command": "sleep 99", "privileged": True, "depends_on": {"other": {"condition": condition}}}
    path = describe(tmp_path, {"kv": server, "other": other}, 'compose = "compose.yaml"\nstart_timeout_s = 15')
    with created(path) as cluster, pytest.raises(AdapterError, match=f"{problem}.*`privileged` is left out"):
        cluster.start()


@pytest.mark.long
def test_a_restart_policy_covers_a_failed_start_but_no_endless_loop(tmp_path):
    once = {"command": "sh -c 'mkdir /tried && exit 1; sleep 300'", "restart": "on-failure"}
    with created(describe(tmp_path, {"kv1": once, "kv2": {"command": "false", "restart": "always"}})) as cluster:
        cluster.start()
        for node in cluster.nodes:
            log_with(node, "is restarted")
        assert [cluster.system.stays_up(node) for node in cluster.nodes] == [True, False]


@pytest.mark.parametrize("init", [False, pytest.param(True, marks=pytest.mark.long)])
def test_a_server_gets_its_own_stop_signal_and_the_mode_of_its_tmpfs(tmp_path, init):
    traps = "trap 'echo TERM' TERM; trap 'echo HUP' HUP; trap 'echo USR1; exit' USR1"
    script = f"{traps}; stat -c 'mode %a' /run; while :; do sleep 1 & wait; done"
    server = {"command": ["sh", "-c", script], "stop_signal": "SIGUSR1", "tmpfs": ["/run:mode=1777"], "init": init}
    with created(describe(tmp_path, {"kv": {**server, "restart": "always"}})) as cluster:
        cluster.start()
        (node,) = cluster.nodes
        log_with(node, "mode 1777")
        node.signal(signal.SIGHUP)
        log_with(node, "HUP")
        node.signal(signal.SIGTERM)
        assert wait_until(lambda: not node.process().alive, 90, 0.2)
        assert "TERM" not in log_with(node, "USR1")
        cluster.restart(node)
        log_with(node, "mode 1777", 2)
        assert node.kill()
        assert node.run(["sh", "-c", "grep -l 'while [:]' /proc/[0-9]*/cmdline"]).out == ""
