"""Watches: every change once, whole and in its order; beside a plain definition on random histories."""

import random
from collections.abc import Iterator, Sequence
from itertools import product
from typing import Any

import pytest
from mentions import mentions_only

from capsize.checker.workloads.watch import changes_of, every_change_once
from capsize.history.columns import History
from capsize.history.operation import Operation


def history(*told: tuple[Any, ...]) -> History:
    """Return operations one after the other: (f, key, value, outcome, result, meta)."""
    return History.of([
        Operation(at, f, key, value, 2 * at, None if outcome == "info" else 2 * at + 1, outcome, result, node="n1",
                  meta=meta)
        for at, (f, key, value, outcome, result, meta) in enumerate(told)
    ])  # fmt: skip


def write(key: int, value: int, revision: int) -> tuple[Any, ...]:
    return ("write", key, value, "ok", None, {"revision": revision})


def watch(start: int, end: int, *shown: tuple[int, dict[int, int | None]]) -> tuple[Any, ...]:
    result = tuple((revision, tuple(changes.items())) for revision, changes in shown)
    return ("watch", None, None, "ok", result, {"from": start, "next": end})


def read(value: int | None, at: int) -> tuple[Any, ...]:
    return ("read", 1, None, "ok", value, {"at": at})


ONE, TWO = write(1, 10, 2), write(1, 20, 3)
DELETED = ("delete", 1, None, "ok", None, {"revision": 4, "deleted": 1})
BOTH = ("txn", None, (("w", 1, 40), ("w", 2, 50)), "ok", None, {"revision": 5})
UNKNOWN = ("write", 1, 60, "info", None, {})
REFUSED = ("write", 1, 70, "fail", None, {})


@pytest.mark.parametrize(("last", "name"), [(read(10, 3), "stale-read"), (watch(3, 4, (3, {1: 10})), "diverged-reads")])
def test_a_witness_has_both_writes_of_a_key(last: tuple[Any, ...], name: str) -> None:
    seen = watch(3, 4, (3, {1: 60}))
    (anomaly,) = every_change_once(history(ONE, UNKNOWN, seen, last))
    assert [again.name for again in every_change_once(History.of(anomaly.operations))] == [name]


def test_a_compaction_must_not_end_a_watch_that_is_past_it() -> None:
    ended = ("watch", None, None, "ok", ((3, ((1, 20),)),), {"from": 3, "next": 4, "ended": 2})
    (anomaly,) = every_change_once(history(ONE, TWO, ended))
    assert anomaly.name == "watch-ended"


