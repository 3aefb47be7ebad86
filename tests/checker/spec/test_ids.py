"""Ids behave like the server's values, also while an answer is lost."""

import copy
import enum
import json
from dataclasses import asdict, dataclass

import pytest
from spec_steps import LOST, is_valid, is_valid_on_copies, states_after, verdict

from capsize.checker.models.model import SpecError
from capsize.checker.spec.ids import MARK, IdTable, Substitution, TextWithIds, as_id, for_class, unguarded
from capsize.checker.spec.model import model_of
from capsize.spec import ANY, Spec, command, including, query, seen

FULL = "full"


@dataclass
class Job:
    id: object


class Refusal(enum.Enum):
    CLOSED = "closed"


class Jobs(Spec):
    def __init__(self):
        self.jobs = []

    @command
    def submit(self):
        job = self.new_id("job")
        self.jobs.append(self.stored(job))
        return job

    @command(job=seen("job"))
    def cancel(self, job):
        is_known = self.stored(job) in self.jobs
        self.jobs = [each for each in self.jobs if each != self.stored(job)]
        return is_known

    @query
    def show(self):
        return self.jobs

    def stored(self, job):
        return job


def jobs(**members):
    return type("Jobs", (Jobs,), members)


def cancel(job, result):
    return "cancel", result, {"job": job}


@pytest.mark.parametrize("first", [7, LOST], ids=["answered", "lost"])
@pytest.mark.parametrize(
    "form",
    [
        lambda job: asdict(Job(job)),
        lambda job: copy.deepcopy([job]),
        str,
        lambda job: f"jobs/{job}/log/{job}",
        lambda job: {str(job): 1},
        lambda job: {f"job {job}": 1},
        lambda job: json.dumps({"id": job}),
        lambda job: [job, isinstance(job, int)],
    ],
)
def test_an_id_may_be_stored_and_shown_in_any_form(form, first):
    cls = jobs(stored=lambda self, job: form(job))
    start = ("submit", 3), ("submit", first), ("show", [form(3), form(7)])
    assert is_valid_on_copies(cls, *start, cancel(7, True), ("show", [form(3)])) is True
    assert is_valid_on_copies(cls, *start, ("show", [form(3), form(8)])) is False
    assert is_valid_on_copies(cls, ("submit", 3), ("submit", first), ("show", [form(3), form(3)])) is False


@pytest.mark.parametrize("shown", ["jobs/", "job/7", "jobs/7/log/8", "jobs/7/log/7/", 7])
def test_the_rest_of_a_text_with_a_lost_id_must_be_the_same(shown):
    cls = jobs(stored=lambda self, job: f"jobs/{job}/log/{job}")
    assert is_valid(cls, ("submit", LOST), ("show", [shown])) is False


def test_a_text_with_a_known_and_a_lost_id_keeps_both():
    def pair(self):
        self.jobs = ["+".join(map(str, self.jobs))]

    steps = ("submit", LOST), ("submit", LOST), ("pair", None), cancel("a", False), ("show", ["a+b"])
    assert is_valid_on_copies(jobs(pair=command(pair)), *steps, cancel("a+b", True), ("show", [])) is True


@pytest.mark.parametrize("value", [1.5, True, None, [1]])
def test_only_whole_numbers_and_texts_are_ids(value):
    assert is_valid(Jobs, ("submit", value)) is False


def test_an_id_may_be_a_number_in_one_place_and_a_text_in_another():
    assert is_valid_on_copies(Jobs, ("submit", 7), ("show", ["7"]), cancel("7", True)) is True
    assert is_valid_on_copies(Jobs, ("submit", "7"), ("show", [7]), cancel(7, True)) is True
    assert is_valid_on_copies(Jobs, ("submit", 7), ("show", ["8"])) is False
    assert is_valid_on_copies(Jobs, ("submit", 7), ("submit", "7")) is False
    assert is_valid(jobs(show=lambda self: len(self.jobs)), ("submit", 7), ("show", "1")) is False


def test_an_id_within_an_object_may_be_written_with_a_point():
    cls = jobs(show=lambda self: {"jobs": self.jobs})
    assert is_valid_on_copies(cls, ("submit", LOST), ("show", {"jobs": [7.0]}), cancel(7, True)) is True


def test_ids_of_two_kinds_may_be_equal():
    cls = jobs(submit=lambda self: [self.new_id("job"), self.new_id("batch"), self.new_id("job")])
    assert is_valid_on_copies(cls, ("submit", [1, 1, 2])) is True
    assert is_valid_on_copies(cls, ("submit", [1, 2, 1])) is False


def test_the_id_0_is_true_unless_the_server_says_otherwise():
    cls = jobs(show=lambda self: [bool(job) for job in self.jobs])
    assert is_valid_on_copies(cls, ("submit", 0), ("show", [True])) is True
    assert is_valid(cls, ("submit", 0), ("show", [False])) is True
    assert is_valid_on_copies(jobs(cancel=lambda self, job: bool(job)), ("submit", 0), cancel(0, True)) is True


