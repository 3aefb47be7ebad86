"""What happens if copies of a class and an ordinary instance of it disagree."""

import pytest
from spec_steps import LOST, sequence
from timed_histories import Story

from capsize.checker.budget import Budget
from capsize.checker.linearizability import confirmation
from capsize.checker.linearizability.confirmation import confirmed_verdict, decide_confirmed
from capsize.checker.linearizability.outcome import Illegal, Legal
from capsize.checker.models.model import SpecError
from capsize.checker.spec.model import model_of
from capsize.checker.spec.ordinary import OrdinaryMachine
from capsize.history import History
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.spec import Spec, command, query


class Counter(Spec):
    def __init__(self):
        self.jobs = []

    @command
    def add(self):
        self.jobs.append(self.new_id("job"))
        return self.jobs[-1]

    @query(job=[1])
    def has(self, job):
        return job in self.jobs


class Uncopyable(Spec):
    """A function is not copied, so on copies it keeps counting the first list."""

    def __init__(self):
        self.items = items = []
        self.count = lambda: len(items)

    @command
    def add(self):
        self.items.append(1)

    @command
    def tell(self):
        self.emit(self.count())

    @query
    def read(self):
        return self.count()


def decide(model, *steps):
    return decide_confirmed(History.of(sequence(*steps)), model, Budget())


def test_a_sound_class_keeps_its_shortcuts_whatever_the_outcome():
    model = model_of(Counter)()
    assert isinstance(decide(model, ("add", 1), ("has", True, {"job": 1})), Legal)
    assert isinstance(decide(model, ("add", 1), ("has", False, {"job": 1})), Illegal)
    assert model.takes_shortcuts


def test_a_lost_id_in_an_unusual_argument_is_found_without_the_ordinary_search(monkeypatch):
    ordinary_search = confirmation._ordinary_search
    monkeypatch.setattr(confirmation, "_ordinary_search", lambda *given: ordinary_search(*given[:2], Budget(steps=1)))
    model = model_of(Counter)()
    assert isinstance(decide(model, ("add", LOST), ("has", True, {"job": 1})), Legal)
    assert not model.takes_shortcuts


def test_an_ordinary_instance_clears_a_server_only_for_its_own_answers():
    model = model_of(Uncopyable)()
    assert isinstance(decide(model, ("add", None), ("read", 1)), Legal)
    with pytest.raises(SpecError, match="ordinary instance"):
        decide(model, ("add", None), ("read", 0))


def test_other_events_on_an_ordinary_instance_accuse_no_server():
    history = Story().call(0, "add").call(1, "tell").watch(2, 1, [[1, 1]]).call(3, "read", result=7).history()
    with pytest.raises(SpecError, match="ordinary instance"):
        decide_confirmed(history, model_of(Uncopyable)(), Budget())


def verdict_of(valid, *operations):
    anomalies = (Anomaly("wrong", ("Wrong.",), operations),) if valid is False else ()
    return Verdict("other", {Axis.SAFETY: Finding(valid)}, anomalies)


class TestAnotherEngine:
    history = Story().call(0, "add", result=1, key=1).call(1, "add", result=1, key=2).history()

    def confirm(self, first, second, model=None):
        model, checked = model or model_of(Counter)(), []

        def check(history, _):
            checked.append([op.key for op in history])
            return second if isinstance(model.machine, OrdinaryMachine) else first

        assert confirmed_verdict(self.history, model, Budget(), check) is first
        assert not isinstance(model.machine, OrdinaryMachine)
        return checked

    @pytest.mark.parametrize("valid", [True, "unknown"])
    def test_only_an_accusation_is_checked_again(self, valid):
        assert self.confirm(verdict_of(valid), None) == [[1, 2]]

    @pytest.mark.parametrize("valid", [False, "unknown"])
    def test_only_the_accused_object_is_checked_again(self, valid):
        assert self.confirm(verdict_of(False, next(iter(self.history))), verdict_of(valid)) == [[1, 2], [1]]

    def test_an_accusation_that_an_ordinary_instance_refutes_is_an_error(self):
        with pytest.raises(SpecError, match="behaves differently"):
            self.confirm(verdict_of(False, *self.history), verdict_of(True))
        self.confirm(verdict_of(False), verdict_of(True))


def test_a_class_that_changes_what_its_instances_share_may_clear_a_server_but_not_accuse_it():
    log = []
    model = model_of(type("Logging", (Counter,), {"has": lambda self, job: log.append(job) or False}))()
    assert isinstance(decide(model, ("has", False, {"job": 1})), Legal)
    with pytest.raises(SpecError, match="changes the variable log"):
        decide(model, ("has", True, {"job": 1}))


def test_a_class_with_ids_may_have_watchers():
    history = Story().watch(0, 1, []).call(1, "add", result=1).history()
    assert isinstance(decide_confirmed(history, model_of(Counter)(), Budget()), Legal)
