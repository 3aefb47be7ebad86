"""Write docs/reference/invariants.md from the classes in checker/invariants/."""

import inspect
import textwrap
from pathlib import Path

from capsize.checker.invariants import INVARIANTS
from capsize.checker.invariants.invariant import Invariant

PAGE = Path(__file__).resolve().parent.parent / "docs" / "reference" / "invariants.md"
WIDTH = 120

INTRODUCTION = """# Raft's invariants

<!-- tools/invariants_page.py writes this page from the code. -->

capsize checks these invariants on the nodes' [traces](trace-format.md), and on the facts that a simulated core
[reports](driver-protocol.md#answers). A violation makes a run invalid even if no client got a wrong answer.

Missing events never count as a violation. In `verdict.json`, `judged` says how often each invariant was checked.
`not_judged` lists the events that the unchecked invariants need. `partly_judged` lists the invariants that were checked
on only some nodes.

The numbers are capsize's own. The *Raft paper* is Ongaro and Ousterhout, "In Search of an Understandable Consensus
Algorithm" (extended version, 2014). The *thesis* is Ongaro, "Consensus: Bridging Theory and Practice" (2014).
"""


def section(invariant: type[Invariant]) -> str:
    """Return the section of one invariant: its docstring, then its anomaly, source and events."""
    statement = (inspect.getdoc(invariant) or "").removeprefix(f"{invariant.id}: ")
    facts = f"**Anomaly:** `{invariant.name}`. **Source:** {invariant.source}. **Needs:** {invariant.needs}."
    heading = f"## {invariant.id}: {invariant.title}"
    return f"{heading}\n\n{statement[0].upper()}{statement[1:]}\n\n{textwrap.fill(facts, WIDTH)}\n"


def page() -> str:
    """Return the text of the page."""
    return "\n".join([INTRODUCTION, *map(section, INVARIANTS.values())])


if __name__ == "__main__":
    PAGE.write_text(page(), encoding="utf-8")
