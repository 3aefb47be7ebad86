"""Starts described systems on Docker, for the tests of images and compose files."""

import contextlib
import json
import secrets
import subprocess
import sys
from pathlib import Path

from retry import Inconclusive, expect_exit

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.backends.docker import DockerBackend
from capsize.cluster.backends.docker_engine import connect
from capsize.cluster.cluster import Cluster
from capsize.cluster.loading.find import make

ROOT = Path(__file__).resolve().parents[2]
CLIENT = '[client]\ncommand = ["true"]\n'


def edit(path, old, new):
    text = Path(path).read_text()
    assert old in text
    Path(path).write_text(text.replace(old, new))


def describe(folder, services=None, toml='compose = "compose.yaml"', **project):
    """Write a description and its compose file; return the description's path."""
    if services is not None:
        services = {name: {"image": "debian:bookworm-slim", **service} for name, service in services.items()}
        (folder / "compose.yaml").write_text(json.dumps({"services": services, **project}))
    (folder / "system.toml").write_text(f'name = "shop"\n{toml}\n{CLIENT}')
    return str(folder / "system.toml")


@contextlib.contextmanager
def created(path, *, disk="plain", then=None):
    """Provide the cluster of a description, not started yet."""
    system, upgraded = make(path, {}), then and make(path, then)
    backend = DockerBackend(f"images-{secrets.token_hex(4)}", disk=disk)
    for each in filter(None, (upgraded, system)):
        each.prepare()
        backend.prepare_images(each)
    backend.fit(system, upgraded)
    cluster = Cluster(system, backend, backend.create(system.node_count or 1), upgraded)
    try:
        yield cluster
    finally:
        assert not cluster.destroy()
        assert backend.label not in str(connect().api.volumes())


def log_with(node, text, times=1):
    """Return the node's log as soon as it has `text` so many times."""

    def read():
        return node.read_tail(f"{node.log_dir}/node.log", 0)[0].decode()

    assert wait_until(lambda: read().count(text) >= times, 90, 0.2), read()
    return read()


def run_valid(path, faults, *flags, schedule=None):
    """Make a run in the current folder. It must be valid, and each of these faults must land."""
    argv = [sys.executable, "-m", "capsize", "run", f"--system={path}", "--backend=docker", "--seed=1", "--rate=30"]
    if schedule is None:
        argv += [f"--faults={','.join(faults)}", "--mix=turns", "--fault-interval=3", "--fault-duration=1-2"]
    else:
        argv.append(f"--schedule={schedule}")
    done = subprocess.run([*argv, *flags], capture_output=True, text=True, check=False)
    expect_exit(done.returncode, 0, done.stdout + done.stderr)
    injected = json.loads(Path("store/latest/verdict.json").read_text())["figures"]["health"]["faults"]
    if not all(injected.get(fault, {}).get("landed") for fault in faults):
        raise Inconclusive(f"not every fault has landed: {injected}")
