"""Locks: two holders at the same time, releases by a client that held nothing, and tokens that went backwards."""

from bisect import bisect_left, bisect_right
from typing import Any

from capsize.checker.explain.anomalies.case import (
    Before,
    Case,
    Match,
    Proof,
    as_they_are,
    by_call,
    may_lie_between,
    returned,
)
from capsize.checker.explain.anomalies.phrases import clients, name
from capsize.checker.explain.minimize.ddmin import Item, cut
from capsize.checker.explain.transitions import Transition, proof_by_transitions, with_transitions
from capsize.checker.models import FencedLock, Model, Mutex
from capsize.checker.models.locks import token_of
from capsize.history.operation import Operation
from capsize.text.formatting import count

STRETCH_MAX = 64
"""Acquires (or releases) in a row that `_stretch` looks at from one start."""


def find(case: Case, model: Model[Any]) -> Match | None:
    """Return the first pattern that the lock shows."""
    if type(model) is FencedLock:
        return _stale_token(case) or _held_by_another(case) or _released_unheld(case) or _misread(case)
    if type(model) is Mutex:
        return _too_many(case)
    return None


# --- fencing ---


def _granted(case: Case) -> list[Operation]:
    return [op for op in by_call(case.happened) if op.f == "acquire" and op.outcome == "ok"]


def _stale_token(case: Case) -> Match | None:
    grants = [op for op in _granted(case) if token_of(op.result) is not None]
    largest = Before(grants, best=_token)
    by_token: dict[int, Operation] = {}
    for op in grants:
        token = _token(op)
        first = by_token.setdefault(token, op)
        if first is not op:
            summary = f"{clients([first, op])} acquired the lock with the same token, {token}."
            return case.match("duplicate-token", summary, _tokens(first, op))
        before = largest.of(op)
        if before is not None and _token(before) > token:
            summary = f"{case.opening(op)}, but {name(before)} had already been given token {_token(before)}."
            rule = "Every grant must carry a larger token than all before it."
            return case.match("stale-token", summary, _tokens(before, op), rule)
    return None


def _token(op: Operation) -> int:
    token = token_of(op.result)
    assert token is not None
    return token


def _tokens(*grants: Operation) -> Proof:
    """Return the grants, checked by their tokens alone."""
    transitions = [Transition((("token", "below", _token(op)),), (("token", "to", _token(op)),)) for op in grants]
    return proof_by_transitions(grants, transitions)


def _held_by_another(case: Case) -> Match | None:
    """Match a grant although the client that was granted the lock before cannot have released it."""
    grants = _granted(case)
    latest = Before(grants)
    for op in grants:
        if before := latest.of(op):
            releases = [other for other in case.everything if other.f == "release" and other.process == before.process]
            if not any(other.outcome != "fail" and may_lie_between(other, before, op) for other in releases):
                return _explain_two_holders(case, before, op, by_call(releases))
    return None


def _explain_two_holders(case: Case, before: Operation, op: Operation, releases: list[Operation]) -> Match:
    later = [release for release in releases if release.outcome != "fail" and release.call > before.call]
    refused = [release for release in releases if release.outcome == "fail" and before.call < release.call < op.call]
    if before.process == op.process:
        summary = f"{case.opening(op)}, but it already held it."
    else:
        summary = f"{clients([before, op])} both held the lock{case.when(op)}."
    if later:
        remarks = [f"{name(before)} tried to release it only{case.at(later[0].call_ns)} ({case.number(later[0])})."]
    else:
        remarks = [f"{name(before)} never tried to release it."]
    if refused:
        remarks.append(f"Its release {case.number(refused[-1])} was answered fail, so it must never take effect.")
    transitions = [Transition(writes=(("holder", "to", before.process),)), Transition((("holder", "is", None),))]
    return case.match("two-holders", summary, proof_by_transitions([before, op], transitions), *remarks)


def _released_unheld(case: Case) -> Match | None:
    """Match a successful release by a client that cannot have held the lock."""
    before: dict[int, list[Operation]] = {}
    for op in by_call(case.happened):
        mine = before.setdefault(op.process, [])
        if op.f == "release" and op.outcome == "ok" and not (mine and mine[-1].f == "acquire"):
            held = "had already released it" if mine else "had never tried to acquire it"
            proof = as_they_are([*mine[-2:], op]), FencedLock()
            return case.match("released-unheld", f"{case.opening(op)}, but it {held}.", proof)
        if op.f != "read":
            mine.append(op)
    return None


def _misread(case: Case) -> Match | None:
    """Match a read of a token that is older than a known one, or that was not granted yet."""
    grants = [op for op in _granted(case) if token_of(op.result) is not None]
    reads = [op for op in by_call(case.happened) if op.f == "read" and token_of(op.result) is not None]
    largest = Before([*grants, *reads], best=_token)
    unseen = [op for op in case.happened if op.f == "acquire" and token_of(op.result) is None]
    for read in reads:
        token = _token(read)
        before, granted = largest.of(read), [op for op in grants if _token(op) == token]
        opening = case.opening(read, f"read {token} as the latest token")
        if before is not None and token < _token(before):
            known = f"{name(before)} had already {'been given' if before.f == 'acquire' else 'read'} {_token(before)}"
            proof = as_they_are([before, read, *(() if before.f == "acquire" else (*unseen, *granted))]), FencedLock()
            return case.match("stale-read", f"{opening}, but {known}.", proof, wrong=read)
        if not unseen and not any(op.call < returned(read) for op in granted):
            anomaly, when = ("future-read", "granted only later") if granted else ("garbage-read", "never granted")
            proof = as_they_are([read]), FencedLock()
            return case.match(anomaly, f"{opening}, but that token was {when}.", proof, beside=granted, wrong=read)
    return None


