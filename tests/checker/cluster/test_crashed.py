"""A server that ends by itself is accused, with its last words; one that had a reason to end is not."""

from dataclasses import replace
from typing import Any

import nemesis_lines
import pytest
from mentions import mentions, mentions_only

from capsize.checker.cluster.crashed import check_crashes
from capsize.checker.cluster.health import Health
from capsize.diagnosis.caveat import describe_caveat
from capsize.diagnosis.root_cause import find_root_cause
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.history.verdict import Anomaly, Axis, Verdict
from capsize.nemesis.faults import FAULTS

S = 10**9
BUG = "BUG: revision 4286 not locked"


def line(f: str, at_s: float, value: dict[str, Any]) -> dict[str, Any]:
    return {"time_ns": int(at_s * S), "process": "nemesis", "type": "info", "f": f, "value": value}


def ended(node: str, at_s: float, code: int | None = 1, crash_output: str = BUG) -> dict[str, Any]:
    return line("crash", at_s, {"node": node, "pid": 7, "code": code, "last_words": crash_output})


def fault(word: str, node: str, from_s: float, to_s: float, **more: Any) -> list[dict[str, Any]]:
    does = sorted(FAULTS[word].does or ())
    told = {"id": from_s, "kind": word, "targets": [node], "does": does} | more
    return [line(word, at_s, told | {"phase": phase}) for phase, at_s in (("intend", from_s), ("heal-probe", to_s))]


def judged(*lines: dict[str, Any]) -> Verdict:
    return check_crashes(History.from_events(lines))


def test_a_server_that_dies_while_it_is_cut_off_is_an_anomaly_with_its_last_words() -> None:
    """antietcd 1.3.1 under isolate-leader: two of three servers ended with this exception."""
    begin, end = fault("isolate-leader", "n2", 1, 5)
    verdict = judged(begin, ended("n1", 2), ended("n3", 3, crash_output="BUG: revision 977 not locked"), end)
    assert verdict.valid is False
    (crash,) = verdict.anomalies
    assert crash.name == "crashed"
    assert crash.facts is not None
    assert (crash.facts.kind, crash.facts.nodes) == ("process-crashed", ("n1", "n3"))
    assert mentions_only(crash.because[0], "n1", "2.000 s", "n3", "3.000 s", "code 1", BUG)
    assert "isolate-leader of n2" in crash.because[1]
    assert crash.details["signature"] == "BUG: revision # not locked"


def test_a_power_loss_before_a_crash_is_named_also_when_it_is_over() -> None:
    """A server without fsync panics seconds after the power returned, when the leader sends it the next entry."""
    for until in (3, 9):
        (crash,) = judged(*fault("power-loss", "n1", 1, until), *fault("kill", "n2", 2, 4), ended("n1", 5)).anomalies
        _, faults, hint = crash.because
        assert mentions_only(faults, "restarted", "n1", "power-loss", "n1", "1.000 s", f"{until}.000 s")
        assert mentions(hint, "power loss", "not synced", "docs/explanation/disks.md")


def test_a_json_log_line_is_named_by_its_message_even_if_its_end_is_missing() -> None:
    start = '{"level":"fatal","ts":"2026-01-02T03:04:05Z","caller":"main/main.go:18","msg":"cannot start",'
    lines = (start + r'"error":"no \"log\" found"}', start + '"error":"too many learners","stacktrace":"main.sta')
    anomalies = judged(ended("n1", 2, crash_output=lines[0]), ended("n2", 3, crash_output=lines[1])).anomalies
    assert [anomaly.details["signature"] for anomaly in anomalies] == [
        'cannot start: no "log" found',
        "cannot start: too many learners",
    ]
    assert tuple(anomaly.details["last_lines"] for anomaly in anomalies) == lines


def test_two_causes_are_two_anomalies() -> None:
    assert len(judged(ended("n1", 2), ended("n2", 3, crash_output="panic: log is empty")).anomalies) == 2


def test_without_a_crash_there_is_nothing_to_say() -> None:
    assert dict(judged(*fault("kill", "n1", 1, 2)).axes) == {}


@pytest.mark.parametrize(
    ("code", "crash_output", "axis", "word"),
    [
        (-9, BUG, Axis.HARNESS, "by signal 9, which came from outside"),
        (137, BUG, Axis.HARNESS, "by signal 9"),
        (1, "OSError: [Errno 98] Address already in use", Axis.HARNESS, "because its host lacked a resource"),
        (0, "bye", Axis.SAFETY, "with code 0"),
        (None, "", Axis.SAFETY, "with an unknown code"),
    ],
)
def test_an_end_that_may_have_come_from_outside_is_unknown(
    code: int | None, crash_output: str, axis: Axis, word: str
) -> None:
    verdict = judged(ended("n1", 2, code, crash_output))
    assert verdict.valid == "unknown"
    assert word in verdict.axes[axis].because[0]


