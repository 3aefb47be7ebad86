"""Finds for each anomaly the smallest proven witness, its name and its argument."""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from itertools import chain
from typing import TYPE_CHECKING, Any, cast

from capsize.checker.checker import rollbacks_in
from capsize.checker.explain.anomalies.case import Case, Match, ends_before
from capsize.checker.explain.anomalies.phrases import server
from capsize.checker.explain.context import Context, fate_of
from capsize.checker.explain.effects import READS
from capsize.checker.explain.minimize.ddmin import SearchBudget
from capsize.checker.explain.proof import NOT_LINEARIZABLE, smallest_proof
from capsize.checker.explain.roles import ROLES, RoleHistory
from capsize.checker.linearizability import key_prefix
from capsize.checker.models import as_delivered
from capsize.checker.models.model import Model, plain
from capsize.checker.rollbacks.eras import surviving
from capsize.history.cluster.active_faults import faults_between
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.imported import own_times
from capsize.history.operation import Operation, Value
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.text.formatting import DECIMALS, decimals_for
from capsize.trace.clocks.origin import log_position

if TYPE_CHECKING:
    from capsize.checker.spec.model import SpecModel
    from capsize.trace.events import TraceEvent

MAX_EXPLAINED = 200
"""Anomalies of a verdict that are explained; the others stay as the engine returned them."""
STEPS = 50_000
"""Steps for the explanation of one anomaly; all anomalies of a verdict together may use four times as many."""


def _on(key: Value) -> str:
    return "" if key is None else f" on key {plain(key)}"


