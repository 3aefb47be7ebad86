"""Remote method calls: from the controller to its agents and the proxy, and from an agent to its helpers.

A method with `@request` is offered, and no other. The caller writes `agent.disk.freeze()` on a `Remote`, which has the
static type of the real object. The call and its answer are one JSON line each:

    {"id": 1, "do": "disk.freeze", "args": [], "kwargs": {}}
    {"id": 1, "ok": true, "result": null}      or      {"id": 1, "ok": false, "error": "…"}

Arguments and results are JSON, bytes, tuples, or the records of `results`.
"""

from __future__ import annotations

import base64
import json
from collections.abc import Callable, Mapping
from functools import lru_cache
from operator import attrgetter
from typing import TYPE_CHECKING, Any, NamedTuple, cast

from capsize.cluster.agent import results
from capsize.cluster.agent.host import RequestError

if TYPE_CHECKING:
    from typing import ParamSpec, TypeVar

    P = ParamSpec("P")
    R = TypeVar("R")
    F = TypeVar("F", bound=Callable[..., Any])
    Begin = Callable[[str, tuple[Any, ...], dict[str, Any]], Callable[[], Any]]
    """Sends a request (name, args, kwargs), and returns a function that waits for its result."""


LAST_REQUESTS = ("quit", "renew")
"""An agent ends after its answer to one of these."""
RENEW_CODE = 75
"""The exit code with which an agent asks for a successor."""


class Offer(NamedTuple):
    """How a request is executed."""

    lane: str = ""
    """Requests of one lane are executed one after the other; a request without a lane runs at once."""
    within_s: float = 10.0
    """How long the controller waits for the answer."""
    waits: str = ""
    """A keyword argument whose seconds are added to `within_s`."""
    repeatable: bool = False
    """Whether it may be sent again if the connection was lost before the answer."""


def request(lane: str = "", *, within_s: float = 10.0, waits: str = "", repeatable: bool = False) -> Callable[[F], F]:
    """Offer a method, and its overrides in subclasses, to other processes; see `Offer`."""

    def offer(method: F) -> F:
        vars(method)["offer"] = Offer(lane, within_s, waits, repeatable)
        return method

    return offer


@lru_cache(maxsize=None)  # noqa: UP033 (Python 3.8)
def offers_of(kind: Any) -> Mapping[str, Offer]:
    """Return the requests of a class by name, with those of its `PARTS` as "part.method"."""
    offers = {name: method.offer for name, method in vars(kind).items() if hasattr(method, "offer")}
    for part, inner in getattr(kind, "PARTS", {}).items():
        offers.update({f"{part}.{name}": offer for name, offer in offers_of(inner).items()})
    return offers


def execute(server: Any, call: dict[str, Any]) -> bytes:
    """Call the method of `server` that a request names; return the line with its result or error."""
    try:
        if call["do"] not in offers_of(server.__class__):
            raise RequestError(f"unknown request {call['do']!r}")
        result = attrgetter(call["do"])(server)(*call["args"], **call["kwargs"])
        return to_line({"id": call["id"], "ok": True, "result": result})
    except Exception as error:  # the caller decides what a failure means
        reason = str(error) if isinstance(error, RequestError) else f"{type(error).__name__}: {error}"
        return to_line({"id": call["id"], "ok": False, "error": reason})


class Remote:
    """Stands for an object of another process, or for its part or method `name`."""

    def __init__(self, begin: Begin, name: str = "") -> None:
        self._begin = begin
        self._name = name

    def __getattr__(self, name: str) -> Remote:
        if name.startswith("_"):
            raise AttributeError(name)
        return Remote(self._begin, f"{self._name}.{name}" if self._name else name)

    def __bool__(self) -> bool:
        raise TypeError(f"{self._name} is in another process: only its requests can be called")

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        return self._send(args, kwargs)()

    def _send(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Callable[[], Any]:
        return self._begin(self._name, args, kwargs)


def begin(method: Callable[P, R], *args: P.args, **kwargs: P.kwargs) -> Callable[[], R]:
    """Call a method of a `Remote` without waiting; return the function that waits for the result."""
    return cast("Remote", method)._send(args, kwargs)  # pyright: ignore[reportPrivateUsage]


def to_line(message: dict[str, Any]) -> bytes:
    return json.dumps(_encoded(message)).encode() + b"\n"


def from_line(line: bytes) -> dict[str, Any]:
    message: dict[str, Any] = json.loads(line, object_hook=_decoded)
    return message


def _encoded(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _encoded(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_encoded(item) for item in value]
    if isinstance(value, tuple):
        return {"$type": type(value).__name__, "$value": [_encoded(item) for item in value]}
    if isinstance(value, bytes):
        return {"$type": "bytes", "$value": base64.b64encode(value).decode()}
    return value


def _decoded(data: dict[str, Any]) -> Any:
    if data.keys() != {"$type", "$value"}:
        return data
    kind, value = data["$type"], data["$value"]
    if kind == "bytes":
        return base64.b64decode(value)
    record: Any = getattr(results, kind, None)
    return record(*value) if hasattr(record, "_fields") else tuple(value)
