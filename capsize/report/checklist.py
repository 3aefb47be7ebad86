"""The checklist of a verdict: which scenarios were reached, which were not, and which nodes were asked at the end."""

from __future__ import annotations

from collections.abc import Sequence

from capsize.history.json_object import JsonObject
from capsize.history.verdict import Verdict
from capsize.text.formatting import count, visible
from capsize.text.joining import joined
from capsize.text.wrapping import wrapped

MAX_REASON = 200


def _figures(verdict: Verdict) -> JsonObject:
    return JsonObject.of(verdict.figures.get("scenarios"))


def has_played(verdict: Verdict) -> bool:
    """Return whether the run has played a scenario, or had one in its schedule."""
    return any(_figures(verdict).get(key) for key in ("reached", "not_reached", "left"))


def scenarios_played(verdict: Verdict) -> list[str]:
    """Return the scenarios that the run began, whether or not they reached their state."""
    return [*_figures(verdict).texts("reached"), *_figures(verdict).child("not_reached")]


def scenarios_left(verdict: Verdict) -> list[str]:
    """Return the scenarios for which the run had no time."""
    return _figures(verdict).texts("left")


def checklist(verdicts: Sequence[Verdict]) -> list[tuple[str, str]]:
    """Return the label and the text of each line. Of several runs, one that has reached a scenario is enough."""
    figures = list(map(_figures, verdicts))
    reached = list(dict.fromkeys(name for each in figures for name in each.texts("reached")))
    reasons = {name: "no time was left" for each in figures for name in each.texts("left")}
    for key in ("impossible", "not_reached"):
        reasons |= {name: str(reason) for each in figures for name, reason in each.child(key).items()}
    missed: dict[str, list[str]] = {}
    for name, reason in reasons.items():
        if name not in reached:
            missed.setdefault(visible(reason, MAX_REASON), []).append(name)
    lines: list[tuple[str, str]] = []
    if total := len(reached) + sum(map(len, missed.values())):
        lines.append(
            ("reached", f"{len(reached)} of {count(total, 'scenario')}{': ' if reached else ''}{', '.join(reached)}")
        )
    lines += [("missed", f"{', '.join(names)}: {reason}") for reason, names in missed.items()]
    if len(figures) == 1 and (text := _every_node(figures[0].child("every_node"))):
        lines.append(("nodes", text))
    return lines


def checklist_lines(*verdicts: Verdict) -> list[str]:
    """Return the checklist for the terminal."""
    return [line for label, text in checklist(verdicts) for line in wrapped(f"  {label:<8}", text)]


def _every_node(seen: JsonObject) -> str | None:
    if not seen:
        return None
    if reason := seen.text("reason"):
        return f"only the last leader was asked at the end: {visible(reason, MAX_REASON)}"
    asked, keys, written = seen.texts("asked"), seen.whole("keys") or 0, seen.whole("written") or 0
    about = f"all {count(written, 'key')}" if keys >= written else f"a sample of {keys:,} of {count(written, 'key')}"
    how = "answered from their own state" if seen.get("is_local") else "each led and answered"
    if group := seen.text("group"):  # the keys of other groups have other leaders
        how = f"each led the group {visible(group, MAX_REASON)}, and answered"
    parts = [f"{joined(asked)} {how if len(asked) > 1 else 'answered'} about {about}"] if asked else []
    parts += [f"not {node}: {visible(str(reason), MAX_REASON)}" for node, reason in seen.child("unasked").items()]
    return "; ".join(parts)