# --- a plain mutex, of which only grants and releases are counted ---


def _too_many(case: Case) -> Match | None:
    acquires = [op for op in by_call(case.happened) if op.f == "acquire"]
    releases = [op for op in by_call(case.happened) if op.f == "release"]
    stretches = [stretch for stretch in (_stretch(acquires, releases, 2), _stretch(releases, acquires, 1)) if stretch]
    if not stretches:
        return None
    inside, over, from_start = min(stretches, key=lambda stretch: len(stretch[0]) + len(stretch[1]))
    return _explain_too_many(case, inside, over, from_start=from_start)


def _stretch(
    counted_ops: list[Operation], others: list[Operation], at_start: int
) -> tuple[list[Operation], list[Operation], bool] | None:
    """Return the fewest operations that show too many acquires for the releases in a stretch of time, or the reverse.

    The two take turns, so k of `counted_ops` need at least k - 1 of `others` in the same stretch. `at_start` is the
    smallest difference that is impossible from the start of the history: 2 for acquires, 1 for releases.
    """
    calls = sorted(op.call for op in others)
    returns = sorted(op.ret for op in others if op.ret is not None)
    best: tuple[int, list[Operation], list[Operation], bool] | None = None
    answered = [op for op in counted_ops if op.ret is not None]
    starts = [-1, *[op.call for op in answered]]
    for number, start in enumerate(starts):
        following = answered if not number else answered[number - 1 : number - 1 + 2 * STRETCH_MAX]
        inside = sorted(following, key=returned)
        needed = 2 if number else at_start
        for k, last in enumerate(inside, 1):
            end = returned(last)
            if k >= bisect_left(calls, end) - bisect_right(returns, start) + needed:
                over = [op for op in others if op.call < end and (op.ret is None or op.ret > start)]
                if best is None or k + len(over) < best[0]:
                    best = (k + len(over), inside[:k], over, not number)
                break
        if best is not None and best[0] <= needed:
            break
    return None if best is None else best[1:]


def _explain_too_many(case: Case, inside: list[Operation], over: list[Operation], *, from_start: bool) -> Match:
    takes, last = inside[0].f == "acquire", inside[-1]
    # A call from before the stretch, or without a return in it, may have taken effect inside it or not.
    items = sorted([*as_they_are(inside), *(Item(op, cut(op)) for op in over)], key=lambda item: item.shown.call)
    held = [item.shown.f == "release" for item in items]
    transitions = [Transition(((None, "is", was),), ((None, "to", not was),)) for was in held]
    checked, model = with_transitions([item.checked for item in items], transitions, False, known=from_start)
    proof = tuple(Item(item.shown, op) for item, op in zip(items, checked, strict=True)), model
    if takes and not over and len(inside) == 2:
        summary = f"{clients(inside)} both held the lock{case.when(last)}."
        return case.match("two-holders", summary, proof, "No release can have taken effect between the two.")
    if not takes and not over:
        summary = f"{case.opening(last)}, but no client can have held it."
        return case.match("released-unheld", summary, proof, "No acquire can have taken effect in time.")
    what, other = ("acquires", "release") if takes else ("releases", "acquire")
    span = "Up to" if from_start else f"From{case.at(inside[0].call_ns, ' ')} ({case.number(inside[0])}) to"
    because = [
        f"{span}{case.at(last.return_ns, ' ')} ({case.number(last)}), {len(inside)} {what} succeeded, but at most "
        f"{count(len(over), other)} can have taken effect: the two must take turns.",
        f"The first of them: {case.describe(inside[0])}.",
        f"The last of them: {case.describe(last)}.",
        *(_by_owner(case) if takes and over else ()),
    ]
    return Match("two-holders" if takes else "released-unheld", because, *proof)


def _by_owner(case: Case) -> list[str]:
    """Return where two clients held the lock at the same time, if each releases only what it holds itself."""
    holder: Operation | None = None
    events = sorted(
        [(op.ret, True, op) for op in case.happened if op.f == "acquire" and op.ret is not None]
        + [(op.call, False, op) for op in case.happened if op.f == "release"],
        key=lambda event: event[0],
    )
    for _, granted, op in events:
        if not granted:
            holder = None if holder is not None and holder.process == op.process else holder
        elif holder is None or holder.process == op.process:
            holder = op
        else:
            return [
                "If clients release only what they hold themselves, two held the lock earlier: "
                f"{case.describe(holder)}; {case.describe(op)}, before {name(holder)} had tried to release it."
            ]
    return []
