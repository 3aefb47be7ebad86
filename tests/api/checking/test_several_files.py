"""Compressed files, and files that each have one client of a run."""

import bz2
import gzip
import json
import lzma
import re
import shlex
import subprocess
import sys
from collections.abc import Callable
from compression import zstd
from contextlib import suppress
from pathlib import Path

import pytest

from capsize.cli import invoke
from capsize.errors import HistoryError
from capsize.history.formats import compressed

Capture = pytest.CaptureFixture[str]
STALE = "op,value,start,end\nput,1,1,2\nput,2,3,4\nget,1,5,6\n"
PACKERS = {"gz": gzip.compress, "xz": lzma.compress, "bz2": bz2.compress, "zst": zstd.compress}


@pytest.fixture(autouse=True)
def _in_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def check(capsys: Capture, *arguments: str) -> tuple[int, str]:
    return invoke(["check", *arguments]), "".join(capsys.readouterr())


def write(files: dict[str, str]) -> None:
    for name, text in files.items():
        (path := Path("run", name)).parent.mkdir(exist_ok=True, parents=True)
        path.write_bytes(gzip.compress(text.encode()) if name.endswith(".gz") else text.encode())


@pytest.mark.slow
@pytest.mark.parametrize("ending", PACKERS)
def test_a_compressed_file_is_read_like_a_plain_one(ending: str, capsys: Capture) -> None:
    pack, path = PACKERS[ending], Path(f"log.csv.{ending}")
    for data in (pack(STALE.encode("utf-16")), pack(STALE[:25].encode()) + pack(STALE[25:].encode())):
        path.write_bytes(data)
        code, output = check(capsys, ".")
        assert (code, "(line 4)" in output) == (1, True), output
    path.write_bytes(pack(STALE.encode())[:-9])
    code, output = check(capsys, ".")
    assert (code, "compressed file is" in output) == (255, True), output


