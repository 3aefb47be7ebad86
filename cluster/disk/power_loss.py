"""Samples the state of a disk after a power failure, from all states that are allowed after the last syncs.

`MODES` says which states are possible; docs/explanation/disks.md has the rules and their sources. The outcome for a
file depends on the seed and its path only, not on other files.
"""

from __future__ import annotations

import os
import random
import stat
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from capsize.cluster.disk.inode import Attributes, Change, Inode, NameChange, Truncation, Zeroing
from capsize.cluster.disk.volume import OURS, ROOT, Synced, Volume, merged

if TYPE_CHECKING:
    Parts = list[tuple[int, int]]
    """The ranges of a write that reached the disk, as (start, end) in the file."""
    Kept = dict[Change, Parts]
    """What reached the disk of each change. A truncation that was undone is missing."""

MODES = ("strict", "torn", "renames", "reordered", "directories")
"""strict        exactly the unsynced data is lost; names are those of the journal
torn          unsynced writes survive in order, up to the middle of one of them
renames       like torn, and a rename only survives for certain if its folder, or what it moved, was synced afterwards
reordered     any part of the unsynced data may survive: later writes without earlier ones, torn writes, only sizes
directories   like reordered, and a name only survives for certain if its folder was synced"""
SECTOR = 512
"""A disk writes whole sectors."""


def crash(volume: Volume, mode: str, seed: int, log_sync: Callable[[Inode, Synced], None]) -> dict[str, Any]:
    """Change the volume to a state that a crash may leave now; return what was lost, for each file.

    `log_sync` gets the unsynced writes that survive. They are on the disk, and a restarted node may acknowledge them.
    """
    volume.write_back()
    lost: dict[str, Any] = {"mode": mode, "seed": seed, "files": {}, "names": lose_names(volume, mode, seed)}
    count_links(volume)
    for inode in list(volume.inodes.values()):
        if inode.changes and stat.S_ISREG(inode.mode) and inode.links > 0:
            path = inode.path()
            kept, size = sample_contents(inode.changes, mode, random.Random(f"{seed}:{path}"))
            if outcome := count_writes(inode, kept, size):
                lost["files"][path] = outcome
            if saved := [change for change in inode.unsynced() if kept.get(change)]:
                log_sync(inode, Synced.of(saved))
            rewrite(volume.open(inode), inode, kept, size)
        inode.changes.clear()
    volume.forget()
    volume.dead = False
    volume.failing = 0
    return lost


# -- names -------------------------------------------------------------------------------------------------------
def lose_names(volume: Volume, mode: str, seed: int) -> list[str]:
    """Undo the lost name changes; return them as shell commands."""
    pending = volume.name_changes
    safe = volume.bound([change for change in pending if is_safe(volume, change, mode)])
    open_ = [change for change in pending if change.number not in safe]
    rng = random.Random(f"{seed}:names")
    if mode == "strict":
        gone = open_
    elif mode in ("torn", "reordered"):  # the journal is written in order, so only the last changes can be missing
        gone = open_[rng.randint(0, len(open_)) :]
    elif mode == "renames":
        # Only an fsync lets a change overtake an earlier one. So with a rename, all later unsynced changes are lost.
        renames = [change.number for change in open_ if change.moves and rng.random() < 0.5]
        first_lost = min([*renames, rng.randint(volume.journaled, volume.name_count) + 1])
        gone = [change for change in open_ if change.number >= first_lost]
    else:
        gone = with_dependents([change for change in open_ if rng.random() < 0.5], open_)
    numbers = {change.number for change in gone}
    for change in reversed(pending):
        for folder, name, before, _ in reversed(change.edits):
            put(folder, name, before)
    for change in pending:
        if change.number not in numbers:
            for folder, name, _, after in change.edits:
                put(folder, name, after)
    for name in [name for name in volume.root.names if name.startswith(OURS)]:  # a removed probe must not return
        del volume.root.names[name]
    volume.name_changes = []
    return [in_words(change) for change in gone if not change.edits[0].name.startswith(OURS)]


