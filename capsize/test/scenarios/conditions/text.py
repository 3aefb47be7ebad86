"""The condition `text`: values and keys with characters that formats and protocols give a meaning."""

import itertools

from capsize.test.running import RunningTest
from capsize.test.scenarios.conditions.trial import Fate, Trial
from capsize.workloads.framework.spelling import BULKY, EMPTY, Form, NewValue, Spelling

NAME = "text"
_CHARACTERS = (
    Form("newlines", ending="a\nb\r\n\nc\n"),
    Form("quotes", ending="a\"b'c\\n\\"),
    Form("NUL", ending="a\0b\x01\x1f\x7f\0"),
    Form("other scripts", ending="éßЖ中文\u2028\U0001f600"),
    Form("spaces", ending=" a\tb  "),
    Form("separators", ending="a,b;c:d|e=f/g%s&<#>{}"),
)
VALUES = (*_CHARACTERS, EMPTY, Form("long", 5000))
KEYS = (*_CHARACTERS, EMPTY, Form("long", BULKY))


def intact_forms(trial: Trial, *, with_keys: bool) -> frozenset[str]:
    """Return the forms that come back intact, each as "value: NAME" or "key: NAME"."""
    values = [f"value: {form.name}" for form in VALUES if trial.of_value(form) is Fate.INTACT]
    keys = [f"key: {form.name}" for form in KEYS if with_keys and trial.of_key(form) is Fate.INTACT]
    return frozenset([*values, *keys])


class UnusualText:
    """Gives the intact forms to new values and keys in turn."""

    def __init__(self, test: RunningTest, spelling: Spelling, intact: frozenset[str]) -> None:
        self._test = test
        self._values = [form for form in VALUES if f"value: {form.name}" in intact]
        self._keys = [form for form in KEYS if f"key: {form.name}" in intact]
        self._value_turns, self._key_turns = itertools.count(), itertools.count()
        spelling.value_choosers.insert(0, self._choose_value)
        spelling.choose_key = self._choose_key
        spelling.listeners.append(self._note)

    def _choose_value(self, new: NewValue) -> Form | None:
        for _ in () if new.is_probe else self._values:
            form = self._values[next(self._value_turns) % len(self._values)]
            if (new.may_be_empty or form is not EMPTY) and (new.may_be_bulky or form.size <= BULKY):
                return form
        return None

    def _choose_key(self) -> Form | None:
        if not self._keys:
            return None
        form = self._keys[next(self._key_turns) % len(self._keys)]
        if form is EMPTY:  # there is only one
            self._keys.remove(form)
        return form

    def _note(self, form: Form) -> None:
        if form in VALUES or form in KEYS:
            self._test.conditions.applied(NAME)
