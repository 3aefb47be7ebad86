"""Keeps the data directories of an invalid test, as `data/NODE.tar.gz` in its folder."""

import contextlib
import shutil
from typing import Any

from capsize.cluster.cluster import Cluster
from capsize.cluster.node import Node
from capsize.errors import StoreError, in_words
from capsize.history import store
from capsize.history.masked_files import mask_files
from capsize.test.output.record import TestRecord

MAX_BYTES = 100 * 10**6
"""For the archives of all nodes together."""
SHARE_OF_FREE_SPACE = 0.1
"""They take no more of a disk that is nearly full: the report still has to be written."""
MAX_NAMED = 20


def keep_data(cluster: Cluster, record: TestRecord) -> None:
    """Copy the data of the stopped nodes. Raises nothing: run.json lists what is missing, and why."""

    def keep(node: Node) -> dict[str, Any]:
        max_bytes = min(MAX_BYTES, int(shutil.disk_usage(record.folder).free * SHARE_OF_FREE_SPACE))
        archive, left_out = node.agent.pack_data(max_bytes // len(cluster.nodes))
        if archive is None:
            return {}
        node.download(archive, store.data_path(record.folder, node.name))
        mask_files(store.data_path(record.folder, node.name))
        return {"left_out": left_out[-MAX_NAMED:], "left_out_count": len(left_out)}

    kept: dict[str, dict[str, Any]] = {}
    for name, result in cluster.at_once(keep).items():
        if isinstance(result, Exception):
            with contextlib.suppress(OSError):
                store.data_path(record.folder, name).unlink()
            kept[name] = {"error": in_words(result)}
        elif result:
            kept[name] = result
    with contextlib.suppress(StoreError):
        record.update(**{store.DATA: kept})