def with_dependents(lost: list[NameChange], changes: list[NameChange]) -> list[NameChange]:
    """Return those of `changes` that are `lost`, and all later changes that depend on them."""
    numbers = {change.number for change in lost}
    gone: list[NameChange] = []
    missing: set[tuple[int, str]] = set()
    for change in changes:
        if change.number in numbers or not missing.isdisjoint(change.needs):
            gone.append(change)
            missing |= change.touches
    return gone


def was_synced_after(inode: Inode, change: NameChange) -> bool:
    """Return whether a file or folder, or anything below it, was synced after a name change."""
    return change.number <= inode.journaled or any(was_synced_after(below, change) for below in inode.names.values())


def is_safe(volume: Volume, change: NameChange, mode: str) -> bool:
    """Return whether a name change has certainly reached the disk, whatever becomes of earlier ones."""
    if mode == "renames":
        return any(edit.after is not None and was_synced_after(edit.after, change) for edit in change.edits)
    return mode != "directories" and change.number <= volume.journaled


def put(folder: Inode, name: str, inode: Any) -> None:
    if inode is None:
        folder.names.pop(name, None)
    else:
        folder.names[name] = inode
        if inode.folder or not inode.is_where_it_was:
            inode.where = (folder, name)


def in_words(change: NameChange) -> str:
    """Return a name change as a shell command."""
    first = change.edits[0]
    if isinstance(first.folder, Attributes):
        return f"setfattr {'-x' if first.after is None else '-n'} {first.name} {first.folder.owner.path()}"
    path = "/".join(filter(None, [first.folder.path(), first.name]))
    if change.moves:
        last = change.edits[1]
        command = "mv --exchange" if change.exchanges else "mv"
        return f"{command} {path} {'/'.join(filter(None, [last.folder.path(), last.name]))}"
    if first.after is None:
        return f"rm {path}"
    return f"{'mkdir' if first.after.folder else 'create'} {path}"


def count_links(volume: Volume) -> None:
    """Recount the names of every inode; an inode in a lost folder has none."""
    for inode in volume.inodes.values():
        inode.links = 0
        inode.lookups = 0
    volume.root.links = 2
    folders = [volume.root]
    while folders:
        folder = folders.pop()
        folder.subfolders = sum(inode.folder for inode in folder.names.values())
        for name, inode in folder.names.items():
            inode.links += 2 if inode.folder else 1
            if not inode.is_where_it_was:
                inode.where = (folder, name)
            if inode.folder:
                folders.append(inode)
    volume.orphans = {number: inode for number, inode in volume.inodes.items() if not inode.links and number != ROOT}


# -- contents ----------------------------------------------------------------------------------------------------
def sample_contents(changes: list[Change], mode: str, rng: random.Random) -> tuple[Kept, int]:
    """Return what has reached the disk of a file's changes, and the size of the file."""
    synced = max((index + 1 for index, change in enumerate(changes) if change.durable), default=0)
    if mode == "strict":
        kept, size = reached_before(changes, synced)
    elif mode in ("torn", "renames"):
        kept, size = reached_in_order(changes, rng)
    else:
        kept, size = reached_in_any_order(changes, synced, rng)
    return with_whole_sectors(changes, kept), size


def reached_before(changes: list[Change], count: int) -> tuple[Kept, int]:
    """Return the state after the first `count` changes, without those that a failed fsync has lost."""
    written = [change for change in changes[:count] if not change.lost]
    size = written[-1].size_after if written else changes[0].size_before
    return {change: sectors(change) for change in written}, size


def reached_in_order(changes: list[Change], rng: random.Random) -> tuple[Kept, int]:
    """Let the power fail between two sectors of one write if there is such a point, and else between two changes."""
    unsynced = [index for index, change in enumerate(changes) if not change.durable and not change.lost]
    writes = [index for index in unsynced if not isinstance(changes[index], Zeroing)]
    inside = [(index, count) for index in writes for count in range(1, len(sectors(changes[index])))]
    between = [(index, 0) for index in unsynced]
    last, count = rng.choice(inside or between or [(len(changes), 0)])
    kept, size = reached_before(changes, last)
    if count:
        parts = kept[changes[last]] = sectors(changes[last])[:count]
        size = max(size, parts[-1][1])
    return kept, size


