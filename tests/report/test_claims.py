"""No output says "healed", "landed" or "valid" against the history or the test's result.

tests/golden asks the same of the simulated failure of every mutant.
"""

import json
from pathlib import Path

import pytest
from page_claims import false_claims
from scripted_runs import play, record_of
from service_events import NODES, fault, history_of, judged, line, probes, vitals, writes

from capsize.cli import invoke
from capsize.diagnosis.unavailability import describe_unavailability
from capsize.history import store
from capsize.nemesis.rules import RULES, Caught
from capsize.report.html.page import write_html

CAUGHT = [each for rule in RULES for each in rule.mutants if isinstance(each, Caught)]


def with_failed_heal(events):
    return [*events[:-1], events[-1] | {"value": events[-1]["value"] | {"landed": False}}]


@pytest.mark.parametrize("is_healed", [True, False])
def test_a_stall_at_the_end_names_a_fault_that_was_not_healed(is_healed):
    removal = fault("remove-member", ["n1"], 3, 4)
    load = probes(NODES, 31, 61, final=True) + vitals(40)
    (anomaly,) = judged(load, removal if is_healed else removal[:3]).anomalies
    said = " ".join(anomaly.because)
    assert ("all faults were healed" in said, "remove-member of n1 not healed" in said) == (is_healed, not is_healed)
    assert is_healed or "healed at" not in said


def test_the_last_fault_is_the_one_that_began_last_and_a_pause_of_the_clients_is_said():
    faults = fault("remove-member", ["n3"], 1, 8) + with_failed_heal(fault("kill", ["n1"], 3, 4))
    history = history_of(writes(["n1"], 0, 1), faults, line("phase", 9, phase="recover"), writes(["n1"], 9, 10, "fail"))
    said = {each.kind: each.text for each in describe_unavailability(history, [])}
    assert said["last-fault"].startswith("The last fault was kill of n1, from 3.000 s, never confirmed as healed")
    assert said["last-response"].endswith("clients then sent no operation until 9.000 s.")


@pytest.mark.slow
@pytest.mark.parametrize("ending", ["passed", "played", "missed", "lost-write"])
def test_only_a_test_that_has_passed_is_called_valid(tmp_path, ending):
    play(tmp_path, "run", {"restart": [ending]})
    folder = tmp_path / record_of(tmp_path).tests[0].folder
    write_html(folder)
    assert false_claims(folder) == []


@pytest.mark.slow
def test_a_test_whose_conditions_had_no_effect_is_called_skipped(tmp_path):
    def without_effect(_name, finished):
        store.write_json(finished.folder / store.RUN, store.read_json(finished.folder / store.RUN) | {"conditions": []})
        return finished.verdict

    play(tmp_path, "run --conditions large", change=without_effect)
    row = record_of(tmp_path).tests[0]
    assert f"<h1>{row.result}</h1>" == "<h1>skipped</h1>" in (tmp_path / row.folder / store.REPORT).read_text()
    assert false_claims(tmp_path / row.folder) == []


def test_the_judge_sees_false_claims(tmp_path):
    events = with_failed_heal(fault("kill", ["n1"], 3, 4))
    (tmp_path / store.HISTORY).write_text("\n".join(map(json.dumps, events)))
    (tmp_path / store.VERDICT).write_text('{"valid": false, "figures": {}}')
    (tmp_path / store.RUN).write_text("{}")
    row = '<tr><td><button data-fault="0">kill</button></td><td>✓ landed, healed</td></tr>'
    (tmp_path / store.REPORT).write_text(f"<h1>valid</h1> faults landed 2/2 {row}")
    assert len(false_claims(tmp_path, "All faults were healed; kill was healed at 4.000 s")) == 5


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.realtime
@pytest.mark.parametrize("caught", CAUGHT[::5], ids=lambda caught: caught.mutant)
def test_the_outputs_of_a_real_test_of_a_mutant_are_true(caught, tmp_path, capsys):
    """Whether the test catches its mutant does not matter here: every result must be told truly."""
    options = ["--opt", f"mutant={caught.mutant}", "--faults", caught.test, "--backend", "local", "--workers", "1"]
    invoke(["run", *options, "--store", str(tmp_path)])
    reports = list(tmp_path.glob(f"*/2*/{store.REPORT}"))
    if not reports:
        pytest.skip("this machine cannot play that test")
    screen = capsys.readouterr().out if len(reports) == 1 else ""
    assert [claim for report in reports for claim in false_claims(Path(report).parent, screen)] == []
