"""What a class declares."""

import contextvars
import functools
import itertools
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
from spec_steps import method_of

from capsize.checker.models.model import SpecError
from capsize.checker.spec.arguments import Supply
from capsize.checker.spec.definition import LEFT_OUT_SHARE, Definition, raised_in
from capsize.checker.spec.timers import timers_of
from capsize.spec import Spec, command, query, seen

SETTING = contextvars.ContextVar("setting", default="default")


class Plain(Spec):
    @command(job=seen("job"), tag=seen("tag"))
    def change(self, job, tag=None): ...

    @query(local=True, ordered=True, weight=0.5)
    def read(self): ...


def test_the_decorators_declare_commands_and_queries():
    definition = Definition.of(Plain)
    facts = [(each.is_query, each.is_local, each.is_ordered, each.weight) for each in definition.methods.values()]
    assert facts == [(False, False, None, 1), (True, True, True, 0.5)]
    assert not definition.has_model
    assert Definition.of(type("Modelled", (Plain,), {"read": lambda self: 1})).has_model


def test_one_state_is_inherited():
    whole = type("Whole", (Plain,), {}, one_state=True)
    assert [Definition.of(cls).one_state for cls in (Plain, whole, type("Part", (whole,), {}))] == [False, True, True]


def supply(share=0.9, **values):
    return Supply(SimpleNamespace(random=lambda: share, choice=min), itertools.count(), values)


def test_only_an_argument_with_a_default_may_be_left_out():
    method = Definition.of(Plain).methods["change"]
    assert (method.is_ready(supply(tag=[2])), method.is_ready(supply(job=[1]))) == (False, True)
    assert method.generate(supply(job=[1])) == method.generate(supply(0, job=[1], tag=[2])) == {"job": 1}
    assert method.generate(supply(LEFT_OUT_SHARE, job=[1], tag=[2])) == {"job": 1, "tag": 2}


@pytest.mark.parametrize(
    ("members", "words"),
    [
        ({"one_state": True}, "one_state is no attribute"),
        ({"__slots__": ("a",)}, "has __slots__"),
        ({"f": command(lambda self, a: 0)}, r"@command\(a="),
        ({"f": query(lambda self, a: 0)}, r"@query\(a="),
    ],
)
def test_a_class_that_cannot_work_is_refused(members, words):
    with pytest.raises(SpecError, match=words):
        Definition.of(type("Wrong", (Plain,), members))


def test_a_decorator_takes_its_values_by_name():
    with pytest.raises(TypeError, match="by name"):
        command([1, 2])


def test_ids_do_not_increase_and_timers_follow_the_wall_clock_unless_the_class_says_so():
    instance = Plain()
    instance.__server__ = SimpleNamespace(new_id=lambda kind, increasing: increasing, require_command=len)
    instance.after(1, instance.read)
    assert (instance.new_id(), timers_of(instance)[0].delay) == (False, (1, None, False))


def test_a_later_base_class_keeps_its_methods():
    mixed = type("Mixed", (Plain, type("Log", (), {"emit": lambda self: "own"})), {})
    assert (mixed().emit(), mixed.after) == ("own", Spec.after)
    assert "emit" not in vars(type("Child", (mixed,), {}))


def test_another_thread_gets_the_context_in_which_the_class_was_defined():
    def define():
        SETTING.set("before")
        first, second = (type("Later", (Plain,), {}) for _ in "ab")
        SETTING.set("after")
        return Definition.of(first), second

    with ThreadPoolExecutor(1) as pool:
        there, cls = pool.submit(define).result()
    assert (there.context[SETTING], Definition.of(cls).context[SETTING]) == ("after", "before")


def test_an_error_names_the_line_that_raised_it_or_else_the_method():
    def divide(self):
        return 1 // 0

    first = divide.__code__.co_firstlineno
    with pytest.raises(ZeroDivisionError) as raised:
        method_of(divide)[1].function(None)
    assert str(raised_in(divide, "f()", raised.value)).startswith(f"test_definition.py:{first + 1}: f()")
    assert str(raised_in(divide, "f()", ValueError())).startswith(f"test_definition.py:{first}: f()")


def hidden(method):
    def wrapper(self, *arguments, **keywords):
        return method(self, *arguments, **keywords)

    return wrapper


def test_a_helper_that_wraps_a_command_is_no_further_command():
    class Wrapped(Plain):
        @command
        @hidden
        def stop(self): ...

        safe_stop = hidden(stop)

    assert list(Definition.of(Wrapped).methods) == ["change", "read", "stop"]


HANDLERS = {}


def registered(method):
    HANDLERS[name := method.__name__] = method
    return lambda self, **keywords: HANDLERS[name](self, **keywords)


def test_each_command_in_a_table_keeps_its_own_parameters():
    class Table(Plain):
        @registered
        @command(a=[1])
        def first(self, a): ...

        @registered
        @command(b=[1])
        def second(self, b): ...

    assert [list(Definition.of(Table).methods[name].arguments) for name in HANDLERS] == [["a"], ["b"]]


def test_a_command_may_be_inside_a_callable_object():
    stop = functools.partial(command(lambda self: self))
    assert Definition.of(type("Odd", (Plain,), {"stop": stop})).methods["stop"].function("instance") == "instance"


def test_a_command_that_a_subclass_has_removed_is_named():
    with pytest.raises(SpecError, match="change: it is a NoneType"):
        Definition.of(type("Odd", (Plain,), {"change": None}))


def test_a_decorator_may_hide_the_name_of_a_timer():
    class Timed(Plain):
        @hidden
        def expire(self): ...

    instance = Timed()
    instance.__server__ = SimpleNamespace(require_command=str)
    instance.after(1, instance.expire)
    assert [timer.method for timer in timers_of(instance)] == ["expire"]
