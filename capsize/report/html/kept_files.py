"""The nodes' data and stacks that a failed run has kept, for `kept.html.j2`."""

from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

from capsize.history import store
from capsize.history.json_object import JsonObject
from capsize.text.formatting import count, several_lines, size, visible

MAX_STACK_BYTES = 600_000
"""For all nodes together. Of a longer dump the page has both ends: a JVM reports deadlocks last."""


@dataclass(frozen=True, slots=True)
class KeptFile:
    """A file of one node. `path` is relative to the run's folder; None if the file is missing."""

    node: str
    path: str | None
    note: str
    text: str = ""

    @property
    def href(self) -> str:
        return quote(self.path or "")


def kept_data(folder: Path, run: JsonObject) -> list[KeptFile]:
    """Return the archive of each node that had data."""
    files: list[KeptFile] = []
    for node in run.child(store.DATA):
        facts, path = run.child(store.DATA).child(node), store.data_path(folder, node)
        if not _is_in(folder, path):
            files.append(_missing(node, facts))
            continue
        note = size(path.stat().st_size)
        if left_out := facts.whole("left_out_count"):
            names = visible(", ".join(facts.texts("left_out")), 600)
            note += f"; without {count(left_out, 'file')} that did not fit or could not be read: {names}"
        files.append(KeptFile(visible(node), path.relative_to(folder).as_posix(), note))
    return files


def kept_stacks(folder: Path, run: JsonObject) -> list[KeptFile]:
    """Return the stacks of each node that was asked for them."""
    files: list[KeptFile] = []
    nodes = run.child(store.STACKS)
    for node in sorted(nodes):
        facts, path = nodes.child(node), store.stacks_path(folder, node)
        if not _is_in(folder, path):
            files.append(_missing(node, facts))
            continue
        note = "at the end of the test" if facts.get("at_end") else "when the stall was proved"
        dump, half = path.read_bytes(), MAX_STACK_BYTES // len(nodes) // 2
        if len(dump) > 2 * half:
            dump = dump[:half] + b"\n\n[the middle is only in the file]\n\n" + dump[-half:]
        text = several_lines(dump.decode(errors="replace"), len(dump), widest=1000)
        files.append(KeptFile(visible(node), path.relative_to(folder).as_posix(), note, text))
    return files


def _is_in(folder: Path, path: Path) -> bool:
    """Return whether this is a file of the run. A page must not show what a stored name or link points to."""
    return path.is_file() and path.resolve().is_relative_to(folder.resolve())


def _missing(node: str, facts: JsonObject) -> KeptFile:
    error = visible(facts.text("error"), 400)
    return KeptFile(visible(node), None, f"not collected: {error}" if error else "the file has been removed")
