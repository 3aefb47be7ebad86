"""What the lines under a page's verdict say about entries and commits, compared with a watched run."""

from __future__ import annotations

import html
import json
import re
from collections.abc import Iterator
from typing import Any

from watched import Watched


def untrue_lines(page: str, outcome: Watched) -> list[str]:
    """Return the statements of these lines that the servers' own logs contradict."""
    lines = " ".join(re.findall(r'<p class="also">(.*?)</p>', page))
    text = html.unescape(re.sub(r"<[^>]+>", "", lines))
    found = ((claim, check) for words, check in CLAIMS.items() for claim in re.finditer(words, text))
    return [claim[0] for claim, check in found if not check(outcome, *claim.groups())]


def _applied(outcome: Watched, node: str) -> dict[int, set[Any]]:
    """Return by index the entries that were in a node's log when it counted them as applied."""
    entries: dict[int, set[Any]] = {}
    done = 0
    for state in outcome.run.inside[node]:
        for index in range(min(done, state.applied) + 1, state.applied + 1):
            entries.setdefault(index, set()).update(filter(None, [state.entry(index)]))
        done = state.applied
    return entries


def _anywhere(outcome: Watched, index: int) -> Iterator[Any]:
    return (entry for node in list(outcome.run.inside) for entry in _applied(outcome, node).get(index, ()))


def _is_of(outcome: Watched, entry: Any, row: str) -> bool:
    op = outcome.history[int(row)]
    return entry is not None and outcome.run.calls.get(entry.client) == (op.process, op.call_ns)


def _applied_operation(outcome: Watched, node: str, index: str, row: str) -> bool:
    return any(_is_of(outcome, entry, row) for entry in _applied(outcome, node).get(int(index), ()))


def _repeat(outcome: Watched, row: str, index: str) -> bool:
    return any(_is_of(outcome, entry, row) for entry in _anywhere(outcome, int(index)))


def _no_other(outcome: Watched, node: str, listed: str, first: str, last: str) -> bool:
    key, applied = re.findall(r"on key (\S+)", listed)[0], _applied(outcome, node)
    its = {i for i in range(int(first), int(last) + 1) for entry in applied[i] if json.dumps(key) in entry.data}
    return its == set(map(int, re.findall(r"entry (\d+),", listed)))


def _appended(outcome: Watched, row: str, node: str, index: str, term: str, at: str) -> bool:
    then = (state.entry(int(index)) for state in outcome.run.inside[node] if f"{state.at_ns / 1e9:.3f}" == at)
    return any(_is_of(outcome, entry, row) and entry.term == int(term) for entry in then)


def _fate(outcome: Watched, node: str, row: str, answer: str) -> bool:
    op, everywhere = outcome.history[int(row)], (_applied(outcome, name) for name in list(outcome.run.inside))
    applied = any(_is_of(outcome, entry, row) for log in everywhere for its in log.values() for entry in its)
    own = _applied_operation(outcome, node, str(op.meta.get("log_index", 0)), row)
    return (op.node, op.outcome) == (node, answer) and (applied if answer == "fail" else not own)


def _commits(outcome: Watched) -> list[Any]:
    return [event for event in outcome.recorded if event.ev == "commit" and event.state.role == "L"]


def _counted(outcome: Watched, early: str, total: str) -> bool:
    """A commit at which most voters lacked the entry cannot have had their confirmations."""
    lacking = [
        2 * sum(max(state.last for state in outcome.run.states(node, event.mono)) < event.state.commit
                for node in event.state.cfg if outcome.run.states(node, event.mono)) >= len(event.state.cfg)
        for event in _commits(outcome)
    ]  # fmt: skip
    return sum(lacking) <= int(early.replace(",", "")) and f"{len(lacking):,}" == total


def _never_without(outcome: Watched, absent: str) -> bool:
    return all(
        max(state.last for state in outcome.run.states(node, event.mono)) >= event.state.commit
        for event in _commits(outcome) for node in re.findall(r"n\d+", absent) if node in event.state.cfg
    )  # fmt: skip


CLAIMS = {
    r"(n\d+) applied entry (\d+), [^#]*\(#(\d+)\)": _applied_operation,
    r"\(#(\d+)\), a repeat of entry (\d+)": _repeat,
    r"key: (n\d+) applied (entry .*?)\. No other entry from (\d+) to (\d+)": _no_other,
    r"answered #(\d+) .*?\. (n\d+) appended it as entry (\d+) of term (\d+) at (\S+) s": _appended,
    r"(n\d+) answered #(\d+) with (ok|fail) after": _fate,
    r"([\d,]+) of ([\d,]+) commits? lacked a majority": _counted,
    r"but never without ([^.]*)": _never_without,
}
"""Words of a line, and what must hold for them."""
