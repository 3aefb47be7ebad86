"""Stands in for the cluster of a test, so that whole runs take no time. A script says how each try ends."""

from __future__ import annotations

import threading
from collections import defaultdict
from datetime import UTC, datetime

from capsize.history import store
from capsize.history.cluster.conditions import PlayedCondition
from capsize.history.verdict import Anomaly, Axis, BugReference, Finding, Verdict, merge
from capsize.test.runner import Finished

KNOWN = BugReference("old-reads", "it reads old values", "a-link")


def verdict_of(ending: str, scenario: str) -> Verdict:
    """`ending` is passed, played, missed, hidden, unknown, refused, or the names of anomalies."""
    outcome = {"missed": "missed", "hidden": "missed", "played": "without-evidence"}.get(ending, "passed")
    result = {"name": scenario, "outcome": outcome, "is_hidden": ending == "hidden", "reason": "it was too quick"}
    health = {"operations": 9, "outcomes": {"write": {"ok": 9}}}
    parts = [
        Verdict("health", dict.fromkeys(Axis, Finding(True)), figures=health),
        Verdict("scenarios", {}, figures={"results": [result]} if scenario else {}),
    ]
    if ending == "unknown":
        parts.append(Verdict("trouble", {Axis.HARNESS: Finding("unknown", ("the machine stood still",))}))
    elif ending == "refused":
        parts.append(Verdict("refusals", {Axis.COVERAGE: Finding("unknown", ("the leader cannot decode the value",))}))
    elif ending == "leaked":
        parts.append(
            Verdict("trouble", {}, figures={"troubles": [{"kind": "links", "reason": "n1 talks past the proxy"}]})
        )
    elif ending == "upgraded":
        parts.append(Verdict("upgrade", {}, figures={"changes": [{"node": "n1", "upgraded": True, "landed": True}]}))
    elif ending not in ("passed", "played", "missed", "hidden"):
        names = ending.split()
        anomalies = tuple(
            Anomaly(name, ("it is wrong",), known_bug=KNOWN if name == "stale-read" else None) for name in names
        )
        parts.append(Verdict("found", {Axis.SAFETY: Finding(False, ("it is wrong",))}, anomalies))
    return merge("run", parts)


class ScriptedTests:
    """Replaces `runner.run`. `script` has each test's endings, or errors to raise; the last one repeats."""

    def __init__(self, monkeypatch, script=None, usual="passed"):
        self.script, self.usual, self.tries = script or {}, usual, defaultdict(list)
        """`tries` has the config and the setup of each, and whether another one ran beside it."""
        self.before = lambda name: None
        self._running, self._lock = [], threading.Lock()
        monkeypatch.setattr("capsize.run.playing.run", self)
        monkeypatch.setattr("capsize.run.runs.write_reports", lambda folder, log: None)

    def __call__(self, config, root, setup, **more):
        name, this = setup.name or ",".join(config.faults), {"config": config, "setup": setup, "is_alone": True}
        with self._lock:
            self.tries[name].append(this)
            self._running.append(this)
            for each in self._running if len(self._running) > 1 else ():
                each["is_alone"] = False
        try:
            self.before(name)
            return self._finish(name, config, root, setup)
        finally:
            with self._lock:
                self._running[:] = [each for each in self._running if each is not this]

    def _finish(self, name, config, root, setup):
        endings = self.script.get(name, [self.usual])
        ending = endings[min(len(self.tries[name]), len(endings)) - 1]
        if isinstance(ending, BaseException):
            raise ending
        is_scenario = len(config.faults) == 1 and config.faults[0] not in ("default", "kill", "partition")
        verdict = verdict_of(ending, config.faults[0] if is_scenario else "")
        folder = store.new_folder(root, config.folder_name, config.seed, datetime.now(UTC), setup.name)
        facts = {"config": config.to_json(), "suite": setup.suite, "test": setup.name}
        facts["conditions"] = [PlayedCondition(each, each).to_json() for each in config.condition_names]
        store.write_json(folder / store.RUN, facts)
        store.write_json(folder / store.VERDICT, verdict.to_json())
        store.write_text(folder / store.SCHEDULE, '{"steps": []}')
        fault = '{"process":"nemesis","type":"info","f":"kill","time_ns":0,"value":{"id":1,"phase":"intend"}}\n'
        store.write_text(
            folder / store.HISTORY, store.HISTORY_HEADER.decode() + ("" if "garbage-read" in ending else fault)
        )
        return Finished(config, folder, verdict, None)
