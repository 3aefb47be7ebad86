"""Before the load: test whether the server tolerates a skip of time.

A correct server may count ticks, take its expiry from the client's clock, check signed times or purge idle objects. The
timers of some runtimes miss a skip, too. Skips would cause false alarms on all of these servers. But such a design
excuses only the wrong answers that it explains: after any other wrong answer, the run goes on and reports it.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass

from capsize.checker.cases.script import MAX_WAIT_S, Send
from capsize.checker.linearizability import check_linearizable
from capsize.checker.timers.progress import progress_of
from capsize.history.operation import Value
from capsize.test.timers.objects import MAX_LATE_S, POLL_S, USUAL_LATE_S, TimedObjects, TimerKind, patience_s
from capsize.workloads.framework.spec_objects import ServerObject

LENGTHS = 3
"""The trial skips this many times the longest timer. After just one, a late timer looks as if it counted ticks."""
COPIES = 2


@dataclass(frozen=True, slots=True)
class TrialResult:
    """`objection` says why the test must not skip. Without `follows`, skipped time brings no deadline closer."""

    follows: bool = False
    objection: str | None = None


def try_skip(objects: TimedObjects, skip_time: Callable[[float], bool]) -> TrialResult:
    """Skip once. Requests must then succeed, old timers must run, and new ones must not be early."""
    short, long = objects.short_kinds, objects.long_kinds
    kinds = long or short
    old = objects.start(kinds * COPIES)
    keys = [target.key for target in old]
    if not old or not objects.query(keys) or _wrong(objects, keys):
        return TrialResult()  # what fails without a skip is for the test to report
    began_ns, seconds = objects.clock.now_ns(), max(1.0, LENGTHS * max(delay.seconds for _, delay in kinds))
    with objects.recorder.live.timeline() as timeline:
        has_statuses = bool(timeline.leaders)
    if not skip_time(seconds):
        return TrialResult()
    objects.query(keys)
    new = objects.start(kinds)
    is_refused = not any(target.commands for target in new)
    # Once a short timer has run, the server has also looked at the new long ones.
    shortest = sorted(short, key=lambda kind: (kind[1].late is None, kind[1].seconds))[:1]
    witnesses = objects.start(shortest if long else [])
    objects.await_timers([*old, *new, *witnesses])
    if not short:
        objects.waiter.sleep(max(patience_s(delay) for _, delay in long), "timers")
    is_served = objects.query(target.key for target in (*old, *new))
    wrong_old, wrong_new = _wrong(objects, keys), _wrong(objects, [target.key for target in (*new, *witnesses)])
    if not all(_was_dropped(objects, key, began_ns) for key in wrong_old):
        return TrialResult()
    started = dict(zip((*new, *witnesses), (*kinds, *shortest), strict=False))
    if wrong_new and not _has_clients_times(objects, started, wrong_new):
        return TrialResult()
    after = f"after a trial skip of {seconds:,g} s"
    if is_refused or not is_served:
        return TrialResult(objection=f"requests failed {after}; a token or a signed time may have expired")
    if objects.absent:  # a failed query may hide that the server drops idle objects
        return TrialResult(objection=f"queries failed {after}; the client must report an absent object as ok")
    if wrong_new:
        cause = "the client sends times of its own clock, or the server has a bug"
        return TrialResult(objection=f"new timers ran at once {after}; {cause}")
    if wrong_old:
        cause = "the server drops idle objects, or has a bug"
        return TrialResult(objection=f"an older object was empty {after}; {cause}")
    progress = objects.progress(keys).values()
    real_s = (objects.clock.now_ns() - began_ns) / 1e9
    ran = {timer.method for each in progress for timer in each.seen if timer.seconds > real_s}
    missing = {timer.method for each in progress for timer in each.waiting if timer.is_overdue} - ran
    if long and missing and not ran and has_statuses and not _had_election(objects, began_ns):
        return TrialResult(objection=f"the timer {min(missing)} did not run {after}; the server may count ticks")
    return TrialResult(follows=bool(long and ran and not missing))


def _wrong(objects: TimedObjects, keys: Collection[Value]) -> list[Value]:
    """Return the objects that gave an impossible answer."""
    return [key for key, progress in objects.progress(keys).items() if progress.is_legal is False]


def _was_dropped(objects: TimedObjects, key: Value, skipped_ns: int) -> bool:
    """Return whether an object was right until some moment after the skip, and then answered like an unused one."""
    history = objects.history_of(key)

    def is_legal(rows: range) -> bool:
        return progress_of(history.take(rows), objects.model, [key])[key].is_legal is not False

    later = [row for row, op in enumerate(history) if op.call_ns >= skipped_ns]
    return any(is_legal(range(row, len(history))) and is_legal(range(row)) for row in later)


def _has_clients_times(objects: TimedObjects, started: Mapping[ServerObject, TimerKind], wrong: list[Value]) -> bool:
    """Return whether the wrong answers of new objects fit a client that computes deadlines from its own clock.

    After a skip, such deadlines lie far in the server's past. So the timers must have fired early, and every further
    timer of the same commands must fire at once, too.
    """

    def were_early(keys: Collection[Value]) -> bool:
        verdicts = (check_linearizable(objects.history_of(key), objects.model) for key in keys)
        return all(anomaly.name == "early-timer" for verdict in verdicts for anomaly in verdict.anomalies)

    def origin(kind: TimerKind) -> tuple[str, ...]:
        setup = objects.workload.exploration.timer_setups[kind]
        return kind[0], *(action.method.name for action in setup if isinstance(action, Send))

    if not were_early(wrong):
        return False
    origins = {origin(kind) for target, kind in started.items() if target.key in wrong}
    kinds = [kind for kind in (*objects.short_kinds, *objects.long_kinds) if origin(kind) in origins]
    methods: dict[Value, str] = dict(
        zip((target.key for target in objects.start(kinds)), (method for method, _ in kinds), strict=False)
    )

    def have_run() -> bool:
        if not objects.query(methods):
            return True
        progress = {key: each for key, each in objects.progress(methods).items() if key not in objects.absent}
        return not any(
            timer.is_visible and timer.method == methods[key] for key in progress for timer in progress[key].waiting
        )

    late_s = max(MAX_WAIT_S if delay.late is None else min(delay.late + USUAL_LATE_S, MAX_LATE_S) for _, delay in kinds)
    return objects.waiter.until(have_run, late_s, "timers", every_s=POLL_S) and were_early(_wrong(objects, methods))


def _had_election(objects: TimedObjects, since_ns: int) -> bool:
    """Return whether any group has changed its leader, which may have started the timers again."""
    return any(line.get("f") == "leader" and line["time_ns"] >= since_ns for line in objects.recorder.nemesis_lines)
