"""Random file operations give the same answers on capsize's file system as on the kernel's.

The kernel's copy also says what a power loss may leave: each sector of a file is as it was at the file's last fsync,
or at some moment since then.
"""

import errno
import mmap
import os
import random
import stat

import linux_calls
import pytest
from lone_node import LoneNode

from capsize.cluster.disk.power_loss import MODES, SECTOR

pytestmark = [pytest.mark.fuse, pytest.mark.realtime, pytest.mark.slow]
FOLDERS = ["d", "e", "d/e", "e/d"]
FILES = ["a", "a", "a", "b", "b", "d/a", "e/a", "d/e/a"]
ON_CONTENTS = [
    "write",
    "write",
    "append",
    "write_synchronously",
    "write_mapped",
    "truncate",
    "allocate",
    "punch",
    "read",
    "sync",
]
ON_NAMES = ["create", "rename", "link", "unlink", "write_unlinked", "relist", "exchange", "create_unnamed"]
ON_FOLDERS = ["mkdir", "mkdir", "rmdir", "rename", "exchange", "sync"]


def generate(rng):
    """Return an operation with its arguments. Now and then it gets a name that does not fit."""
    words, names = rng.choice([(ON_CONTENTS, FILES), (ON_CONTENTS, FILES), (ON_NAMES, FILES), (ON_FOLDERS, FOLDERS)])
    if rng.random() < 0.1:
        names = [*FILES, *FOLDERS, "x" * 256]
    offset = rng.choice([0, SECTOR, 4096, rng.randrange(SECTOR), rng.randrange(12_000)])
    data = rng.choice([rng.randbytes, rng.randbytes, bytes])(rng.choice([1, 100, SECTOR, 5000]))
    return rng.choice(words), rng.choice(names), rng.choice(names), offset, data


def execute(root, word, name, other, offset, data):
    """Return the answer of an operation, or the name of its error."""
    path = root / name
    try:
        if word in ("rename", "link"):
            return getattr(os, word)(path, root / other)
        if word in ("mkdir", "rmdir", "unlink"):
            return getattr(os, word)(path)
        if word == "exchange":
            return linux_calls.rename(path, root / other, linux_calls.EXCHANGE)
        if word == "create_unnamed":
            with os.fdopen(os.open(root, os.O_TMPFILE | os.O_RDWR), "wb", buffering=0) as file:
                return file.write(data), os.fstat(file.fileno()).st_nlink, linux_calls.give_name(file.fileno(), path)
        flags = {"append": os.O_APPEND, "write_synchronously": os.O_DSYNC, "create": os.O_TRUNC}.get(word, 0)
        flags |= os.O_RDONLY if word in ("read", "sync", "relist") else os.O_RDWR | os.O_CREAT
        handle = os.open(path.parent if word == "relist" else path, flags)
        try:
            return use(handle, path, word, offset, data)
        finally:
            os.close(handle)
    except OSError as error:  # POSIX allows either for a folder that is not empty
        return errno.errorcode[error.errno].replace("ENOTEMPTY", "EEXIST")


def use(handle, path, word, offset, data):
    match word:
        case "write" | "append" | "write_synchronously":
            return os.pwrite(handle, data, offset)
        case "write_mapped" if os.fstat(handle).st_size > offset:
            with mmap.mmap(handle, 0) as memory:
                memory[offset : offset + len(data)] = data[: len(memory) - offset]
                return memory[:], os.pread(handle, len(data), offset)
        case "write_unlinked":
            path.unlink()
            return os.pwrite(handle, data, offset), os.pread(handle, 20_000, 0), os.fstat(handle).st_nlink
        case "relist":
            before = sorted(entry.name for entry in os.scandir(handle))
            path.touch()
            return before, sorted(entry.name for entry in os.scandir(handle))
        case "truncate":
            os.ftruncate(handle, offset)
        case "allocate":
            os.posix_fallocate(handle, offset, len(data))
        case "punch":
            linux_calls.fallocate(handle, linux_calls.PUNCH_HOLE, offset, len(data))
        case "read":
            return os.pread(handle, len(data), offset)
        case "sync":
            os.fsync(handle)
    return None


def tree(root):
    """Return the contents and the number of links for each path; None for a folder."""
    return {
        str(path.relative_to(root)): None if stat.S_ISDIR(status.st_mode) else (path.read_bytes(), status.st_nlink)
        for path, status in ((path, path.stat()) for path in root.rglob("*"))
    }


def contents(root, listed):
    """Return the files of a tree by their inodes on capsize's disk, which never uses a number twice."""
    return {(root / name).stat().st_ino: file[0] for name, file in listed.items() if file}


def is_mix_of(left, versions):
    """Return whether a file has the size of one version, and each sector of one; after its end a version has zeros."""
    padded = [version.ljust(len(left), b"\0")[: len(left)] for version in versions]
    has_size = len(left) in map(len, versions) or (len(left) % SECTOR == 0 and len(left) > min(map(len, versions)))
    sectors = (slice(start, start + SECTOR) for start in range(0, len(left), SECTOR))
    return has_size and all(any(left[sector] == version[sector] for version in padded) for sector in sectors)


def compare(node, kernel, mode, seed):
    rng, ours = random.Random(f"{mode} {seed}"), node.data
    versions = {}  # inode -> its contents at its last fsync, and since then
    named = set()  # the files that have had a name ever since all folders were synced
    syncs_folders_at = rng.choice([20, 30, 39])
    for step in range(40):
        operation = word, name, *_ = generate(rng)
        answer = execute(kernel, *operation)
        assert execute(ours, *operation) == answer, (seed, operation)
        expected = tree(kernel)
        files = contents(ours, expected)
        for inode, data in files.items():
            versions.setdefault(inode, [b""]).append(data)
        if word in ("sync", "write_synchronously") and expected.get(name):
            del versions[(ours / name).stat().st_ino][:-1]
        versions = {inode: versions[inode] for inode in files}
        if step == syncs_folders_at:
            for folder in (".", *(path for path in expected if expected[path] is None)):
                node.sync(folder)
            named = set(files)
        named &= files.keys()
        if word == "link" and answer is None and mode == "directories":  # it may be lost, and a later unlink kept
            named.discard((ours / name).stat().st_ino)
    assert tree(ours) == expected, seed
    node.lose_power(mode, seed)
    left = contents(ours, tree(ours))
    assert named <= left.keys(), seed
    assert syncs_folders_at < step or tree(ours).keys() == expected.keys(), seed
    for inode in left.keys() & versions.keys():
        assert is_mix_of(left[inode], versions[inode]), seed
        assert mode != "strict" or left[inode] == versions[inode][0], seed


@pytest.mark.parametrize("seeds", [range(15), pytest.param(range(15, 200), marks=pytest.mark.long)], ids=len)
@pytest.mark.parametrize("mode", MODES)
def test_answers_are_the_kernels_and_synced_data_survives(tmp_path, mode, seeds):
    with LoneNode(tmp_path / "node") as node:
        for seed in seeds:
            node.agent.wipe()
            (tmp_path / str(seed)).mkdir()
            compare(node, tmp_path / str(seed), mode, seed)
