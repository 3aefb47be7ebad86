"""A command that a scenario sends several times with one request id. All sends are one operation of the history.

The operation ends with the first answer `ok`. If the first send has an unknown outcome, the operation stays open until
the second one. A later send cannot make it `fail`, because the first one may still take effect. Each later send is also
a line `sent-again`, whose answer `checker/cluster/repeated_answers.py` compares with the first.
"""

import itertools
from collections.abc import Callable
from typing import Any

from capsize.cluster.request_ids import Transcript
from capsize.history.cluster.sent_again import SENT_AGAIN
from capsize.history.operation import Invocation, Outcome
from capsize.history.recorder import Recorder
from capsize.test.clients.answer import Answer
from capsize.test.clients.worker import MakeClient, Worker
from capsize.workloads import Workload
from capsize.workloads.framework.spec_workload import SpecWorkload


def may_send_again(recorder: Recorder) -> bool:
    """Return False once a restore or a forced recovery has begun: it may take back a command together with its id."""
    with recorder.live.timeline() as timeline:
        return not any(fault.facts.rolls_back_to and not fault.skipped for fault in timeline.faults.values())


class RepeatableCommand:
    """Call `send` once, and then `send_again`; never two at a time.

    Each send has a client of its own, so the command stays the last one under its client's id. A server that remembers
    only each client's last command thus still knows the answer.
    """

    def __init__(
        self, op: Invocation, process: int, workload: Workload, recorder: Recorder, make: MakeClient, timeout_s: float
    ) -> None:
        self._op, self._process, self._workload, self._recorder = op, process, workload, recorder
        self._new_worker: Callable[[str], Worker] = lambda node: Worker.bounded(
            node, make, timeout_s, itertools.repeat(process)
        )
        self._transcript = Transcript()
        self._unknown: Answer | None = None
        """The first send, while the operation is open."""
        self._outcome: Outcome | None = None

    def send(self, node: str) -> Answer:
        """Send the command for the first time."""
        self._recorder.invoke(self._process, self._op, node)
        sent = self._ask(node, may_continue=True)
        if sent.outcome == "info" and self._transcript.command is not None:
            self._unknown = sent
        else:
            self._complete(sent)
        self._workload.on_answer(-1, self._op, sent.outcome, sent.result)
        return sent

    def send_again(self, node: str) -> bool:
        """Send the command again; return whether that succeeded. A command that has failed is never sent again."""
        unknown, self._unknown = self._unknown, None
        sent = self._repeat(node) if self._is_repeatable else None
        if unknown is not None:
            self._complete(unknown.followed_by(sent) if sent is not None else unknown)
        return sent is not None and sent.outcome == "ok"

    @property
    def _is_repeatable(self) -> bool:
        command = self._transcript.command
        if command is None or self._outcome == "fail" or (self._outcome == "ok" and not command.replies):
            return False
        return may_send_again(self._recorder)

    def _repeat(self, node: str) -> Answer:
        command = self._transcript.command
        assert command is not None
        answered = len(command.replies)
        sent = self._ask(node, may_continue=self._outcome is None)
        request = command.request
        line: dict[str, Any] = {"process": self._process, "node": node, "f": request.f, "key": request.key}
        if len(command.replies) == answered:
            line |= {"outcome": sent.outcome, "error": sent.error}
        else:
            line |= {"outcome": "ok", "result": command.replies[-1].result}
            if len(command.replies) > 1:
                line["first_result"] = command.replies[0].result
            if isinstance(workload := self._workload, SpecWorkload) and request.f in workload.definition.methods:
                line["ignore"] = list(workload.definition.methods[request.f].ignore)
        self._recorder.nemesis(SENT_AGAIN, line)
        return sent

    def _ask(self, node: str, *, may_continue: bool) -> Answer:
        with self._new_worker(node) as worker, self._transcript.sending(may_continue=may_continue):
            return worker.send(self._op)

    def _complete(self, sent: Answer) -> None:
        self._outcome = sent.outcome
        sent.record(self._recorder, self._process)
