"""The verdict of a checker: valid, invalid or unknown on four axes, with the anomalies it found.

`safety`    no committed write was lost, no read was stale, no invariant of Raft was violated
`liveness`  the system answered again in time after all faults were healed
`coverage`  the run proves something: operations succeeded, faults landed, reads saw writes
`harness`   capsize itself worked: clients, nemesis, collection of logs

A broken safety or liveness axis makes the verdict invalid. Otherwise all axes must be valid, or the verdict is unknown.
A Verdict has no truth value, so that `if verdict:` cannot mistake unknown for valid.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import asdict, dataclass, field, replace
from enum import StrEnum
from typing import Any, Literal

from capsize.history.json_object import JsonObject
from capsize.history.operation import OUTCOMES, Operation, Outcome, freeze, is_object, thaw
from capsize.history.records import SparseRecord

Validity = bool | Literal["unknown"]


class Axis(StrEnum):
    SAFETY = "safety"
    LIVENESS = "liveness"
    COVERAGE = "coverage"
    HARNESS = "harness"


@dataclass(frozen=True, slots=True)
class Finding:
    """The result of one axis; `because` has the reasons why it is not valid.

    `merge` fills `checkers`: for each reason, the name of the checker that gave it. It also fills `rest`, the result
    of the checkers that found no anomaly; verdict.json does not have that.
    """

    valid: Validity
    because: tuple[str, ...] = ()
    checkers: Mapping[str, str] = field(default_factory=dict[str, str], compare=False, repr=False)
    rest: Validity | None = field(default=None, compare=False, repr=False)


@dataclass(frozen=True, slots=True)
class BugReference:
    """A known bug of the tested system: its name for `--ignore`, what it does, and where it is described."""

    name: str
    title: str
    link: str
    way_out: str = ""


@dataclass(frozen=True, slots=True)
class Facts(SparseRecord):
    """What a checker knows about an anomaly, as data. Later stages read this and never the checker's sentences.

    A field is None or empty if it does not apply, or if the checker does not know it.
    """

    kind: str | None = None
    """The kind of violation, a stable identifier: "voted-twice", "commit-without-acks"."""
    after: str | None = None
    """The kind of event that came before the violation and may have caused it."""
    nodes: tuple[str, ...] = ()
    """The offending nodes."""
    term: int | None = None
    index: int | None = None
    time_ns: int | None = None
    """When it happened, on the history's clock; for a crash, when the process ended."""
    summary: str | None = None
    """The first reason, fit for a headline: without the invariant's number, request ids and hashes."""
    hashes: tuple[str, ...] = ()
    """The hashes of entries or states that `summary` calls A, B, C …"""


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """One labelled sentence about why a run failed. The terminal, `issue.md` and the page all show it.

    `kind` is a stable identifier, such as "lost-on-disk". The wording of `label` and `text` may change.
    `details` has the facts behind the sentence as JSON values. A sentence that only `repeats` what the anomalies say
    is left out where they are printed anyway.
    """

    kind: str
    label: str
    text: str
    details: Mapping[str, Any] = field(default_factory=dict[str, Any])
    repeats: bool = False

    def to_json(self) -> dict[str, Any]:
        line: dict[str, Any] = {"kind": self.kind, "label": self.label, "text": self.text}
        if self.details:
            line["details"] = dict(self.details)
        if self.repeats:
            line["repeats"] = True
        return line


@dataclass(frozen=True, slots=True)
class Anomaly:
    """One contradiction, with its explanation and the operations or node events that prove it.

    `name` is a term of the field: lost-write, stale-read, dirty-read, not-linearizable, split-brain …
    `operations` is a witness: these operations alone are impossible. `events` come from the nodes' traces.
    `details` has the reasons as JSON values, for the report. `known_bug` is the matching known bug.
    `facts` is None if the checker gives only `operations` and `details`.
    """

    name: str
    because: tuple[str, ...]
    operations: tuple[Operation, ...] = ()
    events: tuple[Mapping[str, Any], ...] = ()
    key: Any = None
    details: Mapping[str, Any] = field(default_factory=dict[str, Any])
    known_bug: BugReference | None = None
    facts: Facts | None = None


