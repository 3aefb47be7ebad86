"""Each quirk behaves as it says, and combines with mutants."""

import pytest

from capsize.cluster.loading.declarations import ATTRIBUTES
from capsize.cluster.system import OPTIONAL
from capsize.raft.core import Core
from capsize.raft.mutants import with_mutants
from capsize.raft.quirks import UnknownQuirk, catalogue, find, settings_with, with_quirks
from capsize.raft.runtime.node import Node
from capsize.raft.settings import Settings


def core_with(name):
    return with_quirks(Core, [name])


@pytest.mark.parametrize("quirk", catalogue(), ids=lambda quirk: quirk.name)
def test_a_quirk_says_only_what_a_toml_file_can_say(quirk):
    assert quirk.declares.keys() <= ATTRIBUTES.keys()
    assert set(quirk.without) <= set(OPTIONAL)
    assert (settings_with(Settings(), [quirk.name]) != Settings()) == bool(quirk.settings)


def test_a_quirk_changes_only_the_class_that_it_extends():
    assert with_quirks(Core, ["status.none"]) is Core
    assert with_quirks(Node, ["status.none"]) is not Node
    assert with_quirks(Node, ["start.slow"]) is Node


def test_an_unknown_name_is_refused_with_the_nearest_one():
    with pytest.raises(UnknownQuirk, match=r"start\.slow"):
        find(["start.slw"])


def test_a_mutant_keeps_its_bug_beside_a_quirk(bench):
    b = bench(core=with_quirks(with_mutants(Core, ["quorum.minority"]), ["errors.other_words"]))
    b.elect("n1", "n2")
    assert b.replies[b.ask("n2", "put", value=1)].error.startswith("status 0x")


def test_a_slow_start_takes_no_part_until_it_is_over(bench):
    b = bench("n1", "n2", "n3", core=core_with("start.slow"))
    b.pass_time(14_900)
    assert {core.status()["role"] for core in b.cores.values()} == {"starting"}
    b.pass_time(2_000)
    assert sorted(core.status()["role"] for core in b.cores.values()) == ["follower", "follower", "leader"]


def test_a_starting_node_reports_term_zero_but_keeps_its_term(bench):
    b = bench("n1", "n2", "n3", core=core_with("start.term_zero"))
    b.pass_time(4_000)
    term = b.cores["n1"].term
    core = b.boot("n1")
    assert (core.status()["term"], core.term) == (0, term)
    b.pass_time(2_010)
    assert core.status()["term"] >= term > 0


def test_the_waits_for_a_silent_follower_double(bench):
    b = bench("n1", "n2", "n3", core=core_with("backoff.growing"))
    b.elect("n1")
    b.pass_time(9_000, only=("n1", "n2"))
    assert b.cores["n1"].retries == {"n3": (pytest.approx(b.now_ns - 1e9, abs=0.3e9), 8e9)}


def test_learners_do_not_count_in_a_majority(bench):
    b = bench(core=core_with("members.learners"))
    b.elect("n1", "n2")
    rid = b.ask("n1", "put", value=1)
    b.settle("n1", "n4", "n5")
    assert b.outcome(rid) is None
    b.pass_time(300, only=("n1", "n2"))
    assert b.outcome(rid) == "ok"


def test_a_learner_gets_the_vote_of_a_silent_voter(bench):
    b = bench(core=core_with("members.moving_votes"))
    b.elect("n1")
    b.pass_time(3_000, only=("n1", "n2", "n4", "n5"))
    assert b.cores["n2"].configuration == (("n1", "n2", "n4"), ("n5", "n3"))


def test_a_rate_limit_refuses_a_burst_and_serves_later(bench):
    b = bench("n1", core=core_with("requests.rate_limit"))
    b.elect("n1")
    assert [b.outcome(b.ask("n1", "put", value=number)) for number in range(12)] == ["ok"] * 10 + ["fail"] * 2
    b.pass_time(200)
    assert b.outcome(b.ask("n1", "get")) == "ok"
