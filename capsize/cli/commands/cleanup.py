"""`capsize cleanup`: remove leftovers of crashed runs."""

import json
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import click

from capsize.api.run_config import config_from, hosts_in
from capsize.cli import options
from capsize.cluster.backends.cleanup import cleanup as sweep
from capsize.config import Ssh, check_backend_options
from capsize.errors import CapsizeError
from capsize.text.formatting import terminal_line


@click.command("cleanup")
@click.option("--label", multiple=True, help="Clean up only the run with this label (see its run.json); repeatable.")
@click.option("--force", is_flag=True, help="Also remove what belongs to runs that are still going on, or may be.")
@options.of(Ssh)
@options.as_json
def cleanup(label: Sequence[str], force: bool, as_json: bool, **hosts: Any) -> int:
    """Remove leftovers of crashed runs.

    Removes the containers, networks, disks, mounts and processes of runs whose capsize process is dead. Lists, but
    keeps, runs that may still be active, for example on another machine. Also removes the images that capsize built or
    copied for you, and the images of other capsize versions. Touches nothing else.

    With --nodes-file, also cleans up those hosts.
    """
    ssh = config_from(Ssh, hosts)
    check_backend_options("auto", ssh)
    hosts_in(ssh)  # fails on an unreadable file before anything is removed
    cleaned = [sweep(label or None, force=force)]
    if not label:
        from capsize.cluster.containers.node_image import remove_images  # here: it imports docker

        cleaned.append(remove_images())
    if ssh.nodes_file:
        from capsize.cluster.backends.nodes_file import read_nodes_file
        from capsize.cluster.backends.ssh_cleanup import sweep_hosts
        from capsize.cluster.backends.ssh_connection import Connector

        machines = read_nodes_file(Path(ssh.nodes_file).expanduser())
        cleaned += sweep_hosts(machines, Connector.of(ssh), label or None, force=force)
    removed = [line for each in cleaned for line in each.removed]
    spared = [line for each in cleaned for line in each.spared]
    stuck = [line for each in cleaned for line in each.stuck]
    code = CapsizeError.exit_code if stuck or (label and spared) else 0  # only a run of --label must not be skipped
    if as_json:
        print(json.dumps({"version": 1, "command": "cleanup", "removed": removed, "left": [*spared, *stuck]}))
        return code
    for line in removed:  # contains names of processes, which may hold control characters
        print(terminal_line(line))
    for line in [*spared, *stuck]:
        print(f"capsize: {terminal_line(line)}", file=sys.stderr)
    if not removed and not spared and not stuck:
        print("nothing to clean up")
    return code