@dataclass(frozen=True, slots=True)
class Verdict:
    """The verdict of one checker, or of several merged.

    `axes` has only the axes that the checker checks. `figures` are JSON values: operations checked, the engine of each
    key, steps, bytes, latency …

    Checkers leave `cause` and `diagnosis` empty, and `merge` drops them. `capsize.diagnosis` sets both in the final
    verdict. `cause` is the root cause in one sentence. `diagnosis` has further clues from the recording, or is None
    if the verdict was not diagnosed.
    """

    checker: str
    axes: Mapping[Axis, Finding]
    anomalies: tuple[Anomaly, ...] = ()
    figures: Mapping[str, Any] = field(default_factory=dict[str, Any])
    cause: str | None = None
    diagnosis: tuple[Diagnosis, ...] | None = None

    def __bool__(self) -> bool:
        raise TypeError(
            "a Verdict has no truth value: use verdict.is_valid, or compare verdict.valid with True, False or 'unknown'"
        )

    @property
    def valid(self) -> Validity:
        """False if safety or liveness is broken; else True if every axis is; else "unknown"."""
        for axis in (Axis.SAFETY, Axis.LIVENESS):
            finding = self.axes.get(axis)
            if finding is not None and finding.valid is False:
                return False
        if self.axes and all(finding.valid is True for finding in self.axes.values()):
            return True
        return "unknown"

    @property
    def is_valid(self) -> bool:
        """Whether the verdict is valid. Use this in a condition: `if verdict.valid:` would also pass for "unknown"."""
        return self.valid is True

    @property
    def exit_code(self) -> int:
        """0 valid, 1 invalid, 2 unknown."""
        return {True: 0, False: 1, "unknown": 2}[self.valid]

    @property
    def added_diagnosis(self) -> list[Diagnosis]:
        """The sentences of the diagnosis that say more than the anomalies do."""
        return [line for line in self.diagnosis or () if line.text and not line.repeats]

    def reasons(self, axis: Axis) -> list[tuple[str, str]]:
        """Return the reasons of an axis, each with the name of the checker that gave it."""
        finding = self.axes.get(axis, Finding(True))
        return [(reason, finding.checkers.get(reason, self.checker)) for reason in finding.because]

    def apart_from_anomalies(self, axis: Axis) -> Validity:
        """Return the result that an axis would have without the anomalies."""
        finding = self.axes[axis]
        if finding.rest is not None:
            return finding.rest
        if finding.valid is False and self.anomalies and axis in (Axis.SAFETY, Axis.LIVENESS):
            return True
        return finding.valid

    def to_json(self) -> dict[str, Any]:
        """Return the content of `verdict.json` (version 1)."""
        return {
            "version": 1,
            "checker": self.checker,
            "valid": self.valid,
            "axes": {
                str(axis): {
                    "valid": finding.valid,
                    "because": list(finding.because),
                    "checkers": [checker for _, checker in self.reasons(axis)],
                }
                for axis, finding in self.axes.items()
            },
            "anomalies": [
                {
                    "name": anomaly.name,
                    "key": anomaly.key,
                    "because": list(anomaly.because),
                    "operations": list(map(_operation_to_json, anomaly.operations)),
                    "events": [dict(event) for event in anomaly.events],
                    "details": dict(anomaly.details),
                    **({} if anomaly.known_bug is None else {"known_bug": asdict(anomaly.known_bug)}),
                    **({} if anomaly.facts is None else {"facts": anomaly.facts.to_json()}),
                }
                for anomaly in self.anomalies
            ],
            "figures": dict(self.figures),
            **({} if self.cause is None else {"cause": self.cause}),
            **({} if self.diagnosis is None else {"diagnosis": [line.to_json() for line in self.diagnosis]}),
        }

    @classmethod
    def from_json(cls, data: object) -> Verdict:
        """Return the verdict from `to_json`'s output. A damaged axis is unknown; other damaged parts are left out."""
        stored = JsonObject.of(data)
        axes, diagnosis = stored.child("axes"), tuple(each.read(Diagnosis) for each in stored.children("diagnosis"))
        return cls(
            checker=stored.text("checker"),
            axes={Axis(name): _finding(axes.child(name)) for name in axes if name in tuple(Axis)},
            anomalies=tuple(map(_anomaly, stored.children("anomalies"))),
            figures=stored.child("figures"),
            cause=stored.text("cause") or None,
            diagnosis=diagnosis if "diagnosis" in stored else None,
        )


def with_each_anomaly(verdict: Verdict, change: Callable[[Anomaly], Anomaly]) -> Verdict:
    """Return the verdict with `change` applied to its anomalies."""
    return replace(verdict, anomalies=tuple(map(change, verdict.anomalies)))


