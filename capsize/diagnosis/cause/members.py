"""Nodes that end with wrong members: which voters each of them named before and after."""

from collections.abc import Iterator

from capsize.diagnosis.kinds import line
from capsize.history.cluster.roster import FINAL_MEMBERS, VOTERS
from capsize.history.cluster.timeline import Timeline, names
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Diagnosis, Verdict
from capsize.text.formatting import seconds
from capsize.text.joining import joined

ANOMALIES = ("members-differ", "wrong-members")


def describe_members(verdict: Verdict, history: History) -> Iterator[Diagnosis]:
    """Yield how the answers of the nodes changed."""
    anomaly = next((each for each in verdict.anomalies if each.name in ANOMALIES), None)
    timeline = Timeline.of(history)
    if anomaly is None or anomaly.facts is None or not timeline.lines(FINAL_MEMBERS):
        return
    final = JsonObject.of(timeline.lines(FINAL_MEMBERS)[-1].value)
    alike: dict[tuple[str, str], list[str]] = {}
    for node in sorted(final.child("answers")):
        before, after = (_listed(final.child(when).child(node)) for when in ("at_start", "answers"))
        if node in final.child("at_start"):
            alike.setdefault((before, after), []).append(node)
    parts = [
        f"{joined(nodes)} named {before} at the start and {'also' if before == after else after} in the end"
        for (before, after), nodes in sorted(alike.items(), key=lambda group: len(group[1]))
    ]
    odd = anomaly.facts.nodes
    polled = [
        each for each in timeline.lines(VOTERS) if each.value.get("node") in odd and names(each.value.get("voters"))
    ]
    has_changed = len(polled) > len({each.value["node"] for each in polled})
    changed_ns = polled[-1].time_ns if has_changed else history.last_ns
    if parts:
        when = (
            f" The answer of {polled[-1].value['node']} last changed at {seconds(changed_ns)}." if has_changed else ""
        )
        yield line("members-changed", f"{'; '.join(parts)}.{when}", {"nodes": list(odd)})


def _listed(answer: JsonObject) -> str:
    voters, learners = (", ".join(answer.texts(kind)) for kind in ("voters", "learners"))
    return (f"the voters {voters}" if voters else "no voters") + (f" with the learners {learners}" if learners else "")
