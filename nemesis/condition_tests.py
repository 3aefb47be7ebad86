"""The fixed tests under hard conditions that a default run adds to the plain ones.

Each condition meets each group of rules that it can affect. A test has several conditions, because a cluster costs
more than a condition does; `shrink` finds those that a failure needs.
"""

from capsize.nemesis.conditions import CONDITIONS, split_name
from capsize.nemesis.rules import Rule

DEFAULT_TESTS: tuple[str, ...] = (
    "restart+large+first+hung+at-once",
    "restart+text+past+last+unpowered",
    "restart+stopped+late+slow-disks",
    "restart:vote+first",
    "restart:vote+last",
    "lagging-follower+large",
    "old-leader:cut-off+first+slow-disks",
    "old-leader:cut-off+large+last",
    "lost-tail+past+stopped",
    "lost-tail+text+unpowered+late+slow-disks",
    "lost-tail+hung",
    "restart:snapshot+past+first+hung",
    "restart:snapshot+text+stopped+at-once+slow-disks",
    "restart:snapshot+large+last+unpowered+late",
    "join:replay+large+first+hung+at-once",
    "join:replay+past+last+stopped+late",
    "members:installed+unpowered+slow-disks",
    "election:lower-term+past+first+stopped+at-once",
    "election:lower-term+hung+slow-disks",
    "election:longer-log+last+unpowered+late",
)


def conditions_met_by(rule: Rule) -> list[str]:
    """Return the conditions under which a default run plays a test of this rule."""
    met = {name for scenario, names in map(split_name, DEFAULT_TESTS) if scenario in rule.tests for name in names}
    return [name for name in CONDITIONS if name in met]
