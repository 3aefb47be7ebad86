"""Each foreign format by a small example, recognised, and refused where it is broken."""

import struct
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace

import pytest

from capsize.checker.linearizability import check_linearizable
from capsize.checker.models import Set
from capsize.errors import HistoryError, UsageError
from capsize.history.columns import History
from capsize.history.formats import read_history, recognise
from capsize.history.formats.blocks import MAX_LINE_BYTES, blocks_of_lines
from capsize.history.formats.jsonl import write_jsonl
from capsize.history.operation import Operation

Write = Callable[[str], Path]

ETCD = """\
INFO  jepsen.util - 0\t:invoke\t:write\t4
INFO  jepsen.util - 1\t:invoke\t:cas\t[4 2]
INFO  jepsen.util - 0\t:ok\t:write\t4
INFO  jepsen.util - :nemesis\t:info\t:start\tnil
INFO  jepsen.util - 1\t:fail\t:cas\t[4 2]
INFO  jepsen.util - 0\t:invoke\t:read\tnil
INFO  jepsen.util - 2\t:invoke\t:write\t7
INFO  jepsen.util - 0\t:fail\t:read\t:timed-out
INFO  jepsen.util - 2\t:info\t:write\t:timed-out
"""
EDN = """\
{:process 0, :type :invoke, :f :write, :value 4, :time 10}
{:process 1, :type :invoke, :f :cas, :value [4 2], :time 20}
{:process :nemesis, :type :info, :f :kill, :value "n1", :time 21}
{:process 0, :type :ok, :f :write, :value 4, :time 30}
{:process 1, :type :fail, :f :cas, :value [4 2], :time 40}
{:process 0, :type :invoke, :f :read, :value nil, :time 50}
{:process 0, :type :ok, :f :read, :value 4, :time 60}
{:process 3, :type :invoke, :f :read, :value nil, :time 70}
{:process 3, :type :info, :f :read, :value nil, :time 80, :error [:timeout "a [b] \\"c\\""]}
"""
INDEPENDENT = """\
{:process 0, :type :invoke, :f :write, :value [9 1]}
{:process 0, :type :ok, :f :write, :value [9 1]}
{:process 0, :type :invoke, :f :read, :value [9 nil]}
{:process 0, :type :ok, :f :read, :value [9 1]}
{:process 0, :type :invoke, :f :cas, :value [8 [1 2]]}
{:process 0, :type :ok, :f :cas, :value [8 [1 2]]}
"""
KV = """\
{:process 0, :type :invoke, :f :append, :key "a", :value "x 0 y"}
{:process 1, :type :invoke, :f :get, :key "b", :value nil}
{:process 1, :type :ok, :f :get, :key "b", :value ""}
{:process 0, :type :ok, :f :append, :key "a", :value "x 0 y"}
"""
BENCH = """\
# kind=reg n=4 clients=2 keys=1 values=5 pu=0.05 bad=0 how=none seed=1
0 w 0 3 - 0 2 o -
1 c 0 nil 4 1 4 f -
0 r 0 - - 3 5 o 3
2 c 0 3 4 6 -1 u -
"""
BENCH_KV = "# kind=kv n=2\n0 p 1 a - 0 1 o -\n0 g 2 - - 2 3 o =\n0 g 1 - - 4 5 o =a\n"


@pytest.fixture
def write(tmp_path: Path) -> Write:
    def write_text(text: str) -> Path:
        path = tmp_path / "history"
        path.write_text(text)
        return path

    return write_text


def told(path: Path) -> list[tuple[object, ...]]:
    return [(op.process, op.f, op.key, op.value, op.outcome, op.result) for op in read_history(path)]


def test_an_etcd_log_answers_false_for_a_cas_that_found_another_value(write: Write) -> None:
    path = write(ETCD)
    assert recognise(path) == "jepsen-text"
    assert told(path) == [
        (0, "write", None, 4, "ok", None),
        (1, "cas", None, (4, 2), "ok", False),
        (0, "read", None, None, "fail", None),
        (2, "write", None, 7, "info", None),
    ]
    assert {fault["f"] for fault in read_history(path).faults} == {"start"}