def test_a_process_that_met_a_full_disk_may_end_late_of_it_and_its_successor_may_not() -> None:
    full = fault("full-disk", "n1", 1, 2)
    assert dict(judged(*full, ended("n1", 4)).axes) == {}
    assert judged(*full, ended("n2", 4)).valid is False
    assert judged(*full, *fault("kill", "n1", 5, 6), ended("n1", 7)).valid is False
    flipped = fault("bit-flip", "n1", 1, 2)
    assert dict(judged(*flipped, *fault("kill", "n1", 5, 6), ended("n1", 7)).axes) == {}


def test_under_a_fault_that_does_not_tell_what_it_does_nobody_is_accused() -> None:
    verdict = judged(*fault("halves", "n1", 1, 5, does=None), ended("n1", 2))
    assert verdict.valid == "unknown"
    assert mentions(verdict.axes[Axis.SAFETY].because[0], "not recorded", "fault")


def crash_at_restart(code: int) -> History:
    """Consul 1.7.3 does not sync its node ID, and cannot start after a power loss has emptied that file."""
    head = {"id": 1, "kind": "power-loss", "targets": ["n1"], "does": ["restarts"]}
    files = {"data/raft.db": {"size": [900, 800]}, "data/node-id": {"size": [36, 0]}}
    dead = {"n1": {"alive": False}}
    phases: list[dict[str, Any]] = [
        {"phase": "intend"},
        {"phase": "probe", "landed": True, "detail": {"lost": {"n1": {"files": files}}}},
        {"phase": "heal"},
        {"phase": "heal-probe", "landed": False, "detail": dead},
        {"phase": "error", "detail": {"error": "not healed", **dead}},
    ]
    lines = [line("power-loss", at_s, head | phase) for at_s, phase in enumerate(phases)]
    return History.from_events([*lines, ended("n1", 5, code), line("phase", 6, {"phase": "done"})])


def test_a_crash_after_a_power_loss_names_the_files_that_were_cut() -> None:
    (anomaly,) = check_crashes(crash_at_restart(1)).anomalies
    files = "data/node-id (from 36 to 0 bytes) and data/raft.db (from 900 to 800 bytes)"
    assert f"The last power loss of n1 cut {files}." in anomaly.because


@pytest.mark.parametrize(("code", "harness"), [(1, True), (-9, False)])
def test_a_server_that_crashes_at_its_restart_is_no_problem_of_the_harness(code: int, harness: bool) -> None:
    assert Health().check(crash_at_restart(code)).axes[Axis.HARNESS].valid is harness


@pytest.mark.parametrize(("read_s", "first"), [(2, "stale-read"), (9, "crashed")])
def test_a_crash_does_not_come_before_an_earlier_anomaly(read_s: int, first: str) -> None:
    verdict = judged(ended("n1", 5))
    read = Operation(1, "read", 1, None, read_s * S, read_s * S + 1, "ok", 1, node="n1")
    both = replace(verdict, anomalies=(*verdict.anomalies, Anomaly("stale-read", ("An old value.",), (read,))))
    assert find_root_cause(both).order[0].name == first


@pytest.mark.parametrize(("earlier_fault", "valid"), [("full-disk", False), ("kill", False), ("bit-flip", True)])
def test_a_server_that_ends_in_the_same_way_after_the_last_heal_has_crashed_whatever_its_code(
    earlier_fault: str, valid: bool
) -> None:
    before = [*fault(earlier_fault, "n1", 1, 2), ended("n1", 3, 0), line("phase", 5, {"phase": "recover"})]
    again = line("crash", 6, {"node": "n1", "pid": 8, "code": 0, "last_words": BUG})
    other = line("crash", 6, {"node": "n1", "pid": 8, "code": 0, "last_words": "bye"})
    assert (not judged(*before, again).anomalies) == valid
    assert not judged(*before, other).anomalies


FULL_DISK = fault("full-disk", "n1", 1, 2)
RECOVER = line("phase", 5, {"phase": "recover"})


@pytest.mark.parametrize(
    ("faults", "is_crash"),
    [
        pytest.param(fault("full-disk", "n1", 7, 8), False, id="the disk fills up just then"),
        pytest.param(fault("full-disk", "n1", 8, 9), True, id="it fills up later"),
        pytest.param([*FULL_DISK, *fault("kill", "n1", 5, 7)], True, id="a new process"),
        pytest.param([*FULL_DISK, *fault("kill", "n2", 5, 7)], False, id="on another node"),
        pytest.param([*FULL_DISK, *fault("partition", "n1", 5, 7)], False, id="no restart"),
        pytest.param([*FULL_DISK, *fault("kill", "n1", 5, 7, does=None)], False, id="perhaps no restart"),
        pytest.param([*FULL_DISK, *fault("kill", "n1", 2, 7)], False, id="a restart on the full disk"),
        pytest.param([*FULL_DISK, *fault("kill", "n1", 5, 8)], False, id="a restart that is under way"),
        pytest.param([*FULL_DISK, fault("kill", "n1", 5, 7)[0]], False, id="a restart that never ended"),
        pytest.param([FULL_DISK[0], *fault("kill", "n1", 5, 7)], False, id="the disk stays full"),
    ],
)
def test_a_full_disk_explains_only_the_end_of_a_process_that_met_it(faults, is_crash):
    verdict = judged(*faults, ended("n1", 7))
    assert [finding.valid for finding in verdict.axes.values()] == ([False] if is_crash else [])


