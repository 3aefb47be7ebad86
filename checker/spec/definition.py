"""The base class `Spec`, its decorators, and what they declare."""

import decimal
import inspect
from collections.abc import Callable, Iterable, Mapping
from contextvars import Context, copy_context
from dataclasses import dataclass
from pathlib import Path
from threading import Thread, current_thread
from types import MemberDescriptorType
from typing import Any, ClassVar, Protocol, overload

from capsize.checker.models.model import SpecError
from capsize.checker.spec.answers import as_answer, without_ignored
from capsize.checker.spec.arguments import Arguments, Generator, Supply, as_generator
from capsize.checker.spec.enums import Enums
from capsize.checker.spec.source import Constants, constants_of, has_body
from capsize.checker.spec.timers import EVENTS, Delay, cancel_timer, start_timer
from capsize.checker.spec.wrappers import as_function, functions_in
from capsize.class_loader.scope import once_per_call
from capsize.class_loader.signature import signature_of
from capsize.errors import in_words, line_of

LEFT_OUT_SHARE = 0.4
"""How often a request leaves out an argument that has a default."""
RESERVED = {"new_id": "a method of Spec", "choose": "a method of Spec", "open": "the request that connects a client"}


class Server(Protocol):
    """Makes the decisions that a class leaves to the server."""

    def new_id(self, kind: str, *, increasing: bool) -> Any: ...

    def choose[T](self, options: Iterable[T]) -> T: ...

    def require_command(self, name: str) -> None:
        """Raise TypeError in a query or in `__init__`."""


class Spec:
    """A state machine, written as if it ran in one process for one client (docs/reference/spec.md).

    An instance stands for one of the server's independent objects. With `class Users(Spec, one_state=True)`, it stands
    for the whole server.
    """

    __slots__ = ("__dict__", "__server__")
    __server__: Server
    __one_state__: ClassVar[bool] = False
    __defined_in__: ClassVar[tuple[Thread, Context] | None] = None

    def __init_subclass__(cls, *, one_state: bool | None = None, **options: Any) -> None:
        super().__init_subclass__(**options)
        decimal.getcontext()  # creates the variable, so that later lines of the module change the one in the copy
        cls.__defined_in__ = current_thread(), copy_context()
        if one_state is not None:
            cls.__one_state__ = one_state
        for name in ("after", "cancel_timer", "emit"):  # a later base class may have its own
            own = next((vars(base)[name] for base in cls.__mro__ if base is not Spec and name in vars(base)), None)
            if own is not None and inspect.getattr_static(cls, name) is not own:
                setattr(cls, name, own)

    def new_id(self, kind: str = "id", *, increasing: bool = False) -> Any:
        """Return an id that the server chooses. It must differ from all earlier ids of this kind in this object.

        An `increasing` id is a whole number that is greater than all of them, such as a revision or a fencing token.
        """
        return self.__server__.new_id(kind, increasing=increasing)

    def choose[T](self, options: Iterable[T]) -> T:
        """Return the option that the server chooses. Each of them is correct."""
        return self.__server__.choose(options)

    def after(
        self,
        seconds: float,
        method: Callable[..., object],
        *arguments: Any,
        late: float | None = None,
        monotonic: bool = False,
    ) -> None:
        """Call a method of this class after `seconds`, and at most `late` seconds later.

        This replaces a timer with the same method and arguments. A shifted wall clock excuses the timer, unless it is
        `monotonic`.
        """
        self.__server__.require_command("after")
        start_timer(self, method, arguments, Delay(seconds, late, bool(monotonic)))

    def cancel_timer(self, method: Callable[..., object], *arguments: Any) -> None:
        """Cancel the timer with this method and these arguments, if there is one."""
        self.__server__.require_command("cancel_timer")
        cancel_timer(self, method, arguments)

    def emit(self, event: Any) -> None:
        """Expect every watcher of this object to get the event next. It is written like an answer."""
        self.__server__.require_command("emit")
        vars(self).setdefault(EVENTS, []).append(as_answer(event))


