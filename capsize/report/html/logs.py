"""The nodes' logs as the page has them: merged in time, and of long logs only the part around the anomaly."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from capsize.text.formatting import size, visible
from capsize.trace.logs.reader import MAX_LINE, LogLine, NodeLog, merged

MAX_BYTES = 1_500_000
"""Of all logs together."""
MAX_LINES = 20_000


@dataclass(frozen=True, slots=True)
class ShownFile:
    """A log. `path` is relative to the run's folder; `shown` says how much of it the page has, "" for all."""

    node: str
    path: str
    href: str
    shown: str


@dataclass(frozen=True, slots=True)
class ShownLogs:
    """`data` is for `logs.js`: a row [file, time in µs or None, whether that is rough, level, text] for each line."""

    files: list[ShownFile]
    data: list[list[Any]]


def shown_logs(logs: Sequence[NodeLog], at_ns: int) -> ShownLogs:
    """Return the lines around this time. Short logs leave their share of the page to long ones."""
    parts: dict[int, list[LogLine]] = {}
    files: dict[int, ShownFile] = {}
    left_bytes = MAX_BYTES
    for done, (number, log) in enumerate(sorted(enumerate(logs), key=lambda item: item[1].size)):
        max_bytes = min(log.size, left_bytes // (len(logs) - done))
        lines = log.around(at_ns, max_bytes)
        max_lines = MAX_LINES // len(logs)
        if len(lines) > max_lines:
            max_bytes = max_bytes * max_lines // len(lines)
            lines = log.around(at_ns, max_bytes)[: 2 * max_lines]
        left_bytes -= max_bytes
        path = f"nodes/{log.node}/{log.path.name}"
        shown = f"{size(max_bytes)} of {size(log.size)}" if max_bytes < log.size else ""
        parts[number] = lines
        files[number] = ShownFile(visible(log.node, 40), visible(path), quote(path, errors="replace"), shown)
    numbers = {(log.node, log.path.name): number for number, log in enumerate(logs)}
    rows = [
        [
            numbers[line.node, line.file],
            None if line.time_ns is None else line.time_ns // 1000,
            int(line.source in ("second", "previous")),
            int(line.level),
            visible(line.text.expandtabs(4), 2 * MAX_LINE),
        ]
        for line in merged(parts[number] for number in sorted(parts))
    ]
    return ShownLogs([files[number] for number in sorted(files)], rows)
