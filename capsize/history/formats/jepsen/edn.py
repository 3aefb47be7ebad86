"""Read Jepsen's histories: EDN maps, one or several on a line, alone or in a vector or list.

Porcupine's KV histories are the same maps with a `:key`. `events.py` decides what the maps mean.
"""

from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from capsize.errors import HistoryError
from capsize.history.assembly.own_events import Event
from capsize.history.assembly.pairing import Events
from capsize.history.columns import History
from capsize.history.formats.blocks import blocks_of_lines, text_of
from capsize.history.formats.jepsen.edn_columns import read_columns
from capsize.history.formats.jepsen.edn_text import EdnError, EdnReader
from capsize.history.formats.jepsen.events import events_of_columns, events_of_maps, read_jepsen_events
from capsize.history.formats.mapping.event_fields import OWN, EventNames
from capsize.history.formats.mapping.omissions import Omissions
from capsize.history.formats.mapping.options import NOTHING_CHOSEN, Chosen
from capsize.history.formats.mapping.unread import with_omissions

Blocks = Iterator[tuple[Sequence[int], bytes]]
"""The numbers of some lines in the file, and their text."""


def _blocks(path: Path) -> Blocks:
    for first, block in blocks_of_lines(path):
        yield range(first, first + block.count(b"\n") + 1), block


def read_edn(path: Path, chosen: Chosen = NOTHING_CHOSEN, *, blocks: Callable[[Path], Blocks] = _blocks) -> History:
    """Return the history in `path`. For files that are not EDN, `blocks` converts them."""
    history, omitted = read_jepsen_events(path, chosen, lambda omitted: _events(path, blocks(path), chosen, omitted))
    return with_omissions(history, path, "edn", chosen, omitted)


def _events(path: Path, blocks: Blocks, chosen: Chosen, omitted: Omissions) -> Iterator[Events]:
    """Yield the events of each block. Raises HistoryError if the text is not EDN."""
    all_keys = chosen is not NOTHING_CHOSEN
    reader, names = EdnReader(all_keys=all_keys), EventNames(path, chosen, omitted, own=False)
    line = 1
    try:
        for lines, block in blocks:
            if not reader.is_open and not all_keys and (columns := read_columns(block, reader.unread)):
                yield events_of_columns(lines[: len(columns["type"])], columns)
                continue
            maps: list[tuple[int, Event]] = []
            for line, text in zip(lines, text_of(block, path, lines).split("\n"), strict=False):
                for first, event in reader.feed(text, line):
                    if (named := names.renamed(event, first)) is not None:
                        maps.append((first, named))
            yield events_of_maps(maps)
        reader.finish()
        omitted.fields.update(dict.fromkeys(name for name in reader.unread if name not in OWN - {"result"}))
    except EdnError as reason:
        raise HistoryError(str(reason), where=f"{path}:{line}") from None
