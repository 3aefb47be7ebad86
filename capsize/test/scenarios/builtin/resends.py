"""The scenario for servers that recognise request ids."""

from capsize.test.scenarios.builtin.leaders import REPLICATION_S
from capsize.test.scenarios.session import Session


def resent_commands(session: Session) -> None:
    """Send commands again with their ids: to the next leader, and then to a node that has restarted from a snapshot.

    Some were acknowledged, some committed after their clients had given up, and some never left the old leader. The
    objects change in between, so that a second effect undoes something.
    """
    objects = session.objects(6).fill()
    acknowledged, replicated, lost = objects[:2], objects[2:4], objects[4:]
    old = session.leader()
    repeats = [acknowledged.send_repeatable(old)]
    with session.cut(old, shape="deaf"):
        waiting = [session.beside(lambda: replicated.send_repeatable(old))]
        session.sleep(REPLICATION_S)
        with session.cut(old):
            waiting.append(session.beside(lambda: lost.send_repeatable(old)))
            new = session.leader(without=old)
            repeats += [commands.result() for commands in waiting]
            objects.query(new)
            objects[:4].change(new)
            answered = sum(send_again(new) for send_again in repeats)
            objects.query(new)
    session.require(answered, "no command succeeded when it was sent again")
    session.reached(new, f"got the commands again that {old.name} had got as the leader")

    node = session.follower()
    session.snapshot(node)
    session.restart(node)
    session.lead(node)
    objects.change(node)
    answered = sum(send_again(node) for send_again in repeats)
    objects.query(node)
    session.require(answered, f"no command succeeded when it was sent again to {node.name}")
    session.reached(node, "restarted from a snapshot, and got commands again that were older than it")
    session.examine(node, objects)
