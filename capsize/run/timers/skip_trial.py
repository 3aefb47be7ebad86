"""Before the load: try whether the server can take a skip of time.

A sound server may count ticks, take its expiry from the client's clock, check signed times or purge idle objects. Some
runtimes' timers miss a skip, too. Skips would accuse all of these.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass

from capsize.checker.timers.progress import Progress
from capsize.run.timers.objects import TimedObjects, patience_s

LENGTHS = 3
"""The trial skips this many times the longest timer. After just one, a late timer looks as if it counted ticks."""
COPIES = 2


@dataclass(frozen=True, slots=True)
class TrialResult:
    """`objection` says why the run must not skip. Without `follows`, skipped time brings no deadline closer."""

    follows: bool = False
    objection: str | None = None


def try_skip(objects: TimedObjects, skip_time: Callable[[float], bool]) -> TrialResult:
    """Skip once. Requests must then succeed, old timers must run, and new ones must not be early."""
    short, long = objects.short_kinds, objects.long_kinds
    kinds = long or short
    old = objects.start(kinds * COPIES)
    keys = [target.key for target in old]
    if not old or not objects.query(keys) or _has_anomaly(objects.progress(keys).values()):
        return TrialResult()  # what fails without a skip is for the run to report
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
    objects.await_timers([*old, *new, *objects.start(shortest if long else [])])
    if not short:
        objects.waiter.sleep(max(patience_s(delay) for _, delay in long), "timers")
    after = f"after a trial skip of {seconds:,g} s"
    if is_refused or not objects.query(target.key for target in (*old, *new)):
        return TrialResult(objection=f"requests failed {after}; a token or a signed time may have expired")
    if objects.absent:  # a failed query may hide that the server drops idle objects
        return TrialResult(objection=f"queries failed {after}; the client must report an absent object as ok")
    if _has_anomaly(objects.progress([target.key for target in new]).values()):
        return TrialResult(objection=f"a new timer went wrong {after}; the client may send times of its own clock")
    progress = objects.progress(keys).values()
    if _has_anomaly(progress):
        return TrialResult(objection=f"an older object gave a wrong answer {after}; the server may drop idle objects")
    real_s = (objects.clock.now_ns() - began_ns) / 1e9
    ran = {timer.method for each in progress for timer in each.seen if timer.seconds > real_s}
    missing = {timer.method for each in progress for timer in each.waiting if timer.is_overdue} - ran
    if long and missing and not ran and has_statuses and not _had_election(objects, began_ns):
        return TrialResult(objection=f"the timer {min(missing)} did not run {after}; the server may count ticks")
    return TrialResult(follows=bool(long and ran and not missing))


def _has_anomaly(progress: Collection[Progress]) -> bool:
    return any(each.is_legal is False for each in progress)


def _had_election(objects: TimedObjects, since_ns: int) -> bool:
    """Return whether any group has changed its leader, which may have started the timers again."""
    return any(line.get("f") == "leader" and line["time_ns"] >= since_ns for line in objects.recorder.nemesis_lines)