def test_a_jepsen_history_fails_what_failed_and_keeps_its_times(write: Write) -> None:
    path = write(EDN)
    assert recognise(path) == "edn"
    assert told(path) == [
        (0, "write", None, 4, "ok", None),
        (1, "cas", None, (4, 2), "fail", None),
        (0, "read", None, None, "ok", 4),
        (3, "read", None, None, "info", None),
    ]
    history = read_history(path)
    assert (history[0].call_ns, history[0].return_ns) == (10, 30)
    assert history[3].error is not None
    assert "timeout" in history[3].error
    assert {fault["f"] for fault in history.faults} == {"kill"}


@pytest.mark.parametrize("brackets", ["[]", "()"])
@pytest.mark.parametrize("between", ["\n", " "])
def test_the_same_maps_in_a_vector_or_a_list_are_the_same_history(write: Write, brackets: str, between: str) -> None:
    plain = told(write(EDN))
    assert told(write(brackets[0] + EDN.strip().replace("\n", between) + brackets[1])) == plain


def test_comments_tags_and_maps_over_several_lines_are_read(write: Write) -> None:
    plain = told(write(EDN))
    spread = EDN.replace(", :f", ",\n :f").replace("{:process 0", "#jepsen.history.Op{:process 0")
    assert told(write(f"; a comment\n{spread}")) == plain


def test_independent_tuples_are_keys(write: Write) -> None:
    assert told(write(INDEPENDENT)) == [
        (0, "write", 9, 1, "ok", None),
        (0, "read", 9, None, "ok", 1),
        (0, "cas", 8, (1, 2), "ok", True),
    ]


def test_transactions_are_read_from_the_texts_and_the_binary_form_of_other_checkers(tmp_path: Path) -> None:
    """The same three transactions: one session writes x = 7, another one reads it, and its last one fails."""
    numbered, lined, binary = (tmp_path / name for name in ("plume.txt", "awdit.txt", "history.bincode"))
    numbered.write_text("w(1,7,0,0)\nr(1,7,1,1)\nr(2,0,1,1)\nw(2,9,1,-1)\n")
    lined.write_text("w 1 7\n=====\nr 1 7\nr 2 ?\n")

    def events(*those: tuple[bool, int, int], done: bool) -> bytes:
        packed = (struct.pack("<?qq?", *one, True) for one in those)
        return struct.pack("<q", len(those)) + b"".join(packed) + bytes([done])

    texts = b"".join(struct.pack("<q", len(text)) + text for text in (b"PostgreSQL", b"2022-07-22", b""))
    sessions = struct.pack("<qq", 2, 1) + events((True, 1, 7), done=True)
    sessions += struct.pack("<q", 2) + events((False, 1, 7), (False, 2, 0), done=True)
    sessions += events((True, 2, 9), done=False)
    binary.write_bytes(struct.pack("<5q", 0, 2, 2, 3, 4) + texts + sessions)
    first, log = tmp_path / "T1.log", tmp_path / "T2.log"
    first.write_bytes(struct.pack(">cQcQQQcQ", b"S", 1, b"W", 7, 1, 70, b"C", 1))
    reads = struct.pack(">cQcQQQQcQQQQcQ", b"S", 2, b"R", 1, 7, 1, 70, b"R", 0xBEBEEBEE, 0xBEBEEBEE, 2, 0, b"C", 2)
    log.write_bytes(reads + struct.pack(">cQcQQQcQ", b"S", 3, b"W", 9, 2, 90, b"S", 4))
    committed = [(("w", 1, 7),), (("r", 1, 7), ("r", 2, None))]
    for path, form in ((numbered, None), (lined, None), (binary, "dbcop"), (log, "cobra")):
        history = read_history(path, form)
        assert [op.result for op in history if op.outcome == "ok"] == committed
        assert [op.value for op in history if op.outcome == "fail"] == [(("w", 2, 9),)] * (path is not lined)


