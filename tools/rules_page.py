"""Write docs/reference/rules.md from the table in nemesis/rules.py."""

from pathlib import Path
from typing import get_args

from capsize.nemesis.condition_tests import conditions_met_by
from capsize.nemesis.rules import RULES, Area, Caught, Rule, Uncaught
from capsize.raft.mutants import find

PAGE = Path(__file__).resolve().parent.parent / "docs" / "reference" / "rules.md"

INTRODUCTION = """# The rules of Raft, and their tests

<!-- tools/rules_page.py writes this page from the code. -->

```
capsize run --opt trace=off --opt mutant=log.never_truncate --faults lost-tail    # fails
```

Each rule has *mutants*: versions of the reference Raft that break it. A [test](scenarios.md) is listed for a mutant
only if it has caught that mutant from outside: through clients, `status` and the disk, without traces. That holds for
{caught} of the {total} mutants. Where a race or the seed decides, a test may need several tries. A default run
plays each test plainly, and also under the [conditions](conditions.md) that stand beside a rule.

**What a valid run covers.** If a test has *passed*, your server was in the state in which its mutants fail, and behaved
correctly. A test that was only *played*, or was missed, covers nothing for certain. Neither does a valid run exclude
the bugs that have no test below. For most of those, [traces](trace-format.md) or
[the simulator](../explanation/simulation.md) check [the invariant](invariants.md) itself.

A section sign refers to Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm" (extended version,
2014). The *thesis* is Ongaro, "Consensus: Bridging Theory and Practice" (2014).
"""


def row(entry: Caught | Uncaught) -> str:
    """Return the line of one mutant."""
    (mutant,) = find([entry.mutant])
    if isinstance(entry, Caught):
        test = f"`{entry.test}`"
    elif mutant.needs_real_nodes:
        test = f"{entry.why} Try `{mutant.bites_with}`."
    else:
        test = f"{entry.why} The simulator finds it."
    return f"| `{mutant.name}` | {mutant.deviation} | {test} |"


def section(rule: Rule) -> str:
    """Return the rule, and the table of its mutants."""
    tests = f" Tests: {', '.join(f'`{name}`' for name in rule.tests)}." if rule.tests else ""
    if conditions := conditions_met_by(rule):
        tests += f" Conditions: {', '.join(f'`{name}`' for name in conditions)}."
    head = [f"**{rule.says}** ({rule.source}){tests}", "", "| mutant | its bug | caught by |", "|---|---|---|"]
    return "\n".join([*head, *map(row, rule.mutants), ""])


def page() -> str:
    """Return the text of the page."""
    entries = [entry for rule in RULES for entry in rule.mutants]
    parts = [INTRODUCTION.format(caught=sum(isinstance(each, Caught) for each in entries), total=len(entries))]
    for area in get_args(Area):
        parts += [f"## {area.capitalize()}\n", *(section(rule) for rule in RULES if rule.area == area)]
    return "\n".join(parts)


if __name__ == "__main__":
    PAGE.write_text(page(), encoding="utf-8")
