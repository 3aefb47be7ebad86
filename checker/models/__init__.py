"""The built-in models, by name in `MODELS`: what a linearizable object of each kind may answer."""

import json
from typing import Any

from capsize.checker.models.containers import AppendOnlyList, AtLeastOnceQueue, Counter, Queue, Set, as_delivered
from capsize.checker.models.etcd import Etcd
from capsize.checker.models.locks import FencedLock, Mutex, token_of
from capsize.checker.models.maps import KeyValue
from capsize.checker.models.model import Inconsistent, Model, Whole
from capsize.checker.models.nondeterministic import NondeterministicModel, PowerSet
from capsize.checker.models.registers import CasRegister, MultiRegister, Register
from capsize.checker.models.semaphore import Semaphore
from capsize.errors import UsageError, no_such
from capsize.history.columns import History
from capsize.history.operation import freeze

__all__ = [
    "MODELS",
    "AppendOnlyList",
    "AtLeastOnceQueue",
    "CasRegister",
    "Counter",
    "Etcd",
    "FencedLock",
    "Inconsistent",
    "KeyValue",
    "Model",
    "MultiRegister",
    "Mutex",
    "NondeterministicModel",
    "PowerSet",
    "Queue",
    "Register",
    "Semaphore",
    "Set",
    "Whole",
    "as_delivered",
    "infer_model",
    "model_named",
    "weaker_model",
]

MODELS: dict[str, type[Model[Any]]] = {
    model.name: model
    for model in (
        Register,
        CasRegister,
        KeyValue,
        MultiRegister,
        Set,
        Counter,
        Queue,
        AtLeastOnceQueue,
        Mutex,
        Semaphore,
        FencedLock,
        AppendOnlyList,
        Etcd,
    )
}
"""All built-in models by name; simpler ones come before their extensions."""


def model_named(name: str) -> Model[Any]:
    """Return the model called `name`; `register=0` sets the initial value (any JSON value). Raises UsageError.

    A counter starts as a whole number. A semaphore needs its number of permits.

    >>> model_named("register=[1, 2]").init()
    (1, 2)
    >>> model_named("semaphore=2").permits
    2
    """
    word, begins, text = name.partition("=")
    if word not in MODELS:
        raise no_such("model", word, MODELS, flag="--model", listing="models")
    model = MODELS[word]
    if issubclass(model, Semaphore) and not begins:
        raise UsageError("--model: a semaphore needs its number of permits, as in --model semaphore=2")
    if not begins:
        return model()
    if not issubclass(model, Register | MultiRegister | Counter | Semaphore):
        raise UsageError(f"--model: a {word} has no initial value; use --model {word}")
    try:
        initial = freeze(json.loads(text))
    except ValueError, TypeError:
        raise UsageError(f"--model: {name}: {text!r} is not a JSON value; use for example {word}=0") from None
    if issubclass(model, Register | MultiRegister):
        return model(initial)
    least = 1 if issubclass(model, Semaphore) else None
    if type(initial) is not int or (least is not None and initial < least):
        wanted = "a whole number" if least is None else f"a whole number, at least {least}"
        raise UsageError(f"--model: {name}: expected {wanted}, as in {word}=2")
    return model(initial)


def infer_model(history: History) -> str | None:
    """Return the name of the simplest model that knows all operation types of `history`, or None if none does.

    If the types fit two models, the answers decide: a counter reads numbers, a set arrays; appends make texts in a
    key-value map, arrays in a list; a fenced lock answers `acquire` with a number, a mutex with nothing. A lock that
    is read is a fenced lock: only the workload `lock` reads locks, and there only the holder releases. Reads alone
    identify no model.

    `weaker_model` returns the model of a weaker object with the same operations.
    """
    words = history.asked
    if not words or (words <= {"read"} and any(answer is not None for answer in history.answers("read"))):
        return None
    name = next((name for name, model in MODELS.items() if words <= model.words), None)
    if "append" in words and words <= AppendOnlyList.words | AppendOnlyList.aliases:
        return AppendOnlyList.name if _appends_items(history) else KeyValue.name
    if name is None and words <= KeyValue.words | KeyValue.aliases:  # such as put and read
        return KeyValue.name
    if name == "set" and words <= Counter.words and int in map(type, history.answers("read")):
        return Counter.name
    tokens = [token_of(answer) for answer in history.answers("acquire")]
    if name == "mutex" and ("read" in words or any(token is not None for token in tokens)):
        return FencedLock.name
    return name


def weaker_model(name: str, history: History) -> Model[Any] | None:
    """Return a model that promises less than the inferred model `name` and has the same operations, or None.

    A queue may deliver in any order, and more than once. An `acquire` with a client or a number as its value may belong
    to a semaphore; its number of permits is unknown, so the model has more than any history can take. An `acquire`
    without a value belongs to a mutex.
    """
    if name == Queue.name:
        return AtLeastOnceQueue()
    if name == Mutex.name and _names_holders(history):
        return Semaphore(1 << 62)
    return None


def _names_holders(history: History) -> bool:
    values = [*history.arguments("acquire"), *history.answers("acquire")]
    return any(value is not None and not isinstance(value, bool) for value in values)


def _appends_items(history: History) -> bool:
    """Return whether appends add items to lists, not text to texts or arrays to arrays (`get`)."""
    answers = [answer for word in ("read", "get") for answer in history.answers(word) if answer is not None]
    items = history.arguments("append")
    if all(isinstance(item, str) for item in items):
        return bool(answers) and all(isinstance(answer, tuple) for answer in answers)
    if answers and {*answers} <= {*items}:  # a map stores the first item as it is
        return False
    return "get" not in history.words or not all(isinstance(item, tuple) for item in items)