@overload
def command[F: Callable[..., Any]](function: F, /) -> F: ...
@overload
def command[F: Callable[..., Any]](**keywords: Any) -> Callable[[F], F]: ...
def command(function: Any = None, /, **keywords: Any) -> Any:
    """Declare an operation that may change the state.

    Give one keyword for each parameter, with the values to send. The options are `weight` and `ignore`.
    """
    return _declare(function, keywords, is_query=False)


@overload
def query[F: Callable[..., Any]](function: F, /) -> F: ...
@overload
def query[F: Callable[..., Any]](**keywords: Any) -> Callable[[F], F]: ...
def query(function: Any = None, /, **keywords: Any) -> Any:
    """Declare an operation that changes nothing. Its further options are `local`, `ordered` and `compare`."""
    return _declare(function, keywords, is_query=True)


def _declare(function: Any, keywords: Mapping[str, Any], *, is_query: bool) -> Any:
    def mark(method: Any) -> Any:
        if not inspect.isfunction(method):
            raise TypeError('expected a method; give arguments by name, as in @command(job=seen("job"))')
        vars(method)["__operation__"] = is_query, keywords
        return method

    return mark if function is None else mark(function)


@dataclass(frozen=True, eq=False)
class Method:
    """A command or a query. `optional` are the arguments that have a default."""

    name: str
    function: Callable[..., Any]
    is_query: bool
    has_body: bool
    constants: Constants
    arguments: Mapping[str, Generator]
    enums: Mapping[str, Enums]
    optional: frozenset[str]
    weight: float
    ignore: tuple[str, ...]
    is_local: bool
    is_ordered: bool | None
    """None if the class does not say."""
    compare: tuple[str, ...]

    def is_ready(self, supply: Supply) -> bool:
        """Return whether every required argument has a value."""
        return all(name in self.optional or each.is_ready(supply) for name, each in self.arguments.items())

    def generate(self, supply: Supply) -> Arguments:
        """Return the arguments for one request. Raises SpecError."""
        try:
            return Arguments(
                (name, each.generate(supply))
                for name, each in self.arguments.items()
                if name not in self.optional or (each.is_ready(supply) and supply.rng.random() >= LEFT_OUT_SHARE)
            )
        except Exception as error:  # a generator may be the user's function
            raise raised_in(self.function, f"an argument of {self.name}", error) from error

    def without_ignored(self, answer: Any) -> Any:
        """Return an answer without the ignored fields."""
        return without_ignored(answer, self.ignore) if self.ignore else answer


@dataclass(frozen=True, eq=False)
class Definition:
    """A user's class with its operations.

    `context` has the variables that its module has set, such as the rounding of `Decimal`, for use in any thread.
    """

    cls: type[Spec]
    methods: Mapping[str, Method]
    context: Context

    @staticmethod
    def of(spec: type[Spec]) -> Definition:
        """Return the definition of a class, the same one throughout a call of the API. Raises SpecError."""
        return once_per_call(_read_class, spec)

    def new_instance(self) -> Spec:
        """Return an instance whose `__init__` has not run. Raises SpecError."""
        try:
            return object.__new__(self.cls)
        except TypeError as error:  # an abstract method, or a base class such as dict
            raise SpecError(f"{self.cls.__name__}: {error}") from None

    @property
    def one_state(self) -> bool:
        """Whether one instance stands for the whole server."""
        return self.cls.__one_state__

    @property
    def has_model(self) -> bool:
        """Whether any answer is checked."""
        return any(method.has_body for method in self.methods.values())


def error_in(function: Callable[..., Any], problem: str) -> SpecError:
    """Return an error that begins with the file and the first line of a method."""
    code = inspect.unwrap(function).__code__
    return SpecError(f"{Path(code.co_filename).name}:{code.co_firstlineno}: {problem}")


