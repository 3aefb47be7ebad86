"""Removes leftovers of crashed runs from ssh hosts, if their agents could not do it themselves."""

import json
import secrets
import shlex
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from capsize.cluster.agent.archive import ARCHIVE
from capsize.cluster.agent.launch import command
from capsize.cluster.backends.cleanup import Cleaned
from capsize.cluster.backends.nodes_file import Host
from capsize.cluster.backends.ssh_connection import Connector, put_agent, run_on
from capsize.errors import BackendError

WITHIN_S = 60.0


def sweep_hosts(
    hosts: Sequence[Host], way: Connector, labels: Sequence[str] | None = None, *, force: bool = False
) -> list[Cleaned]:
    """Clean up all hosts in parallel; return the result for each.

    Unless forced, a run with a living agent is spared. A host that cannot be reached is reported as stuck.
    """
    with ThreadPoolExecutor(max(1, min(16, len(hosts)))) as pool:
        return list(pool.map(partial(_sweep, way=way, labels=labels, force=force), hosts))


def _sweep(host: Host, way: Connector, labels: Sequence[str] | None, force: bool) -> Cleaned:
    where = f"ssh: {host.host}"
    folder = f"/var/tmp/capsize-sweep-{secrets.token_hex(6)}"
    request = json.dumps({"labels": None if labels is None else list(labels), "force": force})
    argv = command("agent.sweep", request, python="python3", path=f"{folder}/{ARCHIVE}")
    try:
        client = way.connect(where, host)
    except BackendError as error:
        return Cleaned(stuck=[str(error)])
    try:
        put_agent(client, where, folder)
        try:
            swept = json.loads(run_on(client, way.become(shlex.join(argv)), within_s=WITHIN_S))
        finally:
            run_on(client, way.become(f"rm -rf {folder}"))
    except (BackendError, ValueError) as error:
        text = str(error)
        return Cleaned(stuck=[text if text.startswith(where) else f"{where}: could not be cleaned up: {text}"])
    finally:
        client.close()
    return Cleaned(
        [f"{host.host}: {line}" for line in swept["removed"]],
        [f"{host.host}: run {label} is still running; --force removes it" for label in swept["live"]],
        [f"{host.host}: {line} is still there" for line in swept["stuck"]],
    )