def explained(
    verdict: Verdict,
    history: History,
    model: Model[Any],
    *,
    traces: Sequence[Iterable[TraceEvent]] = (),
    origin: int | None = None,
) -> Verdict:
    """Return `verdict` with every anomaly explained as far as that can be proven.

    The nodes' `traces` are read twice. `origin` is the start of the history on their clock in nanoseconds, if known.
    """
    if not any(anomaly.name == NOT_LINEARIZABLE for anomaly in verdict.anomalies):
        return verdict
    keys = [anomaly.key for anomaly in verdict.anomalies[:MAX_EXPLAINED]]
    context = Context.of(history, chain(*traces), origin, keys)
    roles = RoleHistory.of(Timeline.of(history), chain(*traces), context.placed)
    left = 4 * STEPS
    pairs: list[tuple[Anomaly, Anomaly]] = []
    for number, old in enumerate(verdict.anomalies):
        budget = SearchBudget(left // 4)
        new = explain(old, history, model, context, roles, budget) if number < MAX_EXPLAINED else old
        pairs.append((old, new))
        left -= left // 4 - max(0, budget.left)
    axes = dict(verdict.axes)
    safety = axes.get(Axis.SAFETY)
    if safety is not None:
        replaced = {f"{key_prefix(old.key)}{line}" for old, new in pairs if new is not old for line in old.because}
        because = [line for line in safety.because if line not in replaced]
        because += [f"{new.name}{_on(new.key)}: {new.because[0]}" for old, new in pairs if new is not old]
        axes[Axis.SAFETY] = Finding(safety.valid, tuple(because))
    return replace(verdict, axes=axes, anomalies=tuple(new for _, new in pairs))


def explain(
    anomaly: Anomaly, history: History, model: Model[Any], context: Context, roles: RoleHistory, budget: SearchBudget
) -> Anomaly:
    """Return `anomaly` with its smallest proven witness, its name and its argument; unchanged if none is proven.

    If `budget` runs out, the smallest witness so far counts, and a sentence says that a smaller one may exist.
    Cost: linear passes over the operations of its key, and the steps of `budget`.
    """
    if anomaly.name != NOT_LINEARIZABLE or not anomaly.operations:
        return anomaly
    if model.is_spec:
        cast("SpecModel", model).note_run(history)
    part = history if anomaly.key is None else history.only(anomaly.key)
    if "era" in anomaly.details:  # what a rollback may have lost proves nothing
        part = surviving(part, rollbacks_in(history), anomaly.details["era"])
    everything = tuple(part)
    model = as_delivered(model, everything)
    numbers = {op.identity: int(row) for op, row in zip(everything, part.columns.row, strict=True)}
    until = _until(anomaly, everything, numbers)
    case = Case(anomaly.key, (), everything, numbers, context, history.timed, until, _decimals(history, everything))
    proof = smallest_proof(case, model, budget)
    if proof is None:
        return anomaly
    shown = {op.identity: op for op in (*proof.beside, *(item.shown for item in proof.items))}
    witness = sorted(shown.values(), key=lambda op: op.call)
    answered = [(item.shown, case.number(item.shown)) for item in proof.items]
    known = roles.sentences(sorted(answered, key=lambda pair: pair[0].call))
    outdated = None if proof.wrong is not None else _replaced_leader(proof, case, roles)
    because = proof.because
    if outdated is not None:
        because = [outdated[1], *because]
    elif proof.either_read:
        because = [f"{because[0][:-1]}, so one of the two reads is stale.", *because[1:]]
    sentences = because + known + _faults(case, witness)
    if budget.left <= 0 and len(proof.items) > 2:
        sentences.append("Fewer operations may be enough: the search for them ran out of its budget.")
    details = {
        **anomaly.details,
        "proven_by": "wgl" if proof.is_confirmed else anomaly.details.get("engine"),
        "operations_in_proof": len(proof.items),
        "model": model.name,
        **_wrong_answer(proof.wrong if outdated is None else outdated[0], case, roles, witness),
    }
    if proof.assertion is not None:
        details["assertion"] = proof.assertion
    if proof.name in ("lost-write", "lost-element", "lost-increment"):
        details["truncations"] = _truncations(proof, case)
    return replace(anomaly, name=proof.name, because=tuple(sentences), operations=tuple(witness), details=details)


def _decimals(history: History, operations: Sequence[Operation]) -> int:
    """Return the decimals of times: as many as lead a reader, and the page, back to one time of an imported file."""
    if own_times(history) is None:
        return DECIMALS[0]
    return decimals_for({time for op in operations for time in (op.call_ns, op.return_ns) if time is not None})


def _truncations(proof: Match, case: Case) -> list[dict[str, Any]]:
    """Return the node and time of each truncation that removed the log entry of a lost change."""
    changes = [item.shown for item in proof.items if item.shown.outcome == "ok" and item.shown.f not in READS]
    lost = proof.wrong or max(changes, key=lambda op: op.call, default=None)
    if lost is None:
        return []
    return [{"node": node, "at_s": at_ns / 1e9} for node, at_ns in fate_of(lost, None, case.context).truncations]


def _replaced_leader(proof: Match, case: Case, roles: RoleHistory) -> tuple[Operation, str] | None:
    """Return the only read of several that a node answered in an old term while another led, and the sentence."""
    reads = [item.shown for item in proof.items if item.shown.f in READS and item.shown.outcome == "ok"]
    outdated = [(op, facts) for op in reads if "leader" in (facts := roles.answered(op, case.everything))]
    if len(outdated) != 1 or len(reads) < 2:
        return None
    op, facts = outdated[0]
    node, role = facts.get("node") or server(op), ROLES[facts["role"]]
    while_led = f"{node} was {role} of term {facts['term']} while {facts['leader']} led term {facts['led']}"
    return op, f"{case.opening(op)}, but {while_led}."


def _wrong_answer(op: Operation | None, case: Case, roles: RoleHistory, witness: Sequence[Operation]) -> dict[str, Any]:
    """Return what is known about the answer that the argument proves wrong; {} if it singles out none."""
    if op is None:
        return {}
    node, term = op.meta.get("served_by") or op.node, op.meta.get("term")
    facts: dict[str, Any] = {
        "row": case.numbers[op.identity],
        "process": op.process,
        "call_ns": op.call_ns,
        "return_ns": op.return_ns,
        "f": op.f,
        "node": node,
    }
    if isinstance(term, int):  # another node may have answered in a newer term before
        newer = [
            (its, str(other.meta.get("served_by") or other.node))
            for other in witness
            if isinstance(its := other.meta.get("term"), int) and its > term and ends_before(other, op)
        ]
        facts |= {"term": term} | ({"after": list(max(newer))} if newer else {})
    own, others = (
        log_position(op),
        [log_position(other) for other in witness if other.outcome == "ok" and other is not op],
    )
    if own is not None and others and all(position is not None and position[0] <= own[0] for position in others):
        facts["up_to_date"] = True  # so the node's role does not explain the answer
    return {"wrong": facts | roles.answered(op, case.everything)}


def _until(anomaly: Anomaly, everything: Sequence[Operation], numbers: Any) -> int:
    """Return the position at which the history is known to be impossible."""
    at = anomaly.details.get("at")
    named = [op for op in everything if numbers[op.identity] == at]
    ends = [op.ret for op in named or anomaly.operations if op.ret is not None]
    return max(ends, default=max((op.ret for op in everything if op.ret is not None), default=0))


MAX_FAULTS = 4


def _faults(case: Case, witness: Sequence[Operation]) -> list[str]:
    start = min(op.call_ns for op in witness)
    end = max(op.return_ns if op.return_ns is not None else op.call_ns for op in witness)
    active = list(dict.fromkeys(map(str, faults_between(case.context.faults, start, end))))
    if active:
        more = f"; and {len(active) - MAX_FAULTS} more" if len(active) > MAX_FAULTS else ""
        return [f"Active faults: {'; '.join(active[:MAX_FAULTS])}{more}."]
    return []
