"""Leaders that kept refusing a query which had succeeded before, although its object had not changed; or all
commands for an object that had taken some before.

The node may be unable to read its own data. But its answer is unknown, so no anomaly is proved.
"""

from capsize.history.cluster.timeline import Timeline
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Axis, Finding, Verdict

NAME = "refusals"
REFUSED_QUERY = "refused-query"


def check_refusals(timeline: Timeline) -> list[Verdict]:
    """Return an unknown verdict if the run has `refused-query` lines, and otherwise none."""
    because = tuple(_reason(JsonObject.of(line.value)) for line in timeline.lines(REFUSED_QUERY))
    return [Verdict(NAME, {Axis.COVERAGE: Finding("unknown", because)})] if because else []


def _reason(line: JsonObject) -> str:
    query = line.child("query")
    before = "that query had succeeded since the last command for its key"
    if line.get("is_command") is True:
        before = "earlier commands for that key had succeeded"
    return (
        f"the leader {line.text('node')} refused {query.text('f')} of {query.get('key')!r} for "
        f"{line.number('tried_s') or 0:g} s, although {before}: {query.text('error')}"
    )
