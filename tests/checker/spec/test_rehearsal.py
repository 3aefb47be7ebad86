"""What the rehearsal learns for the load, and the arguments that the load generates."""

import itertools
import types
from random import Random

import pytest

from capsize.checker.models.model import SpecError
from capsize.checker.spec.arguments import Supply, as_generator
from capsize.checker.spec.definition import Definition
from capsize.checker.spec.paths import values_at
from capsize.checker.spec.rehearsal import rehearse
from capsize.spec import ANY, Spec, any_order, command, query, seen, unique


class Store(Spec):
    def __init__(self):
        self.files, self.version, self.flag = {}, 0, False

    @command
    def create(self):
        if len(self.files) == 30:
            return ["full", 0]
        file = self.new_id("file")
        self.files[file] = self.new_id("revision", increasing=True)
        return [file, self.files[file]]

    @command(version=seen("bump"), file=seen("file"))
    def bump(self, version=0, file=None):
        self.version += 1
        return "odd" if self.version % 2 else self.version

    @command(revision=seen("revision"))
    def mark(self, revision=0):
        self.flag = True

    @query
    def listing(self):
        return {"by_name": self.files, "names": any_order([*self.files, "README"])}


@pytest.fixture
def rehearsal():
    return rehearse(Definition.of(Store))


def test_ids_are_found_in_records_keys_and_unordered_arrays(rehearsal):
    assert set(rehearsal.seen_in("create", ["a", 7])) == {("file", "a"), ("revision", 7)}
    listing = {"by_name": {"a": 7}, "names": ["README", "b"]}
    assert set(rehearsal.seen_in("listing", listing)) == {("file", "a"), ("file", "b"), ("revision", 7)}


def test_a_text_where_other_answers_have_numbers_is_no_argument(rehearsal):
    assert [list(rehearsal.seen_in("bump", answer)) for answer in ("odd", 2)] == [[], [("bump", 2)]]


def test_the_type_of_ids_is_taken_neither_from_keys_nor_from_refusals(rehearsal):
    assert list(rehearsal.ids_in("create", ["full", 0])) == []
    assert set(rehearsal.ids_in("listing", {"by_name": {"1": 7}, "names": [1]})) == {("file", 1), ("revision", 7)}


def test_each_argument_has_the_kinds_of_its_source(rehearsal):
    assert rehearsal.id_kinds(Definition.of(Store).methods["bump"]) == {"version": [], "file": ["file"]}


def test_commands_differ_in_their_effects(rehearsal):
    methods = Definition.of(Store).methods
    effects = [rehearsal.effects(methods[f], {}) for f in ("bump", "mark", "listing")]
    assert effects == [(True, True), (True, False), (False, False)]
    assert rehearsal.accumulating == {"create"}


@pytest.mark.parametrize(
    ("members", "words"),
    [
        ({"a": command(lambda self: 1)}, "at least one @query"),
        ({"b": query(lambda self: 1)}, "at least one @command"),
        ({"a": command(x=seen("b"))(lambda self, x: 1), "b": query(lambda self: 1)}, "uses no earlier answer"),
        ({"open": command(lambda self: 1)}, "connects a client"),
        ({"a": command(weight=0)(lambda self: 1)}, "a number above 0"),
        ({"a": command(weight="1")(lambda self: 1)}, "a number above 0"),
        ({"a": command(weight=float("inf"))(lambda self: 1)}, "a number above 0"),
        ({"a": command(local=True)(lambda self: 1)}, "local is neither"),
    ],
)
def test_a_wrong_declaration_is_refused(members, words):
    with pytest.raises(SpecError, match=words):
        rehearse(Definition.of(type("Wrong", (Spec,), members)))


