"""Histories with restores, in words; each operation ends before the next begins.

x=1  a write      x=1?  one without an answer      x:1  a read      x:-  of nothing
x+1,y:12  a transaction that appends 1 to x and reads [1 2] from y
[ ]  a backup begins and ends      restore  the last backup      restore-first  the first one that is left
"""

from __future__ import annotations

from typing import Any

from capsize.history.columns import History


def _transaction(word: str) -> tuple[str, None, list[Any], list[Any]]:
    parts = [(part[0], part[1], part[2:].strip("-")) for part in word.split(",")]
    done = [["append", key, int(text)] if sign == "+" else ["r", key, [*map(int, text)]] for key, sign, text in parts]
    return "txn", None, [part if part[0] == "append" else [*part[:2], None] for part in done], done


def _request(word: str) -> tuple[str, str, int | None, int | None]:
    value = None if word[2:] == "-" else int(word[2:])
    return ("write", word[0], value, None) if word[1] == "=" else ("read", word[0], None, value)


def events_of(words: str) -> list[dict[str, Any]]:
    events: list[dict[str, Any]] = []
    backups: list[list[int]] = []
    for process, word in enumerate(words.split()):
        now = 10 * (process + 1)
        if word == "[":
            backups.append([now])
        elif word == "]":
            backups[-1].append(now)
        elif word.startswith("restore"):
            earliest, latest = backups.pop(0 if word == "restore-first" else -1)
            times = {"earliest_ns": earliest, "latest_ns": latest, "stopped_ns": now, "resumed_ns": now + 1}
            value = {"kind": "restore", "source": "n1", **times}
            events.append({"time_ns": now + 1, "process": "nemesis", "type": "info", "f": "rollback", "value": value})
        else:
            f, key, asked, result = (_transaction if "+" in words else _request)(word.rstrip("?"))
            call = {"process": process, "f": f, "key": key, "value": asked}
            end = {"type": "info"} if word.endswith("?") else {"type": "ok", "result": result}
            events += [{**call, "time_ns": now, "type": "invoke"}, {**call, "time_ns": now + 5, **end}]
    return events


def timed(kind: str, latest: int, *operations: tuple[Any, ...]) -> History:
    """Return a history whose new cluster starts at 70 from a moment between 30 and `latest`.

    Each operation is (call, answer, outcome, word).
    """
    times = {"earliest_ns": 30, "latest_ns": latest, "stopped_ns": 60, "resumed_ns": 70}
    events = [{"time_ns": 70, "process": "nemesis", "type": "info", "f": "rollback", "value": {"kind": kind, **times}}]
    parse = _transaction if any("+" in word for *_, word in operations) else _request
    for process, (call_ns, return_ns, outcome, word) in enumerate(operations):
        f, key, asked, result = parse(word)
        call = {"process": process, "f": f, "key": key, "value": asked}
        end = {"type": outcome, "result": result if outcome == "ok" else None}
        events += [{**call, "time_ns": call_ns, "type": "invoke"}, {**call, "time_ns": return_ns, **end}]
    return History.from_events(sorted(events, key=lambda event: event["time_ns"]))


def history_of(words: str) -> History:
    return History.from_events(events_of(words))
