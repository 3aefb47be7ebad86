"""Finds the argument of a user's class that may carry any text: one that the class only stores and returns."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import cycle
from random import Random
from typing import Any

from capsize.checker.models.model import SpecError
from capsize.checker.spec.arguments import Generator, Supply
from capsize.checker.spec.definition import Definition, Method
from capsize.checker.spec.ids import map_leaves
from capsize.checker.spec.rehearsal import Rehearsal, rehearse
from capsize.class_loader.scope import once_per_call
from capsize.history.operation import Invocation
from capsize.workloads.framework.spelling import Form, Spelling

FORMS = (Form("large", 1 << 20), *[Form("plain", 40), Form("odd", ending=" \n\"'\0é/,:")] * 16)
"""The class is tried with these in turn."""


def free_text_argument(definition: Definition) -> tuple[str, str] | None:
    """Return a command and its `unique("…")` argument whose length, order and content change no other answer."""
    return once_per_call(_find, definition)


def _find(definition: Definition) -> tuple[str, str] | None:
    nothing_seen = Supply(Random(0), iter(()), {})
    for method in sorted(definition.methods.values(), key=lambda each: -each.weight):
        if not method.is_query and method.has_body and method.is_ready(nothing_seen):
            for name, generator in method.arguments.items():
                if generator.is_unique_text() and _is_only_stored(definition, method, name):
                    return method.name, name
    return None


@dataclass(frozen=True)
class _Spelled(Generator):
    usual: Generator
    spelling: Spelling
    forms: Iterator[Form]

    def generate(self, supply: Supply) -> Any:
        value = self.usual.generate(supply)
        self.spelling.assign(None, value, next(self.forms))
        return self.spelling.spell(Invocation("write", None, value))[0].value


def _is_only_stored(definition: Definition, method: Method, name: str) -> bool:
    """Return whether a rehearsal with other texts has the same answers, and some of them show such a text."""
    spelling, usual = Spelling(()), rehearse(definition)
    spelled = _Spelled(method.arguments[name], spelling, cycle(FORMS))
    changed = replace(method, arguments={**method.arguments, name: spelled})
    try:
        other = Rehearsal(
            replace(definition, methods={**definition.methods, method.name: changed}), has_text_ids=usual.has_text_ids
        )
    except SpecError:  # the class parses the text
        return False

    def shorten(leaf: Any) -> Any:
        return spelling.short_text(leaf) if isinstance(leaf, str) else leaf

    shortened = [(f, map_leaves(shorten, answer)) for f, answer in other.answers]
    return shortened == usual.answers and other.answers != usual.answers
