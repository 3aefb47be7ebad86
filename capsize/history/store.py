"""The store: one folder for each run, links to the latest one, and files that are written completely or not at all.

store/latest -> register/20261123T101502Z-s7
store/register/latest -> 20261123T101502Z-s7
store/suites/20261123T101502Z-s7.json
store/campaigns/20261123T101502Z-s7.json
store/register/20261123T101502Z-s7/  run.json history.jsonl schedule.json verdict.json report.html capsize.log nodes/
"""

import json
import os
import re
from collections.abc import Generator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from capsize.errors import StoreError, UsageError
from capsize.history.versions import FIRST, VERSIONS, check_version
from capsize.masking import Reach, masked
from capsize.text.decoding import decode, describe

if TYPE_CHECKING:
    from datetime import datetime

RUN, HISTORY, SCHEDULE = "run.json", "history.jsonl", "schedule.json"
VERDICT, REPORT, ISSUE, LOG = "verdict.json", "report.html", "issue.md", "capsize.log"
HISTORY_HEADER = b'{"capsize":"history","version":%d}\n' % VERSIONS[HISTORY]
RAFT_LOG = "raft-log.jsonl"
"""The entries of a node's Raft log at the end of the run: one for each line, the oldest first."""
DATA, STACKS = "data", "stacks"
"""The folders with the nodes' data after an invalid run and their stacks after a stall, and their keys in run.json."""
MEMBERS = "members_at_stall"
"""The key in run.json for the voters and learners that each node named during a stall."""
VERSION = FIRST
"""Version of the output of `--json`, and of the files in the store unless `versions.py` gives them a later one."""
LATEST = "latest"
INDEX = "index.html"
"""The list of the newest runs, at the top of the store."""
CAMPAIGNS = "campaigns"
"""The folder of the campaigns' files; it contains no runs."""
_RUN_NAME = re.compile(r"\d{8}T\d{6}Z-s\d")
SUITES = "suites"
"""The folder with the record and the page of each run."""
MAX_TEST_NAME = 80


@contextmanager
def store_errors(path: Path, doing: str) -> Generator[None]:
    """Turn an OSError about `path` into a StoreError with the failed action and advice."""
    try:
        yield
    except OSError as error:
        advice = {
            "PermissionError": "no permission; choose another folder with --store",
            "NotADirectoryError": "a file stands where a folder is needed; choose another folder with --store",
            "FileNotFoundError": "there is no such file or folder",
        }.get(type(error).__name__, error.strerror or str(error))
        if error.errno in (28, 122):  # ENOSPC, EDQUOT
            advice = "the disk is full; earlier data is kept; free some space or use --store"
        if error.errno == 30:
            advice = "the file system is read-only; choose another folder with --store"
        raise StoreError(f"{path}: cannot {doing}: {advice}") from error


def make_store(store: Path) -> None:
    """Create the store unless it exists. Runs can be large, so git ignores them; to commit them, delete .gitignore."""
    if store.exists():
        return
    with store_errors(store, "make the folder"):
        try:
            store.mkdir(parents=True)
        except FileExistsError:  # another process makes it at the same moment
            return
    write_text(store / ".gitignore", "*\n")


def make_folder(path: Path) -> Path:
    """Create a folder with its parents unless it exists, and return it. Raises StoreError."""
    with store_errors(path, "make the folder"):
        path.mkdir(parents=True, exist_ok=True)
    return path


def check_name(name: str) -> None:
    """Raise UsageError if tests cannot be stored in a folder of this name."""
    if name in (LATEST, CAMPAIGNS, SUITES):
        raise UsageError(f"--name: the store itself has a folder called {name}; choose another name")


def new_folder(store: Path, name: str, seed: int, started: datetime, test: str | None = None) -> Path:
    """Create a new folder for a test that starts at `started` (UTC), and return it. `test` is its name in its run."""
    check_name(name)
    stem = f"{started:%Y%m%dT%H%M%SZ}-s{seed}"
    if test is not None:
        stem += f"-{re.sub(r'[^a-z0-9]+', '-', test.lower())[:MAX_TEST_NAME].strip('-')}"
    parent = store / name
    make_store(store)
    make_folder(parent)
    for again in range(1, 1000):
        folder = parent / (stem if again == 1 else f"{stem}-{again}")
        with store_errors(folder, "make the folder"):
            try:
                folder.mkdir()
            except FileExistsError:
                continue
            return folder
    raise StoreError(f"{parent}: a thousand runs with seed {seed} began in the same second")


def data_path(folder: Path, node: str) -> Path:
    """Return where a run keeps the data directory of a node."""
    return folder / DATA / f"{node}.tar.gz"


def stacks_path(folder: Path, node: str) -> Path:
    """Return where a run keeps the stacks of a node."""
    return folder / STACKS / f"{node}.txt"


