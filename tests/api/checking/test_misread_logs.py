"""Logs that were once misread, with their neighbours, and files that no reader can take."""

import json
import sys

import pytest

from capsize import api
from capsize.cli import invoke
from capsize.errors import HistoryError


@pytest.fixture
def check(tmp_path):
    def check(text, **options):
        (tmp_path / "log").write_text(text)
        return api.check(tmp_path / "log", **options)

    return check


def edn(*operations):
    """Return Jepsen's two lines for each (f, argument, the rest of its answer)."""
    return "".join(
        f"{{:process 0, :type :invoke, :f :{f}, :value {value}}}\n{{:process 0, :f :{f}, :type :{answer}}}\n"
        for f, value, answer in operations
    )


def rows(*records):
    return "".join(json.dumps({**each, "start": 2 * at, "end": 2 * at + 1}) + "\n" for at, each in enumerate(records))


WRITTEN = ("write", "1", "ok, :value 1"), ("cas", "[1 2]", "ok, :value [1 2]"), ("read", "nil", "ok, :value 2")


@pytest.mark.parametrize("word", [[], ["precondition=false"]])
@pytest.mark.parametrize(("current", "code"), [(2, 0), (7, 1)])
def test_only_a_failed_cas_records_what_it_found(check, current, code, word):
    log = edn(*WRITTEN, ("cas", "[1 3]", f"fail, :value [1 3], :error :precondition, :current {current}"))
    assert check(log, word=word, field=["previous=current"]).exit_code == code


def test_the_same_options_serve_a_log_in_which_no_cas_fails(check):
    log = edn(("write", "5", "ok, :value 5"), *WRITTEN)
    assert check(log, word=["precondition=false"], field=["previous=current"]).is_valid


@pytest.mark.parametrize("answer", [":current 1", ":current 3", ":current nil"])
def test_a_failed_cas_with_a_copy_of_its_argument_stays_failed(check, answer):
    log = edn(WRITTEN[0], ("cas", "[1 3]", f"fail, :error :no-leader, {answer}"), ("read", "nil", "ok, :value 1"))
    assert check(log, field=["previous=current"]).is_valid


@pytest.mark.parametrize(("last", "code"), [("blue", 0), ("red", 1)])
def test_ok_says_whether_a_cas_swapped_beside_found(check, last, code):
    def cas(old, new, found, *, ok):
        return {"op": "cas", "expect": old, "value": new, "ok": ok, "result": {"value": found, "found": bool(found)}}

    log = rows(
        cas(None, "red", "", ok=True),
        cas("red", "blue", "red", ok=True),
        cas("red", "green", "blue", ok=False),
        {"op": "get", "ok": False, "error": "timeout", "result": {"value": "", "found": False}},
        {"op": "get", "ok": True, "result": {"value": last, "found": True}},
    )
    assert check(log).exit_code == code
    assert check(log, field=["applied=ok"]).exit_code == code


def test_a_failed_cas_says_that_an_existing_key_is_absent(check):
    log = "op,old,value,swapped,found,start,end\nput,,a,,,1,2\nget,,a,,true,3,4\ncas,x,y,false,false,5,6\n"
    with pytest.raises(HistoryError, match="--field found=found"):
        check(log)
    assert check(log, field=["found=found"]).is_invalid
    assert check(log + "cas,x,z,false,true,7,8\n").is_invalid


@pytest.mark.parametrize(("previous", "code"), [("b", 0), ("c", 0), ("a", 1)])
def test_a_cas_that_swapped_reports_another_value(check, previous, code):
    log = f"op,old,value,swapped,previous,start,end\nput,,a,,,1,2\nput,,b,,,3,4\ncas,b,c,true,{previous},5,6\n"
    assert check(log + "get,,c,,,7,8\n").exit_code == code


@pytest.mark.parametrize("field", [[], ["result=value"]])
@pytest.mark.parametrize("more", [{}, {"result": "ok"}, {"status": "ok", "leader": "n1"}])
def test_total_loss_is_invalid(check, more, field):
    log = rows({"op": "put", "value": "red", **more}, {"op": "get", "value": None, **more})
    assert check(log, field=field).is_invalid


def test_total_loss_in_a_table_is_invalid(check):
    assert check("op,value,start,end\nput,red,1,2\nget,,3,4\n").is_invalid


def test_reads_without_a_field_for_their_answer_are_refused_with_advice_that_works(check):
    log = rows({"op": "put", "value": "red"}, {"op": "get"})
    with pytest.raises(HistoryError, match="no read has an answer"):
        check(log)
    assert check(log, field=["result=value"]).is_invalid


@pytest.mark.parametrize(("total", "code"), [(5, 0), (8, 1), (3, 1)])
@pytest.mark.parametrize("form", ["{}", "[:a {}]"])
def test_an_answer_has_a_field_of_its_own(check, form, total, code):
    def add(amount, total):
        return "add", form.format(amount), f"ok, :value {form.format(amount)}, :total {total}"

    log = edn(add(2, 2), ("read", form.format("nil"), f"ok, :value {form.format(2)}"), add(3, total))
    assert check(log, field=["result=total"]).exit_code == code


@pytest.mark.parametrize(("seen", "code"), [(2, 0), (1, 1)])
@pytest.mark.parametrize("form", ["{}", "[:a {}]"])
def test_the_answer_of_a_read_may_repeat_its_key(check, form, seen, code):
    writes = [("write", f"[:a {value}]", f"ok, :value [:a {value}]") for value in (1, 2)]
    log = edn(*writes, ("read", "[:a nil]", f"ok, :value [:a nil], :got {form.format(seen)}"))
    assert check(log, field=["result=got"]).exit_code == code


def nested(depth):
    return "[" * depth + "]" * depth


HUGE = {
    "a nested key": f"op,key,value,start,end\nput,{nested(400)},1,1,2\n",
    "a nested error": (
        '{"process":0,"type":"invoke","f":"write","value":1,"time_ns":1}\n'
        f'{{"process":0,"type":"ok","f":"write","error":{nested(990)},"time_ns":2}}\n'
    ),
    "a nested record": f'{{"op":"put","value":{nested(200_000)},"start":1,"end":2}}\n',
    "a long time": f"op,value,start,end\nput,1,{'7' * 5000},2\n",
    "a long word": f"op,value,status,start,end\nput,1,{'x' * 50_000},1,2\n",
}


@pytest.mark.parametrize("name", HUGE)
def test_a_huge_record_gives_a_short_message(name, tmp_path, capsys):
    (tmp_path / "log").write_text(HUGE[name])
    assert invoke(["check", str(tmp_path / "log")]) == 255
    output = "".join(capsys.readouterr())
    assert "Traceback" not in output
    assert len(next(line for line in output.splitlines() if line.startswith("capsize:"))) < 1300


def test_a_missing_module_for_zstd_is_named(tmp_path, monkeypatch):
    monkeypatch.setitem(sys.modules, "compression.zstd", None)
    (tmp_path / "log.zst").write_bytes(b"\x28\xb5\x2f\xfd" + bytes(20))
    with pytest.raises(HistoryError, match=r"no module compression\.zstd"):
        api.check(tmp_path / "log.zst")
