"""Kafka histories as Maelstrom writes them: with `crash`, and without nodes."""

import pytest

from capsize.analysis.analyze import analyze_history
from capsize.analysis.consistency_model import fitting
from capsize.history.formats import read_history


@pytest.mark.parametrize(
    ("polled", "anomaly"),
    [("[0 7] [2 9]", "lost-element"), ("[1 8] [0 7]", "out-of-order"), ("[3 5]", "garbage-read"), ("[0 7]", None)],
)
def test_such_a_history_is_checked_without_options_and_names_no_node(polled, anomaly, tmp_path):
    operations = [
        ("crash", "nil", "info", "nil"),
        *(("send", f'[[:send "a" {7 + at}]]', "ok", f'[[:send "a" [{at} {7 + at}]]]') for at in range(3)),
        ("poll", "[[:poll]]", "ok", f'[[:poll {{"a" [{polled}]}}]]'),
    ]
    lines = [
        f"{{:type :{kind}, :process {process}, :f :{f}, :value {value}}}\n"
        for process, (f, request, outcome, answer) in enumerate(operations)
        for kind, value in (("invoke", request), (outcome, answer))
    ]
    (tmp_path / "history.edn").write_text("".join(lines))
    history = read_history(tmp_path / "history.edn")
    anomalies = analyze_history(history, fitting(history, own_format=False)).anomalies
    assert anomaly in ([each.name for each in anomalies] or [None])
    assert not any("None" in sentence for each in anomalies for sentence in each.because)
