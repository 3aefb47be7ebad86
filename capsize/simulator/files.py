"""Files on the disk of a simulated node, for a core that brings its own storage.

    files = SimulatedFiles({})
    descriptor = files.create(Path("/meta"))
    files.write(descriptor, b"…", 0)
    files.sync(descriptor)
    files.take()  ->  [["write", {"names 0 meta": 1}], ["write", {"file 1 0": b"…"}], ["order", "file 1 "]]

Each change is a write of its own, so a loss of power can leave any of them: a late block without an earlier one, or a
file without its name. A name is durable after its folder was synced, the contents after the file was.

`sure 1` is the size that file 1 had when it was synced before the last write to it. Damage before this place is no
interrupted write, and a core must notice it.
"""

import errno
import random
import re
from base64 import b64decode, b64encode
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from capsize.errors import AdapterError
from capsize.raft.persistence.files import Files
from capsize.simulator.disk import Batch, Move

BLOCK = 128
"""Bytes that reach the disk together. Fewer than a real sector has, so that short records are torn, too."""
ROOT = 0
"""The number of the folder above all others. Folders have numbers up to 0, files from 1."""
NAME, CONTENTS = re.compile(r"names -?\d{1,9} "), re.compile(r"(?:file|sure) \d{1,9}(?: |$)")


