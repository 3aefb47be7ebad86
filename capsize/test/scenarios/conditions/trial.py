"""Tries out, without a fault, which forms of values and keys a server takes. The history has none of these requests."""

import itertools
from collections.abc import Iterator
from dataclasses import replace
from enum import Enum, auto
from random import Random
from typing import Any

from capsize.checker.models.model import Inconsistent
from capsize.checker.spec.arguments import Supply
from capsize.checker.spec.paths import paths_in
from capsize.cluster.cluster import READY_PROCESS
from capsize.history.operation import Invocation, Operation
from capsize.test.clients.answer import NOT_SENT, Answer
from capsize.test.clients.worker import Worker, clients_of, close_clients
from capsize.test.running import RunningTest
from capsize.workloads import Workload
from capsize.workloads.framework.key_objects import COMMANDS
from capsize.workloads.framework.objects import has_objects
from capsize.workloads.framework.spec_texts import free_text_argument
from capsize.workloads.framework.spec_workload import SpecWorkload
from capsize.workloads.framework.spelling import BULKY, EMPTY, Form, Spelling

PLAIN = Form("plain", 12)
FIRST_NUMBER = 1_500_000_000
"""No other request has these numbers."""
RETRY_S = 0.1


class Fate(Enum):
    """What became of a form."""

    INTACT = auto()
    CHANGED = auto()
    """Every request succeeded, but an answer was wrong."""
    REFUSED = auto()


def explain_fixed_values(workload: Workload) -> str:
    """Return why capsize cannot choose the form of a workload's values; "" if it can."""
    if not isinstance(workload, SpecWorkload):
        has_texts = has_objects(workload) and (_commands(workload) & {"write", "put", "append"})
        return "" if has_texts else f"the workload {workload.name} has no values that may be any text"
    if workload.definition.one_state:
        return "the class has one state, so there is no spare object to try values on"
    if not has_objects(workload) or free_text_argument(workload.definition) is None:
        return 'no command of the class has an argument unique("…{}") that the class only stores and returns'
    return ""


def _commands(workload: Workload) -> set[str]:
    return {f for kind in COMMANDS[workload.name] for f in kind} - workload.lacks - workload.skipped_operations


