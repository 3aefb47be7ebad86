"""What a simulated run records about its faults, and what its report shows of them."""

import json
import re
from pathlib import Path
from typing import Any

import pytest
from primary_core import HELLO, Primary

from capsize.nemesis.schedule import Schedule, parse
from capsize.report.html.page import write_html
from capsize.report.html.timeline.faults import fault_rows
from capsize.run.testbeds import simulated_store
from capsize.simulator.batch import SideBySide
from capsize.simulator.checks.checkers import evidence_of
from capsize.simulator.drivers.core import about_from
from capsize.simulator.run import Run
from capsize.simulator.settings import Load, Settings

ABOUT = about_from({**HELLO, "requests": ["read", "write", "members"]})
STEPS: list[dict[str, Any]] = [
    {"at_s": 0.5, "duration_s": 0.1, "fault": {"fault": "kill", "target": "n1"}},
    {"at_s": 0.7, "duration_s": 0.2, "fault": {"fault": "remove-member", "target": "n2"}},
    {"at_s": 0.8, "duration_s": 9, "fault": {"fault": "slow-disk", "target": "n3"}},
    {"at_s": 0.9, "duration_s": 1, "fault": {"fault": "kill", "target": "n3"}, "when": {"failpoint": "nowhere"}},
]


class Silent(Primary):
    """Node 1, the leader, answers no client after a restart. It changes members at once."""

    def _answer(self, number: int, now: int, word: str, *given: Any) -> dict[str, Any]:
        if word == "boot":
            super()._answer(number, now, word, *given)
            leads = given[0]["name"] == 1
            state = {"role": "leader" if leads else "follower", "term": 1 + len(self.boots), "applied": 9}
            return {"do": [["send", 2, "0", "Hello"]] if leads else [], "state": state}
        if word == "request" and given[1] == "members":
            return {"do": [["reply", given[0], "ok", None]]}
        if (number % 64 == 1 and len(self.boots) > 3) or given[1:] == ("0",):
            return {}
        return super()._answer(number, now, word, *given)


@pytest.fixture(scope="module")
def stuck() -> tuple[Run, Schedule]:
    schedule = parse(json.dumps({"steps": STEPS}), where="test")
    settings = Settings(1, 3, 2.0, {"mistake": ""}, Load(10, 200.0), schedule=schedule)
    (run,) = SideBySide(Silent).execute([lambda handle: Run(settings, ABOUT, handle=handle, record=True)])
    return run, schedule


def test_a_run_records_each_fault_like_a_run_on_real_nodes(stuck: tuple[Run, Schedule]) -> None:
    run, _ = stuck
    rows = [
        (row.name, row.targets, row.state, row.start_us if row.landed else None, row.healed_us)
        for row in fault_rows(run.history())
    ]
    assert rows == [
        ("kill", ["n1"], "healed", 500_000, 600_000),
        ("remove-member", ["n2"], "healed", 700_000, 900_000),
        ("slow-disk", ["n3"], "healed", 800_000, 2_000_000),
        ("kill", [], "skipped", None, None),
    ]
    assert run.nemesis.landed == 3
    assert run.nemesis.log.landed == sum(row.landed for row in fault_rows(run.history()))


def test_the_report_of_a_cluster_that_did_not_recover_names_its_faults_and_its_end(
    stuck: tuple[Run, Schedule], tmp_path: Path
) -> None:
    run, schedule = stuck
    folder = tmp_path / "run"
    simulated_store.keep(evidence_of(run), folder, schedule=schedule)
    write_html(folder)
    page = (folder / "report.html").read_text().partition('id="issue"')[0]
    text = " ".join(re.sub(r"<[^>]+>", "", page).split())
    assert "faults landed 3/4 (1 skipped)" in text
    assert re.search(r"last fault\D*slow-disk\D*n3\D*0\.800 s\D*healed\D*2\.000 s", text)
    assert re.search(r"n1\D*leader\D*term 5\D*applied\D*9\D+n2\D*follower\D*term 3\D*applied", text)
    assert "The members since 0.900 s were n1, n2 and n3." in text
    assert "No fault" not in text
    assert text.count("The system did not serve again") == 1, "one anomaly, not two"


def test_a_run_records_which_links_are_cut_and_which_nodes_do_not_run() -> None:
    steps = [
        {"at_s": 0.1, "duration_s": 0.3, "fault": {"fault": "partition", "target": "n1", "shape": "deaf"}},
        {"at_s": 0.2, "duration_s": 0.5, "fault": {"fault": "pause-process", "target": "n2"}},
        {"at_s": 0.3, "duration_s": 0.2, "fault": {"fault": "kill", "target": "n2"}},
    ]
    schedule = parse(json.dumps({"steps": steps}), where="test")
    settings = Settings(1, 3, 1.0, {"mistake": ""}, Load(2, 20.0), schedule=schedule)
    (run,) = SideBySide(Primary).execute([lambda handle: Run(settings, ABOUT, handle=handle)])
    cut = {"dropped": {"n1": ["n2", "n3"]}}
    assert [(line["time_ns"] / 1e9, line["value"]) for line in run.history().faults if line["f"] == "outages"] == [
        (0.1, cut), (0.2, {**cut, "paused": ["n2"]}), (0.3, {**cut, "down": ["n2"]}),
        (0.4, {"down": ["n2"]}), (0.5, {}),
    ]  # fmt: skip


class Repeating(Primary):
    """Node 1 sends the same data three times when it starts."""

    def _answer(self, number: int, now: int, word: str, *given: Any) -> dict[str, Any]:
        if word == "message" and "same" in given:
            return {}
        answer = super()._answer(number, now, word, *given)
        return {"do": [["send", 2, "same", "Hello"]] * 3} if word == "boot" and given[0]["name"] == 1 else answer


def test_each_of_several_messages_with_equal_data_is_recorded_as_arrived() -> None:
    settings = Settings(1, 3, 0.2, {"mistake": ""}, Load(0, 20.0))
    (run,) = SideBySide(Repeating).execute([lambda handle: Run(settings, ABOUT, handle=handle, record=True)])
    hellos = [(fact.ev, fact.msg["id"]) for fact in run.facts if fact.msg.get("type") == "Hello"]
    assert hellos == [(word, name) for word in ("send", "recv") for name in "123"]


class Alone(Primary):
    """No node sends or answers anything. Node 1 elects itself, node 2 is a learner, node 3 reports no role."""

    def _answer(self, number: int, now: int, word: str, *given: Any) -> dict[str, Any]:
        if word == "boot" and number % 64 < 3:
            return {"state": {"role": "learner", "term": 0}, **({"wake": 1000} if number % 64 == 1 else {})}
        return {"state": {"role": "leader", "term": 1}} if word == "tick" else {}


def test_a_node_that_runs_until_the_end_is_not_reported_as_down_however_silent_it_is(tmp_path: Path) -> None:
    settings = Settings(1, 3, 0.5, load=Load(2, 10.0))
    (run,) = SideBySide(Alone).execute([lambda handle: Run(settings, ABOUT, handle=handle, record=True)])
    simulated_store.keep(evidence_of(run), tmp_path / "run")
    write_html(tmp_path / "run")
    page = (tmp_path / "run" / "report.html").read_text()
    assert re.search(r"the end\D*n1\D*leader\D*term 1\D+n2\D*learner\D*term 0\D+n3\D*unknown\D*term 0\.", page)