@pytest.mark.parametrize("ending", PACKERS)
def test_the_limit_holds_for_what_a_file_unpacks_to(
    ending: str, capsys: Capture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(compressed, "MAX_UNPACKED_BYTES", 1 << 20)
    Path("log").write_bytes(PACKERS[ending](STALE.encode() + b"\n" * (1 << 20)))
    code, output = check(capsys, "log")
    assert (code, "unpacks to more than 1 MiB" in output) == (255, True), output


@pytest.mark.parametrize("ending", PACKERS)
def test_no_damage_to_a_later_stream_gives_only_the_first_one(ending: str) -> None:
    first, second = map(PACKERS[ending], (b"first ", b"second"))
    flipped = [second[:at] + bytes([second[at] ^ 0x55]) + second[at + 1 :] for at in range(len(second))]
    for number, rest in enumerate([*flipped, *(second[:at] for at in range(1, len(second))), b"plain text"]):
        (path := Path(f"log{number}")).write_bytes(first + rest)
        with suppress(HistoryError), compressed.open_bytes(path) as file:
            assert len(file.read()) == len(b"first second"), rest


@pytest.mark.parametrize("zeros", [4, 20_000])
def test_padding_between_streams_is_skipped(zeros: int, capsys: Capture) -> None:
    Path("log").write_bytes(b"".join(lzma.compress(line.encode()) + bytes(zeros) for line in STALE.splitlines(True)))
    assert check(capsys, "log")[0] == 1


def test_zstd_may_have_its_largest_window(capsys: Capture) -> None:
    header = b"\x28\xb5\x2f\xfd\0" + bytes([(31 - 10) << 3])
    last_raw_block = (len(STALE) << 3 | 1).to_bytes(3, "little") + STALE.encode()
    Path("log").write_bytes(header + last_raw_block)
    assert check(capsys, "log")[0] == 1


@pytest.mark.slow
def test_a_file_that_unpacks_to_a_terabyte_is_refused_within_little_memory() -> None:
    Path("log.zst").write_bytes(zstd.compress(STALE.encode()) + zstd.compress(b"get,1,5,6\n" * 10**7) * 1000)
    command = f"ulimit -v 1000000; ulimit -t 30; exec {sys.executable} -m capsize check log.zst"
    done = subprocess.run(["sh", "-c", command], capture_output=True, text=True, check=False)
    assert (done.returncode, "unpacks to more than" in done.stderr) == (255, True), done.stderr


Steps = list[tuple[str, int, int]]


def as_csv(client: object, steps: Steps) -> str:
    if client == 2:
        return "start,end,value,op,client\n" + "".join(f"{at},{at + 1},{v},{f},{client}\n" for f, v, at in steps)
    return "client,op,value,start,end\n" + "".join(f"{client},{f},{v},{at},{at + 1}\n" for f, v, at in steps)


def as_array(_: object, steps: Steps) -> str:
    return json.dumps([{"kind": f, "value": v, "start": at, "end": at + 1} for f, v, at in steps], indent=1)


def as_events(client: object, steps: Steps) -> str:
    return "".join(
        f"{{:process {client}, :type :invoke, :f :{f}, :value {v if f == 'write' else 'nil'}, :time {at}}}\n"
        f"{{:process {client}, :type :ok, :f :{f}, :value {v}, :time {at + 1}}}\n"
        for f, v, at in steps
    )


def two_clients(
    names: tuple[str, str], form: Callable[[object, Steps], str], last: int, clients: tuple[object, object] = (1, 2)
) -> None:
    own = [("write", 1, 10), ("read", 1, 20), ("read", last, 50)], [("write", 2, 30), ("read", 2, 40)]
    write({name: form(client, steps) for name, client, steps in zip(names, clients, own, strict=True)})


@pytest.mark.slow
@pytest.mark.parametrize(
    ("names", "form", "clients"),
    [
        (("c1.csv", "c2.csv.gz"), as_csv, (1, 2)),
        (("ann.csv", "bo.csv"), as_csv, ("ann", "bo")),
        (("worker_0.json", "worker_1.json"), as_array, (1, 2)),
        (("1/history.edn", "2/history.edn"), as_events, (1, 2)),
    ],
)
def test_a_folder_with_a_file_for_each_client_is_one_history(
    names: tuple[str, str], form: Callable[[object, Steps], str], clients: tuple[object, object], capsys: Capture
) -> None:
    two_clients(names, form, 2, clients)
    assert check(capsys, "run")[0] == 0
    two_clients(names, form, 1, clients)
    code, output = check(capsys, "run", "--report", "page.html")
    assert (code, f" of {names[1]}" in output, "no report" in output) == (1, True, False), output


def test_named_files_that_may_be_one_history_have_a_note_until_they_are_joined(capsys: Capture) -> None:
    two_clients(("a1.csv", "a2.csv"), as_csv, 1)
    code, output = check(capsys, "run/a1.csv", "run/a2.csv")
    assert (code, "with --join" in output) == (0, True), output
    assert check(capsys, "run/a1.csv", "run/a2.csv", "--join")[0] == 1


def records(*rows: tuple[int, str, int | None, int]) -> str:
    return "".join(
        json.dumps({"client": client, "op": f, "value": value, "start": at, "end": at + 5}) + "\n"
        for client, f, value, at in rows
    )


def codes_of_the_advice(capsys: Capture, *options: str) -> list[int]:
    """Expect a refusal of the folder, and run the commands that it names."""
    code, output = check(capsys, "run", *options)
    assert (code, "VALID" in output) == (255, False), output
    return [check(capsys, *shlex.split(command))[0] for command in re.findall("`capsize check (.*?)`", output)]


@pytest.mark.parametrize("name", ["run{}.jsonl", "seed-{}/history.jsonl", "my log {}.jsonl", "run{}-client.jsonl"])
def test_sound_runs_with_other_clients_are_not_joined_into_an_anomaly(name: str, capsys: Capture) -> None:
    for run, pid, at in ((1, 4100, 1000), (2, 5200, 900_000)):
        rows = (pid, "read", None, at), (pid, "write", run, at + 10), (pid + 1, "read", run, at + 30)
        write({name.format(run): records(*rows)})
    assert codes_of_the_advice(capsys, "--model", "register") == [1, 0]


def test_an_anomaly_between_files_with_the_same_client_is_not_passed_over(capsys: Capture) -> None:
    two_clients(("a1.csv", "a2.csv"), as_csv, 1, (0, 0))
    assert codes_of_the_advice(capsys) == [1, 0]


@pytest.mark.parametrize("names", [("host1", "host2"), ("east", "west")])
def test_parts_that_number_their_clients_alike_are_not_blamed(names: tuple[str, str], capsys: Capture) -> None:
    parts = records((0, "write", 1, 10), (1, "read", 2, 70)), records((0, "read", 1, 12), (1, "write", 2, 50))
    write({f"{name}.jsonl": part for name, part in zip(names, parts, strict=True)})
    assert codes_of_the_advice(capsys) == [0, 1]
    assert "with --join" in check(capsys, *(f"run/{name}.jsonl" for name in names))[1]


@pytest.mark.parametrize(("last", "code"), [(2, 0), (1, 1)])
def test_numbered_files_that_need_each_other_are_one_history(last: int, code: int, capsys: Capture) -> None:
    write({"log1.jsonl": records((41, "write", 1, 10), (41, "read", last, 70))})
    write({"log2.jsonl": records((52, "read", 1, 30), (52, "write", 2, 50))})
    actual, output = check(capsys, "run")
    assert (actual, "4 operations" in output) == (code, True), output


def write_dependent_clients(ending: str, name: str = "client") -> None:
    for client, steps in ((1, [("write", 1, 10), ("read", 2, 70)]), (2, [("read", 1, 30), ("write", 2, 50)])):
        text = as_csv(client, steps) if ending == "csv" else records(*((client, *step) for step in steps))
        write({f"{name}{client}.{ending}": text})


@pytest.mark.parametrize(
    ("ending", "text"), [("jsonl", ""), ("jsonl", "\n"), ("jsonl.gz", ""), ("csv", ""), ("csv", as_csv(3, []))]
)
def test_the_file_of_an_idle_client_changes_nothing(ending: str, text: str, capsys: Capture) -> None:
    write_dependent_clients(ending)
    write({f"client0.{ending}": text})
    code, output = check(capsys, "run")
    assert code == 0, output


@pytest.mark.parametrize("name", ["client", "run"])
@pytest.mark.parametrize(
    ("ending", "text"),
    [
        ("jsonl", records((3, "read", 1, 30)) + '{"client": 3, "op'),
        ("jsonl", '{"cli'),
        ("csv", as_csv(3, []) + '3,"wr'),
    ],
)
def test_a_cut_file_leaves_its_group_without_a_verdict(name: str, ending: str, text: str, capsys: Capture) -> None:
    write_dependent_clients(ending, name)
    write({f"{name}3.{ending}": text})
    code, output = check(capsys, "run")
    assert (code, "VALID" in output) == (255, False), output


@pytest.mark.parametrize("rotated", ["client1.jsonl.1.gz", "client1.jsonl-20260301"])
def test_a_rotated_file_is_named_and_asked_about_if_it_matters(rotated: str, capsys: Capture) -> None:
    write_dependent_clients("jsonl")
    write({rotated: records((1, "read", None, 1))})
    code, output = check(capsys, "run")
    assert (code, rotated in output) == (0, True), output
    write({rotated: records((1, "read", 2, 1))})
    assert codes_of_the_advice(capsys) == [1, 0]


def test_the_files_of_separate_runs_stay_apart(capsys: Capture) -> None:
    write({f"run{n}.csv": f"client,op,value,start,end\n0,put,{n},1,2\n1,get,{n},3,4\n" for n in (1, 2)})
    code, output = check(capsys, "run")
    assert (code, "2 valid" in output, "--join" in output) == (0, True, False), output


def test_a_function_reads_the_files_of_all_clients(capsys: Capture) -> None:
    write({"p1.log": "1 write 1 10\n1 read 1 50\n", "p2.log": "2 write 2 30\n2 read 2 40\n"})
    Path("mine.py").write_text(
        "from capsize.history.logs import operation\n"
        "def convert(line):\n"
        "    client, f, value, at = line.split()\n"
        "    part = 'result' if f == 'read' else 'value'\n"
        "    return operation(f, client=client, start=int(at), end=int(at) + 1, **{part: value})\n"
    )
    assert check(capsys, "run", "--read", "mine.py:convert")[0] == 1


def test_an_error_names_its_file_and_files_without_times_cannot_be_joined(capsys: Capture) -> None:
    write({"c1.csv": as_csv(1, [("write", 1, 10)]), "c2.csv": as_csv(3, [("read", 1, 20)]) + "3,read,1,40,30\n"})
    assert "c2.csv:3: ends at 30" in check(capsys, "run")[1]
    for client in (1, 2):
        Path(f"{client}.edn").write_text(as_events(client, [("write", client, 0)]).replace(":time", ":index"))
    code, output = check(capsys, "1.edn", "2.edn", "--join")
    assert (code, "without times" in output) == (255, True), output
