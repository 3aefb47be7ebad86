"""A report of a race detector or a sanitizer is an anomaly; the same words elsewhere in a log are not."""

import json
import subprocess
from pathlib import Path

import pytest

from capsize.analysis.analyze import check_stored_run
from capsize.analysis.ignoring import Ignored, finding_name
from capsize.finding.outcome import are_related
from capsize.history.verdict import Axis
from capsize.report.text import render
from capsize.trace.logs.last_error import from_last_error, last_error
from capsize.trace.logs.sanitizer_reports import parse_report

BUGGY = Path(__file__).parents[2] / "fakes" / "buggy"
S = 10**9


def output(name):
    return (BUGGY / "output" / f"{name}.txt").read_text()


def checked(folder, log, *lines, value=1, encoding="utf-8", logged_s=5):
    """Return the verdict on a run of ten seconds in which n2 and n3 logged this."""
    operations = [
        {"process": 0, "type": kind, "f": f, "key": 0, "node": "n1", "time_ns": at_s * S} | fields
        for kind, f, at_s, fields in (
            ("invoke", "write", 0, {"value": value}),
            ("ok", "write", 1, {"value": value}),
            ("invoke", "read", 9, {}),
            ("ok", "read", 10, {"result": value}),
        )
    ]
    events = [{"capsize": "history", "version": 1}, *sorted([*operations, *lines], key=lambda event: event["time_ns"])]
    (folder / "history.jsonl").write_text("".join(json.dumps(event) + "\n" for event in events))
    config = {"workload": "register", "seed": 1, "faults": []}
    (folder / "run.json").write_text(json.dumps({"nodes": ["n1", "n2", "n3"], "origin_ns": 0, "config": config}))
    for node in ("n2", "n3"):
        (folder / "nodes" / node).mkdir(parents=True, exist_ok=True)
        size = (folder / "nodes" / node / "node.log").write_bytes(f"ready\n{log}".encode(encoding))
        if logged_s is not None:
            (folder / "nodes" / node / "node.log.times").write_text(f"{logged_s * S} {size}\n")
    return check_stored_run(folder)


def nemesis(f, at_s, **value):
    return {"process": "nemesis", "type": "info", "f": f, "time_ns": at_s * S, "value": value}


def crash(log):
    return nemesis("crash", 6, node="n2", code=1, last_words=last_error(log), last_lines=from_last_error(log))


def fault(name, at_s, *does):
    return nemesis(name, at_s, id=name, phase="intend", targets=["n2", "n3"], does=list(does))


def names(verdict):
    return [finding_name(anomaly) for anomaly in verdict.anomalies]


def notes(verdict):
    return verdict.figures.get("self-reports", {}).get("notes", [])


@pytest.mark.parametrize("logged_s", [5, None])
@pytest.mark.parametrize(
    ("sample", "name", "places"),
    [
        ("go-race", "data-race-apply-snapshot", ["main.(*Store).Apply (race.go:14)", "Snapshot (race.go:16)"]),
        ("thread-race", "data-race-advance-commit-main", ["main (memory.c:32)", "advance_commit (memory.c:13)"]),
        ("address", "memory-error-apply-entry", ["apply_entry (memory.c:12)", "freed in truncate_log (memory.c:11)"]),
        ("stripped", "memory-error-heap-use-after-free", ["stripped+0x130c"]),
        ("memory", "memory-error-main", ["use-of-uninitialized-value", "main (memory.c:43)"]),
        ("undefined", "undefined-behavior-memory-signed-integer-overflow", ["memory.c:14"]),
        ("undefined-clang", "undefined-behavior-memory-signed-integer-overflow", ["memory.c:14"]),
        ("undefined-stack", "undefined-behavior-memory-signed-integer-overflow", ["next_term (memory.c:14)"]),
    ],
)
def test_a_report_is_one_anomaly_with_the_users_frames_on_the_first_screen(tmp_path, sample, name, places, logged_s):
    verdict = checked(tmp_path, output(sample), logged_s=logged_s)
    assert verdict.valid is False
    assert names(verdict) == [name]
    assert verdict.anomalies[0].facts.nodes == ("n2", "n3")
    run = json.loads((tmp_path / "run.json").read_text())
    screen = " ".join(render(verdict, workload="", seed=1, report=None, repeat="", folder=tmp_path, run=run).split())
    assert [place for place in places if place not in screen] == []
    assert [word for word in ("runtime.", "reflect.", "interceptor", "libc") if word in screen] == []
    assert Ignored.of(verdict, [name]).left == Ignored.of(verdict, [verdict.anomalies[0].name]).left == ()


