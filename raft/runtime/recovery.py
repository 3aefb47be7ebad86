"""Disaster recovery: a new cluster starts from the data of one survivor, or from a backup.

An operator orders it with a file in the data directory of a stopped node:

    force-alone    empty; the node goes on as a cluster of one, with its snapshot and its whole log
    restore        a backup; the node starts from it, with the `members` of its configuration as voters

Both replace the node's data by one snapshot with the new configuration, so servers that join later never see an old
one. The file is removed before the node serves; after a crash before that, the order is executed again.
No node of the old cluster may run any more, or come back with its data.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any, NamedTuple

from ..configuration import Configuration
from ..events import CompactLog, PersistMeta, Recovered, SaveSnapshot, Snapshot
from ..log import START, Entry, Position, json_text
from ..persistence.segments import Corrupt
from ..persistence.storage import DiskStorage
from ..state_machine import StateMachine

FORCE_ALONE = "force-alone"
RESTORE = "restore"


class Backup(NamedTuple):
    """The state machine of the server `node` after it had applied the entry at `base`."""

    node: str
    base: Position
    state: dict[str, Any]


class Recovery:
    """Executes an operator's order at boot, before the core exists. `machine` is an empty state machine."""

    def __init__(self, node: str, members: Sequence[str], storage: DiskStorage, machine: StateMachine) -> None:
        self.node = node
        self.members = tuple(members)
        self.storage = storage
        self.machine = machine

    def execute_order(self, recovered: Recovered) -> Recovered:
        """Return the state to start from: `recovered` itself if there is no order. Raises Corrupt."""
        if self.storage.files.names(self.storage.directory, RESTORE):
            order, base, voters = RESTORE, self._restore(), self.members
        elif self.storage.files.names(self.storage.directory, FORCE_ALONE):
            order, base, voters = FORCE_ALONE, self._replay(recovered), (self.node,)
        else:
            return recovered
        content = {**self.machine.dump(), "configuration": [base.index, Configuration(voters).to_json()]}
        snapshot = Snapshot(base, json_text(content))
        term = max(recovered.term, base.term)
        self.storage.execute(
            [PersistMeta(1, term, recovered.vote), SaveSnapshot(2, snapshot), CompactLog(3, base, True)]
        )
        self.storage.files.remove(self.storage.directory / order)
        self.storage.files.sync_folder(self.storage.directory)
        self.storage.notes.append(f"{order}: a new cluster of {', '.join(voters)} starts from index {base.index}")
        return recovered._replace(term=term, entries=(), snapshot=snapshot)

    # -- a cluster of one --------------------------------------------------------------------------------------
    def _replay(self, recovered: Recovered) -> Position:
        """Apply the node's own data to the state machine; return the position of the last entry."""
        base = START
        if recovered.snapshot is not None:
            base = recovered.snapshot.base
            self.machine.load(json.loads(recovered.snapshot.data))
        for entry in self.entries_to_keep(recovered):
            self.machine.apply(entry)
            base = Position(entry.index, entry.term)
        return base

    def entries_to_keep(self, recovered: Recovered) -> Sequence[Entry]:
        """Return the whole log: the commit index is not on the disk, so any entry may have been acknowledged."""
        return recovered.entries

    # -- a backup ------------------------------------------------------------------------------------------------
    def _restore(self) -> Position:
        """Load the backup into the state machine; return the position of its last entry."""
        path = self.storage.directory / RESTORE
        try:
            stored = json.loads(self.storage.files.read(path))
            backup = Backup(stored["node"], Position(*stored["base"]), stored["state"])
            self.load_backup(backup)
        except (ValueError, KeyError, TypeError, AttributeError) as error:
            raise Corrupt(f"{path} is not a backup: {error!r}") from error
        return backup.base

    def load_backup(self, backup: Backup) -> None:
        """Replace the state machine's contents, with the client sessions, by those of the backup."""
        self.machine.load(backup.state)
