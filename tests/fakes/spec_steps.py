"""Histories of one client, written as steps, and the verdict of a class on them."""

from dataclasses import replace

from capsize.checker.explain.explanation import explained
from capsize.checker.linearizability import check_linearizable
from capsize.checker.spec.definition import Definition, Spec, command, query
from capsize.checker.spec.model import model_of
from capsize.history import History
from capsize.history.operation import Operation, freeze

LOST = object()


def sequence(*steps):
    """Return operations that follow each other; a step is (f, result) or (f, result, arguments)."""
    operations = []
    for number, (f, result, *arguments) in enumerate(steps):
        op = Operation(number, f, 0, freeze(dict(*arguments)), 10 * number, None, "info")
        answered = op if result is LOST else replace(op, outcome="ok", return_ns=op.call_ns + 5, result=freeze(result))
        operations.append(answered)
    return operations


def verdict(cls, *steps):
    history, model = History.of(sequence(*steps)), model_of(cls)()
    return explained(check_linearizable(history, model), history, model)


def is_valid(cls, *steps):
    return check_linearizable(History.of(sequence(*steps)), model_of(cls)()).valid


def is_valid_on_copies(cls, *steps):
    """Return the verdict, which the first search must reach by itself: the ordinary instance only confirms it."""
    model = model_of(cls)()
    valid = check_linearizable(History.of(sequence(*steps)), model).valid
    assert model.takes_shortcuts
    assert bool(states_after(model, *steps)) is valid or any(step[1] is LOST for step in steps)
    return valid


def states_after(model, *steps):
    """Return the states of the model's own machine after the steps, all of which take effect."""
    states = model.init()
    for op in sequence(*steps):
        request, actual = model.request(op), model.actual(op)
        states = {after for state in states for after in model.machine.successors(state, request, actual)}
    return states


def method_of(function, *, is_query=False, **options):
    """Return a class with one operation `f`, and that operation."""
    members = {"change": command(lambda self: 0), "read": query(lambda self: 0)}
    members["f"] = (query if is_query else command)(**options)(function)
    definition = Definition.of(type("Example", (Spec,), members))
    return definition, definition.methods["f"]
