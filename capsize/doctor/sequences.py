"""Compare the workload's model with the server: one client, no faults. A difference is shrunk before it is shown."""

import bisect
import itertools
from collections import deque
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace

from capsize.checker.budget import Budget
from capsize.checker.explain.proof import NOT_LINEARIZABLE
from capsize.checker.linearizability import Linearizability
from capsize.checker.spec.text import call_text, json_text
from capsize.doctor.check_result import CheckResult, bad, good, note
from capsize.doctor.server_failures import survived_panic
from capsize.doctor.session import DoctorSession
from capsize.doctor.timers import requests_after_timers, time_results
from capsize.doctor.workload_session import LAG_S, WorkloadSession
from capsize.errors import UsageError
from capsize.history.clock import MonotonicClock
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.operation import Invocation, Operation, freeze, thaw
from capsize.history.unknown_replies import unknown_reply
from capsize.history.verdict import Anomaly, Verdict
from capsize.test.clients.answer import Answer
from capsize.test.clients.worker import Worker, close_clients
from capsize.text.formatting import count
from capsize.workloads import Workload
from capsize.workloads.framework.spec_workload import SpecWorkload

CHECK = "model"
MAX_OPERATIONS = 1000
EXPLORE_S, SHRINK_S = 10.0, 90.0
SETTLE_S = 0.3
"""The pause before a local query. A wrong answer counts only if it comes after a pause of `LAG_S`, too."""
MAX_OBJECTS = 4
MAX_UNKNOWN = 5
MAX_SHOWN = 30
DISAGREE = "the class and the server disagree with one client and no faults; either may be wrong"

Replay = Callable[[Sequence[Operation]], Sequence[Operation]]
"""Sends operations again; returns them up to the first wrong answer, or nothing if all answers are right."""


def model(session: DoctorSession) -> Iterator[CheckResult]:
    """Send the workload's operations from one client, and compare each answer with the model's."""
    if not isinstance(session, WorkloadSession):
        return
    workload = session.new_workload()
    session.query_until_served()
    operations = _explore(session, workload)
    is_cut_off = any(op.outcome != "ok" for op in operations)
    gaps = list(_unanswered_kinds(workload, operations, survived_panic(session.cluster) if is_cut_off else None))
    yield from gaps
    try:
        wrong = _up_to_wrong_answer(workload, operations)
        result = _report(session, workload, wrong) if wrong else None
        figures = {} if wrong else _check(workload, operations).figures
    except UsageError as error:
        result, figures = bad(CHECK, f"the class has an error: {error}"), {}
    answered = [op for op in operations if op.outcome == "ok"]
    sent = f"{count(len(answered), 'operation')} ({', '.join(sorted({op.f for op in answered}))})"
    if result is not None:
        yield result
    elif any(each.verdict == "bad" for each in gaps):
        yield note(CHECK, f"only {sent} could be checked")
    elif workload.model is None:
        yield good(CHECK, f"the server answered {sent}; the workload has no model to compare them with")
    else:
        yield good(CHECK, f"the class and the server agree on {sent}")
        yield from time_results(CHECK, JsonObject.of(figures))


@contextmanager
def _client(session: WorkloadSession, operations: list[Operation]) -> Generator[Callable[[Invocation], Operation]]:
    """Return a function that sends a request to a node that takes it, and appends it to `operations`."""
    workers, clock = deque(map(session.worker, session.serving_nodes)), MonotonicClock()

    def perform(request: Invocation) -> Operation:
        call_ns, sent = clock.now_ns(), _send_anywhere(workers, request)
        return_ns = None if sent.outcome == "info" else clock.now_ns()
        op = Operation(len(operations), request.f, request.key, request.value, call_ns, return_ns, sent.outcome)
        operations.append(replace(op, result=sent.frozen, error=sent.error or None))
        return operations[-1]

    try:
        yield perform
    finally:
        close_clients(workers)


def _send_anywhere(workers: deque[Worker], request: Invocation) -> Answer:
    """Ask in turn until a node does not refuse; that one is asked first from now on."""
    refusals: list[Answer] = []
    for _ in range(len(workers)):
        sent = workers[0].send(request)
        if sent.outcome == "fail" or sent.unknown_reply:  # which may be a follower's refusal
            workers.rotate(-1)
        if sent.outcome != "fail":
            return sent
        refusals.append(sent)
    return min(refusals, key=lambda refusal: (refusal.asked_ns is None, refusal.is_not_leader))


