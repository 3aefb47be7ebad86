"""Learn by experiment what the replies mean that a client program does not know.

The same requests go to a node that serves, to the other nodes, and to the first node while all others are paused.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from enum import Enum
from itertools import islice

from capsize.checker.spec.text import json_text
from capsize.cluster.loading.declarative import DescribedSystem
from capsize.cluster.node import Node
from capsize.doctor.check_result import CheckResult, bad, good, note
from capsize.doctor.leadership import ELECTION_S
from capsize.doctor.session import DoctorSession
from capsize.doctor.workload_session import WorkloadSession
from capsize.errors import AdapterError, Declined
from capsize.history.operation import Invocation
from capsize.history.unknown_replies import MAX_CODES, UnknownReply, may_be_answer, patterns_of
from capsize.test.clients.answer import Answer
from capsize.test.clients.interception import InterceptedNode

CHECK = "replies"
MAX_REQUESTS, SAMPLE_S = 200, 5.0
NO_QUORUM_REQUESTS, NO_QUORUM_S = 20, 3.0
MAX_REFUSALS = 60
"""A node does not serve if no command succeeds among this many requests."""
RETRY_S = 0.1
ROUNDS = MAX_CODES + 2
"""How many writes and reads it takes to see which numbers in their replies vary."""


class Situation(Enum):
    """When a reply came."""

    SERVED = "the node served the request"
    NO_KEY = "the key was never written"
    FOLLOWER = "another node served"
    IN_FLIGHT = "the leader lost its quorum with the command in its log"
    NO_QUORUM = "there was no quorum"
    TOOK_EFFECT = "the write took effect"


def meaning_of(situations: Collection[Situation]) -> str:
    """Return the word for a reply that came in these situations; "info" if they contradict each other."""
    certain = {
        "ok": (Situation.SERVED, Situation.TOOK_EFFECT),
        "absent": (Situation.NO_KEY,),
        "not-leader": (Situation.FOLLOWER, Situation.NO_QUORUM),  # a leader without a quorum becomes a follower
    }
    fitting = (word for word, allowed in certain.items() if allowed[0] in situations and {*situations} <= {*allowed})
    return next(fitting, "info")


def by_pattern(seen: Sequence[tuple[str, Situation]]) -> dict[str, set[Situation]]:
    """Return the situations of all replies that each pattern matches, without the patterns that another one covers."""

    def matches(pattern: str, text: str) -> bool:
        return re.fullmatch(".*".join(map(re.escape, pattern.split("*"))), text, re.DOTALL) is not None

    def situations(pattern: str) -> set[Situation]:
        return {situation for text, situation in seen if matches(pattern, text)}

    texts = [text for text, _ in seen]
    wide, narrow = patterns_of(texts, trusts_words=True), patterns_of(texts)
    patterns = {narrow[text] if meaning_of(situations(wide[text])) == "info" else wide[text] for text in texts}
    widest = [each for each in patterns if not any(matches(other, each) for other in patterns - {each})]
    return {pattern: situations(pattern) for pattern in widest}


def has_unknown_answers(session: DoctorSession) -> bool:
    """Return whether the client knows no node's reply to a write, or to the read of an absent key."""

    def is_unknown(op: Invocation) -> bool:
        unanswered: list[Answer] = []
        for node in session.serving_nodes:
            if (answer := session.send_once(node, op)).reply is not None:
                return False
            unanswered.append(answer)
        return any(answer.unknown_reply for answer in unanswered)

    if not session.is_map or session.cannot("write") or session.cannot("read"):
        return False
    return is_unknown(session.writing()) or is_unknown(session.reading(session.key()))


def replies(session: DoctorSession) -> Iterator[CheckResult]:
    """Find out how the server refuses: as the leader, as a follower, and without a quorum."""
    system = session.adapter
    if not isinstance(system, DescribedSystem) or "command" not in system.description["client"] or session.structure:
        raise Declined("needs a client program for keys or for a workload")
    experiment = Experiment(session)
    if not experiment.find_leader():
        raise Declined("no node served twice in a row")
    if len(session.nodes) > 1 and not system.client_routes and not session.cluster.groups.are_named:
        yield from experiment.ask_followers()
        yield from experiment.lose_quorum()
    yield from experiment.conclusions()


