"""A file is UTF-8, or UTF-16 with a byte order mark. Any other gets a message that names the cause."""

import pytest

from capsize.errors import HistoryError, StoreError, UsageError
from capsize.history import store
from capsize.history.formats import read_history

HISTORIES = {
    "log.csv": "client,op,value,start,end\n1,write,grün,1,2\n",
    "log.json": '[\n{"client": 1, "op": "write", "value": "grün", "start": 1, "end": 2}]\n',
    "log.edn": '{:process 0, :type :invoke, :f :read}\n{:process 1, :type :invoke, :f :write, :value "grün"}\n',
}
each_history = pytest.mark.parametrize("name", HISTORIES)


@each_history
@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
def test_a_byte_order_mark_names_the_encoding(tmp_path, name, encoding):
    (tmp_path / name).write_bytes(f"\ufeff{HISTORIES[name]}".encode(encoding))
    assert list(read_history(tmp_path / name))[-1].value == "grün"


@each_history
def test_a_history_in_a_code_page_is_refused_with_its_line(tmp_path, name):
    (tmp_path / name).write_bytes(HISTORIES[name].encode("cp1252"))
    with pytest.raises(HistoryError, match=r":2: the byte 0xfc is not UTF-8; save the file as UTF-8"):
        read_history(tmp_path / name)


@each_history
@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be", "utf-32"])
def test_a_history_with_wide_characters_is_refused(tmp_path, name, encoding):
    (tmp_path / name).write_bytes(HISTORIES[name].encode(encoding))
    with pytest.raises(HistoryError, match="UTF-16 with a byte order mark"):
        read_history(tmp_path / name)


@each_history
def test_damaged_utf_16_is_refused_because_two_values_could_become_equal(tmp_path, name):
    (tmp_path / name).write_bytes(HISTORIES[name].replace("ü", "\ud800").encode("utf-16", "surrogatepass"))
    with pytest.raises(HistoryError, match=r":2: .*save the file as UTF-8"):
        read_history(tmp_path / name)


def test_other_files_follow_the_same_rule(tmp_path):
    path = tmp_path / "trial.json"
    path.write_text('{"name": "grün"}', encoding="utf-16")
    assert store.read_json(path) == {"name": "grün"}
    path.write_text('{"name": "grün"}', encoding="cp1252")
    with pytest.raises(StoreError, match="0xfc is not UTF-8"):
        store.read_json(path)
    with pytest.raises(UsageError, match="0xfc is not UTF-8"):
        store.read_given(path, "--schedule")
