"""A bug of a library is named in any server that embeds the library, but only if the library's log shows its cause."""

from pathlib import Path
from typing import Any

import pytest

from capsize.analysis.coverage_gaps import traits_of
from capsize.analysis.known_bugs import bugs_of, with_known_bugs
from capsize.cluster import library_bugs
from capsize.cluster.known_bugs import KnownBug
from capsize.cluster.loading.declarations import stored_system
from capsize.cluster.loading.find import load
from capsize.diagnosis.catalog import meaning_of
from capsize.history.cluster.timeline import Timeline
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.nemesis.faults import FAULTS
from capsize.test.origin.embedded_libraries import embedded_libraries
from capsize.trace.logs.reader import NodeLog, RunClock

S = 10**9
RAFT = "github.com/hashicorp/raft"
NO_LEADER, FULL = "hashicorp-raft-no-leader-after-removal", "hashicorp-raft-full-while-overruled"
ABSTAINS = "not part of a stable configuration or a non-voter, not triggering a leader election"
REFUSES = "rejecting pre-vote request since our last index is greater: candidate=n1 last-index=28"
OVERRULED = [(3, "clearing log suffix"), (4, "failed to append to logs"), (12, "failed to get log entry: index=19")]
BLOCKED = {"n3": [(8, ABSTAINS), (9, REFUSES), (12, REFUSES)]}


def named(
    folder: Path,
    logs: dict[str, list[tuple[int, str]]],
    *,
    fault: str = "remove-member",
    role: str = "candidate",
    run: dict[str, Any] | None = None,
) -> str | None:
    """Return the known bug of a stall from 10 s to 20 s. `logs` has each node's lines with their seconds."""
    run = {"libraries": {RAFT: "v1.7.3"}} if run is None else run
    files = []
    for node, lines in logs.items():
        (folder / node).write_text("".join(f"1970-01-01T00:00:{at:02}.000Z [WARN] {text}\n" for at, text in lines))
        files.append(NodeLog(node, folder / node, RunClock(60 * S, start_wall_ns=0)))
    stall = {"start_ns": 10 * S, "end_ns": 20 * S, "standing": {"n1": {"role": role}}}
    anomaly = Anomaly("majority-stalled", ("no write",), details={"at_s": 10, "stall": stall})
    value = {"id": 1, "targets": ["n3"], "fault": {"fault": fault}, "does": [], "phase": "inject", "landed": True}
    timeline = Timeline([{"time_ns": S, "f": fault, "value": value}])
    bugs = bugs_of(stored_system(run.get("attributes", {})), run)
    verdict = Verdict("run", {Axis.LIVENESS: Finding(False)}, (anomaly,))
    verdict = with_known_bugs(verdict, bugs, run, timeline, list, lambda: files)
    assert verdict.valid is False
    bug = verdict.anomalies[0].known_bug
    assert bug is None or bug.way_out
    return None if bug is None else bug.name


def test_the_program_or_the_adapter_names_the_library(tmp_path: Path) -> None:
    assert named(tmp_path, BLOCKED) == NO_LEADER
    assert named(tmp_path, BLOCKED, run={}) is None
    file = tmp_path / "system.toml"
    file.write_text(
        f'name = "a"\nlibraries = {{"{RAFT}" = "1.8.0"}}\n[node]\ncommand = ["x"]\n[client]\ncommand = ["y"]'
    )
    assert named(tmp_path, BLOCKED, run={"attributes": {"libraries": load(str(file)).libraries}}) == NO_LEADER


@pytest.mark.parametrize(
    "logs",
    [
        {},
        {"n3": [(12, REFUSES)]},
        {"n2": [(8, ABSTAINS)], "n3": [(12, REFUSES)]},
        {"n3": [(11, REFUSES), (12, ABSTAINS)]},
        {"n3": [(2, ABSTAINS), (3, REFUSES), (30, REFUSES)]},
    ],
)
def test_a_stall_without_the_cause_in_one_log_is_the_servers_own(tmp_path: Path, logs: dict[str, Any]) -> None:
    assert named(tmp_path, logs) is None


def test_a_stall_with_a_leader_or_without_the_fault_is_the_servers_own(tmp_path: Path) -> None:
    assert named(tmp_path, BLOCKED, role="leader") is None
    assert named(tmp_path, BLOCKED, role="") is None
    assert named(tmp_path, BLOCKED, fault="kill") is None


def test_missing_entries_are_the_librarys_bug_only_after_a_failed_write(tmp_path: Path) -> None:
    assert named(tmp_path, {"n3": OVERRULED}, fault="full-disk", role="leader") == FULL
    assert named(tmp_path, {"n3": OVERRULED[::2]}, fault="full-disk", role="leader") is None


def test_the_version_of_the_library_decides_and_not_that_of_the_server(monkeypatch: pytest.MonkeyPatch) -> None:
    fixed = KnownBug("fixed", "", "", ("crashed",), fixed_in=("2.0.0",))
    monkeypatch.setattr(library_bugs, "LIBRARY_BUGS", {"raft": (fixed,)})
    assert library_bugs.bugs_of_libraries({"raft": "v2.0.0"}) == []
    (bug,) = library_bugs.bugs_of_libraries({"raft": "v1.9.0"})
    assert bug.affects("7.0.0")


def test_the_bugs_name_anomalies_and_faults_that_exist() -> None:
    for bug in library_bugs.LIBRARY_BUGS[RAFT]:
        assert all(meaning_of(name, {}).sentence for name in bug.anomalies)
        assert set(bug.faults) <= {trait for word in FAULTS for trait in traits_of(word)}


@pytest.mark.parametrize(
    ("lines", "libraries"),
    [
        (f"dep\t{RAFT}\tv1.7.3\th1:Dxp=\ndep\t{RAFT}-boltdb/v2\tv2.3.1\th1:ack=\n", {RAFT: "v1.7.3"}),
        (f"dep\t{RAFT}\tv1.7.3\t\n", {RAFT: "v1.7.3"}),
        (f"dep\t{RAFT}-boltdb/v2\tv2.3.1\th1:ack=\n", {}),
        (f"dep\t{RAFT}\tv1.7.3\n=>\t../fork\t(devel)\t\n", {}),
    ],
)
def test_a_go_program_names_its_libraries(tmp_path: Path, lines: str, libraries: dict[str, str]) -> None:
    (tmp_path / "empty").touch()
    (tmp_path / "server").write_bytes(b"\x7fELF\0\xffmod\texample\t(devel)\t\n%bbuild\tGOOS=linux\n" % lines.encode())
    assert embedded_libraries([tmp_path, tmp_path / "missing"]) == libraries
