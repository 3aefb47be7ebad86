"""The states after a request, on copies and on an ordinary instance."""

import pytest

from capsize.checker.models.model import SpecError
from capsize.checker.spec import machine as machine_module
from capsize.checker.spec import ordinary
from capsize.checker.spec.call import Request
from capsize.checker.spec.definition import Definition
from capsize.checker.spec.ids import IdTable
from capsize.checker.spec.machine import Machine
from capsize.checker.spec.ordinary import OrdinaryMachine, Replay
from capsize.checker.spec.shared import SharedState
from capsize.checker.spec.state import restore
from capsize.checker.spec.time_steps import time_steps
from capsize.checker.spec.timers import FINISH_STEP
from capsize.spec import ANY, Spec, command, query


class Jobs(Spec):
    def __init__(self):
        self.jobs, self.reads = [], 0

    @command
    def add(self, increasing=False):
        if len(self.jobs) == 3:
            return "full"
        self.jobs.append(self.new_id("job", increasing=increasing))
        return self.jobs[-1]

    @command
    def add_doubled(self):
        self.jobs.append(self.new_id("job"))
        return [2 * self.jobs[-1], 4] if self.jobs[-1] == 4 else "other"

    @command
    def clear(self):
        self.jobs = []

    @command
    def pick(self, count=2):
        self.reads = self.choose(range(count))

    @command
    def spoil(self):
        self.jobs = (each for each in ())

    @query
    def has(self, job=None):
        return job in self.jobs

    @query
    def show(self):
        return self.jobs

    @query
    def ordered(self):
        return sorted(self.jobs)

    @query
    def below(self, limit=0):
        return [job < limit for job in self.jobs]

    @query
    def count_reads(self):
        self.reads += 1
        return self.reads


def new(kind=Machine, cls=Jobs, **options):
    return kind(Definition.of(cls), SharedState(cls), IdTable(lambda _: False), **options)


def request(machine, f, id_kinds=(), **arguments):
    return Request({**machine.definition.methods, **time_steps(machine.definition)}[f], arguments, dict(id_kinds))


def walk(machine, *steps):
    """Return the states after the steps, each with all steps that led there."""
    ways = [([state.step], state) for state in [machine.start()]]
    for f, actual, *arguments in steps:
        each = request(machine, f, **dict(*arguments))
        ways = [([*way, step], after) for way, state in ways for step, after in machine.moves(state, each, actual)]
    return ways


def jobs(machine, *steps):
    return [machine.table.marked(restore(Jobs, state.snapshot).jobs) for _, state in walk(machine, *steps)]


LOST_ADD = "add", ANY
LOST_TOKEN = "add", ANY, {"increasing": True}
BOTH = pytest.mark.parametrize("kind", [Machine, OrdinaryMachine])


@BOTH
def test_the_state_gets_the_id_that_an_answer_shows(kind):
    assert jobs(new(kind), ("add", 5), LOST_ADD, ("show", [5, 6])) == [[5, 6]]
    assert jobs(new(kind), ("add", 5), ("add", 5)) == []
    assert jobs(new(kind), ("add", "full")) == []


@BOTH
def test_values_that_leave_no_room_for_an_increasing_id_are_refused(kind):
    assert jobs(new(kind), LOST_TOKEN, LOST_TOKEN, ("show", [6, 5])) == []


@BOTH
def test_a_query_changes_only_what_is_known_about_ids(kind):
    assert len(walk(new(kind), ("count_reads", 1), ("count_reads", 1), ("count_reads", 1))) == 1
    machine = new(kind)
    state = machine.start()
    assert machine.successors(state, request(machine, "count_reads"), 1)[0] is state


@BOTH
def test_a_forgotten_id_is_no_longer_unknown(kind):
    assert [len(state.ledger.unknown) for _, state in walk(new(kind), LOST_ADD, ("clear", None), LOST_ADD)] == [1]


@BOTH
def test_an_argument_is_one_of_the_lost_ids_or_none(kind):
    def has(answer, job):
        return "has", answer, {"id_kinds": {"job": ["job"]}, "job": job}

    assert [each.index(5) for each in jobs(new(kind), LOST_ADD, LOST_ADD, has(True, 5))] == [0, 1]
    assert jobs(new(kind), LOST_ADD, has(False, 5), ("show", [5])) == []
    assert jobs(new(kind), LOST_ADD, has(False, None), ("show", ["None"])) == [["None"]]
    assert jobs(new(kind), ("add", 4), LOST_ADD, has(True, "a")) == [[4, "a"]]
    assert len(jobs(new(kind), ("add", 4), LOST_ADD, has(True, 4))) == 1