def edn_pairs(f: str, *values: str) -> str:
    """One process that is answered `ok` with what it asked."""
    kinds = (":invoke", ":ok")
    return "".join(f"{{:process 0, :type {kind}, :f :{f}, :value {value}}}\n" for value in values for kind in kinds)


@pytest.mark.parametrize(
    ("contents", "said"),
    [
        (b'[{"process": 0, "type": "invoke"}]', "no 'op'.* add --field op=<NAME>"),
        (b'{\n  "process": 0\n}\n', "no 'op'.* add --field op=<NAME>"),
        (b"\x1f\x8b\x08\x00", "the compressed file is cut"),
        (b"PK\x03\x04", "an archive of files"),
    ],
)
def test_what_is_a_history_in_another_wrapping_is_told_how_to_come(tmp_path: Path, contents: bytes, said: str) -> None:
    (tmp_path / "history").write_bytes(contents)
    with pytest.raises(HistoryError, match=said):
        read_history(tmp_path / "history")


def test_independent_tuples_are_recognised_however_late_the_first_read_comes(write: Write) -> None:
    adds = edn_pairs("add", *(f"[{number % 3} {number}]" for number in range(600)))
    reads = "".join(
        f"{{:process 1, :type :invoke, :f :read, :value [{key} nil]}}\n"
        f"{{:process 1, :type :ok, :f :read, :value [{key} #{{{' '.join(map(str, range(key, 600, 3)))}}}]}}\n"
        for key in range(3)
    )
    history = read_history(write(adds + reads))
    assert history.keys() == (0, 1, 2)
    assert check_linearizable(history, Set()).valid is True


@pytest.mark.parametrize("values", [["[nil 1]", "[1 nil]"], ["[1 2]"], ["[[1 2] [3 4]]"], ["[nil [1 2]]", "[[1 2] 3]"]])
def test_a_register_of_cas_alone_is_not_taken_for_keys(write: Write, values: list[str]) -> None:
    history = read_history(write(edn_pairs("cas", *values)))
    assert history.keys() == (None,)
    assert [len(op.value) for op in history] == [2] * len(values)  # type: ignore[arg-type]


def test_independent_keys_are_recognised_by_cas_where_nobody_reads(write: Write) -> None:
    path = write(edn_pairs("write", "[7 1]") + edn_pairs("cas", "[7 [1 2]]"))
    assert told(path) == [(0, "write", 7, 1, "ok", None), (0, "cas", 7, (1, 2), "ok", True)]


def test_an_answer_that_only_looks_like_what_was_asked_is_kept(write: Write) -> None:
    text = "{:process 0, :type :invoke, :f :add, :value 1}\n{:process 0, :type :ok, :f :add, :value true}\n"
    for more in ("", "; thorough\n"):
        assert told(write(text + more)) == [(0, "add", None, 1, "ok", True)]


@pytest.mark.parametrize("huge", [1 << 64, (1 << 64) + 1, -(1 << 63) - 1, 10**30 + 7])
def test_integers_of_any_length_are_exact_in_every_format(write: Write, huge: int) -> None:
    event = '{"process":0,"type":"%s","f":"write","time_ns":%d,"value":%d}\n'
    texts = [
        '{"capsize":"history","version":1}\n' + event % ("invoke", 1, huge) + event % ("ok", 2, huge),
        edn_pairs("write", str(huge)),
        "; thorough\n" + edn_pairs("write", f"{huge}N"),
        f"INFO  jepsen.util - 0\t:invoke\t:write\t{huge}\nINFO  jepsen.util - 0\t:ok\t:write\t{huge}\n",
        f"# kind=reg n=1\n0 w 0 {huge} - 0 1 o -\n",
    ]
    for text in texts:
        assert [op.value for op in read_history(write(text))] == [huge], text


