"""Check linearizability, each key with the fastest engine that applies to it.

- `unique-values`: registers and maps whose values each have one writer; linear time (`kernels.unique`)
- `frontier`: registers and maps with repeated values; first a quick search for one legal order (`kernels.depth_first`),
  then a search that tracks only the open operations (`kernels.frontier`)
- `set`, `queue`, `fenced-lock` …: if the answers determine the order of all operations; linear time (`objects`)
- `general`: any model, in plain Python (`general`)
- `best-first`: the class of a `Spec` (`best_first`)

Keys are checked independently (locality: Herlihy & Wing 1990, theorem 1).
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable
from dataclasses import asdict, dataclass, replace
from typing import TYPE_CHECKING, Any

from capsize.checker.budget import Budget
from capsize.checker.checker import rollbacks_in
from capsize.checker.linearizability.engines import check_keys
from capsize.checker.linearizability.one_by_one import BEST_FIRST, KeyOutcome
from capsize.checker.linearizability.outcome import Exhausted, Illegal, Legal, Suspect, validity_of
from capsize.checker.models.model import Model, plain
from capsize.history.columns import History
from capsize.history.operation import Operation, Value
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict, most_severe
from capsize.text.formatting import seconds

if TYPE_CHECKING:
    from capsize.history.cluster.rollbacks import Rollback

NAME = "linearizability"
Progress = Callable[[int, int], None]
"""Called with the number of checked keys and the number of all keys."""


def check_linearizable(
    history: History,
    model: Model[Any],
    *,
    budget: Budget | None = None,
    progress: Progress | None = None,
) -> Verdict:
    """Decide whether `history` is linearizable with respect to `model`.

    An `info` operation may take effect at any time after its call, or never. Intervals are closed.
    If the budget runs out on a key, the verdict is "unknown", never valid, and names the key and the window.
    Cost: linear for unique values; otherwise linear in the length, and exponential at worst in the number of
    operations open at once.

    A restore or a forced recovery in the history may lose what `checker/rollbacks` allows.

    Raises UsageError if the history has operation types that the model does not know.
    """
    model.refuse_unknown(history)
    if rollbacks := rollbacks_in(history):
        return _confirmed_across_rollbacks(history, model, rollbacks, budget or Budget())
    return _verdict(history, model, check_keys(history, model, budget or Budget(), progress=progress))


@dataclass(frozen=True, slots=True)
class Linearizability:
    """The checker `linearizability`, for workloads and the command line."""

    model: Model[Any]
    name: str = NAME
    progress: Progress | None = None
    takes_rollbacks = True

    def check(self, history: History, budget: Budget) -> Verdict:
        """Check `history`; see `check_linearizable`."""
        return check_linearizable(history, self.model, budget=budget, progress=self.progress)


def _confirmed_across_rollbacks(
    history: History, model: Model[Any], rollbacks: list[Rollback], budget: Budget
) -> Verdict:
    """Check across rollbacks. The general engine runs a `Spec` on copies, so its anomalies need a confirmation."""
    from capsize.checker.spec.model import SpecModel

    if not isinstance(model, SpecModel):
        return _across_rollbacks(history, model, rollbacks, budget)
    from capsize.checker.linearizability.confirmation import confirmed_verdict

    return confirmed_verdict(history, model, budget, lambda part, its: _across_rollbacks(part, model, rollbacks, its))


def _across_rollbacks(history: History, model: Model[Any], rollbacks: list[Rollback], budget: Budget) -> Verdict:
    from capsize.checker.rollbacks.objects import check_across_rollbacks  # few histories need it

    outcomes = check_across_rollbacks(history, model, rollbacks, budget)
    verdict = _verdict(history, model, outcomes.keys)
    safety = verdict.axes[Axis.SAFETY]
    valid = most_severe([safety.valid, not outcomes.anomalies, "unknown" if outcomes.undecided else True])
    named = (f"{anomaly.name}: {anomaly.because[0]}" for anomaly in outcomes.anomalies)
    return replace(
        verdict,
        axes={Axis.SAFETY: Finding(valid, (*named, *safety.because, *outcomes.undecided))},
        anomalies=(*outcomes.anomalies, *verdict.anomalies),
        figures={**verdict.figures, "rollbacks": len(rollbacks)},
    )


def _verdict(history: History, model: Model[Any], outcomes: list[KeyOutcome]) -> Verdict:
    validity = most_severe(validity_of(item.outcome) for item in outcomes) if outcomes else True
    anomalies: list[Anomaly] = []
    because: list[str] = []
    unknown: list[dict[str, Any]] = []
    for item in outcomes:
        outcome = item.outcome
        if isinstance(outcome, Illegal) and outcome.anomaly is not None:
            because.append(f"{key_prefix(item.key)}{outcome.anomaly.because[0]}")
            anomalies.append(replace(outcome.anomaly, key=item.key))
        elif isinstance(outcome, Illegal):
            sentence = SENTENCES.get(outcome.kind, outcome.kind)
            because.append(f"{key_prefix(item.key)}{sentence}")
            operations = tuple(history[_index(history, row)] for row in sorted(outcome.rows))
            anomalies.append(
                Anomaly(
                    name="not-linearizable",
                    because=(sentence, *_first_misfit(outcome, operations)),
                    operations=operations,
                    key=item.key,
                    details={
                        "engine": item.engine,
                        "kind": outcome.kind,
                        **outcome.reason,
                        **(_assertion(outcome, operations[0]) if item.engine == BEST_FIRST else {}),
                    },
                )
            )
        elif isinstance(outcome, Exhausted):
            first, last = outcome.window
            if outcome.suspect is not None:
                because.append(f"{key_prefix(item.key)}{_suspicion(outcome.suspect, history, model)}")
            because.append(
                f"{key_prefix(item.key)}the budget of {outcome.what} ran out between positions {first} and {last}, "
                f"with {outcome.open} operations open and {outcome.pending} that never returned; try {outcome.hint}"
            )
            facts = {name: getattr(outcome, name) for name in ("what", "open", "pending", "hint")}
            suspect = {} if outcome.suspect is None else {"suspect": asdict(outcome.suspect)}
            unknown.append({"key": item.key, "engine": item.engine, "window": [first, last], **facts, **suspect})
    stats: dict[str, Any] = {
        "operations": len(history),
        "keys": len(outcomes),
        "engines": dict(Counter(item.engine for item in outcomes)),
        "steps": sum(item.outcome.steps for item in outcomes),
        "bytes": max((item.outcome.bytes for item in outcomes), default=0),
    }
    if unknown:
        stats["unknown"] = unknown
    if timed := {
        each.key: each.outcome.time for each in outcomes if isinstance(each.outcome, Legal) and each.outcome.time
    }:
        from capsize.checker.timers.coverage import time_figures  # only a class has timers

        stats |= time_figures(timed, history)
    if history.backwards:
        stats["clock_ran_back"] = history.backwards
    return Verdict(NAME, {Axis.SAFETY: Finding(validity, tuple(because))}, tuple(anomalies), stats)


def _first_misfit(outcome: Illegal, operations: tuple[Operation, ...]) -> tuple[str, ...]:
    """Return a sentence on the answer at which the search ended. It stays if no smaller witness is found in time."""
    if outcome.kind != "no-configuration" or len(operations) != 1:
        return ()
    from capsize.checker.explain.anomalies.phrases import client  # only an invalid history needs it

    (op,) = operations
    refusals = [each for last in outcome.reason.get("last", ()) for each in last["refused"]]
    why = next((f"; {each['why']}" for each in refusals if each["row"] == outcome.rows[0]), "")
    return (f"That is the answer to the {op.f} of {client(op)}, at {seconds(op.return_ns or 0)}{why}.",)


def _assertion(outcome: Illegal, op: Operation) -> dict[str, Any]:
    """Return the wrong answer of a `Spec` with the expected one, if the search names it."""
    from capsize.checker.spec.text import assertion_of

    if not outcome.reason["last"]:
        return {}
    (last,) = outcome.reason["last"]
    return {"assertion": assertion_of(op, last["refused"][0]["why"], last["state"])}


def _suspicion(suspect: Suspect, history: History, model: Model[Any]) -> str:
    from capsize.checker.explain.anomalies.phrases import client

    op = history[_index(history, suspect.row)]
    when = f" at {seconds(op.return_ns)}" if history.timed else ""
    return f"suspect answer, not proven wrong: {model.describe(op)} (#{suspect.row}, {client(op)}{when}); {suspect.why}"


def _index(history: History, row: int) -> int:
    """Return the index in `history` of the operation with number `row`; `history` may be part of a longer one."""
    return bisect_left(history.columns.row, row)


SENTENCES = {
    "never-written": "a value was observed that no operation wrote",
    "two-cas": "two compare-and-set operations replaced the same value, which was written only once",
    "cycle": "compare-and-set operations form a cycle: each one needs the value that another one wrote",
    "order": "an operation returned before the call of an operation that must precede it",
    "zones-overlap": "the answers show two values as current at the same time",
    "zone-inside": "the answers show a value at a time when another value was still current",
    "two-predecessors": "two reads show different contents before the same item, which was appended only once",
    "more-than-once": "an element was read or taken more often than it was added",
    "two-answers": "two reads contradict each other",
    "overtaken": "an element was taken before an element that was added earlier",
    "falsely-empty": "a queue answered that it was empty, but it held an element throughout that operation",
    "lost": "an element is missing that no operation can have taken",
    "two-holders": "a lock was granted while another process held it",
    "released-unheld": "a lock was released by a process that did not hold it",
    "stale-token": "a lock was granted with a token that is not larger than an earlier one",
    "no-configuration": "no order of the operations explains all answers up to a certain return",
}
"""Each kind of contradiction as a sentence for the report."""


def key_prefix(key: Value) -> str:
    """Return how the reasons about a key begin."""
    return "" if key is None else f"key {plain(key)}: "