def test_a_number_that_only_looks_like_a_stand_in_is_a_number():
    number = int(f"{MARK}99999999")
    assert is_valid_on_copies(jobs(show=lambda self: [number]), ("submit", LOST), ("show", [number])) is True


def test_an_argument_tells_which_value_a_lost_id_has_and_which_not():
    assert is_valid_on_copies(Jobs, ("submit", LOST), ("submit", 1), cancel(7, True), ("show", [1])) is True
    model = model_of(Jobs)()
    assert states_after(model, ("submit", LOST), cancel(7, False), ("show", [8]))
    assert not states_after(model, ("submit", LOST), cancel(7, False), ("show", [7]))
    assert not states_after(model, ("submit", LOST), cancel(7, False), cancel(7, True))
    assert not states_after(model, ("submit", LOST), ("submit", 7), cancel(7, True), cancel(7, True))


def test_a_forgotten_id_leaves_no_trace_in_the_state():
    model = model_of(jobs(clear=command(lambda self: self.jobs.clear())))()
    assert states_after(model, ("submit", LOST), cancel(7, False), ("clear", None)) == model.init()


@pytest.mark.parametrize("first", [1, LOST])
@pytest.mark.parametrize("wrap", [lambda job: job, lambda job: {"ids": [job]}])
def test_any_argument_may_be_an_id(first, wrap):
    def drop(self, job):
        self.jobs = [each for each in self.jobs if wrap(each) != job]

    cls = jobs(drop=command(job=[wrap(1)])(drop), count=query(lambda self: len(self.jobs)))
    start = ("submit", 5), ("submit", first), ("count", 2), ("drop", None, {"job": wrap(1)})
    assert is_valid(cls, *start, ("count", 1)) is True
    assert is_valid(cls, *start, ("count", 0)) is False


def test_a_kind_that_the_rehearsal_never_sees_is_an_id_all_the_same():
    def submit(self):
        self.jobs.append(self.new_id("job" if len(self.jobs) < 119 else "bonus"))
        return self.jobs[-1]

    start = [("submit", number) for number in range(1, 120)]
    for last in (120, LOST):
        assert is_valid(jobs(submit=submit), *start, ("submit", last), cancel(120, True)) is True


def test_seen_may_name_a_kind_that_the_rehearsal_never_gets():
    def submit(self):
        return self.new_id("job" if len(self.jobs) < 1000 else "bonus")

    assert is_valid(jobs(submit=submit, use=command(bonus=seen("bonus"))(lambda self, bonus: 1)), ("submit", 1)) is True
    with pytest.raises(SpecError, match="no answer has an id"):
        model_of(jobs(submit=lambda self: self.new_id("job") and None))()


class Refusing(Jobs):
    BUSY, default = "busy", "first"

    def submit(self):
        self.default = "second"
        if len(self.jobs) < 1000:
            return super().submit()
        answer = "again"
        options = [answer, FULL, self.BUSY, Refusal.CLOSED, self.default]
        if options:
            return answer if self.jobs else FULL or self.BUSY
        if self.default:
            return self.choose([Refusal.CLOSED, -1, self.default])
        if self.jobs:
            return {"id": "nested"}
        return self.choose(options) if options else self.late() or 5

    def late(self):
        return {}.get(0, "late") or self.late() or 0


@pytest.mark.parametrize("answer", ["again", "full", "busy", "closed", "late", -1, 0])
def test_a_constant_that_the_method_returns_in_that_place_is_no_id(answer):
    assert is_valid(Refusing, ("submit", answer)) is False


@pytest.mark.parametrize("answer", [5, "nested", "first", "job", -2])
def test_other_constants_may_be_ids(answer):
    assert is_valid(Refusing, ("submit", answer)) is True


NO_JOB = {"job": ["none", "never"]}


def test_constants_are_found_within_answers():
    def submit(self):
        if len(self.jobs) > 1000:
            return NO_JOB if self.jobs else including({"job": ("empty", "always"), self.jobs[0]: 1})
        return {"job": [self.new_id("job"), ANY]}

    cls = jobs(submit=submit)
    verdicts = [is_valid(cls, ("submit", {"job": [job, 1]})) for job in ("none", "empty", "never", "always")]
    assert verdicts == [False, False, True, True]


def test_a_reused_id_is_called_that():
    (anomaly,) = verdict(Jobs, ("submit", 1), cancel(1, True), ("submit", 1)).anomalies
    assert "1 was already used for an earlier job" in anomaly.details["assertion"]["why"]


