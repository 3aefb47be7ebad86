"""Put an imported file's own times and line numbers into the sentences and pictures of its anomalies.

Checkers write times as seconds, which may be rounded. The operations of the anomaly have the exact times.
"""

from collections.abc import Iterator, Sequence
from decimal import Decimal
from itertools import product

from capsize.diagnosis.root_cause.parts import Part, parts_of
from capsize.history.columns import History
from capsize.history.imported import is_imported, own_times
from capsize.report.html.anomaly.witness import Bar, ShownAnomaly
from capsize.report.html.imported import has_lines, location_text, own_fields, time_text
from capsize.text.formatting import DECIMALS, seconds

LETTER_WIDTH = 2.9
"""Percent of the axis that a character of a time takes."""


def use_file_terms(history: History, anomalies: Sequence[ShownAnomaly]) -> None:
    """Rewrite the anomalies of an imported history in place. Those of a run stay as they are."""
    if not is_imported(history):
        return
    for anomaly in anomalies:
        for bar in anomaly.bars:
            bar.line = "" if bar.row is None else location_text(history, bar.row)
            bar.own_fields = "" if bar.row is None else own_fields(history, bar.row)
        named: set[str] = set()
        timed = (_with_times(sentence, anomaly.bars, history) for sentence in anomaly.sentences)
        anomaly.sentences = [list(_with_lines(sentence, history, named)) for sentence in timed]
        anomaly.ticks = _ticks(anomaly, history)


def in_file_times(sentence: str, history: History, anomalies: Sequence[ShownAnomaly]) -> str:
    """Return a sentence about these anomalies with the times of the imported file."""
    bars = [bar for anomaly in anomalies for bar in anomaly.bars]
    parts = parts_of(sentence, (bar.op for bar in bars))
    return "".join(part.text for part in _with_times(parts, bars, history))


def _keeps_seconds(history: History) -> bool:
    return not is_imported(history) or (history.timed and own_times(history) is None)


def _event_text(history: History, bar: Bar, time_ns: int) -> str:
    """Return the time of a bar's call or answer; without times its line, and "" without lines."""
    if history.timed:
        return time_text(history, time_ns)
    if bar.row is None or not has_lines(history):
        return ""
    return location_text(history, bar.row, answer=time_ns != bar.op.call_ns)


def _with_times(sentence: Sequence[Part], bars: Sequence[Bar], history: History) -> list[Part]:
    if _keeps_seconds(history):
        return list(sentence)
    events: dict[str, list[tuple[int, Bar]]] = {}
    for bar in bars:
        for time_ns, decimals in product(bar.times, DECIMALS):
            events.setdefault(seconds(time_ns, decimals), []).append((time_ns, bar))
    parts: list[Part] = []
    for part in sentence:
        if part.kind == "time" or (part.kind == "operation" and part.text in events):
            parts.append(_time_part(part, events.get(part.text, []), history))
        else:
            parts.append(part)
    return parts


def _time_part(part: Part, events: Sequence[tuple[int, Bar]], history: History) -> Part:
    """Return a time as the file has it; of several events that it may stand for, the range."""
    if not events:
        times = own_times(history)
        if times is None:
            return part
        time_ns = int(Decimal(part.target).scaleb(9))
        step_ns = 10 ** (9 - len(part.target.partition(".")[2]))
        rounded = "about " if times.unit_ns < step_ns * 10**times.decimals else ""
        return part._replace(text=rounded + time_text(history, time_ns))
    ends = (pick(events, key=lambda event: event[0]) for pick in (min, max))
    first, last = (_event_text(history, bar, time_ns) for time_ns, bar in ends)
    if first != last:
        return Part(f"a time from {first} to {last}")
    row = events[0][1].row
    return Part(first or part.text) if row is None else Part(first or part.text, "operation", str(row))


def _with_lines(sentence: Sequence[Part], history: History, named: set[str]) -> Iterator[Part]:
    """Yield the parts, with the location behind each operation that is not yet in `named`."""
    before = ""
    for part in sentence:
        yield part
        if part.text == f"#{part.target}" and part.target not in named and int(part.target) < len(history):
            named.add(part.target)
            if location := location_text(history, int(part.target)):
                yield Part(f", {location}" if before.endswith("(") else f" ({location})")
        before = part.text


def _ticks(anomaly: ShownAnomaly, history: History) -> list[tuple[float, str]]:
    if _keeps_seconds(history):
        return anomaly.ticks
    texts = {
        round(x, 6): _event_text(history, bar, time_ns)
        for bar in anomaly.bars
        for x, time_ns in zip((bar.x, bar.x + bar.width), bar.times, strict=False)
    }
    ticks: list[tuple[float, str]] = []
    free = 0.0
    for x, text in sorted(texts.items()):
        width = LETTER_WIDTH * len(text)
        left = x if x <= 80 else x - width  # as the page writes it
        if text and (not ticks or (text != ticks[-1][1] and free <= left <= 104 - width)):
            ticks.append((x, text))
            free = left + width
    return ticks