def test_a_return_and_a_call_of_one_nanosecond_are_written_so_that_they_can_be_read(tmp_path: Path) -> None:
    asked = [Operation(0, "write", None, number, number, number + 1, "ok") for number in range(3)]
    write_jsonl(History.of(asked), tmp_path / "history")
    assert told(tmp_path / "history") == [(0, "write", None, number, "ok", None) for number in range(3)]


def test_a_porcupine_text_reads_the_empty_string_as_absence(write: Write) -> None:
    assert told(write(KV)) == [(0, "append", "a", "x 0 y", "ok", None), (1, "get", "b", None, "ok", None)]


def test_the_quick_way_and_the_thorough_way_read_the_same(write: Write) -> None:
    for text in (EDN, INDEPENDENT, KV):
        assert told(write(text + "; thorough\n")) == told(write(text))


def test_the_bench_text_has_positions_instead_of_times(write: Write) -> None:
    path = write(BENCH)
    assert recognise(path) == "bench"
    assert told(path) == [
        (0, "write", 0, 3, "ok", None),
        (1, "cas", 0, (None, 4), "ok", False),
        (0, "read", 0, None, "ok", 3),
        (2, "cas", 0, (3, 4), "info", None),
    ]
    assert [(op.call, op.ret) for op in read_history(path)] == [(0, 2), (1, 4), (3, 5), (6, None)]
    assert told(write(BENCH_KV))[1:] == [(0, "get", 2, None, "ok", None), (0, "get", 1, None, "ok", "a")]


@pytest.mark.parametrize(
    ("text", "line", "says"),
    [
        (EDN.replace(":type :ok", ":type :great", 1), 4, "'great'.*expected invoke"),
        (EDN.replace("{:process 0, :type :invoke, :f :write, :value 4, :time 10}\n", ""), 3, "none open"),
        (EDN + "{:process 3, :type :invoke, :f :read, :value nil, :time 90}\n", 10, "expected a new process id"),
        (EDN + "{:process 5, :type :inv", 10, "cut"),
        (EDN + "hello\n", 10, "expected a map"),
        (EDN.replace(":process 1, ", ""), 2, "without :process"),
        (INDEPENDENT * 80 + "{:process 0, :type :invoke, :f :write, :value 3}\n", 481, r"expected \[key value\]"),
        (ETCD + "INFO  jepsen.util - 9\t:in", 10, "not a complete .*`process :type :f value`"),
        (ETCD + "9\t:invoke\t:read\tnil\n", 10, "not a complete .*`process :type :f value`"),
        (ETCD.replace(":write\t4", ":write\t[4 [5]"), 1, "not closed.*expected .*one line"),
        (ETCD + "INFO  jepsen.util - 9\t:ok\t:read\t3\n", 10, "none open"),
        (BENCH + "1 w 0\n", 6, "'1 w 0'; expected"),
        (BENCH.replace("0 w 0 3", "0 x 0 3"), 2, "'0 x 0 3 .*; expected `process f"),
        (BENCH.replace("0 w 0 3 - 0 2", "0 w 0 3 - zero 2"), 2, "zero .*; expected `process f"),
        (BENCH.replace("0 r 0 - - 3 5", "1 r 0 - - 3 5"), 4, "already has an open operation"),
        (BENCH.replace("0 r 0 - - 3 5", "0 r 0 - - 3 2"), 4, "expected a later position"),
        ("", 1, "the file is empty"),
        ("once upon a time\n", 1, "expected a history"),
    ],
)
def test_what_is_no_history_is_refused_with_its_line(write: Write, text: str, line: int, says: str) -> None:
    path = write(text)
    with pytest.raises(HistoryError, match=says) as caught:
        read_history(path)
    assert caught.value.where == f"{path}:{line}"


def test_binary_rubbish_is_refused_after_one_block_however_long_it_is(tmp_path: Path) -> None:
    path = tmp_path / "rubbish.jsonl"
    with path.open("wb") as file:
        file.write(b'{"capsize":"history","version":1}\n\x00\x01\x02')
        file.truncate(10 << 30)
    with pytest.raises(HistoryError, match=r"rubbish.jsonl:2: binary data \(byte 0x00\); expected"):
        read_history(path)


