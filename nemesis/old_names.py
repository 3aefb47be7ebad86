"""The names that scenarios had in earlier releases.

A scenario that is asked for by its old name is also recorded under that name. So a program finds the name that it gave
in the results, and a stored finding matches its replays. Look up facts about a scenario by its `current_name`.
"""

from __future__ import annotations

from collections.abc import Mapping

OLD_NAMES: Mapping[str, str] = {
    "lost-replies": "forwarding-follower",
    "crash-points": "snapshot-crash",
    "crash-points:received": "snapshot-crash:received",
}
"""For each old name, the current one."""


def current_name(name: str) -> str:
    """Return today's name of a scenario or fault.

    >>> current_name("crash-points"), current_name("crash-point")
    ('snapshot-crash', 'crash-point')
    """
    return OLD_NAMES.get(name, name)