class SimulatedFiles(Files):
    """The files of one incarnation of a node. Each call is executed at once in memory, and `take` returns its steps."""

    def __init__(self, disk: Mapping[str, Any]) -> None:
        """Read what survived on the disk."""
        self._names: dict[int, dict[str, int]] = {ROOT: {}}
        """By folder, the numbers of its files and folders."""
        self._blocks: dict[int, dict[int, bytes]] = {}
        """What survived of each file."""
        self._contents: dict[int, bytearray] = {}
        self._steps: list[list[Any]] = []
        self._synced: dict[int, int] = {}
        """By file, how many bytes were synced in this incarnation."""
        for key, data in disk.items():
            kind, number, rest = _parts(key)
            if kind == "names":
                self._names.setdefault(int(number), {})[rest] = data
            elif kind == "file":
                self._blocks.setdefault(int(number), {})[int(rest)] = data
        self._clean(disk)

    def _clean(self, disk: Mapping[str, Any]) -> None:
        """Delete what has lost its name."""
        named, folders = {ROOT}, [ROOT]
        while folders:
            for number in self._names.setdefault(folders.pop(), {}).values():
                named.add(number)
                if number < ROOT:
                    folders.append(number)
        lost = {key: None for key in disk if int(_parts(key)[1]) not in named}
        if lost:
            self._steps.append(["write", lost])
        self._names = {number: names for number, names in self._names.items() if number in named}
        numbers = {int(_parts(key)[1]) for key in disk} | named
        self._last_file, self._last_folder = max(numbers), min(numbers)

    def take(self) -> list[list[Any]]:
        """Return what happened since the last call, as steps of the protocol."""
        steps, self._steps = self._steps, []
        return steps

    def reach(self, failpoint: str) -> None:
        """Note that the storage has reached a failpoint."""
        self._steps.append(["reach", failpoint])

    # -- names -------------------------------------------------------------------------------------------------------

    def _name(self, folder: int, numbers: Mapping[str, int | None]) -> None:
        names = self._names[folder]
        for name, number in numbers.items():
            if number is None:
                names.pop(name, None)
            else:
                names[name] = number
        self._steps.append(["write", {f"names {folder} {name}": number for name, number in numbers.items()}])

    def _number(self, path: Path) -> int:
        if (number := self.find(path)) is None:
            raise FileNotFoundError(errno.ENOENT, "no such file", str(path))
        return number

    def find(self, path: Path) -> int | None:
        """Return the number of a file or folder; None if there is none."""
        number = ROOT
        for name in path.parts[1:]:
            if name not in self.entries(number):
                return None
            number = self._names[number][name]
        return number

    def entries(self, folder: int) -> Mapping[str, int]:
        """Return the numbers of what a folder holds, by name."""
        return self._names.get(folder, {})

    def make_folder(self, path: Path) -> None:
        number = ROOT
        for name in path.parts[1:]:
            if name not in self._names[number]:
                self._last_folder -= 1
                self._names[self._last_folder] = {}
                self._name(number, {name: self._last_folder})
            number = self._names[number][name]

    def names(self, folder: Path, ending: str) -> Sequence[str]:
        return sorted(name for name in self._names[self._number(folder)] if name.endswith(ending))

    def create(self, path: Path) -> int:
        self._last_file += 1
        self._contents[self._last_file] = bytearray()
        self._name(self._number(path.parent), {path.name: self._last_file})
        return self._last_file

    def rename(self, path: Path, new: Path) -> None:
        number = self._number(path)
        self._name(self._number(path.parent), {path.name: None})
        self._name(self._number(new.parent), {new.name: number})
        self._steps[-1][1] = self._steps[-2][1] | self._steps[-1][1]  # both or none
        del self._steps[-2]

    def remove(self, path: Path) -> None:
        self._name(self._number(path.parent), {path.name: None})

    def sync_folder(self, path: Path) -> None:
        self.sync(self._number(path))

    # -- contents ----------------------------------------------------------------------------------------------------
    def open(self, path: Path) -> int:
        number = self._number(path)
        self.contents(number)
        return number

    def contents(self, number: int) -> bytearray:
        """Return the bytes of a file; the caller must not change them."""
        if number not in self._contents:
            blocks = self._blocks.get(number, {})
            last = max(blocks, default=0)
            contents = bytearray(last * BLOCK)
            for block_index, block in blocks.items():
                contents[block_index * BLOCK : block_index * BLOCK + len(block)] = block
            self._contents[number] = contents
        return self._contents[number]

    def read(self, path: Path) -> bytes:
        return bytes(self.contents(self._number(path)))

    def write(self, descriptor: int, data: bytes, offset: int) -> int:
        contents, end = self.contents(descriptor), offset + len(data)
        if len(contents) < offset:
            contents.extend(bytes(offset - len(contents)))
        contents[offset:end] = data
        batch: dict[str, Any] = {}
        for block in range(offset // BLOCK, -(-end // BLOCK)):
            batch = {f"file {descriptor} {block}": bytes(contents[block * BLOCK : (block + 1) * BLOCK])}
            self._steps.append(["write", batch])
        if synced := self._synced.get(descriptor):
            batch[f"sure {descriptor}"] = synced
        return len(data)

    def truncate(self, descriptor: int, size: int) -> None:
        contents = self.contents(descriptor)
        gone = range(-(-size // BLOCK), -(-len(contents) // BLOCK))
        del contents[size:]
        blocks: dict[str, Any] = {f"file {descriptor} {block}": None for block in gone} | {f"sure {descriptor}": None}
        self._synced[descriptor] = min(self._synced.get(descriptor, 0), size)
        if size % BLOCK:
            blocks[f"file {descriptor} {size // BLOCK}"] = bytes(contents[size // BLOCK * BLOCK :])
        self._steps.append(["write", blocks])

    def sync(self, descriptor: int) -> None:
        if descriptor > ROOT:
            self._synced[descriptor] = len(self.contents(descriptor))
        self._steps.append(["order", f"{'file' if descriptor > ROOT else 'names'} {descriptor} "])

    def close(self, descriptor: int) -> None:
        """Contents stay in memory: there are few."""


def lost_parts(disk: Batch, lost: Sequence[Batch], moves: Iterable[Move] = ()) -> dict[str, list[str]]:
    """Return the paths of the `names` and `contents` in lost writes, or the `keys` of a core that keeps no files.

    A file that was renamed after a lost write to it is under `renamed`, not `contents`. One that has no name on
    the disk is left out: nothing will read it.
    """
    writes = [(key, data) for batch in lost for key, data in batch.items()]
    named = {number: _parts(key)[1:] for key, number in disk.items() if NAME.match(key) and isinstance(number, int)}

    def path(folder: str, name: str) -> str:
        for _ in named:  # not deeper than there are names
            if int(folder) not in named:
                break
            folder, above = named[int(folder)]
            name = f"{above}/{name}"
        return f"/{name}"

    files = [int(_parts(key)[1]) for key, _ in writes if CONTENTS.match(key)]
    gone = set(map(id, lost))
    renamed = {
        number
        for move, unsynced in moves
        for key, number in move.items()
        if NAME.match(key)
        for batch in unsynced
        if id(batch) in gone and any(name.startswith(f"file {number} ") for name in batch)
    }
    parts = {
        "names": {path(*_parts(key)[1:]) for key, data in writes if NAME.match(key) and data is not None},
        "contents": {path(*named[number]) for number in files if number in named and number not in renamed},
        "renamed": {path(*named[number]) for number in files if number in named and number in renamed},
        "keys": {key for key, _ in writes if not NAME.match(key) and not CONTENTS.match(key)},
    }
    return {word: sorted(names) for word, names in parts.items() if names}


def flip(disk: dict[str, Any], rng: random.Random) -> Callable[[], None] | None:
    """Flip a bit that a core must miss; return what flips it back, or None if there is no such bit."""
    named = {number for key, number in disk.items() if key.startswith("names ")}
    sure = [(key.removeprefix("sure "), size) for key, size in disk.items() if key.startswith("sure ")]
    files = sorted((number, size) for number, size in sure if int(number) in named)
    if not files:
        return None
    number, size = rng.choice(files)
    offset, bit = rng.randrange(size), 1 << rng.randrange(8)
    key = f"file {number} {offset // BLOCK}"

    def turn() -> None:
        block = bytearray(_raw(disk.get(key, b"")))
        if offset % BLOCK < len(block):
            block[offset % BLOCK] ^= bit
            disk[key] = _like(disk[key], bytes(block))

    turn()
    return turn


def tear(disk: dict[str, Any], rng: random.Random) -> None:
    """Append an unfinished write to the newest file of a folder whose files are appended to."""
    appended = {int(key.removeprefix("sure ")) for key in disk if key.startswith("sure ")}
    names = [(*_parts(key)[1:], number) for key, number in disk.items() if key.startswith("names ")]
    folders = {folder for folder, _, number in names if number in appended}
    for _, number in sorted((name, number) for folder, name, number in names if folder in folders)[-1:]:
        blocks = [int(_parts(key)[2]) for key in disk if key.startswith(f"file {number} ")]
        last = f"file {number} {max(blocks, default=0)}"
        block = _raw(disk.get(last, b"")) + b"\x00\x00\x01\x00" + rng.randbytes(rng.randint(1, 40))
        disk[last] = _like(next((disk[key] for key in disk if key.startswith("file ")), b""), block[:BLOCK])


def _raw(block: bytes | str) -> bytes:
    """Return the bytes of a block; those of a driver are text. Raises AdapterError for a text that is not base64."""
    try:
        return block if isinstance(block, bytes) else b64decode(block, validate=True)
    except ValueError:
        raise AdapterError(f"the core wrote {block!r:.80} as a block of a file; expected base64") from None


def _like(other: bytes | str, block: bytes) -> bytes | str:
    """Return a block in the form of another one."""
    return block if isinstance(other, bytes) else b64encode(block).decode()


def _parts(key: str) -> tuple[str, str, str]:
    """Return the kind of a key, the number of its file or folder, and the rest."""
    kind, _, rest = key.partition(" ")
    number, _, rest = rest.partition(" ")
    return kind, number, rest