def link_latest(folder: Path) -> None:
    """Point `latest` of the name and of the whole store at this run, atomically."""
    for link, target in (
        (folder.parent / LATEST, folder.name),
        (folder.parent.parent / LATEST, f"{folder.parent.name}/{folder.name}"),
    ):
        with store_errors(link, "write the link"):
            if link.exists() and not (link.is_symlink() and _RUN_NAME.search(str(link.readlink()))):
                continue  # the user's own file, folder or link
            new = link.with_name(f".latest-{os.getpid()}")
            new.unlink(missing_ok=True)
            new.symlink_to(target)
            new.replace(link)


@contextmanager
def logged_to(folder: Path) -> Generator[None]:
    """Write capsize's log to `capsize.log` in `folder` during the block. Raises StoreError if that fails."""
    import logging

    class Log(logging.FileHandler):
        def handleError(self, record: logging.LogRecord) -> None:  # noqa: N802 (logging's name)
            """Ignore it: the run reports a full disk by itself."""

        def format(self, record: logging.LogRecord) -> str:
            return masked(super().format(record), Reach.PROSE)

        def close(self) -> None:
            with suppress(OSError):
                super().close()

    with store_errors(folder / LOG, "write the log"):
        handler = Log(folder / LOG, encoding="utf-8")
    handler.setFormatter(logging.Formatter("%(asctime)s %(levelname)s %(name)s %(message)s"))
    logger = logging.getLogger("capsize")
    level, logger.level = logger.level, logging.DEBUG
    logger.addHandler(handler)
    try:
        yield
    finally:
        logger.removeHandler(handler)
        logger.level = level
        handler.close()


MAX_INPUT_BYTES = 64 << 20
"""Limit for a schedule, an adapter or a list of hosts."""


def read_given(path: Path, flag: str) -> str:
    """Return the text of the file given with `flag`. Raises UsageError if it is unreadable, binary or too long."""
    try:
        with path.open("rb") as file:
            data = file.read(MAX_INPUT_BYTES + 1)
        if len(data) > MAX_INPUT_BYTES:
            raise UsageError(f"{flag}: {path} is longer than {MAX_INPUT_BYTES >> 20} MB")
        return decode(data)
    except FileNotFoundError:
        raise UsageError(f"{flag}: {path}: there is no such file") from None
    except OSError as error:
        raise UsageError(f"{flag}: cannot read {path}: {error.strerror}") from None
    except UnicodeDecodeError as error:
        raise UsageError(f"{flag}: {path}: {describe(error)}") from None


def write_text(path: Path, text: str) -> None:
    """Write a file completely or not at all. Lone surrogates, invalid in UTF-8, become JSON escapes."""
    new = path.with_name(f".{path.name}.{os.getpid()}.new")  # workers may write the same file
    with store_errors(path, "write"):
        try:
            with new.open("w", encoding="utf-8", errors="backslashreplace") as file:
                file.write(masked(text))
                file.flush()
                os.fsync(file.fileno())
            new.replace(path)
        except OSError:
            new.unlink(missing_ok=True)
            raise


def write_json(path: Path, data: Mapping[str, Any]) -> None:
    """Write a JSON object completely or not at all, with its keys in order."""
    write_text(path, json.dumps(data, indent=1, ensure_ascii=False, default=str) + "\n")


def read_json(path: Path, *, name: str | None = None) -> dict[str, Any]:
    """Return the JSON object in `path`. `name` is the usual name of such a file, if the user may have renamed it.

    Raises StoreError for anything else, and for a file of a newer capsize.
    """
    with store_errors(path, "read"):
        content = path.read_bytes()
    try:
        data = json.loads(decode(content))
    except UnicodeDecodeError as error:
        raise StoreError(f"{path}: {describe(error)}") from None
    except ValueError as error:
        raise StoreError(f"{path}: not JSON: {error}") from error
    except RecursionError:
        raise StoreError(f"{path}: its JSON is nested too deeply") from None
    if not isinstance(data, dict):
        raise StoreError(f"{path}: expected a JSON object")
    check_version(data, str(path), name=name)
    return data


def run_folder(given: Path) -> Path:
    """Return the folder of a run, with links such as `latest` resolved, because they may change soon.

    Raises UsageError if `given` is no run of a store.
    """
    if not given.exists():
        raise UsageError(f"{given}: there is no such run (capsize list runs)")
    if given.parent.name == CAMPAIGNS and given.suffix == ".json":
        raise UsageError(f"{given}: this is the file of a campaign; expected one of the runs that it names")
    if not (given / RUN).is_file():
        raise UsageError(f"{given}: this is no run, it has no {RUN}; expected store/<name>/<time>-s<seed>, or a latest")
    return shown(given)


def shown(path: Path) -> Path:
    """Return a path without links; relative if it is below the working directory."""
    real = path.resolve()
    return real.relative_to(Path.cwd()) if real.is_relative_to(Path.cwd()) else real
