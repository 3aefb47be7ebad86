"""Known bugs of Raft libraries, which apply to every server that embeds the library.

A bug is listed only if the library's own log lines show its cause. Otherwise it could excuse a bug of the server.
"""

from collections.abc import Mapping
from dataclasses import replace

from capsize.cluster.known_bugs import KnownBug

LIBRARY_BUGS: Mapping[str, tuple[KnownBug, ...]] = {
    "github.com/hashicorp/raft": (
        KnownBug(
            "hashicorp-raft-no-leader-after-removal",
            "a leader that has removed itself neither stands for election nor votes for others",
            "docs/findings/hashicorp-raft.md#no-leader-after-a-leader-has-removed-itself",
            ("majority-stalled", "did-not-recover"),
            faults=("remove-member",),
            node_logged=("not triggering a leader election", "vote request since our last index is greater"),
            leaderless=True,
            way_out="transfer the leadership first, and let the new leader remove the old one",
        ),
        KnownBug(
            "hashicorp-raft-full-while-overruled",
            "a server takes no more entries if a write fails right after it has truncated its log",
            "docs/findings/hashicorp-raft.md#after-a-full-disk-a-server-takes-no-entries",
            ("replica-left-behind", "node-stalled", "majority-stalled", "did-not-recover"),
            faults=("full-disk",),
            node_logged=("clearing log suffix", "failed to append to logs", "failed to get log entry"),
            way_out="restart that server",
        ),
    ),
}
"""Library -> its bugs. A library in Go has the path of its module as its name."""


def bugs_of_libraries(libraries: Mapping[str, str]) -> list[KnownBug]:
    """Return the bugs of these libraries (name -> version). The server's own release does not matter."""
    return [
        replace(bug, since="", fixed_in=())
        for library, version in libraries.items()
        for bug in LIBRARY_BUGS.get(library, ())
        if bug.affects(version)
    ]
