"""The answers that the model judges: which of them it explains, and when they become operations of the history.

A local answer may be stale, so it is recorded only once the model explains it, or once it has settled.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from typing import Any

from capsize.checker.spec.model import SpecModel
from capsize.checker.survival.by_model import ModelOfRun
from capsize.checker.survival.stages import Refusal, Round, Settings
from capsize.config import RunConfig
from capsize.history.clock import Clock
from capsize.history.operation import Invocation, Value
from capsize.history.verdict import Validity
from capsize.test.survival.recorded import RecordedRequests

Answer = tuple[Invocation, str, Any]
"""A query, a node, and its answer."""


class ModelledAnswers:
    """`is_refuted` turns true when the recorded history has an answer that the model refuses.

    With `--ignore`, only a settled answer does that. An object with an earlier anomaly counts as undecided.
    """

    def __init__(
        self, model: SpecModel, settings: Settings, requests: RecordedRequests, clock: Clock, config: RunConfig
    ) -> None:
        self._config = config
        self.model = ModelOfRun(model, requests.history())
        self.is_refuted = False
        self._settings, self._requests, self._clock = settings, requests, clock
        self._undecided: list[Value] = []
        self._judged: dict[Value, tuple[str, list[Answer]]] = {}
        """By key, the latest answers as text, and the unexplained ones among them."""
        self._recorded: dict[Value, str] = {}
        """By key, the latest recorded answers as text."""

    def after_commands(self) -> None:
        """Take note that the objects may have changed."""
        self.model.history = self._requests.history()
        self._judged.clear()
        self._recorded.clear()

    def judge(self, heard: Round) -> Round:
        """Return the round with the answers that the model does not explain."""
        unexplained: dict[Invocation, list[str]] = {}
        for key, answers in self._by_key(heard).items():
            if self.is_refuted:
                break
            if self._judged.get(key, ("",))[0] != repr(answers):
                self._judged[key] = repr(answers), self._unexplained(key, answers)
            for query, node, _ in self._judged[key][1]:
                unexplained.setdefault(query, []).append(node)
        return replace(heard, unexplained=unexplained, undecided=tuple(self._undecided))

    def record(self, heard: Round, settled: Collection[Invocation]) -> None:
        """Ask again, now as operations. Of the unexplained queries, only the `settled` ones are asked."""
        by_key = self._by_key(heard)
        for key, answers in by_key.items():
            local = [each for each in answers if self._settings.rule(each[0]).local]
            is_wrong = any(query in settled for query, _, _ in answers)
            is_new = self._recorded.get(key) != repr(local)
            is_ready = all(query in settled or query not in heard.unexplained for query, _, _ in local)
            if is_ready and key not in self._undecided and (is_new or is_wrong):
                self._recorded[key] = repr(local)
            else:
                answers = [each for each in answers if each not in local]
            if not is_wrong:  # the first answers to the other queries are operations already
                answers = [each for each in answers if each in local]
            self._requests.settled_queries([(query, node) for query, node, _ in _distinct(answers)])
            if len(_distinct(local)) > len({query for query, _, _ in local}):  # one node may now be behind another
                self._judged.pop(key, None)
        if by_key:
            self.model.history = self._requests.history()
        for key in dict.fromkeys(query.key for query in settled):
            self._judged.pop(key, None)
            if self._check_recorded(key, may_refute=True) is False:
                return

    def _by_key(self, heard: Round) -> dict[Value, list[Answer]]:
        by_key: dict[Value, list[Answer]] = {}
        for query, by_node in heard.answers.items():
            if self._settings.rule(query).has_body and query.key != self._settings.unused:
                answers = ((query, node, answer) for node, answer in sorted(by_node.items()))
                by_key.setdefault(query.key, []).extend(each for each in answers if not isinstance(each[2], Refusal))
        return by_key

    def _unexplained(self, key: Value, answers: list[Answer]) -> list[Answer]:
        """Return the linearizable answers if the model refuses them, or else the local ones of some nodes."""
        if key in self._undecided or (valid := self._explains(key, answers)) is True:
            return []
        if self._check_recorded(key, may_refute=not self._config.ignores_anomalies) is not True:
            return []
        if valid is not False:  # as operations, they would leave the whole history undecided
            self._undecided.append(key)
            return []
        current = [each for each in answers if not self._settings.rule(each[0]).local]
        if current and self._explains(key, current) is False:
            return current
        local = [each for each in answers if each not in current]
        by_node: Mapping[str, list[Answer]] = {
            node: [each for each in local if each[1] == node] for _, node, _ in local
        }
        wrong = [each for own in by_node.values() if self._explains(key, [*current, *own]) is False for each in own]
        return wrong or local

    def _explains(self, key: Value, answers: Iterable[Answer]) -> Validity:
        distinct = [(query, answer) for query, _, answer in _distinct(answers)]
        return self.model.explains(key, distinct, self._clock.now_ns())

    def _check_recorded(self, key: Value, *, may_refute: bool) -> Validity:
        valid = self.model.explains(key)
        if valid is False and may_refute:
            self.is_refuted = True
        elif valid is not True:
            self._undecided.append(key)
        return valid


def _distinct(answers: Iterable[Answer]) -> list[Answer]:
    """Return one node for each answer to each query."""
    first: dict[tuple[Invocation, str], Answer] = {}
    for query, node, answer in answers:
        first.setdefault((query, repr(answer)), (query, node, answer))
    return list(first.values())