def can_tear(volume: Volume) -> bool:
    """Return whether some unsynced write spans several sectors, so that a power loss can keep a part of it."""
    files = (inode for inode in volume.inodes.values() if stat.S_ISREG(inode.mode) and inode.links > 0)
    changes = (change for inode in files for change in inode.unsynced())
    return any(not isinstance(change, Zeroing) and len(sectors(change)) > 1 for change in changes)


def reached_in_any_order(changes: list[Change], synced: int, rng: random.Random) -> tuple[Kept, int]:
    """Keep any of the writes after the first `synced` changes, and the size of any moment since then."""
    chance = rng.choice((0.0, 0.5, 0.5, 0.8))
    parts = [reached(change, chance, rng) for change in changes]
    journaled = rng.randint(synced, len(changes))
    kept: Kept = {}
    for index, change in enumerate(changes):
        if index >= journaled and isinstance(change, Truncation):
            break  # later writes went to new blocks, which the old file does not have
        kept[change] = parts[index]
    return kept, reached_before(changes, journaled)[1]


def reached(change: Change, chance: float, rng: random.Random) -> Parts:
    """Return the parts of a write that reached the disk: all, none, or some sectors."""
    sample, torn = rng.random(), rng.random() < 0.25 and not isinstance(change, Zeroing)
    if change.durable:
        return sectors(change)
    if change.lost or sample >= chance:
        return []
    return [part for part in sectors(change) if not torn or rng.random() < 0.5]


def sectors(change: Change) -> Parts:
    """Split a write at the borders of sectors."""
    if not change.length:
        return []
    start, end = change.offset, change.offset + change.length
    return [(max(start, edge), min(end, edge + SECTOR)) for edge in range(start - start % SECTOR, end, SECTOR)]


def with_whole_sectors(changes: list[Change], kept: Kept) -> Kept:
    """Add the earlier writes to each sector that reached the disk: the kernel wrote it as it was at that moment."""
    whole: Kept = dict(kept)
    written: set[int] = set()
    for change in reversed(changes):
        written.update(start // SECTOR for start, _ in kept.get(change, ()))
        if written and change.length:
            whole[change] = merged([part for part in sectors(change) if part[0] // SECTOR in written])
    return whole


def rewrite(fd: int, inode: Inode, kept: Kept, size: int) -> None:
    """Undo all changes of a file, and repeat what is kept of them."""
    data: dict[Change, list[tuple[int, bytes]]] = {}
    for change in reversed(inode.changes):
        parts = kept.get(change, ())
        data[change] = [(start, os.pread(fd, end - start, start).ljust(end - start, b"\0")) for start, end in parts]
        os.pwrite(fd, change.old.ljust(change.length, b"\0"), change.offset)
        if isinstance(change, Truncation):
            for start, piece in change.removed:
                os.pwrite(fd, piece, start)
            if change not in kept:
                inode.reserved = change.reserved
    for change in inode.changes:
        if isinstance(change, Truncation) and change in kept:
            os.ftruncate(fd, change.size_after)
        for start, piece in data[change]:
            os.pwrite(fd, piece, start)
    os.ftruncate(fd, size)
    inode.size = size


def count_writes(inode: Inode, kept: Kept, size: int) -> dict[str, Any]:
    """Return how many unsynced writes of a file are lost, torn and kept; nothing if the file stays as it is."""
    writes = [change for change in inode.changes if not change.durable and change.length]
    whole = sum(kept.get(change) == [(change.offset, change.offset + change.length)] for change in writes)
    nothing = sum(not kept.get(change) for change in writes)
    if whole == len(writes) and size == inode.size:
        return {}
    return {"lost": nothing, "torn": len(writes) - whole - nothing, "kept": whole, "size": [inode.size, size]}
