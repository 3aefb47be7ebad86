"""A broken rule that a core reports itself, with the step ["violation", name, sentence, advice, messages]."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from capsize.analysis.simulation.facts import BrokenRule
from capsize.errors import AdapterError
from capsize.text.formatting import visible

NAME = re.compile(r"[a-z][a-z0-9-]{0,39}")
"""It becomes part of a finding's name, and so of a folder's."""
MAX_TEXT = 400
MAX_CAUSES = 8


@dataclass(frozen=True, slots=True)
class Cause:
    """Names the latest message on a link that has this data, or else this kind."""

    frm: int
    to: int
    data: Any = None
    kind: str | None = None


class Violated(Exception):
    """A core reported a violation, which ends the run."""


def parse_violation(step: Sequence[Any], node: str, at_us: int) -> tuple[BrokenRule, list[Cause]]:
    """Return the rule of a step, and its causes. Advice and messages may be missing. Raises AdapterError."""

    def refuse(expected: str, value: object) -> AdapterError:
        got = visible(repr(value), 120)
        return AdapterError(
            f"{node} reported a violation, but {expected}; got {got}. See docs/reference/driver-protocol.md"
        )

    if not 3 <= len(step) <= 5:
        raise refuse('the step must be ["violation", name, sentence, advice, messages]', step)
    name, sentence, advice, messages = [*step[1:], None, None][:4]
    if not isinstance(name, str) or not NAME.fullmatch(name):
        raise refuse('its name must be like "one-vote": a letter, then up to 39 of a-z, 0-9 and "-"', name)
    if not isinstance(sentence, str) or not sentence.strip():
        raise refuse("its sentence must be a text that says what was seen", sentence)
    if not isinstance(advice, str | None):
        raise refuse("its advice must be a text", advice)
    if not isinstance(messages, list | None):
        raise refuse("its messages must be a list", messages)
    named: list[Any] = messages or []
    causes: list[Cause] = []
    for message in named[:MAX_CAUSES]:
        cause = _parse_cause(message)
        if cause is None:
            raise refuse(
                'a message must be like {"from": 2, "to": 1, "data": …}, or have "kind" instead of "data"', message
            )
        causes.append(cause)
    return BrokenRule(node, at_us, name, _one_line(sentence), _one_line(advice or "")), causes


def _parse_cause(message: Any) -> Cause | None:
    if not isinstance(message, dict):
        return None
    frm, to, data, kind = (message.get(key) for key in ("from", "to", "data", "kind"))
    if type(frm) is not int or type(to) is not int or (data is None and not isinstance(kind, str)):
        return None
    return Cause(frm, to, data, kind if data is None else None)


def _one_line(text: str) -> str:
    return visible(" ".join(text.split()), MAX_TEXT)
