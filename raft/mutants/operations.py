"""Mutants in upgrades and disaster recovery. Only real nodes run this code."""

from __future__ import annotations

from collections.abc import Sequence

from ..events import Recovered
from ..log import Entry
from ..persistence.segments import SegmentedLog, decode, format_of
from ..persistence.storage import DiskStorage
from ..runtime.recovery import Backup, Recovery
from . import mutant


class _ReadsOldRecordsWithoutClients(SegmentedLog):
    def decode(self, payload: bytes) -> Entry:
        entry = decode(payload)
        return entry._replace(client="", seq=0) if format_of(payload) < self.disk_format else entry


@mutant(
    "upgrade.old_records_lose_client",
    "a node that writes the new disk format reads log records of the old one without their client and request number",
    "I10",
    "I17",
    bites_with="--then disk_format=2 --faults upgrade",
)
class OldRecordsLoseClient(DiskStorage):
    """Like etcd-io/etcd#19557: the new release does not find a fact where the old one stored it."""

    log_class = _ReadsOldRecordsWithoutClients


@mutant(
    "force.drops_log",
    "a forced cluster of one keeps only what its disk shows to be committed: the snapshot, but not the log",
    "durability",
    bites_with="--faults recover-quorum",
)
class ForceDropsLog(Recovery):
    """The rule of etcd's `--force-new-cluster`, in a Raft that does not store its commit index."""

    def entries_to_keep(self, recovered: Recovered) -> Sequence[Entry]:
        return ()


@mutant(
    "restore.skips_source",
    "the node that took a backup does not load it, as if it still had that state",
    "I17",
    "durability",
    bites_with="--faults restore",
)
class RestoreSkipsSource(Recovery):
    """Like openbao/openbao#2455: a restored backup reaches all nodes but one."""

    def load_backup(self, backup: Backup) -> None:
        if backup.node != self.node:
            super().load_backup(backup)
