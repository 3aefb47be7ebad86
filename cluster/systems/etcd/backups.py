"""Backups of etcd, as `etcdctl snapshot save` takes them and `etcdutl snapshot restore` turns them into members."""

import base64
import hashlib
import json
from pathlib import Path

from capsize.cluster.node import Node
from capsize.cluster.systems.etcd.gateway import Gateway
from capsize.errors import AdapterError

SAVE_S = 20.0
RESTORE_S = 50.0


def save(node: Node, gateway: Gateway) -> bytes:
    """Return the member's database, followed by its checksum.

    A member sends what it has applied. After a linearizable read, that is every write acknowledged before.
    """
    gateway.post(node, "kv/range", {"key": "AA=="}, timeout_s=5.0)
    return joined_parts(gateway.post(node, "maintenance/snapshot", {}, timeout_s=SAVE_S))


def joined_parts(stream: object) -> bytes:
    """Return the bytes in the gateway's stream of JSON lines; raises AdapterError if it broke off."""
    messages = [json.loads(line) for line in str(stream).splitlines()] if isinstance(stream, str) else [stream]
    results = [message.get("result", {}) for message in messages if isinstance(message, dict)]
    data = b"".join(base64.b64decode(result.get("blob", "")) for result in results)
    if hashlib.sha256(data[:-32]).digest() != data[-32:]:
        raise AdapterError(f"etcd's backup is incomplete; its last message was {str(messages[-1:])[:200]}")
    return data


def restore(node: Node, backup: bytes, etcdutl: Path, *, peer_url: str, members: str) -> None:
    """Make the empty data folder of `node` that of one of `members`, a value of --initial-cluster."""
    program, file = f"{node.install_dir}/etcdutl", f"{node.install_dir}/backup.db"
    node.upload(etcdutl, program, mode=0o755)
    node.upload(backup, file)
    token = f"capsize-{backup[-4:].hex()}"  # a new cluster has a new id
    argv = [program, "snapshot", "restore", file, "--name", node.name, "--data-dir", f"{node.data_dir}/etcd"]
    argv += ["--initial-cluster", members, "--initial-cluster-token", token, "--initial-advertise-peer-urls", peer_url]
    done = node.run(argv, timeout_s=RESTORE_S)
    if done.code:
        raise AdapterError(f"{node.name}: etcdutl did not restore the backup: {done.err.strip()[-300:]}")