@pytest.mark.parametrize(
    ("before", "is_crash"),
    [
        pytest.param([ended("n1", 3, 0), RECOVER], True, id="again after the heal"),
        pytest.param([ended("n2", 3, 0), RECOVER], False, id="another node"),
        pytest.param([ended("n1", 3, 0)], False, id="no heal"),
        pytest.param([ended("n1", 3, 0), line("phase", 6, {"phase": "recover"})], False, id="before the heal"),
        pytest.param([*fault("remove-member", "n1", 1, 2), ended("n1", 3, 0), RECOVER], False, id="it was removed"),
    ],
)
def test_code_0_is_a_crash_only_if_a_healed_member_repeats_it(before, is_crash):
    assert bool(judged(*before, ended("n1", 5, 0)).anomalies) is is_crash


def test_a_crash_keeps_its_time_and_output():
    (silent,) = judged(line("crash", 2, {"node": "n1", "code": 1, "last_lines": "the stack"})).anomalies
    assert (silent.facts.kind, silent.events[0]["at_s"], silent.details["last_lines"]) == (
        "process-ended",
        2,
        "the stack",
    )
    quoting = 'panic: cannot apply {"msg": "hello"}'
    assert judged(ended("n1", 2, crash_output=quoting)).anomalies[0].details["error"] == quoting


@pytest.mark.parametrize(("count", "is_cut"), [(5, False), (6, True)])
def test_only_the_first_ends_are_listed(count, is_cut):
    assert mentions(judged(*(ended("n1", at) for at in range(count))).anomalies[0].because[0], "more") is is_cut


@pytest.mark.parametrize(("word", "at_s", "is_named"), [("kill", 5, True), ("kill", 6, False), ("halves", 5, False)])
def test_only_earlier_restarts_are_named(word, at_s, is_named):
    (crash,) = judged(*fault(word, "n1", at_s, 9), ended("n1", 5)).anomalies
    assert mentions(" ".join(crash.because), "restarted") is is_named


def test_the_cut_files_are_those_of_the_last_power_loss_of_that_node():
    sizes = {"log": [9, 8], "vote": [900, 90], "page": [4, 4], "odd": [1], "odder": [1, None]}
    lost = {"n1": {"files": {name: {"size": size} for name, size in sizes.items()}}}
    faults = [
        *nemesis_lines.fault("power-loss", "n1", 1, 2, lost=lost),
        *fault("power-loss", "n2", 3, 4),
        *fault("kill", "n1", 4, 5),
        *fault("power-loss", "n1", 7, 8),
    ]
    (crash,) = judged(*faults, ended("n1", 6)).anomalies
    assert list(crash.details["cut_files"]) == ["log", "vote", "page"]
    assert mentions(crash.because[2], "vote", "log", "page", "unsynced")


def test_a_crash_names_the_recent_writes_that_its_node_left_unanswered():
    requests = [(5, "write", "n1", "info"), (6, "write", "n1", "ok"), (7, "write", "n2", "info")]
    requests += [(8, "read", "n1", "info"), (10, "write", "n1", "info"), (11, "write", "n1", "info")]
    events = [
        {"time_ns": at * S, "process": at, "type": kind, "f": f, "node": node}
        for at, f, node, outcome in requests
        for kind in ("invoke", outcome)
    ]
    sentence = judged(*events, ended("n1", 10)).anomalies[0].because[1]
    assert [at for at, *_ in requests if mentions(sentence, f"p{at}")] == [10]
    assert not mentions(sentence, "more")


@pytest.mark.parametrize(
    ("error", "verdict"),
    [
        ("fatal error: [Errno 24] Too many open files", False),
        ("java.lang.OutOfMemoryError: Java heap space", False),
        ("fatal error: runtime: out of memory", False),
        ("accept: too many open files in system", "unknown"),
        ("write: no space left on device", "unknown"),
        ("bind: address already in use", "unknown"),
    ],
)
def test_a_server_that_uses_up_files_or_memory_itself_has_crashed(error, verdict):
    unwatched = ended("n1", 2, 1, error)
    watched = line("crash", 2, unwatched["value"] | {"watched": True})
    assert judged(watched).valid == verdict
    assert judged(unwatched, line("phase", 3, {"phase": "recover"}), ended("n1", 4, 1, error)).valid == verdict
    assert judged(unwatched).valid == "unknown"
    assert judged(line("shortage", 1, {"of": "memory"}), watched).valid == "unknown"


@pytest.mark.parametrize("error", ["bootstrap only works on new clusters", BUG])
@pytest.mark.parametrize("killed", ["n1", "n2"])
def test_only_a_refused_restart_with_founding_names_that_key(killed: str, error: str) -> None:
    crash = line("crash", 5, {**ended("n1", 5, 1, error)["value"], "repeats": "founding"})
    history = History.from_events([*fault("kill", killed, 1, 2), crash])
    caveat = describe_caveat(history, check_crashes(history).anomalies[0], is_simulated=False)
    assert ("`founding_once`" in (caveat or "")) is (killed == "n1" and error != BUG)
