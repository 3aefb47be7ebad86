"""An anomaly matches a known bug only if every fact fits, and then says so wherever it is shown."""

import json
import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from by_hand import load_lasts_until
from fake_cluster import LOSSY_WRITES, FakeSystem, World, cluster_of
from mentions import mentions
from retry import expect_verdict

from capsize.analysis.analyze import check_stored_run
from capsize.analysis.coverage_gaps import traits_of
from capsize.analysis.known_bugs import with_known_bugs
from capsize.cluster.known_bugs import KnownBug
from capsize.cluster.loading.find import installed_systems, load
from capsize.cluster.node import Node
from capsize.config import RunConfig
from capsize.diagnosis.catalog import meaning_of
from capsize.diagnosis.known_bugs import Match
from capsize.history.cluster.timeline import Timeline
from capsize.history.operation import Operation
from capsize.history.store import write_json
from capsize.history.verdict import Anomaly, Axis, BugReference, Finding, Verdict
from capsize.nemesis.faults import FAULTS
from capsize.report.html.page import render
from capsize.report.issue import write_issue
from capsize.report.stored_run import StoredRun
from capsize.report.summary import Summary, summarize
from capsize.report.summary_text import body_lines
from capsize.report.text import problems
from capsize.report.text import render as render_text
from capsize.test.plan.planner import CreatedCluster, TestPlan
from capsize.test.runner import run as execute

S = 10**9
BUG = KnownBug("old-reads", "an old leader reads", "https://bugs.example/7", ("stale-read",))
READ = Operation(1, "read", 0, None, 11 * S, 12 * S, "ok", 5, 0, 1)
STALE = Anomaly("stale-read", ("it is old",), (READ,), details={"last_lines": "panic: too old"})
RUN = {"release": "1.5.2", "tested": "thing ./thing", "config": {"options": {"reads": "local"}}}


def partition(begin_s: int, end_s: int, *, landed: bool = True) -> Timeline:
    fault = {"id": 1, "targets": ["n1"], "fault": {"fault": "partition"}, "does": []}
    phases = [(begin_s, {"phase": "inject", "landed": landed}), (end_s, {"phase": "heal"})]
    return Timeline({"time_ns": at * S, "f": "isolate-leader", "value": fault | phase} for at, phase in phases)


def matches(bug: KnownBug, timeline: Timeline | None = None, run: dict[str, Any] = RUN) -> bool:
    verdict = Verdict("run", {Axis.SAFETY: Finding(False)}, (STALE,))
    marked = with_known_bugs(verdict, [bug], run, timeline or partition(5, 9), lambda: ["ready", "applied snapshot 7"])
    assert marked.valid is False
    return marked.anomalies[0].known_bug == BugReference(bug.name, bug.title, bug.link)


@pytest.mark.parametrize(
    ("fits", "does_not"),
    [
        ({}, {"anomalies": ("lost-write",)}),
        ({"since": "1.5"}, {"since": "1.5.3"}),
        ({"fixed_in": ("1.4.9", "1.5.3")}, {"fixed_in": ("1.5.2", "1.6.1")}),
        ({"fixed_in": ("1.10.0",)}, {"fixed_in": ("1.4.9",)}),
        ({"faults": ("partition",)}, {"faults": ("pause-process",)}),
        ({"faults": ("network",), "within_s": 3}, {"faults": ("network",), "within_s": 2}),
        ({"operations": ("read",)}, {"operations": ("cas",)}),
        ({"options": {"reads": "local", "other": ""}}, {"options": {"reads": "loc"}}),
        ({"output": "panic: too"}, {"output": "it is old"}),
        ({"logged": r"snapshot \d"}, {"logged": "defragmenting"}),
    ],
)
def test_each_fact_must_fit(fits: dict[str, Any], does_not: dict[str, Any]) -> None:
    assert matches(replace(BUG, **fits))
    assert not matches(replace(BUG, **does_not))


def test_a_fault_must_have_landed_before_the_anomaly() -> None:
    bug = replace(BUG, faults=("partition",))
    assert not matches(bug, partition(13, 15))
    assert not matches(bug, partition(5, 9, landed=False))


def test_the_servers_own_release_counts_and_else_the_requested_one() -> None:
    bug = replace(BUG, fixed_in=("1.5.3",))
    assert not matches(bug, run={"release": "1.5.3", "tested": "thing 1.5.2"})
    assert matches(bug, run={"tested": "thing 1.5.2"})
    assert not matches(bug, run={"release": None, "tested": "thing ./thing"})


@pytest.mark.parametrize(
    ("facts", "problem"),
    [
        ({"anomalies": "stale-read"}, "expected a list of names"),
        ({"fixed_in": ("latest",)}, "'latest' is not a release"),
        ({"output": "("}, "is not a regular expression"),
    ],
)
def test_a_fact_that_cannot_be_used_is_refused(facts: dict[str, Any], problem: str) -> None:
    with pytest.raises(ValueError, match=problem):
        replace(BUG, **facts)


def test_the_bugs_of_built_in_systems_name_anomalies_faults_and_options_that_exist() -> None:
    traits = {trait for word in FAULTS for trait in traits_of(word)}
    bugs = [(system, bug) for system in map(load, installed_systems()) for bug in system.known_bugs]
    assert len({bug.name for _, bug in bugs}) == len(bugs) > 0
    for system, bug in bugs:
        assert [name for name in bug.anomalies if not meaning_of(name, {}).sentence] == []
        assert set(bug.faults) <= traits
        assert bug.options.keys() <= system.options.keys()


