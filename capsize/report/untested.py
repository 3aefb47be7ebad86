"""What a run has not tested, grouped by reason. `capsize doctor` prints the same lines before any run."""

from collections.abc import Iterable, Sequence

from capsize.history.suite_record import Result, ResultRow
from capsize.text.formatting import count, visible
from capsize.text.wrapping import wrapped

MAX_REASON = 240
MAX_NAMES = 3
MAX_REASONS = 8
"""For each label. The tests of --for can miss their states in hundreds of ways."""
UNTESTED = (Result.SKIPPED, Result.PLAYED, Result.MISSED, Result.LEFT)


def untested_lines(rows: Sequence[ResultRow], label_width: int = 10) -> list[str]:
    """Return a line for each reason why tests proved nothing, or went without a condition."""
    lines: list[str] = []
    for result in UNTESTED:
        tests = _grouped((row.reason or "", row.name) for row in rows if row.result == result)
        texts = [f"{_sentence(len(names), reason)} · {_some(names)}" for reason, names in tests.items()]
        lines += _labelled(f"  {result}".ljust(label_width), texts)
    played = (row for row in rows if row.result != Result.SKIPPED)
    skips = [(name, str(reason), row.name) for row in played for name, reason in row.skipped_conditions.items()]
    texts = []
    for reason, names in _grouped((reason, name) for name, reason, _ in skips).items():
        number = len({test for _, other, test in skips if other == reason})
        conditions = ", ".join(f"+{visible(name, MAX_REASON)}" for name in dict.fromkeys(names))
        texts.append(f"{conditions} in {count(number, 'test')}: {visible(reason, MAX_REASON)}")
    return lines + _labelled("  without".ljust(label_width), texts)


def _grouped(pairs: Iterable[tuple[str, str]]) -> dict[str, list[str]]:
    """Return the names for each reason, the largest group first."""
    groups: dict[str, list[str]] = {}
    for reason, name in pairs:
        groups.setdefault(reason, []).append(name)
    return dict(sorted(groups.items(), key=lambda group: -len(group[1])))


def _sentence(number: int, reason: str) -> str:
    """Return a reason with its tests as the subject.

    >>> _sentence(4, "needs the hook `snapshot`"), _sentence(1, "n1 has one file")
    ('4 tests need the hook `snapshot`', '1 test: n1 has one file')
    """
    tests, reason = count(number, "test"), visible(reason, MAX_REASON)
    if reason.startswith("needs "):
        return f"{tests} {reason if number == 1 else reason.replace('needs', 'need', 1)}"
    return f"{tests}: {reason}" if reason else tests


def _some(names: Sequence[str]) -> str:
    shown = ", ".join(visible(name, MAX_REASON) for name in names[:MAX_NAMES])
    return shown if len(names) <= MAX_NAMES else f"{shown} …"


def _labelled(label: str, texts: Sequence[str]) -> list[str]:
    if len(texts) > MAX_REASONS + 1:
        texts = [*texts[:MAX_REASONS], f"{len(texts) - MAX_REASONS} further reasons are in the run's report"]
    return [line for text in texts for line in wrapped(label, text)]
