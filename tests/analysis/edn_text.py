"""Short histories as Jepsen writes them."""

from __future__ import annotations

Line = tuple[int, str, str, str]


def edn(*operations: Line | tuple[int, str, str, str, str], final: int = 0) -> str:
    """Return operations (process, f, value, answer[, outcome]), one after the other; the last `final` are marked so."""
    lines: list[str] = []
    for number, (process, f, value, answer, *outcome) in enumerate(operations):
        mark = ", :final? true" if number >= len(operations) - final else ""
        for at, (kind, told) in enumerate((("invoke", value), ((*outcome, "ok")[0], answer))):
            time = 2 * number + at
            lines.append(f"{{:type :{kind}, :f :{f}, :value {told}, :process {process}, :time {time}{mark}}}\n")
    return "".join(lines)
