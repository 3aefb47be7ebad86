from nemesis_lines import S, line

from capsize.history.cluster.last_restarts import last_restarts
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History


def test_only_steps_and_phases_that_restarted_nodes_count():
    lines = [
        line(1, "phase", phase="survival"),
        line(2, "state-step", step="leader-change", nodes=["n1"]),
        line(3, "state-step", step="restart", nodes=["n1", "n2"]),
        line(4, "phase", phase="deadlines", restarted=["n3"]),
    ]
    assert last_restarts(Timeline.of(History.from_events(lines))) == [(3 * S, ("n1", "n2")), (4 * S, ("n3",))]
