"""The scenario without any fault."""

from capsize.test.scenarios.session import Session

LOAD_S = 1.0


def no_fault(session: Session) -> None:
    """Keep objects with timers busy. Then send varied requests through every node, and requests that race."""
    session.outlast_timers()
    with session.load():
        objects = session.objects().fill()
        session.sleep(LOAD_S)
    for node in session.serving_nodes:
        objects.query(node)
        objects.change(node)
    objects.change(times=5)
    objects.collide()
    objects.examine()
    session.race()
    session.reached(None, "requests collided")