class Experiment:
    """Its leader is any node that serves commands; that node may forward them."""

    def __init__(self, session: DoctorSession) -> None:
        self._session = session
        self._leader = session.serving_nodes[0]
        self._workload = session.new_workload() if isinstance(session, WorkloadSession) else None
        self._reads = ("read",) if self._workload is None else self._workload.reads
        self._served: list[Answer] = []
        self._seen: list[tuple[UnknownReply, Situation]] = []
        self._has_failed_redirect = False

    def find_leader(self) -> bool:
        """Find a node that serves before and after a sample of requests, and note its replies."""

        def serves_twice(node: Node) -> bool:
            self._leader, self._served = node, list(self._sample(node))
            return self._serves(node)

        nodes = self._session.serving_nodes
        if not self._session.until(lambda: any(map(serves_twice, filter(self._serves, nodes))), ELECTION_S):
            return False
        self._note_served(self._served)
        return True

    def ask_followers(self) -> Iterator[CheckResult]:
        """Send each kind of request to the other nodes."""
        for node in (each for each in self._session.serving_nodes if each is not self._leader):
            if self._serves(node):
                continue
            sent, redirected = self._ask_follower(node)
            if self._serves(node) or not self._serves(self._leader):  # there was an election
                continue
            self._note((each for each in sent if each.op.f not in redirected), Situation.FOLLOWER)
            failed = next((each for each in sent if each.op.f in redirected and each.outcome != "ok"), None)
            if failed is not None and not self._has_failed_redirect:
                self._has_failed_redirect, f = True, failed.op.f
                answer = failed.unknown_reply.text if failed.unknown_reply else failed.error
                problem = f"{node.name} redirected {f} to {redirected[f]}, and the answer there was {answer}"
                yield note(CHECK, f"{problem}. Check the server's redirect; a line in REPLIES would hide a wrong one")
            yield from self._check_effects(sent, f"on {node.name}")

    def _ask_follower(self, node: Node) -> tuple[list[Answer], dict[str, str]]:
        """Return a request of each kind, and the address for each kind that the node has redirected."""
        sent, redirected, between = list[Answer](), dict[str, str](), InterceptedNode(node)
        with closing(between), self._session.worker(between.node) as worker:
            for op in self._each_kind():
                between.arm("pass")
                sent.append(worker.send(op))
                if (address := between.redirect) is not None:
                    redirected[op.f] = address
        return sent, redirected

    def lose_quorum(self) -> Iterator[CheckResult]:
        """Pause all other nodes, and send commands to the leader until it has noticed that."""
        session, sent = self._session, list[Answer]()
        others = [node for node in session.nodes if node is not self._leader]
        with session.worker(self._leader) as worker, session.nemesis("pause-process", on=others):
            deadline = session.waiter.now_s() + NO_QUORUM_S + session.settings.timeout_s
            while len(sent) < NO_QUORUM_REQUESTS and session.waiter.now_s() < deadline:
                for op in self._each_kind():
                    if session.waiter.now_s() < deadline:
                        sent.append(worker.send(op))
                        session.sleep(RETRY_S)
        self._wait_for_service()
        commands = [each for each in sent if each.op.f not in self._reads]
        if answered := [each for each in commands if each.outcome == "ok"]:
            example = f"{answered[0].op.f} was ok without a quorum, with the result {json_text(answered[0].result)}"
            yield note(CHECK, f"{example}; unless the server needs no quorum for that, the client must answer info")
            usual = {reply for reply, situation in self._seen if situation is not Situation.FOLLOWER}
            sent = [each for each in sent if each.unknown_reply not in usual]
        self._note([each for each in commands[:1] if each in sent], Situation.IN_FLIGHT)
        # A node may answer queries from its own state.
        of_queries = {each.unknown_reply for each in self._served if each.op.f in self._reads}
        self._note(
            [e for e in sent if e.op.f not in self._reads or e.unknown_reply not in of_queries], Situation.NO_QUORUM
        )
        yield from self._check_effects([each for each in sent if each.outcome != "ok"], "without a quorum")

    def conclusions(self) -> Iterator[CheckResult]:
        """Yield the lines for the client's table. Without one for an ordinary answer, no other check can work."""
        if not self._seen:
            if not self._has_failed_redirect:
                yield good(CHECK, "the client knew every reply")
            return
        situations = by_pattern([(reply.text, situation) for reply, situation in self._seen])
        meanings = {pattern: meaning_of(each) for pattern, each in situations.items()}
        lines = tuple(sorted(f"{meaning} {pattern}" for pattern, meaning in meanings.items()))
        message = (
            f"these replies count as unknown outcomes until you add their lines to REPLIES in {self._seen[0][0].file}"
        )
        if "not-leader" in meanings.values():
            message += ". Keep not-leader only if the server never sends that reply after it has logged the request"
        if "ok" in meanings.values():
            message += ". Keep ok only for a success, or for a refusal that follows from the state"
        ordinary = [pattern for pattern, each in situations.items() if each & {Situation.SERVED, Situation.NO_KEY}]
        yield replace((bad if ordinary else note)(CHECK, message), lines=lines)
        for pattern, each in situations.items():
            if meanings[pattern] == "info" and (pattern in ordinary or Situation.FOLLOWER in each):
                when = ", and when ".join(situation.value for situation in Situation if situation in each)
                yield note(CHECK, f"{pattern} came when {when}; let the server tell these cases apart")

    def _serves(self, node: Node) -> bool:
        """Return whether the node takes a command. A read decides if it can, because the client may be wrong."""
        session = self._session
        with suppress(Exception):  # a client may raise anything
            if session.is_map and not session.cannot("read"):
                write = session.send_once(node, session.writing())
                return bool(write.outcome == "ok" or write.unknown_reply) and self._is_stored(write.op)
            sent = islice(self._sample(node), MAX_REFUSALS)
            return any(each.outcome == "ok" and each.op.f not in self._reads for each in sent)
        return False

    def _wait_for_service(self) -> None:
        within_s = ELECTION_S + self._session.adapter.rejoin_s
        if not self._session.until(lambda: any(map(self._serves, self._session.serving_nodes)), within_s):
            raise AdapterError(f"no node served within {within_s:g} s after the paused nodes were resumed")

    def _sample(self, node: Node) -> Iterator[Answer]:
        """Send the workload's requests. A node that says that it follows gets no further ones."""
        workload, deadline = self._workload, self._session.waiter.now_s() + SAMPLE_S
        rounds = (op for _ in range(ROUNDS) for op in self._each_kind())
        requests = rounds if workload is None else workload.requests(0)
        with self._session.worker(node) as worker:
            for op in islice(requests, MAX_REQUESTS):
                sent = worker.send(op)
                if workload is not None:
                    workload.on_answer(0, op, sent.outcome, sent.result)
                yield sent
                if self._session.waiter.now_s() > deadline or sent.is_not_leader or sent.asked_ns is None:
                    return

    def _each_kind(self) -> list[Invocation]:
        """Return a request of each kind; first the commands, in the order in which they first succeeded."""
        session = self._session
        if self._workload is None:
            reads = [] if session.cannot("read") else [session.reading(session.key())]
            return [session.writing(), *reads]
        kinds: dict[str, Invocation] = {}
        for each in sorted(self._served, key=lambda each: (each.op.f in self._reads, each.outcome != "ok")):
            kinds.setdefault(each.op.f, replace(each.op, key=session.object_key(session.key())))
        return list(kinds.values())

    def _is_stored(self, write: Invocation) -> bool:
        for node in self._session.serving_nodes:
            with suppress(Exception):  # a follower may refuse
                if self._session.has_itself(node, str(write.key), write.value):
                    return True
        return False

    def _note_served(self, sent: Sequence[Answer]) -> None:
        for each in sent:
            situation = Situation.NO_KEY if self._session.is_map and each.op.f == "read" else Situation.SERVED
            self._note([each], situation if may_be_answer(each.unknown_reply) else Situation.NO_QUORUM)

    def _note(self, sent: Iterable[Answer], situation: Situation) -> None:
        self._seen += [(each.unknown_reply, situation) for each in sent if each.unknown_reply is not None]

    def _check_effects(self, sent: Sequence[Answer], where: str) -> Iterator[CheckResult]:
        """Compare the outcomes of writes with what reads show."""
        if not self._session.is_map or self._session.cannot("read"):
            return
        for write in (each for each in sent if each.op.f == "write"):
            if self._is_stored(write.op):
                self._note([write], Situation.TOOK_EFFECT)
                if write.outcome == "fail":
                    problem = f"a write {where} was reported as fail ({write.error}), but it took effect"
                    yield bad(CHECK, f'{problem}: answer "info"')
                    return
            elif write.outcome == "ok":
                problem = f"a write {where} was reported as ok, but no node has its value"
                yield note(CHECK, f"{problem}: the client may take a refusal for a success")
