"""Plays a generated scenario, and is its part `return`.

A return with a crash or a failed operation is played once for each point that a plain return has shown. Each round has
its own objects, which are read before the next one.
"""

import contextlib
from functools import partial

from capsize.cluster.node import Node
from capsize.errors import Refused
from capsize.nemesis.parts import CUT_OFF, PARTS, STAYS_IN_STEP, Combination
from capsize.test.scenarios.generated.away import AWAY, prepare_tail
from capsize.test.scenarios.generated.meanwhile import MEANWHILE
from capsize.test.scenarios.generated.stage import Stage
from capsize.test.scenarios.generated.then import THEN
from capsize.test.scenarios.generated.who import WHO
from capsize.test.scenarios.manual_nemesis import NotLanded
from capsize.test.scenarios.node_watch import NodeWatch
from capsize.test.scenarios.objects import Objects
from capsize.test.scenarios.session import Session

VARIED_OBJECTS, LEADERS_OBJECTS, OBJECTS = 12, 6, 4
ASKED, ASK_S = 6, 0.15
"""How many objects the node is asked about while it is away, and how long capsize waits before it lets it return."""
CUT_OFF_ASK_S = 0.5
"""The same for a node that could answer from its old state. After its return, it would give the right answer."""
NEW_OBJECTS, NEW_OBJECT_S = 32, 0.03
"""They are created one after the other, so that most begin while the node is behind."""
WAKE_UPS = 3
"""How often a leader wakes up, unless it accepts a command. That is a race with the messages of its successor."""
POINT_S = 4.0
"""How long a node may take from its return to a file operation."""
AFTER_FAILURE_S = 0.5
"""How long a node runs on after a failed operation. A server that has ignored the error does its next steps then."""


def play(parts: Combination, session: Session) -> None:
    """Play the scenario that consists of these parts."""
    if parts.then == "votes" and (voters := len(session.voters())) % 2 == 0:
        raise Refused(f"with {voters} voters, no node alone holds the last writes of a majority; use an odd number")
    if parts.back == "plain":
        for _ in range(WAKE_UPS):
            if not _play_round(session, parts, None).has_refused:
                break
        return
    if _note_of(parts) not in session.notes:
        _play_round(session, parts, None)
    verb = parts.back.removeprefix("failed-")
    seen = session.notes[_note_of(parts)]
    operations = [each for each in seen if (not each.startswith("sync") if verb == "crash" else each.startswith(verb))]
    if not operations:
        raise Refused(f"the return showed no {'file operation' if verb == 'crash' else verb}")
    reasons: list[NotLanded | None] = []
    for point in session.each_point(operations, before=verb != "crash"):
        try:
            _play_round(session, parts, point)
            reasons.append(None)
        except NotLanded as reason:  # not every return takes the same steps
            reasons.append(reason)
            session.nemesis.heal()
    if not reasons:
        raise Refused("the return has so few crash points that other tests have all of them")
    if None not in reasons:
        raise next(filter(None, reasons))


def _note_of(parts: Combination) -> str:
    """Return under which name the session keeps the file operations of such a return."""
    return f"return after {parts.meanwhile if parts.meanwhile == 'snapshot' else parts[:3]}"


def _play_round(session: Session, parts: Combination, point: str | None) -> Stage:
    with contextlib.ExitStack() as unfinished:
        stage = _play_parts(session, parts, point, unfinished)
        unfinished.pop_all()
    return stage


