"""The pages on invariants and traces say what the code knows."""

import runpy
from pathlib import Path

from capsize.checker.invariants import INVARIANTS
from capsize.raft.messages import TYPES
from capsize.trace.events import COMMON, NodeState

ROOT = Path(__file__).resolve().parents[2]
REFERENCE = ROOT / "docs" / "reference"


def test_the_page_of_invariants_is_the_one_that_the_code_gives():
    page = runpy.run_path(str(ROOT / "tools" / "invariants_page.py"))["page"]()
    assert (REFERENCE / "invariants.md").read_text(encoding="utf-8") == page, "run make pages"


def test_the_trace_format_has_every_key_event_and_message():
    page = (REFERENCE / "trace-format.md").read_text(encoding="utf-8")
    handlers = {name for invariant in INVARIANTS.values() for name in dir(invariant) if name.startswith("on_")}
    events = {name.removeprefix("on_") for name in handlers} - {"state"}
    assert [name for name in (*COMMON, *NodeState._fields, *events, *TYPES) if f"`{name}`" not in page] == []