@pytest.mark.parametrize(
    ("told", "names"),
    [
        ([ONE, TWO, watch(2, 4, (2, {1: 10}), (3, {1: 20}))], []),
        ([ONE, TWO, watch(1, 3, (2, {1: 10})), watch(3, 4, (3, {1: 20}))], []),  # it goes on where it was
        ([ONE, TWO, watch(2, 2)], []),  # nothing has come yet
        ([ONE, TWO, watch(9, 9)], []),  # it waits for what will be
        ([ONE, TWO, DELETED, BOTH, watch(4, 6, (4, {1: None}), (5, {1: 40, 2: 50}))], []),
        ([ONE, ("delete", 9, None, "ok", None, {"revision": 2, "deleted": 0}), watch(2, 3, (2, {1: 10}))], []),
        ([ONE, UNKNOWN, watch(2, 4, (2, {1: 10}), (3, {1: 60}))], []),  # it may have been done
        ([ONE, UNKNOWN, watch(2, 4, (2, {1: 10}))], []),  # and it may not
        ([ONE, TWO, watch(2, 4, (3, {1: 20}))], ["lost-event"]),
        ([ONE, TWO, watch(2, 4, (2, {1: 10}))], ["lost-event"]),  # it was told that there is nothing behind
        ([ONE, TWO, DELETED, watch(4, 5)], ["lost-event"]),
        ([ONE, UNKNOWN, watch(3, 4, (3, {1: 60})), watch(2, 4, (2, {1: 10}))], ["lost-event"]),  # another one saw it
        ([ONE, TWO, watch(2, 4, (2, {1: 10}), (2, {1: 10}), (3, {1: 20}))], ["duplicate-event"]),
        ([ONE, UNKNOWN, watch(2, 5, (2, {1: 10}), (3, {1: 60}), (4, {1: 60}))], ["duplicate-event"]),
        ([ONE, TWO, watch(2, 4, (3, {1: 20}), (2, {1: 10}))], ["out-of-order"]),
        ([ONE, TWO, watch(3, 4, (2, {1: 10}), (3, {1: 20}))], ["out-of-order"]),  # it had been shown that before
        ([BOTH, watch(5, 6, (5, {1: 40}))], ["fractured-read"]),
        ([BOTH, watch(5, 6, (5, {1: 40}), (5, {2: 50}))], ["fractured-read", "duplicate-event"]),
        ([ONE, watch(2, 4, (2, {1: 10}), (3, {1: 99}))], ["garbage-read"]),
        ([ONE, watch(2, 4, (2, {1: 10}), (3, {2: None}))], ["garbage-read"]),
        ([ONE, watch(2, 3, (2, {7: 10}))], ["garbage-read"]),
        ([ONE, REFUSED, watch(2, 4, (2, {1: 10}), (3, {1: 70}))], ["dirty-read"]),
        ([ONE, UNKNOWN, watch(2, 3, (2, {1: 60}))], ["diverged-reads"]),
        ([TWO, ONE], ["revision-went-back"]),
        ([ONE, TWO, read(10, 2), read(20, 3), read(20, 9)], []),
        ([ONE, DELETED, read(None, 1), read(10, 3), read(None, 4)], []),
        ([ONE, UNKNOWN, read(60, 3)], []),
        ([ONE, ("delete", 1, None, "info", None, {}), read(None, 3)], []),
        ([ONE, TWO, read(10, 3)], ["stale-read"]),
        ([ONE, TWO, read(None, 3)], ["stale-read"]),
        ([ONE, TWO, DELETED, read(20, 4)], ["stale-read"]),
        ([ONE, TWO, read(20, 2)], ["diverged-reads"]),
        ([ONE, read(99, 3)], ["garbage-read"]),
        ([ONE, REFUSED, read(70, 3)], ["dirty-read"]),
        ([ONE, write(1, 20, 2)], ["diverged-reads"]),
    ],
)
def test_a_history_is_accused_of_what_is_wrong_with_it_and_of_nothing_else(
    told: list[tuple[Any, ...]], names: list[str]
) -> None:
    given = history(*told)
    anomalies = list(every_change_once(given))
    assert [anomaly.name for anomaly in anomalies] == names
    for anomaly in anomalies:  # what is shown is impossible by itself
        assert anomaly.name in {again.name for again in every_change_once(History.of(anomaly.operations))}


def test_a_lost_event_is_argued_with_who_knew_of_it() -> None:
    (anomaly,) = every_change_once(history(ONE, TWO, watch(2, 4, (3, {1: 20}))))
    assert anomaly.name == "lost-event"
    missed, written = anomaly.because
    assert mentions_only(missed, "p2", "n1", "2 to 3", "0.000 s", "not get", "revision 2", "key 1", "10")
    assert mentions_only(written, "p0", "n1", "acknowledged", "0.000 s", "No other watch")


# -- beside a plain definition -----------------------------------------------------------------------------------------
def possible(given: History) -> bool:
    """Whether one log of changes explains all of it: tried with every revision for every write without an answer."""
    writes = [op for op in given if op.f == "txn"]
    places = [_revisions(op) for op in writes]
    return any(_explains(list(zip(writes, chosen, strict=True)), given) for chosen in product(*places))


LAST = 6


def _revisions(write: Operation) -> Sequence[int]:
    """Return which revisions a write may have; 0: none."""
    if write.outcome == "ok":
        revision: Any = write.meta["revision"]
        return (revision,)
    return (0,) if write.outcome == "fail" else range(LAST)


