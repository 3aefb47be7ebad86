"""The scenario in which a new, empty member joins."""

from __future__ import annotations

from capsize.run.scenarios.session import Session

ANSWER_S = 0.5
"""How long the new node gets for answers that it must not give."""


def join(session: Session) -> None:
    """An empty node replaces a member. It finds no leader at its first start, and then needs a snapshot."""
    objects = session.objects(8).fill()
    node, election_s = session.follower(), session.election_s()
    session.remove_member(node, wipe=True)
    objects.change()
    session.snapshot(session.voters(), verify=False)
    with session.cut(node):
        joined = session.beside(lambda: session.add_member(node))
        if session.until(lambda: node.process().alive):
            session.until(lambda: session.status(node).role == "leader", 3 * election_s)
            session.until(session.beside(lambda: objects.query(node)).done, ANSWER_S)
    joined.result()
    session.caught_up(node)
    session.reached(node, "joined with an empty disk")
    session.examine(node, objects)