@pytest.mark.parametrize(
    ("changed", "encoding"),
    [
        (lambda text: text.replace("\n", "\r\n"), "utf-16"),
        (lambda text: text.replace("WARNING", "\x1b[1m\x1b[31mWARNING"), "utf-8"),
        (lambda text: text.replace("()\n", "()\n12:00:01 [INFO] another thread\n"), "utf-8"),
        (lambda text: text[: text.index("main.main.gowrap1") + 6], "utf-8"),
    ],
    ids=["utf-16", "colours", "interleaved", "killed meanwhile"],
)
def test_a_report_need_not_be_clean(tmp_path, changed, encoding):
    assert names(checked(tmp_path, changed(output("go-race")), encoding=encoding)) == ["data-race-apply-snapshot"]


@pytest.mark.parametrize("sample", ["go-race", "address", "thread-race", "undefined", "go-panic", "python"])
@pytest.mark.parametrize(
    "logged",
    [
        lambda value: json.dumps({"msg": "put", "value": value}),
        lambda value: f"put {value!r}",
        lambda value: "\n".join(f"12:00:01 put {line}" for line in value.splitlines()),
    ],
    ids=["json", "quoted", "each line"],
)
def test_a_logged_value_is_no_report(tmp_path, sample, logged):
    verdict = checked(tmp_path, logged(output(sample)))
    assert (verdict.axes[Axis.SAFETY].valid, notes(verdict)) == (True, [])


@pytest.mark.parametrize("sample", ["go-race", "address", "undefined"])
def test_a_report_that_a_client_sent_accuses_no_server(tmp_path, sample):
    assert checked(tmp_path, f"put {output(sample)}\n{output(sample)}", value=[output(sample)]).anomalies == ()


def test_a_first_line_without_a_stack_is_no_report(tmp_path):
    log = "WARNING: DATA RACE\nready\n==7==ERROR: AddressSanitizer: heap-use-after-free\nmain.go:7: runtime error: x\n"
    assert checked(tmp_path, log).anomalies == ()


@pytest.mark.parametrize(
    ("sample", "words"),
    [
        ("leak", "memory leaks in append_entry (memory.c:10)"),
        ("thread-leak", "thread leak"),
        ("thread-lock-order", "lock_both"),
        ("go-panic", "assignment to entry in nil map"),
        ("python", "KeyError: 7"),
        ("rust", "index out of bounds"),
    ],
)
def test_leaks_and_survived_panics_are_notes(tmp_path, sample, words):
    verdict = checked(tmp_path, output(sample))
    assert verdict.axes[Axis.SAFETY].valid is True
    (note,) = notes(verdict)
    assert note.startswith("n2 and n3")
    assert words in note
    assert words in " ".join(render(verdict, workload="", seed=1, report=None, repeat="").split())


def test_a_panic_that_may_have_ended_the_process_was_not_survived(tmp_path):
    log = output("rust")
    assert notes(checked(tmp_path, log, crash(log)))[0].startswith("n3 survived")
    assert notes(checked(tmp_path, log, fault("full-disk", 3, "ends"))) == []
    assert notes(checked(tmp_path, log, logged_s=11)) == []
    assert notes(checked(tmp_path, "panic: again\n\n" + output("go-panic").partition("\n")[2])) == []


def test_a_client_that_left_is_no_uncaught_exception(tmp_path):
    assert notes(checked(tmp_path, output("python").replace("KeyError", "BrokenPipeError"))) == []


def test_the_end_of_the_process_after_its_report_is_no_second_anomaly(tmp_path):
    log = output("address")
    assert names(checked(tmp_path, log, crash(log))) == ["memory-error-apply-entry"]
    log = f"{output('go-race')}panic: log is empty\n"
    assert {*names(checked(tmp_path, log, crash(log)))} == {"data-race-apply-snapshot", "crashed-panic-log-empty"}


@pytest.mark.parametrize("sample", ["go-race", "thread-race"])
def test_a_race_detector_that_halts_on_an_error_causes_no_second_anomaly(tmp_path, sample):
    log = "".join(output(sample).splitlines(keepends=True)[:-1])  # without the count of a process that went on
    assert [anomaly.name for anomaly in checked(tmp_path, log, crash(log)).anomalies] == ["data-race"]


def test_a_fatal_signal_is_a_crash_that_a_fault_may_excuse(tmp_path):
    log = output("null")
    (anomaly,) = checked(tmp_path, log, crash(log)).anomalies
    assert anomaly.name == "crashed"
    assert "is_voter (memory.c:15)" in anomaly.because[0]
    assert checked(tmp_path, log, crash(log), fault("full-disk", 3, "ends")).anomalies == ()


def test_a_fatal_signal_hides_no_later_report(tmp_path):
    assert names(checked(tmp_path, output("null") + output("go-race"))) == ["data-race-apply-snapshot"]


def test_a_misused_mutex_is_undefined_behavior(tmp_path):
    log = output("thread-race").replace("data race", "unlock of an unlocked mutex")
    (anomaly,) = checked(tmp_path, log).anomalies
    assert (anomaly.name, anomaly.details["at_s"]) == ("undefined-behavior", 5)