def _play_parts(session: Session, parts: Combination, point: str | None, unfinished: contextlib.ExitStack) -> Stage:
    """`unfinished` takes what is to be done if the round ends before its objects are read."""
    if parts.away in ("late", "slow-sync", "stuck-disk"):
        session.election_s()  # this may need an election, which must not come later
    count = VARIED_OBJECTS if parts.is_varied else OBJECTS if parts.who == "follower" else LEADERS_OBJECTS
    objects = session.objects(count, large=parts.size == "large").fill()
    if parts.snapshots is False and session.tries > 1:  # so that none is due soon
        session.snapshot(session.voters(), verify=False)
    node = WHO[parts.who](session)
    if parts.has_one_snapshot:  # so that the commands cause none of their own
        session.snapshot(session.followers(), verify=False)
        session.fill_log(2)  # the index of the leader's next snapshot then tells it from those of the others
        session.snapshot(session.leader())
        session.caught_up()
    stage = Stage(session, parts, node, objects, was_leader=session.leader() is node)
    if stage.was_leader and (parts.meanwhile, parts.size) == ("commands", "few") and parts.away not in STAYS_IN_STEP:
        stage.is_tail_longer = session.rng.choice((False, True))
    if stage.was_leader and parts.away not in ("removed", "slow-sync", "slow-apply"):
        prepare_tail(stage)
    if parts.away != "killed":  # a program that starts while the node is away may send its query only after the return
        session.start_clients(node, len(stage.tail or ()) + min(ASKED, len(stage.changed)))
    voters, watch = session.voters(), session.watch(node)
    with contextlib.ExitStack() as returning:
        with AWAY[parts.away](stage):
            MEANWHILE[parts.meanwhile](stage)
            if parts.then != "votes" or session.rng.choice((False, True)):  # queries may add to the node's log
                _ask(stage)
            before_return, while_away = session.watch(node, status=False), watch.operations()
            if while_away and point is None and parts.back != "plain" and watch.took_snapshot():
                while_away = {name: count for name, count in while_away.items() if count > 1}  # its own is no timer
            armed = point and returning.enter_context(session.arm(node, point, fail=parts.back != "crash"))
        session.reached(node, _absence(stage), tail=len(stage.commands), changed=len(stage.changed))
        if armed:
            unfinished.callback(armed.discard)
            session.require(armed.wait(POINT_S), f"{node.name} did not come {point}")
            _record_fault(stage, before_return, str(point))
            if parts.back == "crash" and parts.then == "votes":
                _restart_leader(stage)
    session.caught_up(node)
    if parts.meanwhile == "snapshot" and point is None:
        is_received = session.received_snapshot(before_return)
        event = "installed a snapshot" if is_received else "caught up after the leader's snapshot"
        session.reached(node, event, is_late=True)
    elif parts.meanwhile != "snapshot" and stage.was_leader and parts.away in CUT_OFF:
        watch.require_no_snapshot()
        session.reached(node, "was cut off as the leader, and came back to other entries than its last ones")
    if point is None:  # for a snapshot, only those that ordinary commands do not show; it may be inside the log, though
        rare = before_return.operations(rare=True) if parts.meanwhile == "snapshot" else {}
        own = [name for name in rare if name not in while_away]  # a timer goes on while its node is away
        session.notes[_note_of(parts)] = own or [name for name in before_return.operations() if name not in rare]
    session.add_member(
        [each for each in voters if each not in session.voters()] if parts.meanwhile == "members" else ()
    )
    session.add_member(stage.leaving or ())
    THEN[parts.then](stage)
    return stage


def _ask(stage: Stage) -> None:
    """Ask the node about what it has missed. If it may lead, also let it use objects that were created meanwhile."""
    session, node = stage.session, stage.node
    if stage.parts.away == "killed":
        return
    stage.queries = [session.beside(partial(each.query, node)) for each in stage.changed[:ASKED]]
    if stage.via is not None:
        for each in session.objects(NEW_OBJECTS):
            stage.queries.append(session.beside(partial(_use_at_once, stage, each)))
            session.sleep(NEW_OBJECT_S)
    within_s = CUT_OFF_ASK_S if stage.parts.away in CUT_OFF else ASK_S
    session.until(lambda: all(each.done() for each in stage.queries), within_s)


def _use_at_once(stage: Stage, new: Objects) -> None:
    """Add to an object through another node, and send the next command to the node, which may not have applied that."""
    new.add(stage.via)
    new.change(stage.node)
    new.query(stage.node)


def _absence(stage: Stage) -> str:
    """Return the event of a node that has returned, such as "was cut off as the leader during commands"."""
    away, meanwhile = PARTS["away"][stage.parts.away].says, PARTS["meanwhile"][stage.parts.meanwhile].says
    event = f"{away}{' as the leader' if stage.was_leader else ''} during {meanwhile}"
    return f"{event}, and refused the commands that had waited for it" if stage.has_refused else event


def _record_fault(stage: Stage, before_return: NodeWatch, point: str) -> None:
    """Record the fault before the node is restarted, which it may not survive."""
    session, parts = stage.session, stage.parts
    event = f"crashed {point}" if parts.back == "crash" else f"had one failed {point.partition(' ')[2]}"
    if parts.meanwhile == "snapshot" and session.received_snapshot(before_return):
        event += ", while it received a snapshot"
    session.reached(stage.node, event)
    if parts.back != "crash":
        session.until(session.beside(lambda: stage.objects[-2:].add()).done, AFTER_FAILURE_S)
        session.sleep(AFTER_FAILURE_S)
        ask_before_restart(session, stage.node, stage.objects)


def ask_before_restart(session: Session, node: Node, objects: Objects) -> None:
    """A restart would repair a node that has skipped what it could not write. It may refuse, but not answer wrongly."""
    if not node.process().alive:
        return
    session.until(session.beside(lambda: objects.query(node)).done, AFTER_FAILURE_S)
    with contextlib.suppress(NotLanded, Refused):
        session.caught_up(node, within_s=AFTER_FAILURE_S)
        session.lead(node)
        session.until(session.beside(lambda: objects.query(node)).done)


def _restart_leader(stage: Stage) -> None:
    """Let the crashed node meet a leader that knows nothing of it, and so believes what it says about its log.

    The old leader would repeat what it was sending, and that would overwrite what the crash has left.
    """
    session = stage.session
    session.restart(session.leader(without=stage.node), wait=True)
    session.leader(without=stage.node)
