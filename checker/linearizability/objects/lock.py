"""Fenced locks: a client holds the lock at least from the answer to its acquire until the call of its release.

If two such holdings overlap, no order exists; otherwise their order is the only one. Tokens must grow along it, and a
read belongs after the grant whose token it returned. A token that no grant returned belongs to an acquire without an
answer, the smallest token to the first of them.
"""

from collections.abc import Iterable
from itertools import pairwise

from capsize.checker.linearizability.objects.order import Answer, Contradiction, out_of_order
from capsize.checker.linearizability.outcome import Legal
from capsize.checker.models.locks import token_of
from capsize.history.operation import Operation

Holding = tuple[Operation, Operation | None]
"""A grant, and the operation that released the lock, or may have."""


def decide_lock(operations: Iterable[Operation]) -> Answer:
    """Decide one fenced lock; None if reads return tokens but a grant has none.

    Cost: a sort.
    """
    happened = [op for op in operations if op.outcome != "fail"]
    reads = [op for op in happened if op.f == "read" and token_of(op.result) is not None]
    if not {op.f for op in happened} <= {"acquire", "release", "read"} or not _one_at_a_time(happened):
        return None
    open_: dict[int, Operation] = {}
    held: list[Holding] = []
    for op in happened:
        if op.f == "acquire" and op.outcome == "ok":
            if op.process in open_:
                return Contradiction("two-holders", (open_[op.process], op))
            open_[op.process] = op
        elif op.f == "release" and op.process in open_:
            held.append((open_.pop(op.process), op))
        elif op.f == "release" and op.outcome == "ok":
            return Contradiction("released-unheld", (op,))
    held += [(grant, None) for grant in open_.values()]
    held.sort(key=lambda holding: holding[0].ret or 0)
    for (one, back), (other, _) in pairwise(held):
        if back is None or back.call > (other.ret or 0):
            return Contradiction("two-holders", (one, other) if back is None else (one, other, back))
    tokens = [(token, grant) for grant, _ in held if (token := token_of(grant.result)) is not None]
    for (token, one), (larger, other) in pairwise(tokens):
        if larger <= token:
            return Contradiction("stale-token", (one, other))
    if not reads:
        return Legal()
    if len(tokens) < len(held):
        return None
    lost = [op for op in happened if op.f == "acquire" and op.outcome == "info"]
    by_token = {token: (grant, back) for (token, _), (grant, back) in zip(tokens, held, strict=True)}
    unknown = sorted({token_of(op.result) or 0 for op in reads} - by_token.keys())
    if len(unknown) > len(lost):
        return Contradiction("never-written", tuple(op for op in reads if token_of(op.result) in unknown))
    by_token |= {token: (grant, None) for token, grant in zip(unknown, lost, strict=False)}
    chain: list[list[Operation]] = []  # each grant, and the reads of its token
    turns: list[list[Operation]] = [[]]  # each answered grant, and everything until the next one
    for token, (grant, back) in sorted(by_token.items()):
        seen = [op for op in reads if token_of(op.result) == token]
        chain += [[grant], seen]
        if grant.outcome == "ok":
            turns += [[grant], [*seen, *([back] if back is not None else [])]]
        else:
            turns[-1] += [grant, *seen]
    pair = out_of_order(turns) or out_of_order(chain)
    return Legal() if pair is None else Contradiction("order", pair)


def _one_at_a_time(operations: list[Operation]) -> bool:
    """Return whether each process has one open operation at a time, and none after an operation without an answer."""
    free: dict[int, int | None] = {}
    for op in operations:
        before = free.get(op.process, -1)
        if before is None or before > op.call:
            return False
        free[op.process] = op.ret
    return True
