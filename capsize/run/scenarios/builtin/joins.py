"""The scenario in which a new, empty member joins."""

from __future__ import annotations

from capsize.run.scenarios.session import Session


def join(session: Session) -> None:
    """An empty node replaces a member. It finds no leader at its first start, and then needs a snapshot."""
    objects = session.objects(8).fill()
    node = session.follower()
    wiped = session.nemesis.strike("wipe-rejoin", on=node)
    objects.change()
    session.compaction.request(session.others(node))
    with session.cut(node):
        joined = session.beside(lambda: session.nemesis.heal(wiped))
        if session.until(lambda: node.process().alive, session.run.probes.limits.usual_s, "the start of a node"):
            session.until(lambda: session.status(node).role == "leader", session.run.plan.system.election_s)
            answers = session.beside(lambda: objects.query(node))
            session.until(answers.done, session.run.config.timeout_s / 2)
    joined.result()
    session.caught_up(node, within_s=session.run.probes.limits.silence_s)
    session.reached(node, "joined with an empty disk")
    session.examine(node, objects)
