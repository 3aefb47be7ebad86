"""A `PrefixChecker` that checks by itself, after every few events."""

from capsize.checker.budget import Budget
from capsize.checker.linearizability import Linearizability
from capsize.checker.models import Model
from capsize.checker.online import PrefixChecker


class EagerPrefixes(PrefixChecker):
    def __init__(self, checker, budget=None, every=256):
        super().__init__(Linearizability(checker) if isinstance(checker, Model) else checker, budget or Budget())
        self._every, self._events = every, 0

    def event(self, event):
        super().event(event)
        self._events += 1
        return self.verdict if self._events % self._every else self.check_now()