@pytest.mark.parametrize(
    ("members", "words"),
    [
        ({"mark": lambda self, revision=0: self.choose([])}, "nothing to choose"),
        ({"mark": lambda self, revision=0: self.choose(itertools.count())}, "more than 10,000 choices"),
        ({"__init__": lambda self: self.choose([1])}, "only a command or a query"),
        ({"mark": lambda self, revision=0: setattr(self, "f", lambda: self)}, "a function that uses self"),
        ({"mark": lambda self, revision=0: setattr(self, "other", Store())}, "another Spec"),
        ({"listing": lambda self: {(1, 2): 3}}, "keys of a JSON object"),
        ({"x": command(n=lambda rng: 1 // 0)(lambda self, n: n)}, "an argument of x raised"),
    ],
)
def test_a_method_that_cannot_run_is_refused(members, words):
    with pytest.raises(SpecError, match=words):
        rehearse(Definition.of(type("Wrong", (Store,), members)))


def test_the_options_of_a_query_are_kept():
    declared = {"a": query(ordered=False, compare="owner", ignore=["x", "y"])(lambda self: 1)}
    methods = Definition.of(type("Declared", (Store,), declared)).methods
    assert (methods["a"].is_ordered, methods["a"].compare, methods["a"].ignore) == (False, ("owner",), ("x", "y"))
    assert (methods["listing"].is_ordered, methods["listing"].compare) == (None, ())


@pytest.mark.parametrize("given", [[], range(0), seen, unique, int, 5])
def test_what_gives_no_values_is_no_generator(given):
    with pytest.raises(TypeError, match="expected a list of values"):
        as_generator(given)


def test_a_list_may_mix_values_and_generators():
    generator = as_generator([{"a": [1]}, range(2, 3), seen("job"), unique("v{}")])
    supply = Supply(Random(1), itertools.count(1), {})
    assert generator.examples(supply) == [{"a": [1]}, 2, "v1"]
    assert (generator.sources(), generator.is_unique(), generator.is_ready(supply)) == (["job"], True, True)
    assert not as_generator([1, seen("job")]).is_unique()
    assert not as_generator([seen("job")]).is_ready(supply)
    assert as_generator(range(-50, 50)).examples(supply)[-5:] == [-35, -1, 0, 1, 49]
    with pytest.raises(ValueError, match="no place for the number"):
        unique("v")


@pytest.mark.parametrize(
    ("path", "values"),
    [
        (["a", "1"], [2]),
        (["a", "*"], [1, 2]),
        (["a"], [1, 2]),
        (["*", "c"], [3.5]),
        (["b", None], ["c", "d"]),
        (["b", "d"], []),
    ],
)
def test_a_path_leads_to_numbers_and_texts(path, values):
    assert values_at({"a": [1, 2], "b": {"c": 3.5, "d": True}}, path) == values


def rehearsed(base=Store, **members):
    return rehearse(Definition.of(type("Changed", (base,), members)))


class Tiny(Spec):
    def __init__(self):
        self.job = None

    @command
    def submit(self):
        self.job = self.new_id("job")
        return self.job

    @query(job=seen("job"))
    def read(self, job=None):
        return self.job


def test_a_key_that_may_be_a_number_waits_until_the_type_of_the_ids_is_known(rehearsal):
    def files(answer, **options):
        return [value for source, value in rehearsal.seen_in("listing", answer, **options) if source == "file"]

    answer = {"by_name": {"-7": 1, "a": 2}, "names": ["8"]}
    assert set(files(answer)) == set(files(answer, typed=["file"])) == {"-7", "a", "8"}
    assert set(files(answer, typed=[])) == {"a", "8"}
    only_keys = rehearsed(Tiny, submit=lambda self: {self.new_id("job"): 1})
    assert list(only_keys.seen_in("submit", {"7": 1}, typed=[])) == [("job", "7")]


def test_an_answer_is_read_only_at_the_places_of_its_own_operation(rehearsal):
    assert list(rehearsal.ids_in("mark", ["a", 7])) == list(rehearsal.seen_in("mark", ["a", 7])) == []


def test_fields_are_free_if_every_answer_has_any_there():
    def read(self, job=None):
        return {"age": ANY, "list": [self.job, ANY], "job": self.job or ANY, "keys": {self.job or "none": ANY}}

    found = rehearsed(Tiny, read=read, other=query(lambda self: {"b": ANY}), whole=query(lambda self: ANY))
    assert set(found.free_fields("read")) - {".keys.none"} == {".age", ".keys.*", ".list.*"}
    assert (found.free_fields("other"), found.free_fields("whole")) == ([".b"], [])


def test_an_id_that_is_a_number_or_part_of_a_text_is_found_later():
    def submit(self):
        self.job = self.new_id("job", increasing=True)
        return f"job {self.job}"

    found = rehearsed(Tiny, submit=submit, rank=query(lambda self: self.job is not None and self.job < 5))
    assert (list(found.ids_in("read", 7)), list(found.ids_in("submit", "job 7"))) == ([("job", 7)], [])


def test_a_class_gets_earlier_answers_as_arguments_but_no_refusals():
    got = {"job": set(), "name": set(), "number": set()}

    def use(self, job=None, name=None, number=None):
        for kind, value in zip(got, (job, name, number), strict=True):
            got[kind].add(value)

    def submit(self):
        self.job = None if self.job else self.new_id("job")
        return {"job": self.job or "full", "name": "a", "number": 5}

    sources = {"job": seen("job"), "name": seen("submit.name"), "number": seen("submit.number")}
    spy = types.SimpleNamespace(use=use)
    found = rehearsed(
        Tiny, submit=submit, read=query(**sources)(lambda self, job, name, number: spy.use(self, job, name, number))
    )
    assert (got["name"], got["number"]) == ({"a"}, {5})
    assert all(job.startswith("job-") for job in got["job"])
    answer = {"job": "full", "name": "a", "number": 5}
    assert set(found.seen_in("submit", answer)) == {("submit.name", "a"), ("submit.number", 5)}


def test_operations_without_a_body_are_not_run_and_may_give_any_kind():
    found = rehearsed(Tiny, other=query(lambda self: None), use=query(a=seen("other"))(lambda self, a: 1 // 0))
    assert found.id_kinds(found._definition.methods["use"]) == {"a": ["job"]}
    assert found.free_fields("other") == []
    assert rehearsed(Tiny, submit=lambda self: None, read=query(a=seen("submit"))(lambda self, a: 0)).kinds == set()


def test_timers_are_run_and_noted():
    def submit(self):
        self.after(2, self.end)

    def end(self):
        self.emit("end")

    time = rehearsed(Tiny, submit=submit, end=end, read=query(lambda self: 0)).time
    assert (list(time.delays), time.has_events) == (["submit"], True)


def test_an_event_is_no_lasting_effect():
    found = rehearsed(Tiny, submit=lambda self: self.emit(1), read=query(lambda self: 0))
    assert found.effects(found._definition.methods["submit"], {}) == (False, False)


def test_a_state_that_grows_only_a_few_times_does_not_accumulate():
    def grows(times):
        def submit(self):
            self.job = [0] * min(times, len(self.job or ()) + 1)

        return rehearsed(Tiny, submit=submit, read=query(lambda self: 0)).accumulating

    assert (grows(6), grows(99)) == (set(), {"submit"})


@pytest.mark.parametrize(
    ("members", "words"),
    [
        ({"submit": lambda self, ticks=itertools.count(): next(ticks)}, "two answers"),  # noqa: B008
        ({"log": [], "submit": lambda self: self.log.append(1)}, "changes the class attribute log"),
        ({"read": query(job=seen("other"))(lambda self, job: 0)}, "no answer has an id"),
        ({"submit": lambda self: self.new_id("job") and 0}, "no answer has an id"),
    ],
)
def test_the_rehearsal_finds_errors_of_the_class(members, words):
    with pytest.raises(SpecError, match=words):
        rehearsed(Tiny, **members)


def test_ids_are_texts_unless_the_class_needs_numbers():
    assert rehearsed(Tiny).has_text_ids
    assert not rehearsed(Tiny, read=lambda self, job=None: f"{self.job or 0:d}").has_text_ids


def test_a_kind_is_known_if_a_method_names_it_even_if_the_rehearsal_never_gets_there():
    def submit(self):
        return self.new_id("job") if self.job else 0

    assert rehearsed(Tiny, submit=submit).kinds == set()


def test_a_query_does_not_accumulate_and_a_command_does_from_a_certain_growth(monkeypatch):
    def submit(self):
        self.job = [0] * (len(self.job or ()) + 1)

    monkeypatch.setattr("capsize.checker.spec.rehearsal.GROWTHS", 12)
    assert rehearsed(Tiny, submit=submit, read=query(lambda self: 0)).accumulating == {"submit"}
    monkeypatch.setattr("capsize.checker.spec.rehearsal.GROWTHS", 0)
    assert rehearsed(Tiny, submit=submit, read=query(lambda self: 0)).accumulating == {"submit"}


def test_a_field_that_is_free_only_later_is_not_free():
    def submit(self):
        self.job = (self.job or 0) + 1

    assert (
        rehearsed(Tiny, submit=submit, read=query(lambda self: {"a": ANY if (self.job or 0) > 20 else 0})).free_fields(
            "read"
        )
        == []
    )


def test_an_id_within_a_text_has_its_value_in_later_arguments():
    got = set()
    spy = types.SimpleNamespace(add=got.add)
    read = query(name=seen("submit"))(lambda self, name: spy.add(name))
    rehearsed(Tiny, submit=lambda self: f"/{self.new_id('job')}", read=read)
    assert {name[:5] for name in got} == {"/job-"}


def test_a_class_is_accepted_if_the_only_answers_with_an_id_happen_to_be_lost(monkeypatch):
    class Lock(Spec):
        def __init__(self):
            self.token = None

        @command
        def lock(self):
            if self.token is not None:
                return None
            self.token = self.new_id("token")
            return self.token

        @query(token=seen("token"))
        def holds(self, token):
            return token == self.token

    monkeypatch.setattr("capsize.checker.spec.rehearsal.LOST_SHARE", 1.0)
    assert rehearse(Definition.of(Lock)).kinds == {"token"}
