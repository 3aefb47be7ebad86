"""Compare two runs: the results of their tests; and two tests: settings, outcomes, faults, anomalies and figures."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import lru_cache
from itertools import zip_longest
from typing import Any

from capsize.history.columns import OK, History
from capsize.history.formats import read_history
from capsize.history.operation import OUTCOME_CODES
from capsize.history.store import HISTORY
from capsize.history.verdict import Verdict
from capsize.report.checklist import checklist
from capsize.report.html.timeline.faults import FaultRow, fault_rows
from capsize.report.serve.confined import Confined
from capsize.report.serve.run_list import Catalogue, RunRow
from capsize.report.text import ShownAxis, axes_of
from capsize.text.formatting import duration, name_text, value_text, visible

NOISE = frozenset(
    {"seed", "label", "owner", "started_at", "origin_ns", "argv", "repeat", "campaign", "version", "ports"}
    | {"suite", "waits_s", "load_s", "wall_offsets_ns"}
)
"""Keys that differ between any two runs."""
MAX_ROWS = 300
MAX_READ_BYTES = 256 << 20


@dataclass(frozen=True, slots=True)
class Fact:
    """One value of both runs; `more` is the difference of numbers."""

    word: str
    left: str
    right: str
    more: str = ""

    @property
    def differs(self) -> bool:
        return self.left != self.right


@dataclass(slots=True)
class Comparison:
    """What differs between two tests."""

    axes: list[tuple[ShownAxis, ShownAxis]]
    setting: list[Fact]
    outcome: list[Fact]
    figures: list[Fact]
    faults: list[tuple[FaultRow | None, FaultRow | None]]
    anomalies: list[tuple[str, list[str], list[str]]]
    notes: list[str]


@dataclass(frozen=True, slots=True)
class ResultPair:
    """The results of one test or scenario in both runs; `folders` has its two folders if it has its own."""

    fact: Fact
    folders: tuple[str, str] | None
    is_in_both: bool


def compare_results(catalogue: Catalogue, left: RunRow, right: RunRow) -> list[ResultPair]:
    """Return the results of two runs by the name of the test."""
    one, other = _results(catalogue, left), _results(catalogue, right)
    pairs: list[ResultPair] = []
    for name in dict.fromkeys([*one, *other]):
        (first, first_folder), (second, second_folder) = one.get(name, ("–", None)), other.get(name, ("–", None))
        folders = (first_folder, second_folder) if first_folder and second_folder else None
        fact = Fact(visible(name, 200), visible(first, 200), visible(second, 200))
        pairs.append(ResultPair(fact, folders, name in one and name in other))
    return pairs


def _results(catalogue: Catalogue, row: RunRow) -> dict[str, tuple[str, str | None]]:
    if row.record is None:
        return {each.name: (each.word, None) for each in checklist(catalogue.run(*row.path).verdict)}
    return {test.name: (": ".join(filter(None, [test.result, test.anomaly])), test.folder) for test in row.record.tests}


def only_test(catalogue: Catalogue, row: RunRow) -> RunRow | None:
    """Return the one folder of a run; None if it has several tests."""
    if row.record is None:
        return row
    return catalogue.row_at(row.record.folder or "") if len(row.record.tests) == 1 else None


def compare(catalogue: Catalogue, left: RunRow, right: RunRow) -> Comparison:
    """Compare two tests. Cost: reading both histories."""
    notes: list[str] = []
    one, other = catalogue.run(*left.path), catalogue.run(*right.path)
    histories = [_history(catalogue, row, notes) for row in (left, right)]
    seeds = Fact("seed", *("–" if row.seed is None else str(row.seed) for row in (left, right)))
    return Comparison(
        axes=list(zip(axes_of(one.verdict), axes_of(other.verdict), strict=True)),
        setting=[seeds, *(replace(line, more="") for line in _lines(_flat(one.facts), _flat(other.facts)))],
        outcome=_measured(*histories),
        figures=_lines(_flat(one.verdict.figures), _flat(other.verdict.figures)),
        faults=_aligned(*map(fault_rows, histories)),
        anomalies=_anomalies(one.verdict, other.verdict),
        notes=[*map(visible, one.problems + other.problems), *notes],
    )


def _history(catalogue: Catalogue, row: RunRow, notes: list[str]) -> History:
    mark = catalogue.store.mark(*row.path, HISTORY)
    if mark[0] < 0 or mark[0] > MAX_READ_BYTES:
        notes.append(f"The history of {row.name}/{visible(row.run_id)} is {'missing' if mark[0] < 0 else 'too large'}.")
        return History.of([])
    return _read(catalogue.store, row.path, mark)


@lru_cache(maxsize=4)
def _read(store: Confined, run: tuple[str, str], mark: tuple[int, int]) -> History:
    del mark  # part of the cache key: a changed file is read again
    with store.copied(*run, names=(HISTORY,)) as folder:
        return read_history(folder / HISTORY, problems=[])


def _flat(data: Mapping[str, Any], before: str = "") -> dict[str, Any]:
    flat: dict[str, Any] = {}
    for key, value in data.items():
        if key in NOISE:
            continue
        word = f"{before}{visible(str(key), 80)}"
        if isinstance(value, dict) and value and before.count(" · ") < 3:
            flat |= _flat(value, f"{word} · ")
        else:
            flat[word] = value
        if len(flat) > MAX_ROWS:
            break
    return flat


def _lines(left: dict[str, Any], right: dict[str, Any]) -> list[Fact]:
    words = list(dict.fromkeys([*left, *right]))[:MAX_ROWS]
    return [
        Fact(word, _shown(left, word), _shown(right, word), change(left.get(word), right.get(word))) for word in words
    ]


def _shown(data: dict[str, Any], word: str) -> str:
    return "–" if word not in data else "null" if data[word] is None else name_text(data[word], 300)


def change(left: Any, right: Any) -> str:
    """Return the change from one number to another; "" if they are equal or no numbers.

    >>> change(100, 150), change(4, 4), change(0, 3), change("x", "y")
    ('+50 %', '', '+3', '')
    """
    if any(isinstance(value, bool) or not isinstance(value, int | float) for value in (left, right)) or left == right:
        return ""
    if left == 0 or left * right < 0:
        return f"{right - left:+g}"
    return f"{(right - left) / abs(left) * 100:+.0f} %" if abs(right - left) / abs(left) >= 0.005 else "+0 %"


def _measured(left: History, right: History) -> list[Fact]:
    """Return the numbers of operations by outcome, rates and latencies."""
    measures = [_measure(history) for history in (left, right)]
    show = {"median latency": duration, "99th percentile latency": duration}
    return [
        Fact(word, show.get(word, _number)(first), show.get(word, _number)(second), change(first, second))
        for word, first, second in ((word, measures[0][word], measures[1][word]) for word in measures[0])
    ]


def _measure(history: History) -> dict[str, float]:
    columns, seconds = history.columns, history.last_ns / 1e9
    counts = {word: int((columns.outcome == code).sum()) for word, code in OUTCOME_CODES.items()}
    took = sorted((columns.return_ns - columns.call_ns)[columns.outcome == OK].tolist())
    return {
        "operations": len(history),
        "ok": counts["ok"],
        "fail: did not happen": counts["fail"],
        "info: outcome unknown": counts["info"],
        "keys": len(history.keys()),
        "seconds": round(seconds, 1),
        "ok answers per second": round(len(took) / seconds, 1) if seconds else 0,
        "median latency": took[len(took) // 2] if took else 0,
        "99th percentile latency": took[min(len(took) - 1, len(took) * 99 // 100)] if took else 0,
    }


def _number(value: float | None) -> str:
    return "–" if value is None else f"{value:,}"


def _aligned(left: list[FaultRow], right: list[FaultRow]) -> list[tuple[FaultRow | None, FaultRow | None]]:
    """Pair the n-th fault of each kind in one run with the n-th in the other, in order of time."""
    pairs: list[tuple[FaultRow | None, FaultRow | None]] = []
    for name in dict.fromkeys(fault.name for fault in [*left, *right]):
        mine, theirs = ([fault for fault in side if fault.name == name] for side in (left, right))
        pairs += list(zip_longest(mine, theirs))
    return sorted(pairs, key=lambda pair: min(fault.start_us for fault in pair if fault is not None))


def _anomalies(left: Verdict, right: Verdict) -> list[tuple[str, list[str], list[str]]]:
    """Return (name, sentences of the left run, sentences of the right run) for each anomaly name."""
    sides = [_sentences(verdict) for verdict in (left, right)]
    names = dict.fromkeys([*sides[0], *sides[1]])
    return [(name, sides[0].get(name, []), sides[1].get(name, [])) for name in names]


def _sentences(verdict: Verdict) -> dict[str, list[str]]:
    sentences: dict[str, list[str]] = {}
    for anomaly in verdict.anomalies:
        key = "" if anomaly.key is None else f"key {value_text(anomaly.key, 60)}: "
        first = next(iter(anomaly.because), "no reason given")
        sentences.setdefault(visible(anomaly.name, 80), []).append(key + visible(first, 300))
    return sentences
