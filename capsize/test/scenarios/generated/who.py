"""The part `who`: which node goes away."""

from collections.abc import Callable, Mapping

from capsize.cluster.node import Node
from capsize.test.scenarios.session import Session


def follower(session: Session) -> Node:
    return session.follower()


def leader(session: Session) -> Node:
    return session.subject_leader()


def founder(session: Session) -> Node:
    """The first node starts the cluster in many systems. It keeps its role."""
    node = session.nodes[0]
    session.require(node in session.voters(), f"{node.name} has no vote")
    session.caught_up()
    return node


def joined(session: Session) -> Node:
    node = session.follower()
    session.remove_member(node, wipe=True)
    session.add_member(node)
    session.caught_up()
    return node


WHO: Mapping[str, Callable[[Session], Node]] = {
    "follower": follower,
    "leader": leader,
    "founder": founder,
    "joined": joined,
}