def one_mib() -> SimpleNamespace:
    return SimpleNamespace(available=1 << 20)


@pytest.mark.slow
def test_what_would_not_fit_into_memory_is_refused_in_time(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = tmp_path / "history.jsonl"
    line = b'{"type":"invoke","process":0,"f":"read","time_ns":1}\n{"type":"ok","process":0,"f":"read","time_ns":2}\n'
    path.write_bytes(b'{"capsize":"history","version":1}\n' + line * 20_000)
    monkeypatch.setattr("capsize.history.formats.blocks.LARGE_BYTES", 1 << 20)
    assert len(read_history(path)) == 20_000
    limit = tmp_path / "memory.max"
    (tmp_path / "memory.current").write_text("4096\n")
    monkeypatch.setattr("capsize.machine.Machine._groups", lambda *_: [tmp_path])
    limit.write_text("max\n")
    assert len(read_history(path)) == 20_000
    for small in (lambda: limit.write_text("1048576\n"), lambda: monkeypatch.setattr("psutil.virtual_memory", one_mib)):
        small()
        with pytest.raises(HistoryError, match="too large for this machine: 1 of 1 MiB took"):
            read_history(path)
        limit.unlink(missing_ok=True)


@pytest.mark.slow
def test_a_file_whose_rest_would_not_fit_is_refused_after_its_beginning(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "history.jsonl"
    with path.open("wb") as file:
        file.write(b'{"capsize":"history","version":1}\n')
        for number in range(60_000):
            file.write(b'{"type":"invoke","process":%d,"f":"write","value":"%064d","time_ns":1}\n' % (number, number))
        file.truncate(1 << 43)
    monkeypatch.setattr("capsize.history.formats.blocks.LARGE_BYTES", 4 << 20)
    # The real size need not grow: the process may reuse memory that earlier tests have freed.
    monkeypatch.setattr("capsize.history.formats.blocks._resident", iter(range(1, 1 << 40, 8 << 20)).__next__)
    with pytest.raises(HistoryError, match=r"too large for this machine: [4-6] of 8,388,608 MiB took"):
        read_history(path)


@pytest.mark.slow
def test_an_endless_line_is_refused(tmp_path: Path) -> None:
    path = tmp_path / "long"
    path.write_bytes(b"a" * (MAX_LINE_BYTES + (2 << 20)))
    with pytest.raises(HistoryError, match="longer than"):
        list(blocks_of_lines(path))


def test_blocks_put_together_are_the_file(tmp_path: Path) -> None:
    path = tmp_path / "lines"
    text = b"".join(b"%d\n" % number * (number % 4) for number in range(500)) + b"last"
    path.write_bytes(text)
    found = list(blocks_of_lines(path, block_bytes=64))
    assert b"".join(block for _, block in found) == text
    assert all(block.endswith(b"\n") for _, block in found[:-1])
    assert [first for first, _ in found] == [1 + text[: text.index(block)].count(b"\n") for _, block in found]


def test_a_missing_file_and_an_unknown_format_are_one_line(tmp_path: Path) -> None:
    with pytest.raises(HistoryError, match="cannot be read: No such file"):
        read_history(tmp_path / "nowhere")
    with pytest.raises(UsageError, match="did you mean 'edn'"):
        read_history(tmp_path / "nowhere", "ednn")


def test_operations_are_made_when_asked_for(write: Write) -> None:
    assert isinstance(read_history(write(EDN))[0], Operation)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
@pytest.mark.parametrize("line_end", ["\n", "\r\n"])
def test_a_history_that_windows_saved(tmp_path: Path, encoding: str, line_end: str) -> None:
    path = tmp_path / "history.edn"
    lines = [
        f'{{:type :{type_}, :f :write, :value "é", :process {process}}}'
        for process in range(4)
        for type_ in ("invoke", "ok")
    ]
    path.write_bytes(line_end.join(lines).encode(encoding))
    assert [operation.value for operation in read_history(path)] == ["é"] * 4