def _explore(session: WorkloadSession, workload: Workload) -> list[Operation]:
    operations: list[Operation] = []
    deadline = session.waiter.now_s() + EXPLORE_S
    with _client(session, operations) as perform:
        for request in itertools.islice(workload.requests(0), MAX_OPERATIONS):
            op = perform(request)
            workload.on_answer(0, request, op.outcome, thaw(op.result))
            if session.waiter.now_s() > deadline or sum(each.outcome == "info" for each in operations) >= MAX_UNKNOWN:
                break
        queries = workload.state_queries(list(dict.fromkeys(op.key for op in operations))[-MAX_OBJECTS:])
        if isinstance(workload, SpecWorkload) and workload.is_timed:
            for request in requests_after_timers(session, workload, list(dict.fromkeys(op.key for op in operations))):
                perform(request)
        session.sleep(SETTLE_S)
        for query in queries:  # the model checks a local query only now
            perform(query)
            operations[-1] = replace(operations[-1], meta={"settled": workload.query_rules[query.f].local})
    return operations


def _unanswered_kinds(workload: Workload, operations: Sequence[Operation], panic: str | None) -> Iterator[CheckResult]:
    answered = {op.f for op in operations if op.outcome == "ok"}
    if panic is not None:
        *_, last = (op for op in operations if op.outcome != "ok")
        lost = next((op for op in operations if op.f not in answered or op.outcome == "info"), None)
        yield (note if lost is None else bad)(CHECK, f"{_line(lost or last)}, and {panic}")
    for op in {op.f: op for op in operations if op.f not in answered}.values():
        problem = f"{op.f} never succeeded: {_line(op)}"
        if unknown_reply(op.error) is not None:
            yield note(CHECK, f"not checked: {op.f}, because the client did not know its replies; see `--only replies`")
        elif workload.answers_refusals and panic is None:
            yield bad(CHECK, f"{problem}. If the application refuses it, the client must return that as its result")
        else:
            yield note(CHECK, problem)
    if isinstance(workload, SpecWorkload):
        for name, why in workload.explain_unsent(_history(operations)).items():
            yield note(CHECK, f"not checked: {name}, because {why}")


def _history(operations: Sequence[Operation]) -> History:
    return History.of(replace(op, value=freeze(op.value)) for op in operations)


def _check(workload: Workload, operations: Sequence[Operation]) -> Verdict:
    """Other checkers than that of the model may need the final reads of a run, so they are not asked."""
    checker = next((each for each in workload.judges() if isinstance(each, Linearizability)), None)
    return Verdict(CHECK, {}) if checker is None else checker.check(_history(operations), Budget())


def _anomaly(workload: Workload, operations: Sequence[Operation]) -> Anomaly | None:
    return next(iter(_check(workload, operations).anomalies), None)


def _up_to_wrong_answer(workload: Workload, operations: Sequence[Operation]) -> Sequence[Operation]:
    if not operations or _anomaly(workload, operations) is None:
        return []
    lengths = range(1, len(operations) + 1)
    last = bisect.bisect_left(lengths, True, key=lambda length: _anomaly(workload, operations[:length]) is not None)
    return operations[: last + 1]


def _replay(
    session: WorkloadSession, workload: Workload, earlier: Sequence[Operation], settle_s: float
) -> Sequence[Operation]:
    """Send operations to empty objects, with the ids that the server chooses this time."""
    keys = {op.key: session.object_key(session.key()) if session.has_objects else op.key for op in earlier}
    if not session.has_objects:
        session.wipe_all()
        session.query_until_served()
    operations: list[Operation] = []
    results: list[tuple[str, object, object]] = []
    with _client(session, operations) as perform:
        for op in earlier:
            request: Invocation | None = Invocation(op.f, keys[op.key], op.value)
            if isinstance(workload, SpecWorkload):
                request = workload.renamed(Invocation(op.f, op.key, op.value), keys[op.key], results)
                request = request and workload.recordable_repetition(request)
            if request is None:
                continue
            if op.meta.get("settled"):
                session.sleep(settle_s)
                settle_s = 0.0  # only queries follow
            results.append((op.f, thaw(op.result), thaw(perform(request).result)))
            operations[-1] = replace(operations[-1], meta=op.meta)
    return _up_to_wrong_answer(workload, operations)


