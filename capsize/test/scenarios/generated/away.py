"""The part `away`: how the node is absent. Each function yields while it is, and checks afterwards that it was.

A leader first gets commands that it cannot finish. Their clients go on waiting.
"""

import contextlib
from collections.abc import Callable, Generator, Mapping
from contextlib import AbstractContextManager
from functools import partial

from capsize.errors import Refused
from capsize.test.scenarios.generated.stage import Stage

APPEND_S = 0.15
"""Enough for a leader to append and send what its clients have sent, and too short for an election."""
QUERY_S = 0.03
TAIL = {"one": (1, 1), "few": (2, 5), "large": (2, 5), "hundreds": (40, 60)}
"""By size, the fewest and the most commands that wait at a leader. Each needs a client of its own."""
LATE_ELECTIONS = (1.2, 0.95, 0.75, 0.4, 0.15)
"""The delays of `late`. A leader gets the longest one with which it does not step down.

The first steps are small, because the next leader must be elected while the replies are still on their way.
"""
SLOW_SYNC_ELECTIONS = 0.5
SLOW_APPLY_S, SLOW_APPLIES = 0.2, 100
"""How long each sync of the state is held, and how many are: enough for all commands of a scenario."""
STATE_SYNC_S = 0.3
"""How long a server may take to sync its state after a command."""


def prepare_tail(stage: Stage) -> None:
    """Choose the objects for the last commands of a leader."""
    session = stage.session
    draw = session.up_to if stage.parts.size == "hundreds" else session.rng.randint  # a short tail is as hard
    count = len(stage.objects) if stage.is_tail_longer else draw(*TAIL[stage.parts.size])
    stage.tail = stage.objects[:count] if count <= len(stage.objects) else session.objects(count)


def _send_tail(stage: Stage) -> None:
    if stage.tail is not None:
        stage.commands = stage.tail.submit(stage.node)
        stage.session.sleep(APPEND_S)


@contextlib.contextmanager
def _with_appended_tail(stage: Stage) -> Generator[None]:
    """Send a leader its commands, and require after the block that its log has grown."""
    session, node = stage.session, stage.node
    watch = session.watch(node) if stage.was_leader else None
    _send_tail(stage)
    yield
    if watch is not None:
        watch.require_appended(f"{node.name} appended nothing while it was away")


def _note_refusal(stage: Stage) -> None:
    """A leader that wakes up may see its successor first, and refuse all commands. It then has no tail."""
    if stage.commands:
        stage.session.until(lambda: all(each.done() for each in stage.commands), APPEND_S)
        stage.has_refused = all(each.done() and each.result().outcome == "fail" for each in stage.commands)


@contextlib.contextmanager
def cut(stage: Stage) -> Generator[None]:
    with stage.session.cut(stage.node), _with_appended_tail(stage):
        yield


@contextlib.contextmanager
def open_change(stage: Stage) -> Generator[None]:
    """The leader alone logs the removal of another voter, and then its commands."""
    session, node = stage.session, stage.node
    stage.leaving, watch = session.rng.choice(session.others(node)), session.watch(node)
    with session.cut(node):
        removal = session.begin_removal(stage.leaving, via=node)
        session.until(watch.appended, APPEND_S)
        is_logged = watch.appended() or (watch.appended() is None and not removal.done())
        session.require(is_logged, f"{node.name} did not log the removal of {stage.leaving.name}")
        with _with_appended_tail(stage):
            yield


@contextlib.contextmanager
def deaf(stage: Stage) -> Generator[None]:
    """A leader's entries still leave. Then it falls silent, or its heartbeats would prevent an election."""
    session, node = stage.session, stage.node
    with session.cut(node, shape="deaf"), _with_appended_tail(stage), contextlib.ExitStack() as muted:
        if stage.was_leader:
            muted.enter_context(session.cut(node, shape="mute"))
        yield


@contextlib.contextmanager
def mute(stage: Stage) -> Generator[None]:
    """What it sends arrives when it returns: a leader's entries then belong to an old term."""
    with stage.session.cut(stage.node, shape="mute"), _with_appended_tail(stage):
        yield


@contextlib.contextmanager
def killed(stage: Stage) -> Generator[None]:
    if stage.tail is not None:
        stage.commands = stage.tail.submit(stage.node)
    with stage.session.nemesis("kill", on=stage.node):
        yield


