"""The scenario of the guide "Write a scenario" fails on the release with the bug, and passes on the current one."""

import re
from pathlib import Path

import pytest
from retry import Inconclusive

from capsize.config import RunConfig
from capsize.test.runner import run

GUIDE = Path(__file__).resolve().parents[2] / "docs" / "how-to" / "write-a-scenario.md"
pytestmark = [pytest.mark.long, pytest.mark.realtime, pytest.mark.fuse, pytest.mark.download]


@pytest.mark.parametrize(("options", "anomalies"), [({"version": "3.5.1"}, ["expectation-failed"]), ({}, [])])
def test_the_scenario_tells_the_two_releases_apart(tmp_path, monkeypatch, options, anomalies):
    monkeypatch.chdir(tmp_path)
    (source,) = re.findall(r"```python\n(.*?)```", GUIDE.read_text(encoding="utf-8"), re.DOTALL)
    Path("guide_leases.py").write_text(source)
    config = RunConfig(
        seed=1,
        system="etcd",
        workload="etcd-expiry",
        nodes=3,
        backend="local",
        faults=("guide_leases:renew_at_once",),
        options=options,
    )
    verdict = run(config, tmp_path / "store").verdict
    if verdict.valid == "unknown":
        raise Inconclusive(str(verdict.axes))
    assert [anomaly.name for anomaly in verdict.anomalies][:1] == anomalies