def stored(folder: Path, link: str) -> Verdict:
    known = replace(STALE, operations=(), known_bug=BugReference(BUG.name, BUG.title, link))
    verdict = Verdict("run", {Axis.SAFETY: Finding(False)}, (known, Anomaly("lost-write", ("it is gone",))))
    write_json(folder / "verdict.json", verdict.to_json())
    write_json(folder / "run.json", {"config": {"system": "thing", "seed": 7}})
    return verdict


def test_the_match_and_its_link_are_shown_everywhere(tmp_path: Path) -> None:
    verdict = stored(tmp_path, BUG.link)
    facts = "stale-read", "known bug", "old-reads", BUG.title
    matched = problems(verdict)[-1]
    screen = body_lines(summarize(StoredRun.with_verdict(verdict)), 12)
    assert mentions(" ".join(screen), *facts, BUG.link)
    assert mentions(matched, *facts, BUG.link)
    assert mentions(screen[-1], "lost-write", "no known bug")
    known, new = json.loads((tmp_path / "verdict.json").read_text())["anomalies"]
    assert known["known_bug"] == {"name": "old-reads", "title": BUG.title, "link": BUG.link, "way_out": ""}
    assert "known_bug" not in new
    write_issue(tmp_path)
    sentence = matched.removeprefix("known").strip().removesuffix(f" ({BUG.link})")
    assert mentions((tmp_path / "issue.md").read_text(), sentence, f"<{BUG.link}>")
    assert f'{sentence} (<a href="{BUG.link}"' in render(tmp_path)


def test_a_full_screen_keeps_the_known_bug_with_its_option_and_its_way_out() -> None:
    bug = BugReference(BUG.name, BUG.title, BUG.link, "read through the log")
    summary = Summary("it stalled", known=(Match(bug, Counter(["majority-stalled"])),), states=("n1", "n2", "n3"))
    screen = "\n".join(body_lines(replace(summary, cause="a long guess " * 12), 7))
    assert all(words in screen for words in (BUG.title, "--ignore old-reads", "read through the log"))


def test_a_page_links_only_to_the_web(tmp_path: Path) -> None:
    stored(tmp_path, "javascript:alert(1)")
    assert 'href="javascript' not in render(tmp_path)


class Published(FakeSystem):
    """A system whose servers are older than its option says, and one of whose checks does not run."""

    version = "2.0.0"
    known_bugs = (replace(BUG, anomalies=("stale-read", "lost-write"), fixed_in=("1.5.3",)),)

    def release(self, node: Node) -> str:
        return "v1.5.2"

    def unchecked(self) -> Mapping[str, str]:
        return {"that leases last": "no node granted one"}


@pytest.mark.realtime
def test_a_run_names_the_bug_of_the_running_release_and_the_check_that_did_not_run(tmp_path: Path) -> None:
    world = World()
    world.bugs.add("lossy")

    def place(plan: TestPlan, label: str) -> CreatedCluster:
        return CreatedCluster(cluster_of(world, plan.system), "fake: this is a test")

    config = RunConfig(seed=7, system=f"{__name__}:Published", time_limit_s=1.0, faults=(), timeout_s=0.5)
    with load_lasts_until(lambda _: world.writes >= LOSSY_WRITES):
        finished = execute(config, tmp_path, open_backend=place)
    expect_verdict(finished.verdict.valid, False, finished.verdict.axes)
    screen = render_text(finished.verdict, workload="", seed=7, report=None, repeat="", folder=finished.folder)
    terminal, page = (re.split("[\n<]", text) for text in (screen, render(finished.folder)))
    for passages in (terminal, page):
        assert any(mentions(passage, "known bug", "old-reads", BUG.title) for passage in passages)
    assert any(mentions(passage, "not checked", "that leases last", "no node granted one") for passage in page)
    again = check_stored_run(finished.folder)
    assert [anomaly.known_bug for anomaly in again.anomalies] == [a.known_bug for a in finished.verdict.anomalies]


def test_the_example_of_the_page_is_a_known_bug_of_a_toml_file(tmp_path: Path) -> None:
    page = (Path(__file__).parents[2] / "docs" / "how-to" / "ignore-known-bugs.md").read_text()
    (example,) = re.findall(r"```toml\n(.*?)```", page, re.DOTALL)
    file = tmp_path / "system.toml"
    file.write_text(f'name = "mine"\n[node]\ncommand = ["x"]\n[client]\ncommand = ["y"]\n{example}')
    (bug,) = load(str(file)).known_bugs
    assert matches(bug)
    assert not matches(bug, run={"release": "1.5.3"})


def test_a_bug_of_the_new_release_matches_only_after_the_upgrade_began() -> None:
    def upgraded_at(at_s: int) -> Timeline:
        fault = {"id": 1, "targets": ["n1"], "fault": {"fault": "upgrade"}}
        phases = [{"phase": "inject"}, {"phase": "probe", "landed": True, "detail": {"n1": {"release": "2.0.1"}}}]
        return Timeline({"time_ns": at_s * S, "f": "upgrade", "value": fault | phase} for phase in phases)

    run = RUN | {"config": {"then": {"version": "./newer"}}}
    old, new = replace(BUG, fixed_in=("1.6.0",)), replace(BUG, since="2.0.0")
    assert [matches(bug, upgraded_at(5), run) for bug in (old, new)] == [True, True]
    assert [matches(bug, upgraded_at(20), run) for bug in (old, new)] == [True, False]