@contextlib.contextmanager
def removed(stage: Stage) -> Generator[None]:
    stage.session.remove_member(stage.node)
    yield
    stage.session.add_member(stage.node)


@contextlib.contextmanager
def paused(stage: Stage) -> Generator[None]:
    """It wakes up to its clients' requests and the others' messages at once."""
    with stage.session.nemesis("pause-process", on=stage.node):
        _send_tail(stage)
        yield
    _note_refusal(stage)


@contextlib.contextmanager
def stuck_disk(stage: Stage) -> Generator[None]:
    """A leader whose heartbeats need no disk is muted, so that the others replace it. It still receives."""
    session, node = stage.session, stage.node
    election_s = session.election_s() if stage.was_leader else 0.0

    def has_successor() -> bool:
        return any(session.status(each).role == "leader" for each in session.others(node))

    with session.nemesis("pause-disk", on=node), contextlib.ExitStack() as muted:
        _send_tail(stage)
        if stage.was_leader and not session.until(has_successor, 2 * election_s):
            muted.enter_context(session.cut(node, shape="mute"))
        yield
    _note_refusal(stage)


@contextlib.contextmanager
def slow_sync(stage: Stage) -> Generator[None]:
    """Many leaders wait for their own sync before each answer. So hundreds of entries get shorter stalls."""
    session = stage.session
    stall_s = SLOW_SYNC_ELECTIONS * session.election_s() / (10 if stage.parts.size == "hundreds" else 1)
    with session.nemesis("slow-disk:fsync", on=stage.node, stall_ms=1000 * stall_s):
        yield


@contextlib.contextmanager
def slow_apply(stage: Stage) -> Generator[None]:
    """The syncs of files other than its log are held. So it may commit entries, but not apply them."""
    session, node = stage.session, stage.node
    watch = session.watch(node)
    for _ in range(2):
        stage.objects.change()
        session.sleep(STATE_SYNC_S)
    operations = watch.operations()
    files = [name.removeprefix("write ") for name in operations if name.startswith("write ")]
    lasting = [f"sync {file}" for file in files if f"sync {file}" in operations and f"create {file}" not in operations]
    of_state = sorted(lasting, key=operations.__getitem__)[:-1]  # the log is synced most often
    if not of_state:
        raise Refused(f"{node.name} syncs no file but its log")
    if stage.was_leader:
        stage.via = session.others(node)[0]
        if not stage.objects[:2].change(stage.via):
            raise Refused("followers do not forward commands, so only the slow leader could answer them")
    with session.hold(node, [f"before {name}" for name in of_state], SLOW_APPLY_S, times=SLOW_APPLIES) as is_held:
        stage.commands = stage.objects[:1].submit(stage.via)
        session.require(session.until(is_held, 2 * STATE_SYNC_S), f"{node.name} did not sync its state")
        yield


@contextlib.contextmanager
def late(stage: Stage) -> Generator[None]:
    """A leader is muted while replies are still on their way to it, so it hears of a majority that it has lost."""
    session, node = stage.session, stage.node
    if not stage.was_leader:
        with session.delay(node, 1000 * LATE_ELECTIONS[0] * session.election_s()):
            yield
        return
    first = session.notes.get("delays that depose a leader", 0)
    for index, elections in enumerate(LATE_ELECTIONS[first:], start=first):
        session.notes["delays that depose a leader"] = index
        with session.delay(node, 1000 * elections * session.election_s()):
            if session.status(node).role == "leader":
                _send_tail(stage)
                session.beside(partial(stage.objects[:1].query, node))  # the replies that confirm it come late, too
                session.sleep(QUERY_S)
                with session.cut(node, shape="mute"):
                    yield
                return
        session.caught_up()
        session.lead(node)
    session.require(False, f"{node.name} stepped down when its messages were late")


AWAY: Mapping[str, Callable[[Stage], AbstractContextManager[None]]] = {
    "cut": cut,
    "deaf": deaf,
    "mute": mute,
    "open-change": open_change,
    "killed": killed,
    "removed": removed,
    "paused": paused,
    "stuck-disk": stuck_disk,
    "slow-sync": slow_sync,
    "slow-apply": slow_apply,
    "late": late,
}
