"""Measure the scenarios one at a time, and the step `lead`.

    python bench/scenarios.py bugs --figures FILE [--only NAME]     # how often each scenario finds its planted bug
    python bench/scenarios.py lead --figures FILE --system etcd     # how often the chosen node wins, without a hook

Each measurement adds a line to FILE.
"""

import argparse
import json
import random
import statistics
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from other_load import add_row, on_idle_machine
from own_server import default_runs

from capsize.config import RunConfig
from capsize.test.origin.provenance import commit
from capsize.test.runner import run
from capsize.testing import ClusterUnderTest, NotLanded

PLANTED = {
    "no-fault": ("brook", "early-expect"),
    "restart": ("brook", "replay-purges-all"),
    "restart:power": ("raft", "disk.rename_unsynced"),
    "new-leader": ("brook", "unready-read"),
    "old-leader:deaf": ("brook", "false-refusal"),
    "old-leader:paused": ("hashikv", "unconfirmed-read"),
    "installed-snapshot": ("brook", "restore-merges"),
    "restart:snapshot": ("brook", "late-snapshot"),
    "resent-commands": ("raft", "dedup.not_in_snapshot"),
    "second-term": ("brook", "stale-cache"),
    "lagging-follower": ("raft", "read.follower_local"),
    "old-leader:cut-off": ("hashikv", "stale-entry-cache"),
    "lost-tail": ("raftkv", "truncation-not-durable"),
    "forwarding-follower": ("hashikv", "forward-replay"),
    "snapshot-crash": ("hashikv", "snapshot-in-place"),
    "snapshot-crash:received": ("raftkv", "commit-before-snapshot"),
    "broken-transfer": ("raftkv", "snapshot-failure-unreported"),
    "lost-tail:figure-8": ("raft", "commit.old_term"),
    "join": ("hashikv", "joiner-bootstraps"),
    "failing-disk": ("raft", "vote.write_error_ignored"),
    "restart:slow-disk": ("brook", "unready-read"),
}
"""For each scenario a server of bench/planted, or the reference Raft, and one of its bugs."""
FREQUENT_SNAPSHOTS = {
    "raftkv": {"snapshot_every": "20", "keep_entries": "5"},
    "hashikv": {"snapshot_every": "30", "trailing_logs": "8"},
}
"""The options that a default run chooses."""


def finds_its_bug(scenario: str, seed: int, store: Path) -> bool:
    """Play one scenario once, on three nodes with its bug; return whether the run is invalid."""
    server, bug = PLANTED[scenario]
    if server == "raft":
        system, workload, options = server, "register", {"mutant": bug, "append_max": "2"}
    else:
        (default,) = default_runs(server, bug, [seed])
        system, workload, options = default.system, default.workload, {"bug": bug, **FREQUENT_SNAPSHOTS.get(server, {})}
    config = RunConfig(
        seed=seed,
        system=system,
        workload=workload,
        options=options,
        faults=(scenario,),
        nodes=3,
        backend="local",
        stop_at_anomaly=True,
    )
    return run(config, store).verdict.valid is False


def elections(system: str, nodes: int, backend: str, tries: int, store: Path) -> list[float | None]:
    """Let random followers lead, without a transfer; return the seconds of each try, or None if it failed."""
    config = RunConfig(seed=1, system=system, nodes=nodes, backend=backend, faults=("partition",))
    cluster, rng, seconds = ClusterUnderTest(config, store, repeat=""), random.Random(1), list[float | None]()
    cluster.open()
    try:
        for _ in range(tries):
            chosen, began_s = rng.choice(cluster.others(cluster.leader())), time.monotonic()
            try:
                cluster.lead(chosen, election=True)
                seconds.append(time.monotonic() - began_s if cluster.leader() is chosen else None)
            except NotLanded:
                seconds.append(None)
    finally:
        cluster.close()
    return seconds


def main() -> int:
    """Measure, record and print."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", choices=("bugs", "lead"))
    parser.add_argument("--figures", type=Path, required=True, metavar="FILE")
    parser.add_argument("--only", nargs="*", choices=PLANTED, default=list(PLANTED), metavar="NAME")
    parser.add_argument("--tries", type=int, help="5 for bugs, and 20 for lead")
    parser.add_argument("--system", default="raft")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--backend", default="local")
    asked = parser.parse_args()

    def measure_lead(store: Path) -> dict[str, Any]:
        seconds = elections(asked.system, asked.nodes, asked.backend, asked.tries or 20, store)
        won = [each for each in seconds if each is not None]
        where = {"system": asked.system, "nodes": asked.nodes, "backend": asked.backend}
        return {**where, "won": len(won), "tries": len(seconds), "median_s": round(statistics.median(won or [0]), 2)}

    def measure_scenario(scenario: str, store: Path) -> dict[str, Any]:
        found = [finds_its_bug(scenario, seed, store) for seed in range(1, (asked.tries or 5) + 1)]
        return {"scenario": scenario, "bug": PLANTED[scenario], "found": sum(found), "tries": len(found)}

    def record(row: dict[str, Any]) -> None:
        add_row(asked.figures, {**row, "commit": commit()})
        print(json.dumps(row), flush=True)

    with tempfile.TemporaryDirectory(prefix="capsize-scenarios-") as folder:
        if asked.what == "lead":
            record(on_idle_machine(measure_lead, Path(folder)))
        for scenario in asked.only if asked.what == "bugs" else ():
            record(on_idle_machine(measure_scenario, scenario, Path(folder)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
