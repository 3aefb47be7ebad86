"""Files that a node must sync before it goes on, such as that with its term and vote, and did not.

    promised-before-durable   such a file stayed unsynced for seconds, while the node went on

This needs no power failure: capsize's own disk notes files that stay unsynced, and the adapter names those that matter
(`System.synced_files`). A change from shortly before a restart proves nothing: the old process could not sync it.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase

from capsize.checker.checker import safety_verdict
from capsize.history.cluster.roster import Roster
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.verdict import Anomaly, Verdict
from capsize.text.formatting import seconds

NAME = "promises"


@dataclass(frozen=True, slots=True)
class Unsynced:
    """A change of a file that a node had not synced when its disk looked again; times in nanoseconds of the run."""

    node: str
    file: str
    written_ns: int
    seen_ns: int


def check_synced_files(history: History, unsynced: Sequence[Unsynced], must: Mapping[str, str]) -> Verdict:
    """Check the files that the adapter has named; `must`: pattern for their paths -> what they hold."""
    timeline = Timeline.of(history)
    roster = Roster(timeline)

    def may_have_restarted(change: Unsynced) -> bool:
        crashed = any(change.written_ns <= when for when in timeline.crashes_ns(change.node))  # it is noticed late
        return crashed or roster.may_have_restarted(change.node, change.written_ns, change.seen_ns)

    broken: dict[str, tuple[Unsynced, str]] = {}
    for change in sorted(unsynced, key=lambda change: change.written_ns):
        what = next((what for pattern, what in must.items() if fnmatchcase(change.file, pattern)), "")
        if what and change.node not in broken and not may_have_restarted(change):
            broken[change.node] = change, what
    return safety_verdict(NAME, [_anomaly(list(broken.values()))]) if broken else Verdict(NAME, {})


def _anomaly(broken: Sequence[tuple[Unsynced, str]]) -> Anomaly:
    first, what = broken[0]
    late_s = (first.seen_ns - first.written_ns) / 1e9
    because = [
        f"{first.node} went on without syncing {what}: it wrote {first.file} at {seconds(first.written_ns)}, "
        f"and had not synced it {late_s:.1f} s later.",
        "A power failure undoes this change, although other nodes may rely on it (Raft paper, Figure 2: persistent "
        "state).",
    ]
    if others := [change.node for change, _ in broken[1:]]:
        because.append(f"The same holds for {', '.join(others)}.")
    events = [{"node": change.node, "ev": f"wrote {what}", "at_s": change.written_ns / 1e9} for change, what in broken]
    return Anomaly("promised-before-durable", tuple(because), events=tuple(events), details={"file": first.file})
