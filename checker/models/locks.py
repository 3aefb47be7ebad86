"""Locks: a plain mutex, and a lock that answers every `acquire` with a larger fencing token."""

import re
from typing import Any

from capsize.checker.models.model import Inconsistent, Model, answered, plain
from capsize.errors import UsageError
from capsize.history.columns import History
from capsize.history.operation import Operation, Value

TOKEN = re.compile(r"(?i)(?:fenc(?:e|ing)|token)(?:[-_ ]?token)?")
"""The names of a fencing token in a map or a text."""
MUTEX_INSTEAD = "use --model mutex for a lock without tokens"
NUMBER = re.compile(r"[+-]?\d+")
NAMED_NUMBER = re.compile(rf"{TOKEN.pattern}[^\w+-]*({NUMBER.pattern})\b")


class Mutex(Model[bool]):
    """`acquire` and `release`, by any process. The state is whether the lock is held.

    `read` is allowed, but its answer, the token of a fenced lock, is not compared.
    """

    name: str = "mutex"
    words: frozenset[str] = frozenset({"acquire", "release", "read"})
    anonymous: bool = True

    def init(self) -> bool:
        """Return False: the lock is free."""
        return False

    def step(self, state: bool, op: Operation) -> bool | Inconsistent:
        """Acquire or release the lock."""
        if op.f == "acquire":
            return Inconsistent("acquired while the lock was held") if state else True
        if op.f == "release":
            return False if state else Inconsistent("released while the lock was free")
        return state if op.f == "read" else Inconsistent(f"a mutex has no operation {op.f!r}")

    def observes(self, op: Operation) -> bool:
        """Return True for a read."""
        return op.f == "read"

    def describe_state(self, state: bool) -> str:
        """Return "held" or "free"."""
        return "held" if state else "free"


Grants = tuple[int | None, int | None, bool]


class FencedLock(Model[Grants]):
    """`acquire`, whose result is a token larger than all earlier ones; `release` by the holder; `read`, whose result is
    the latest token.

    The state is (the process that holds the lock, or None; the latest token, or its lower bound; whether that token is
    exact). Tokens are integers with any first value; `token_of` finds them in an answer. An `acquire` without an answer
    may have taken an unknown token. It blocks no other process: its own process has ended, and whether it got the lock,
    or still holds it, is unknown.
    """

    name: str = "fenced-lock"
    words: frozenset[str] = Mutex.words

    def init(self) -> Grants:
        """Return a free lock that has issued no token."""
        return (None, None, True)

    def refuse_unanswered(self, history: History) -> None:
        """Raise UsageError if an answer holds a value but no token, or if no `acquire` was answered a token."""
        where = history.source or "the history"
        answers = history.answers("acquire")
        for answer in answers:
            if token_of(answer) is None and answer is not None and not isinstance(answer, bool):
                raise UsageError(
                    f"{where}: an acquire was answered {plain(answer)[:80]}, which has no fencing token; expected a "
                    f"number, or a field named fence or token; {MUTEX_INSTEAD}"
                )
        if answers and all(token_of(answer) is None for answer in answers):
            raise UsageError(f"{where}: no acquire was answered with a fencing token; {MUTEX_INSTEAD}")

    def step(self, state: Grants, op: Operation) -> Grants | Inconsistent:
        """Acquire the lock with a larger token, release it as its holder, or read the token."""
        holder, latest, certain = state
        if op.f == "release":
            if holder == op.process:
                return (None, latest, certain)
            return Inconsistent(f"process {op.process} released the lock but {self.describe_state(state)}")
        token = token_of(op.result) if answered(op) else None
        if op.f == "read":
            if token is None or (certain and token == latest):
                return state
            if certain or (latest is not None and token < latest):
                return Inconsistent(f"read token {token} but {self.describe_state(state)}")
            return (holder, token, True)
        if op.f != "acquire":
            return Inconsistent(f"a fenced lock has no operation {op.f!r}")
        if not answered(op):
            return (holder, None if latest is None else latest + 1, False)
        if holder is not None:
            return Inconsistent(f"process {op.process} acquired the lock but {self.describe_state(state)}")
        if token is None:
            return (op.process, latest, False)
        if latest is not None and token <= latest:
            return Inconsistent(f"acquired with token {token}, which is not larger than {latest}")
        return (op.process, token, True)

    def describe_state(self, state: Grants) -> str:
        """Return the holder and the latest token."""
        holder, latest, certain = state
        token = "no token yet" if latest is None else f"token {latest}{'' if certain else ' or more'}"
        return f"{'the lock was free' if holder is None else f'process {holder} held it'} ({token})"


def token_of(answer: Value) -> int | None:
    """Return the fencing token in a lock's answer, or None.

    The token is the answer itself (a number, also as text), the field `fence` or `token` of a map (also within a text),
    or the only number in a list.

    >>> token_of("7"), token_of((("client", 1), ("fence", 5))), token_of(("n1", 5)), token_of("n1: token=5")
    (7, 5, 5, 5)
    >>> token_of(None), token_of(True), token_of((("client", 1),)), token_of((1, 5)), token_of("n1")
    (None, None, None, None, None)
    """
    if isinstance(answer, bool):
        return None
    if isinstance(answer, int):
        return answer
    if isinstance(answer, str):
        texts = [answer] if NUMBER.fullmatch(answer) else NAMED_NUMBER.findall(answer)
        return int(texts[0]) if len(texts) == 1 else None
    if not isinstance(answer, tuple):
        return None
    named = set(_named_tokens(answer))
    if named:
        return named.pop() if len(named) == 1 else None
    numbers = [item for item in answer if isinstance(item, int) and not isinstance(item, bool)]
    return numbers[0] if len(numbers) == 1 and not any(isinstance(item, tuple) for item in answer) else None


def _named_tokens(answer: tuple[Any, ...]) -> list[int]:
    """Return the tokens that are named as such in a map (a tuple of pairs), or in a map inside it."""
    if len(answer) == 2 and isinstance(answer[0], str) and TOKEN.fullmatch(answer[0]):
        token = token_of(answer[1])
        return [] if token is None else [token]
    return [token for item in answer if isinstance(item, tuple) for token in _named_tokens(item)]
