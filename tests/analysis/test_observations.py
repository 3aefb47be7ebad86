"""What an adapter observed is checked from the stored history, and so is what it reported as `wrong`."""

import json
from pathlib import Path
from typing import Any

import pytest

from capsize.analysis.analyze import check_stored_run
from capsize.history.verdict import Axis, Verdict


def check(folder: Path, *statuses: dict[str, Any]) -> Verdict:
    lines: list[dict[str, Any]] = [{"capsize": "history", "version": 1}]
    for number, status in enumerate(statuses, 1):
        value = {"node": "n1", **status}
        lines.append({"time_ns": number * 10**9, "process": "nemesis", "type": "info", "f": "status", "value": value})
    (folder / "history.jsonl").write_text("".join(json.dumps(line) + "\n" for line in lines))
    (folder / "run.json").write_text(json.dumps({"config": {"seed": 7, "faults": []}, "nodes": ["n1", "n2"]}))
    return check_stored_run(folder)


@pytest.mark.parametrize(
    ("observation", "anomalies"),
    [
        ({"kind": "lease-ended", "lease": "ff", "ttl_s": 2.0, "after_s": 0.75}, ["lease-ended-early"]),
        ({"kind": "lease-ended", "lease": "ff", "ttl_s": 2.0, "after_s": 2.0}, []),
        ({"kind": "watch-jumped", "previous": 4, "revision": 3}, ["duplicate-event"]),
        ({"kind": "watch-jumped", "previous": 4, "revision": 4}, ["duplicate-event"]),
        ({"kind": "watch-jumped", "previous": 4, "revision": 9}, []),
        ({"kind": "lease-ended", "ttl_s": "two"}, []),
        ({"kind": "of-a-later-release"}, []),
        (7, []),
    ],
)
def test_the_checker_decides_what_an_observation_means(tmp_path: Path, observation: Any, anomalies: list[str]) -> None:
    verdict = check(tmp_path, {"observations": [observation]})
    assert [anomaly.name for anomaly in verdict.anomalies] == anomalies
    assert (verdict.valid is False) is bool(anomalies)
    assert verdict.axes[Axis.SAFETY].valid != "unknown"


def test_each_node_has_one_anomaly_of_a_name(tmp_path: Path) -> None:
    repeated = {"observations": [{"kind": "watch-jumped", "previous": 4, "revision": 3}]}
    verdict = check(tmp_path, repeated, repeated, {**repeated, "node": "n2"})
    assert sorted(anomaly.events[0]["node"] for anomaly in verdict.anomalies) == ["n1", "n2"]


def test_a_status_with_wrong_is_still_an_anomaly(tmp_path: Path) -> None:
    verdict = check(tmp_path, {"wrong": "lease-ended-early: etcd ended the lease ff 1.25 s too early."})
    assert [anomaly.name for anomaly in verdict.anomalies] == ["lease-ended-early"]
