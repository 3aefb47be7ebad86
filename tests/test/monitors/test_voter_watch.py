"""When the voters are recorded."""

from concurrent.futures import wait
from types import SimpleNamespace

from capsize.cluster.groups import KnownGroups
from capsize.test.monitors.voter_watch import VoterWatch

NAMES = ["n1", "n2", "n3"]


def watching(answers, *, moves_votes):
    """Return a watch whose thread does not run, and its lines. A node without an answer is down."""
    lines = []
    system = SimpleNamespace(
        roles={}, moves_votes=moves_votes, capabilities=set, members=lambda node: answers[node.name]
    )
    nodes = [SimpleNamespace(name=name) for name in NAMES]
    cluster = SimpleNamespace(system=system, system_of=lambda node: system, nodes=nodes, groups=KnownGroups(NAMES))
    watch = VoterWatch(cluster, SimpleNamespace(nemesis=lambda word, value: lines.append(value)))
    watch.start({name: {"voters": voters} for name, voters in answers.items()})
    return watch, lines


def test_if_all_nodes_vote_one_line_says_that_the_adapter_has_named_them():
    assert watching(dict.fromkeys(NAMES, NAMES), moves_votes=False)[1] == [{"all_vote": True}]


def test_each_change_of_a_nodes_voters_is_recorded_once():
    answers = {"n1": ["n1", "n2"]}
    watch, lines = watching(answers, moves_votes=True)
    answers["n1"] = ["n1", "n3"]
    for _ in range(3):
        watch.poll()
        wait(watch._asked.values(), timeout=30)
    assert lines == [{"moves_votes": True}, *({"node": "n1", "voters": ["n1", other]} for other in ("n2", "n3"))]
