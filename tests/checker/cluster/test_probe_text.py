"""The sentence about a probe has what kept its fault from landing."""

import pytest
from mentions import mentions, mentions_only

from capsize.checker.cluster.probe_text import NOTHING, in_a_sentence


@pytest.mark.parametrize(
    ("detail", "facts"),
    [
        ({"bypassed_ports": ["peer"]}, ["proxy", "peer"]),
        ({"tries": 2, "n1": {"preloaded": False}}, ["clock"]),
        ({"base_after": {"n1": 7, "n2": None}}, ["log", "n1", "index 7", "n2", "unknown"]),
        ({"still_open": {"n1": ["n2"]}}, ["n1", "hears", "n2"]),
        ({"n2>n1": {}, "n1>n2": {"lacks": ["delay"]}}, ["n1 to n2", "no delay"]),
        ({"n1>n2": {"lacks": [NOTHING]}}, ["no packet", "n1 to n2"]),
        ({"n1": {"alive": True, "pid": 7}}, ["n1", "runs", "7"]),
        ({"n1": {"alive": False, "pid": 7}}, ["n1", "alive: no", "7"]),
        ({"n1": {"alive": True}, "tries": 2}, ["n1", "alive: yes", "tries 2"]),
    ],
)
def test_a_probe_is_described_by_its_facts(detail, facts):
    assert mentions_only(in_a_sentence(detail), *facts)


@pytest.mark.parametrize(("nodes", "is_cut"), [("abc", False), ("abcd", True)])
def test_only_the_first_links_are_listed(nodes, is_cut):
    assert mentions(in_a_sentence({"still_open": {node: ["n1"] for node in nodes}}), "more") is is_cut