def _explains(places: Sequence[tuple[Operation, int]], given: History) -> bool:
    log = {revision: changes_of(write) for write, revision in places if revision}
    if len(log) < sum(revision > 0 for _, revision in places):
        return False
    for op in given:
        if op.f == "read":
            held = [changes[op.key] for revision, changes in sorted(log.items())
                    if op.key in changes and revision <= op.meta["at"]]  # type: ignore[operator]  # fmt: skip
            if op.result != (held[-1] if held else None):
                return False
    watches = [op for op in given if op.f == "watch"]
    for op in watches:
        start, end = op.meta["from"], op.meta["next"]
        there = [(revision, dict(log[revision])) for revision in sorted(log) if start <= revision < end]  # type: ignore
        if there != [(revision, dict(changes)) for revision, changes in op.result]:  # type: ignore
            return False
    told = [(op.return_ns, revision) for op, revision in places if revision and op.return_ns is not None]
    told += [(op.return_ns, max(revision for revision, _ in op.result)) for op in watches if op.result]  # type: ignore
    return not any(
        revision and when < write.call_ns and revision <= known  # type: ignore[operator]
        for write, revision in places
        for when, known in told
    )


def drawn(rng: random.Random) -> Iterator[Operation]:
    """Yield a little log as it was watched, with something changed here and there."""
    log: dict[int, dict[int, int]] = {}
    at = 0
    for process in range(rng.randint(2, 4)):
        outcome = rng.choice(("ok", "ok", "info", "fail"))
        revision = max(log, default=0) + 1
        parts = {key: 10 * process + key for key in rng.sample((1, 2, 3), rng.choice((1, 1, 2)))}
        if outcome == "ok" or (outcome == "info" and rng.random() < 0.6):
            log[revision] = parts
        meta = {"revision": revision + (rng.random() < 0.04)} if outcome == "ok" else {}
        value = tuple(("w", *part) for part in parts.items())
        end = None if outcome == "info" else at + rng.choice((1, 1, 5))
        yield Operation(process, "txn", None, value, at, end, outcome, None, meta=meta)  # type: ignore[arg-type]
        at += 2
    for process in range(10, 10 + rng.randint(1, 3)):
        start, end = sorted((rng.randint(1, LAST), rng.randint(1, LAST)))
        end = min(end, max(log, default=0) + 1)
        shown = [(revision, tuple(log[revision].items())) for revision in sorted(log) if start <= revision < end]
        if shown and rng.random() < 0.1:
            shown.pop(rng.randrange(len(shown)))
        if shown and rng.random() < 0.05:
            shown.append(rng.choice(shown))
        if shown and rng.random() < 0.05:
            shown.reverse()
        if shown and rng.random() < 0.05:
            shown[0] = (shown[0][0], shown[0][1][:1])
        called = rng.choice((0, at))
        meta = {"from": start, "next": max(start, end)}
        yield Operation(process, "watch", None, None, called, at + 1, "ok", tuple(shown), meta=meta)
        at += 2


def read_by_somebody(rng: random.Random, given: Sequence[Operation]) -> Operation:
    """Return a read of what some write wrote, or of nothing, at some revision."""
    writer = rng.choice([op for op in given if op.f == "txn"])
    key, value = rng.choice([(key, value) for key, value in changes_of(writer).items()])
    at = given[-1].call_ns + 9
    meta = {"at": rng.randint(1, LAST)}
    return Operation(99, "read", key, None, at, at + 1, "ok", rng.choice((value, value, None)), meta=meta)


@pytest.mark.slow
def test_a_read_at_a_revision_is_accused_only_of_what_no_log_explains() -> None:
    accused = impossible = 0
    for seed in range(600):
        rng = random.Random(seed)
        given = sorted(drawn(rng), key=lambda op: op.call_ns)
        if list(every_change_once(History.of(given))):
            continue
        whole = History.of([*given, read_by_somebody(rng, given)])
        names = [anomaly.name for anomaly in every_change_once(whole)]
        wrong = not possible(whole)
        assert wrong or not names, (seed, names, list(whole))
        accused, impossible = accused + bool(names), impossible + wrong
    assert 0.9 * impossible <= accused > 100  # a write without an answer may have been impossible for other reasons


@pytest.mark.slow
def test_exactly_what_no_log_explains_is_accused() -> None:
    wrong = 0
    for seed in range(500):
        given = History.of(sorted(drawn(random.Random(seed)), key=lambda op: op.call_ns))
        accused = [anomaly.name for anomaly in every_change_once(given)]
        assert bool(accused) is not possible(given), (seed, accused, list(given))
        wrong += bool(accused)
    assert 50 < wrong < 450