@pytest.mark.parametrize(
    ("use", "words"),
    [(lambda job: job < job, "no order"), (lambda job: job + 1, "TypeError"), (lambda job: job[0], "take it apart")],
)
def test_a_class_that_needs_the_value_of_an_id_is_refused(use, words):
    with pytest.raises(SpecError, match=words):
        model_of(jobs(stored=lambda self, job: use(job)))()


def test_a_class_may_know_the_type_of_its_ids():
    assert is_valid(jobs(stored=lambda self, job: "job " + job), ("submit", "a"), ("show", ["job a"])) is True
    assert is_valid(jobs(stored=lambda self, job: f"{job:d}"), ("submit", LOST), ("show", ["7"])) is True


@pytest.mark.parametrize("job", [7, "a"])
def test_a_stand_in_has_the_type_of_the_servers_ids(job):
    cls = jobs(show=lambda self: [isinstance(each, int) for each in self.jobs])
    assert is_valid_on_copies(cls, ("submit", LOST), ("show", [job == 7]), cancel(job, True)) is True
    assert is_valid_on_copies(cls, ("submit", job), ("submit", LOST), ("show", [job == 7] * 2)) is True


def test_an_error_shows_no_stand_in():
    with pytest.raises(SpecError, match=r"KeyError: .?<a new job id>"):
        model_of(jobs(stored=lambda self, job: {}[job]))()


def table_of_ids():
    """Return a table with an unknown number, text and increasing number."""
    table = IdTable(lambda kind: kind != "number")
    return table, *(table.unknown(kind, 0, 0, is_increasing=kind == "token") for kind in ("number", "text", "token"))


def plain(unknown):
    return unknown.stand_in(is_guarded=False)


def test_only_a_guarded_stand_in_refuses_to_show_its_value():
    _, number, text, token = table_of_ids()
    assert (type(plain(number)), type(plain(text))) == (int, str)
    for unknown in (number, text):
        guarded = unknown.stand_in(is_guarded=True)
        assert (unguarded(guarded), type(unguarded(guarded))) == (plain(unknown), type(plain(unknown)))
        with pytest.raises(TypeError, match="no order"):
            sorted([guarded, guarded])
    with pytest.raises(TypeError, match="cannot calculate"):
        plain(token) + 1


def test_a_text_is_read_as_a_number_only_for_an_id_that_must_be_one():
    _, number, text, token = table_of_ids()
    assert [each.as_value("7") for each in (number, text, token)] == ["7", "7", 7]
    assert [each.as_value("7", within_text=True) for each in (number, text, token)] == [7, "7", 7]
    assert [token.as_value(shown) for shown in ("07", "a", 7)] == [7, "a", 7]


def test_a_new_id_has_the_type_of_the_known_ones_of_its_kind():
    table, number, text, token = table_of_ids()
    taken = table.bit("number", "a") | table.bit("text", 1)
    table.bit("text", 2)
    assert [each.is_text for each in (number, text, token)] == [False, True, False]
    assert [table.unknown(kind, 0, taken, is_increasing=False).is_text for kind in ("number", "text")] == [True, False]
    assert table.unknown("text", 0, 0, is_increasing=False) is text
    assert (table.known_in(taken, "1"), table.known_in(taken, 2)) == ({"text": 1}, {})


def test_an_answer_gets_unknown_ids_in_place_of_stand_ins():
    table, number, text, _ = table_of_ids()
    assert table.marked({plain(text): [plain(number), 1.5, "a"]}) == {text: [number, 1.5, "a"]}
    assert table.marked(f"{plain(number)}") == TextWithIds((number,))
    assert table.marked(f"{plain(text)}!") == TextWithIds((text, "!"))
    assert table.marked(f"!{plain(text)}") == TextWithIds(("!", text))
    for other in (-plain(number), int(plain(text)), int(f"{MARK}00000003"), (plain(text),)):
        assert table.marked(other) == other
    assert table.readable(f"{MARK}00000003") == f"{MARK}00000003"


def test_a_substitution_replaces_the_known_ids_and_collects_the_others():
    table, number, text, token = table_of_ids()
    substitution = Substitution(table, {number: 0, text: 5})
    values = [plain(number), plain(text), f"{plain(number)}", f"{plain(text)}-{plain(token)}", f"-{plain(text)}"]
    assert list(map(substitution.apply, values)) == [0, 5, "0", f"5-{plain(token)}", "-5"]
    assert substitution.apply(plain(number))
    for value in (plain(token), None, (plain(number),), "a"):
        assert substitution.apply(value) is value
    assert substitution.unknown == [token, token]
    assert table.filled(f"{plain(text)}", {}) == plain(text)


def test_a_fraction_is_no_id_and_only_a_guarded_zero_is_true():
    assert (as_id(7.0), as_id(7.5)) == (7, None)
    assert (bool(for_class(0, is_guarded=True)), bool(for_class(0, is_guarded=False))) == (True, False)
