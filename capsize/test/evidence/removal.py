"""Takes the logs from a cluster, and removes the cluster."""

import json
import logging
from pathlib import Path

from capsize.cluster.backends.backend import Backend
from capsize.cluster.cluster import Cluster
from capsize.cluster.node import Node
from capsize.errors import CapsizeError, in_words
from capsize.history.masked_files import mask_files
from capsize.history.store import RAFT_LOG

logger = logging.getLogger(__name__)


def remove_cluster(cluster: Cluster | Backend) -> list[str]:
    """Remove the cluster or the hosts; return a sentence for each thing that is left. Raises nothing."""
    try:
        return list(cluster.destroy())
    except Exception as error:
        logger.exception("the clean-up failed")
        return [f"clean-up: {in_words(error)}; run `capsize cleanup` to remove what is left"]


def collect_logs_for_error(cluster: Cluster, folder: Path) -> str:
    """Collect the nodes' logs; return the end of an error message that says where they are, or ""."""
    problems = cluster.collect(folder)
    if problems:
        logger.warning("%s", "; ".join(problems))
    collected = any(path.is_file() and path.stat().st_size for path in folder.rglob("*"))
    return f"; the nodes' logs are in {folder}" if collected else ""


def dump_logs(cluster: Cluster, folder: Path) -> list[str]:
    """Write `folder`/<node>/raft-log.jsonl for every stopped node; return a sentence for each log that failed.

    Evidence level L2: `checker/cluster/dumped_logs.py` checks it.
    """
    if "dump_log" not in cluster.system.capabilities():
        return []

    def dump(node: Node) -> None:
        entries = cluster.system_of(node).dump_log(node)
        target = folder / node.name
        target.mkdir(parents=True, exist_ok=True)
        (target / RAFT_LOG).write_text("".join(json.dumps(dict(entry)) + "\n" for entry in entries), encoding="utf-8")
        mask_files(target / RAFT_LOG)

    problems: list[str] = []
    for name, error in cluster.at_once(dump).items():
        if isinstance(error, CapsizeError | OSError | ValueError | LookupError):
            problems.append(f"{name}: its log could not be dumped: {error}")
        elif isinstance(error, Exception):  # the adapter may raise anything; a test can do without this evidence
            logger.warning("the log of %s could not be dumped", name, exc_info=error)
            problems.append(f"{name}: its log could not be dumped: {in_words(error)}")
    return problems