def facts_of(anomaly: Anomaly) -> Facts:
    """Return the facts of an anomaly; if its checker gave none, the nodes and the time in its details."""
    if anomaly.facts is not None:
        return anomaly.facts
    details = JsonObject(anomaly.details)
    at_s = details.number("at_s")
    return Facts(
        nodes=tuple(node for node in details.texts("nodes") or [details.text("node")] if node),
        time_ns=None if at_s is None else round(at_s * 1e9),
    )


def _finding(stored: JsonObject) -> Finding:
    valid, because = stored.get("valid"), tuple(stored.texts("because"))
    checkers = dict(zip(because, stored.texts("checkers"), strict=False))
    return Finding(valid if isinstance(valid, bool) else "unknown", because, checkers)


def _anomaly(stored: JsonObject) -> Anomaly:
    bug = stored.child("known_bug").read(BugReference)
    return Anomaly(
        stored.text("name") or "anomaly",
        tuple(stored.texts("because")),
        tuple(map(operation_of, stored.children("operations"))),
        tuple(stored.children("events")),
        stored.get("key"),
        stored.child("details"),
        bug if bug.name else None,
        stored.child("facts").read(Facts) if "facts" in stored else None,
    )


def _operation_to_json(op: Operation) -> dict[str, Any]:
    """`value` and `result` have objects as arrays of pairs, as version 1 requires. `objects` has them as they were."""
    objects = {name: thaw(value) for name, value in (("value", op.value), ("result", op.result)) if _has_object(value)}
    return {**asdict(op), "objects": objects} if objects else asdict(op)


def _has_object(value: Any) -> bool:
    return is_object(value) or (isinstance(value, tuple) and any(map(_has_object, value)))


def operation_of(stored: JsonObject) -> Operation:
    """Return an operation as `Verdict.to_json` writes it."""
    objects = stored.child("objects")
    key, value, result = (freeze(objects.get(name, stored.get(name))) for name in ("key", "value", "result"))
    outcome: Outcome = stored["outcome"] if stored.get("outcome") in OUTCOMES else "info"
    meta = {name: freeze(fact) for name, fact in stored.child("meta").items()}
    return stored.read(Operation, key=key, value=value, outcome=outcome, result=result, meta=meta)


def most_severe(values: Iterable[Validity]) -> Validity:
    """Return False if any value is False, True if all are True, else "unknown"; "unknown" for no values.

    >>> most_severe([True, "unknown"]), most_severe(["unknown", False]), most_severe([])
    ('unknown', False, 'unknown')
    """
    seen = list(values)
    if any(value is False for value in seen):
        return False
    if seen and all(value is True for value in seen):
        return True
    return "unknown"


def most_severe_code(codes: Collection[int], planned: int = 1) -> int:
    """Return the exit code of several runs: 1 if any is invalid, then 255 and 254 (could not run), 2, and 0.

    If fewer than `planned` runs exist, it is never 0.

    >>> [most_severe_code(codes) for codes in ([0, 2, 1], [0, 255, 2], [0, 0])], most_severe_code([0, 0], 5)
    ([1, 255, 0], 2)
    """
    for code in (1, 255, 254, 2):
        if code in codes:
            return code
    return 0 if len(codes) >= planned else 2


def validity_name(valid: object) -> str:
    """Return "valid", "invalid" or "unknown" for the `valid` of a verdict or of its JSON; "" for other values."""
    return {"true": "valid", "false": "invalid", "unknown": "unknown"}.get(str(valid).lower(), "")


def merge(name: str, verdicts: Iterable[Verdict]) -> Verdict:
    """Merge verdicts: each axis gets its most severe result, anomalies are joined, figures are kept by checker."""
    parts = list(verdicts)
    axes: dict[Axis, Finding] = {}
    for axis in Axis:
        findings = [part.axes[axis] for part in parts if axis in part.axes]
        if findings:
            checkers = dict(pair for part in parts for pair in part.reasons(axis))
            rest = most_severe(part.apart_from_anomalies(axis) for part in parts if axis in part.axes)
            axes[axis] = Finding(most_severe(finding.valid for finding in findings), tuple(checkers), checkers, rest)
    return Verdict(
        checker=name,
        axes=axes,
        anomalies=tuple(anomaly for part in parts for anomaly in part.anomalies),
        figures={part.checker: dict(part.figures) for part in parts},
    )