class Trial:
    """Each try has a spare object and connections of its own. The workload's model checks the answers."""

    def __init__(self, test: RunningTest, spelling: Spelling) -> None:
        self._test, self._spelling, self._workload = test, spelling, test.plan.workload
        self._numbers, self._processes = itertools.count(FIRST_NUMBER), itertools.count(READY_PROCESS + 1000)
        self._nodes = [node.name for node in test.cluster.client_nodes]
        """The node that has served last comes first."""
        self.error = ""
        """Why the last request failed."""

    def of_value(self, form: Form) -> Fate:
        """Store values in this form, read them, and compare with them."""
        if isinstance(self._workload, SpecWorkload):
            return self._of_argument(self._workload, form)
        commands, fates = _commands(self._workload), list[Fate]()
        if not commands.isdisjoint({"write", "put"}):
            fates.append(self._check(self._overwrites(self._spare_key(), form)))
        if "append" in commands and form is not EMPTY and Fate.REFUSED not in fates:
            fates.append(self._check(self._appends(self._spare_key(), form)))
        return max(fates, key=lambda fate: fate.value, default=Fate.REFUSED)

    def of_key(self, form: Form) -> Fate:
        """Use a key in this form. The test itself may use the empty key, so that one must be deleted afterwards."""
        key = self._spare_key()
        self._spelling.assign_key(key, form)
        is_register = not _commands(self._workload).isdisjoint({"write", "put"})
        requests = self._overwrites(key, None) if is_register else self._appends(key, None)
        if form is EMPTY:
            requests += [Invocation("delete", key), *self._workload.final_reads([key])]
        return self._check(requests)

    def _spare_key(self) -> int:
        return next(self._numbers)

    def _overwrites(self, key: int, form: Form | None) -> list[Invocation]:
        workload, commands = self._workload, _commands(self._workload)
        write, (read,) = "write" if "write" in commands else "put", workload.final_reads([key])
        tried, usual, last = itertools.islice(self._numbers, 3)
        if form is not None:
            self._spelling.assign(key, tried, form)
        requests = [Invocation(write, key, tried), read]
        if "cas" not in commands:
            return [read, *requests]
        if form is EMPTY:  # a client may take the empty text for a missing value
            creations = [Invocation("cas", key, (None, last))] if getattr(workload, "creates", False) else []
            away, back = (Invocation("cas", key, pair) for pair in ((tried, usual), (usual, tried)))
            return [read, away, *requests, *creations, away, back, read, Invocation(write, key, last)]
        if form is not None and form.size <= BULKY:
            self._spelling.assign(key, usual, form)
        return [*requests, Invocation("cas", key, (tried, usual)), read]  # few entries: some scenarios need a short log

    def _appends(self, key: int, form: Form | None) -> list[Invocation]:
        items = [f"{number};" for number in itertools.islice(self._numbers, 2)]
        if form is not None:
            self._spelling.assign(key, items[0], form)
        (read,) = self._workload.final_reads([key])
        return [Invocation("append", key, items[0]), read, Invocation("append", key, items[1]), read]

    def _check(self, requests: list[Invocation]) -> Fate:
        assert self._workload.model is not None
        model, answers = self._workload.model(), self._send(requests)
        if answers is None:
            return Fate.REFUSED
        state = model.init()
        for op, answer in zip(requests, answers, strict=True):
            state = model.step(state, Operation(0, op.f, op.key, op.value, 0, 0, "ok", answer.frozen))
            if isinstance(state, Inconsistent):
                return Fate.CHANGED
        return Fate.INTACT

    def _of_argument(self, workload: SpecWorkload, form: Form) -> Fate:
        """For a class, a refusal is an answer like any other. So only a text that comes back counts."""
        assert self._spelling.argument is not None
        (f, name), spare = self._spelling.argument, workload.probe_change(f"trial-{next(self._numbers)}", 0)
        if spare is None or form is EMPTY:
            return Fate.REFUSED
        method = workload.definition.methods[f]
        required = {each: how for each, how in method.arguments.items() if each == name or each not in method.optional}
        arguments: Any = replace(method, arguments=required, optional=frozenset()).generate(
            Supply(Random(0), self._numbers, {})
        )
        self._spelling.assign(spare.key, arguments[name], form)
        answers = self._send([Invocation(f, spare.key, arguments), *workload.final_reads([spare.key])]) or []
        shown = (value for answer in answers for path, leaf in paths_in(answer.result) for value in (*path, leaf))
        return Fate.INTACT if arguments[name] in shown else Fate.REFUSED

    def _send(self, requests: list[Invocation]) -> list[Answer] | None:
        """Send the requests in turn; return None as soon as one does not succeed."""
        test, answers = self._test, list[Answer]()
        make, timeout_s = clients_of(test.cluster), test.plan.scenario_timeout_s
        workers = {node: Worker.bounded(node, make, timeout_s, self._processes) for node in self._nodes}
        try:
            for op in requests:
                if (answer := self._send_one(op, workers)).outcome != "ok":
                    self.error = answer.error
                    return None
                answers.append(answer)
        finally:
            close_clients(list(workers.values()))
        return answers

    def _send_one(self, op: Invocation, workers: dict[str, Worker]) -> Answer:
        answer, refusing = NOT_SENT, set[str]()
        for node in self._route(refusing):
            if (answer := workers[node].send(op, record=False)).outcome != "fail":
                self._nodes.sort(key=lambda each: each != node)
                break
            if answer.is_refused:
                refusing.add(node)
        return answer

    def _route(self, refusing: set[str]) -> Iterator[str]:
        """Yield each node, and again during an election, unless one of them has refused the request itself."""
        waiter = self._test.waiter
        end_s = waiter.now_s() + self._test.probes.limits.suspect_s
        while not waiter.is_cancelled:
            yield from list(self._nodes)
            if refusing or waiter.now_s() > end_s:
                return
            waiter.sleep(RETRY_S, "a node that serves")