def test_a_list_of_leaks_does_not_hide_why_a_process_ended():
    assert last_error(f"panic: log is empty\n{output('leak')}") == "panic: log is empty"


def test_an_unsafe_signal_handler_does_not_hide_why_a_process_ended():
    report = output("thread-race").replace("data race", "signal-unsafe call inside of a signal").splitlines()[:-1]
    assert last_error("\n".join(["panic: log is empty", *report])) == "panic: log is empty"


def test_only_earlier_damage_excuses_a_memory_error_and_nothing_a_race(tmp_path):
    damage, later = (fault("bit-flip", at_s, "ends", "damages") for at_s in (3, 7))
    excused = checked(tmp_path, output("address"), damage)
    assert excused.anomalies == ()
    assert "apply_entry" in notes(excused)[0]
    assert checked(tmp_path, output("address"), later).valid is False
    assert checked(tmp_path, output("address"), fault("kill", 3, "restarts")).valid is False
    assert checked(tmp_path, output("go-race"), damage).valid is False


def test_a_race_reproduces_only_as_a_race():
    assert are_related("data-race", "data-race-apply")
    assert not are_related("data-race-apply", "memory-error-apply")
    assert not are_related("stale-read", "data-race-apply")


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.program("gcc")
@pytest.mark.parametrize(
    ("sanitizer", "bug", "function"),
    [("address", "use-after-free", "apply_entry"), ("undefined", "overflow", None), ("leak", "leak", "append_entry")],
)
def test_the_reports_of_the_installed_compiler_are_understood(tmp_path, sanitizer, bug, function):
    subprocess.run(["gcc", "-g", f"-fsanitize={sanitizer}", BUGGY / "memory.c"], cwd=tmp_path, check=True)
    lines = subprocess.run([tmp_path / "a.out", bug], capture_output=True, text=True, timeout=60).stderr.splitlines()
    (report,) = filter(None, (parse_report(lines[at:]) for at in range(len(lines))))
    frame = report.stacks[0].own_frames[0]
    assert (frame.name, "memory.c:" in frame.place) == (function, True)


@pytest.mark.parametrize("file", ["race.log.4711", "reports/race.4711"])
def test_a_report_counts_in_any_collected_file(tmp_path, file):
    path = tmp_path / "nodes" / "n1" / file
    path.parent.mkdir(parents=True)
    path.write_text(output("go-race"))
    assert [anomaly.details["nodes"] for anomaly in checked(tmp_path, "").anomalies] == [["n1"]]


@pytest.mark.parametrize(
    ("line", "is_report"),
    [
        ("session.cc:120: runtime error: not the leader", False),
        ("session.cc:120:7: runtime error: unknown type 'vote'", False),
        ("eval.cc:120: runtime error: division by zero", False),
        ("eval.cc:120:7: runtime error: division by zero", True),
        ("/src/my raft/the log.c:3:5: runtime error: load of null pointer of type 'int'", True),
        ("my raft/log.c:3: runtime error: index 4 out of bounds for type 'int [4]'", True),
    ],
)
def test_undefined_behavior_needs_a_message_of_the_sanitizer(line, is_report):
    assert (parse_report([line]) is not None) is is_report


def race_in(*frames):
    stack = "".join(f"    #{number} {frame}:1 (my server+0x11f1)\n" for number, frame in enumerate(frames))
    return (
        f"WARNING: ThreadSanitizer: data race (pid=1)\n  Read of size 4 at 0x6c by main thread:\n{stack}"
        "  Previous write of size 4 at 0x6c by thread T1:\n    #0 operator() raft.cc:2 (server+0x1209)\n"
    )


@pytest.mark.parametrize("path", ["/src/my raft/log.c", "my own raft/log.c", "../my raft/log.c"])
def test_a_space_in_a_path_does_not_change_the_name(tmp_path, path):
    assert names(checked(tmp_path, race_in(f"append {path}"))) == ["data-race-append"]


def test_races_in_lambdas_are_named_after_the_functions_around_them(tmp_path):
    callers = [["twice<elect()::<lambda()> > raft.cc"], ["Log::replicate(int) const raft.cc"], []]
    verdict = checked(tmp_path, "".join(race_in("operator() raft.cc", *each) for each in callers))
    assert names(verdict) == ["data-race-elect", "data-race-replicate", "data-race-raft-lambda"]


@pytest.mark.parametrize(("sample", "has_caveat"), [("thread-race", True), ("go-race", False)])
def test_thread_sanitizer_sees_only_instrumented_libraries(tmp_path, sample, has_caveat):
    (anomaly,) = checked(tmp_path, output(sample)).anomalies
    assert ("suppressions" in anomaly.because[-1]) is has_caveat