def test_other_arguments_are_ids_only_on_request_and_only_of_the_usual_type():
    quick, thorough = new(), new(any_argument_may_be_id=True)
    assert jobs(quick, ("add", 4), LOST_ADD, ("has", True, {"job": "a"}), (FINISH_STEP, ANY, {"count": 0})) == []
    walk(quick, LOST_ADD, (FINISH_STEP, ANY, {"count": 0}))
    assert not quick.has_skipped_an_argument
    steps = ("add", 4), LOST_ADD, ("has", True, {"job": 5})
    assert (jobs(quick, *steps), jobs(thorough, *steps)) == ([], [[4, 5]])
    assert (quick.has_skipped_an_argument, thorough.has_skipped_an_argument) == (True, False)


def test_each_choice_leads_to_a_state_up_to_a_limit(monkeypatch):
    monkeypatch.setattr(machine_module, "MAX_CHOICES", 2)
    assert len({state for _, state in walk(new(), ("pick", None))}) == 2
    with pytest.raises(SpecError, match="choices"):
        walk(new(), ("pick", None, {"count": 3}))


def test_a_state_that_cannot_be_copied_names_its_method():
    with pytest.raises(SpecError, match=rf":{Jobs.spoil.__code__.co_firstlineno}: copying the state after spoil"):
        walk(new(), ("spoil", None))


@BOTH
def test_all_work_is_counted(kind):
    def cost(*steps):
        walk(machine := new(kind, **({"any_argument_may_be_id": True} if kind is Machine else {})), *steps)
        return machine.cost

    assert 0 < cost() < cost(("show", ANY)) < cost(("show", []))
    assert cost(LOST_ADD, ("has", True, {"job": 5})) > cost(LOST_ADD, ("has", ANY, {"job": None}))
    assert cost(("add", 5), ("show", ANY)) - cost(("add", 5)) > cost(("show", ANY)) - cost()


class TestOrdinary:
    def test_it_tries_the_values_of_an_answer_where_stand_ins_give_another(self):
        assert jobs(new(OrdinaryMachine), LOST_ADD, LOST_ADD, ("ordered", ["a", "b"])) == [["a", "b"]]
        assert jobs(new(OrdinaryMachine), ("add", 7), LOST_ADD, ("ordered", [5, 7])) == [[7, 5]]
        assert jobs(new(OrdinaryMachine), ("add", 7), LOST_ADD, LOST_ADD, ("ordered", [5, 6, 7])) == [
            [7, 5, 6],
            [7, 6, 5],
        ]
        assert jobs(new(OrdinaryMachine), ("add_doubled", [8, 4])) == [[4]]
        assert jobs(new(OrdinaryMachine), ("add", 4), ("add_doubled", [8, 4])) == []

    def test_it_repeats_no_call_while_it_goes_forward(self):
        created = []
        cls = type("Counted", (Jobs,), {"__init__": lambda self: created.append(Jobs.__init__(self))})
        walk(new(OrdinaryMachine, cls), ("clear", None), ("show", []), ("show", []), ("add", ANY), ("clear", None))
        assert len(created) == 1

    def test_it_continues_from_the_steps_of_copies(self):
        copies = new()
        ((steps, state),) = walk(copies, ("add", 5), ("pick", None, {"count": 1}), LOST_ADD)
        assert OrdinaryMachine(copies.definition, copies.shared, copies.table).state_after(steps) == state


def mismatch(cls, *steps):
    """Return what an ordinary instance of `cls` makes of the steps of `Jobs`."""
    ((way, _),) = walk(new(), *steps)
    return Replay(Definition.of(cls), SharedState(cls), way, {}, is_guarded=True).mismatch()