def shrink(wrong: Sequence[Operation], replay: Replay, has_time: Callable[[], bool]) -> Sequence[Operation]:
    """Return a sequence with a wrong answer from which no further operation can be dropped, if the time suffices."""
    for kind in dict.fromkeys(op.f for op in wrong[:-1]):
        candidate = [*(op for op in wrong[:-1] if op.f != kind), wrong[-1]]
        if len(candidate) < len(wrong) and has_time():
            wrong = replay(candidate) or wrong
    size = max(1, len(wrong) // 2)
    while has_time():
        length, start = len(wrong), 0
        while start < len(wrong) - 1 and has_time():
            if shorter := replay([*wrong[:start], *wrong[start + size : -1], wrong[-1]]):
                wrong = shorter
            else:
                start += size
        if size == 1 and len(wrong) == length:
            break
        size = max(1, size // 2)
    # A command and the one that undoes it can only go together.
    for pair in itertools.combinations(range(len(wrong) - 1), 2):
        if has_time() and (shorter := replay([op for at, op in enumerate(wrong) if at not in pair])):
            return shrink(shorter, replay, has_time)
    return wrong


def _report(session: WorkloadSession, workload: Workload, wrong: Sequence[Operation]) -> CheckResult | None:
    anomaly = _anomaly(workload, wrong)
    if anomaly is not None and anomaly.name != NOT_LINEARIZABLE:  # a replay would have other times and revisions
        return replace(bad(CHECK, DISAGREE), lines=anomaly.because)
    deadline = session.waiter.now_s() + SHRINK_S

    def replay(operations: Sequence[Operation], settle_s: float = SETTLE_S) -> Sequence[Operation]:
        return _replay(session, workload, operations, settle_s)

    if isinstance(workload, SpecWorkload):
        wrong = [op for op in wrong if op.f in workload.definition.methods]
    of_object: Sequence[Operation] = [op for op in wrong if op.key == wrong[-1].key]
    shortest, remark = of_object, "It did not happen again when the doctor repeated this sequence"
    if again := replay(of_object, LAG_S) or replay(wrong, LAG_S):
        shortest = shrink(again, replay, lambda: session.waiter.now_s() < deadline)
        remark = (
            "The shortest sequence"
            if session.waiter.now_s() < deadline
            else f"The shortest sequence found in {SHRINK_S:g} s"
        )
    elif wrong[-1].meta.get("settled"):  # the node was only behind
        return None
    has_keys = len({op.key for op in shortest}) > 1
    lines = [f"key {op.key}: {_line(op)}" if has_keys else _line(op) for op in shortest]
    if len(lines) > MAX_SHOWN:
        lines[:-MAX_SHOWN] = [f"… {count(len(lines) - MAX_SHOWN, 'earlier operation')}"]
    shown = [*(f"  {line}" for line in lines[:-1]), f"✗ {lines[-1]}", f"    {_expectation(workload, shortest)}"]
    if isinstance(workload, SpecWorkload) and session.has_objects and (has_keys or len(shortest) == 1 < len(wrong)):
        shown.append("Each key must be an object of its own. If the server has one state, declare one_state=True.")
    return replace(bad(CHECK, DISAGREE), lines=(f"{remark}:", *shown))


def _line(op: Operation) -> str:
    answer = json_text(op.result) if op.outcome == "ok" else f"{op.outcome} ({op.error})"
    return f"{call_text(Invocation(op.f, op.key, op.value))} → {answer}"


def _expectation(workload: Workload, wrong: Sequence[Operation]) -> str:
    anomaly = _anomaly(workload, wrong)
    assert anomaly is not None
    details = JsonObject(anomaly.details)
    refusals = (each for state in details.children("last") for each in state.children("refused"))
    return next((each.text("why") for each in refusals if each.get("row") == details.get("at")), anomaly.because[0])