def raised_in(function: Callable[..., Any], call: str, error: BaseException) -> SpecError:
    """Return the error for an exception in a method, with the innermost line in the user's file."""
    problem = f"{call} raised {in_words(error)}"
    line = line_of(error, inspect.unwrap(function).__code__.co_filename)
    return SpecError(f"{line.strip(' ()')}: {problem.removesuffix(line)}") if line else error_in(function, problem)


def _read_class(cls: type[Spec]) -> Definition:
    methods: dict[str, Method] = {}
    declared = {
        name: marked
        for base in reversed(cls.__mro__)
        for name, member in vars(base).items()
        if (marked := _marked_function(base, name, member)) is not None
    }
    for name, member in declared.items():  # an overriding method without a decorator keeps the declaration
        try:
            methods[name] = _read_method(cls, name, *member.__operation__)
        except TypeError as error:
            raise error_in(member, f"{name}: {error}") from None
    for is_query, decorator in ((False, "@command"), (True, "@query")):
        if not any(method.is_query == is_query for method in methods.values()):
            raise SpecError(f"{cls.__name__} needs at least one {decorator} (docs/reference/spec.md)")
    if hasattr(cls, "one_state"):
        raise SpecError(f"{cls.__name__}: one_state is no attribute; write class {cls.__name__}(Spec, one_state=True)")
    if any(
        isinstance(member, MemberDescriptorType)
        for base in cls.__mro__
        if base is not Spec
        for member in vars(base).values()
    ):
        raise SpecError(f"{cls.__name__} has __slots__; keep its state in ordinary attributes")
    thread, context = cls.__defined_in__ or (current_thread(), Context())
    return Definition(cls, methods, copy_context() if thread is current_thread() else context)


def _marked_function(cls: type, name: str, member: object) -> Any:
    """Return the function with `@command` or `@query` that a member is, or that its decorators hide; None if none."""
    if inspect.isfunction(member) and hasattr(member, "__operation__"):
        return member
    for each in functions_in(member):
        inner = (function.__name__ for function in functions_in(each))
        owner = next((own for own in inner if own == name or hasattr(cls, own)), name)
        if hasattr(each, "__operation__") and owner == name:  # a helper may hold another method of the class
            return each
    return None


def _read_method(cls: type[Spec], name: str, is_query: bool, keywords: Mapping[str, Any]) -> Method:
    function = as_function(inspect.getattr_static(cls, name), name)
    if name in RESERVED:
        raise TypeError(f"this is the name of {RESERVED[name]}; choose another")
    parameters = list(signature_of(function).parameters.values())[1:]
    optional = frozenset(each.name for each in parameters if each.default is not each.empty)
    options = dict(keywords)
    arguments = {each.name: as_generator(options.pop(each.name)) for each in parameters if each.name in keywords}
    known = ("weight", "ignore", "local", "ordered", "compare") if is_query else ("weight", "ignore")
    if unknown := sorted(options.keys() - known):
        raise TypeError(f"{unknown[0]} is neither one of its parameters nor an option ({', '.join(known)})")
    for each in parameters:
        if each.name not in arguments and each.name not in optional:
            decorator = "query" if is_query else "command"
            raise TypeError(f"{each.name} has no values; name them, as in @{decorator}({each.name}=[1, 2])")
    weight, ordered = options.get("weight", 1), options.get("ordered")
    if not isinstance(weight, int | float) or not 0 < weight < float("inf"):
        raise TypeError(f"weight is {weight!r}; expected a number above 0")
    return Method(
        name,
        function,
        is_query=is_query,
        has_body=has_body(function),
        constants=constants_of(function, cls),
        arguments=arguments,
        enums={name: Enums(generator.written_values()) for name, generator in arguments.items()},
        optional=optional,
        weight=weight,
        ignore=_paths(options.get("ignore", ())),
        is_local=bool(options.get("local")),
        is_ordered=None if ordered is None else bool(ordered),
        compare=_paths(options.get("compare", ())),
    )


def _paths(given: Any) -> tuple[str, ...]:
    return (given,) if isinstance(given, str) else tuple(map(str, given))