class TestReplay:
    def test_it_finds_the_first_step_with_another_answer(self):
        cls = type("Other", (Jobs,), {"__init__": lambda self: vars(self).update(jobs=[1], reads=0)})
        found = mismatch(cls, ("add", 5), ("show", ANY), ("show", [5]))
        assert (found.step.actual, found.answer) == ([5], [1, 5])

    def test_it_discards_what_queries_change(self):
        assert mismatch(Jobs, *[("count_reads", 1)] * 3, ("add", 5), ("count_reads", 1), ("show", [5])) is None

    def test_after_many_restarts_it_checks_only_commands(self, monkeypatch):
        monkeypatch.setattr(ordinary, "MAX_RESTARTS", 1)
        cls = type("Other", (Jobs,), {"__init__": lambda self: vars(self).update(jobs=[1, 2], reads=0)})
        reads = [("count_reads", 1)] * 2
        assert mismatch(cls, reads[0], ("show", [])).answer == [1, 2]
        assert mismatch(cls, *reads, ("show", [])) is None
        assert mismatch(cls, *reads, ("add", 5), ("add", 6)).answer == "full"

    def test_an_id_that_a_later_step_reuses_has_a_value_of_its_own(self):
        assert mismatch(Jobs, ("add", 5), ("clear", None), ("add", 6), ("show", [6])) is None

    def test_an_id_that_no_answer_shows_fits_all_comparisons(self):
        def below(limit, *results):
            return "below", list(results), {"limit": limit}

        five = "add", 5, {"increasing": True}
        assert mismatch(Jobs, LOST_TOKEN, LOST_TOKEN, below(1, True, False)) is None
        assert (
            mismatch(Jobs, five, LOST_TOKEN, LOST_TOKEN, below(9, True, False, False), below(10, True, True, False))
            is None
        )


def test_an_argument_is_only_an_id_of_its_own_kind():
    def add(self):
        self.jobs += [self.new_id("user"), self.new_id("job")]

    machine = new(cls=type("Two", (Jobs,), {"add": add}))
    found = jobs(machine, LOST_ADD, ("has", True, {"id_kinds": {"job": ["job"]}, "job": 5}))
    assert [each.index(5) for each in found] == [1]


def test_what_a_query_changes_is_discarded_also_if_it_shows_an_id():
    cls = type("Counting", (Jobs,), {"show": lambda self: self.count_reads() and self.jobs})
    assert walk(new(cls=cls), LOST_ADD, ("show", [5]), ("count_reads", 1))


def test_a_first_state_that_cannot_be_copied_names_the_constructor():
    with pytest.raises(SpecError, match=r"copying the state after Spoilt\(\)"):
        new(cls=type("Spoilt", (Jobs,), {"__init__": lambda self: self.spoil()})).start()


def test_the_work_of_a_step_is_that_of_its_calls_copies_and_comparisons():
    machine = new()
    ((_, state),) = walk(machine, LOST_ADD)
    machine.cost = 0
    machine.moves(state, request(machine, "has", {"job": ["job"]}, job=5), True)
    call, copy, save = (machine_module.CALL_COST + times * state.size for times in (1, 3, 2))
    assert machine.cost == 2 * call + copy + save + 2 * machine_module.COMPARISON_COST


def test_the_ordinary_instance_of_one_state_is_not_used_for_another():
    machine = new(OrdinaryMachine)
    states = [state for _, state in walk(machine, ("pick", None, {"count": 3}))]
    assert [len(machine.moves(state, request(machine, "count_reads"), 1)) for state in states] == [1, 0, 0]


def test_an_ordinary_instance_forgets_a_query_that_only_narrows_an_id():
    cls = type("Counting", (Jobs,), {"below": lambda self, limit=0: self.count_reads() and self.jobs[0] < limit})
    assert walk(new(OrdinaryMachine, cls), LOST_TOKEN, ("below", True, {"limit": 5}), ("count_reads", 1))


def test_only_new_values_of_the_right_type_are_tried_as_ids(monkeypatch):
    monkeypatch.setattr(ordinary, "MAX_GUESSES", 1)
    cls = type("Labelled", (Jobs,), {"ordered": lambda self: [f"{len(self.jobs)} jobs", self.jobs[0], min(self.jobs)]})
    assert jobs(new(OrdinaryMachine, cls), ("add", 7), LOST_ADD, ("ordered", ["2 jobs", 7, 5])) == [[7, 5]]


def test_a_replay_compares_an_unknown_id_with_the_value_of_an_earlier_one():
    five = "add", 5, {"increasing": True}
    ((way, _),) = walk(new(), five, LOST_TOKEN, LOST_TOKEN)
    replay = Replay(Definition.of(Jobs), SharedState(Jobs), way, {way[2].new_ids[0]: 20}, is_guarded=False)
    replay.instance()
    assert [replay.positions[step.new_ids[0]] for step in way[2:]] == [20, 21]


def test_going_back_costs_all_calls_since_the_start():
    machine = new(OrdinaryMachine)
    ((steps, _),) = walk(machine, *[("clear", None)] * 9)
    machine.cost = 0
    machine.state_after(steps)
    assert machine.cost > 3 * 10 * machine_module.CALL_COST
