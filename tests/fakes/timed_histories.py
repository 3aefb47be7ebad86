"""Small histories of one object with times, skips and faults. Times are in seconds."""

import itertools
from dataclasses import replace

from nemesis_lines import S, fault, line

from capsize.history import History
from capsize.history.operation import Operation, freeze


class Story:
    """Collects operations and nemesis lines in any order."""

    def __init__(self):
        self.operations, self.lines = [], []
        self._processes = itertools.count(100)

    def call(self, at_s, f, arguments=None, result=None, *, end_s=None, is_lost=False, key=0, **fields):
        """Add an operation that takes no time, unless it has `end_s`."""
        op = Operation(next(self._processes), f, key, freeze(arguments or {}), round(at_s * S), None, "info", node="n1")
        if not is_lost:
            op = replace(
                op, return_ns=round((at_s if end_s is None else end_s) * S), outcome="ok", result=freeze(result)
            )
        self.operations.append(replace(op, **fields))
        return self

    def watch(self, at_s, start, events, process=1, **fields):
        return self.call(at_s, "watch", result=events, value=start, process=process, **fields)

    def fault(self, start_s, end_s, name="kill"):
        self.lines += fault(name, "n1", start_s, end_s)
        return self

    def skip(self, at_s, seconds, *, landed=True):
        lines = fault("skip-time", "n1", at_s, at_s, landed=landed)
        for each in lines:
            each["value"]["fault"] = {"fault": "skip-time", "seconds": seconds}
        self.lines += lines
        return self

    def leader(self, at_s, node):
        return self.line(at_s, "leader", leader=node)

    def line(self, at_s, word, **value):
        self.lines.append(line(at_s, word, **value))
        return self

    def history(self):
        lines = sorted(self.lines, key=lambda each: each["time_ns"])
        return replace(History.of(self.operations), faults=tuple(lines))
