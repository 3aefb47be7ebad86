"""Whether a node has appended the entries that it missed, for logs of several formats."""

import json
import os
import struct
import zlib

import pytest

from capsize.test.scenarios.log_marks import LogMarks


def command(index):
    return json.dumps({"op": "put", "key": 2_000_000 + index % 4, "value": 600_000_000 + 3 * index}).encode()


def lines(node, indexes):
    return b"".join(b'{"index": %d, "term": 2, "command": %s}\n' % (index, command(index)) for index in indexes)


def chained(node, indexes):
    """Each batch has a header, and each record a checksum that differs between the nodes."""
    records = (struct.pack("<QQ", index, 2) + command(index) for index in indexes)
    framed = b"".join(struct.pack("<II", len(each), zlib.crc32(each, node)) + each for each in records)
    return struct.pack("<4sI", b"BTCH", len(indexes)) + framed


def pages(node, indexes):
    """Each batch writes the last page of a tree again, with the entries that it already has."""
    on_page = range(max(FIRST[node], indexes[0] - indexes[0] % 32), indexes[-1] + 1)
    return b"".join(struct.pack(">Q", index) + command(index) for index in on_page).ljust(8192, b"\0")


def encrypted(node, indexes):
    return os.urandom(80 * len(indexes))


FIRST = {1: 0, 2: 0, 3: 0, 4: 130}
"""The first entry of each node's log. Node 4 has got the earlier ones as a snapshot."""
EARLIER, MARKED, LATER = range(100, 116), range(116, 124), range(130, 140)


def marks_of(encode):
    def one_by_one(node, indexes):
        return b"".join(encode(node, [index]) for index in indexes)

    looks = [[{"log": one_by_one(node, seen)} for node in (1, 2)] for seen in (EARLIER, [*EARLIER, *MARKED])]
    return LogMarks.of(*looks)


@pytest.mark.parametrize("encode", [lines, chained, pages])
def test_a_node_that_appends_the_entries_in_one_batch_has_their_marks(encode):
    assert marks_of(encode).were_appended({"log": encode(3, range(70, 140))}, 6) is True


@pytest.mark.parametrize("encode", [lines, chained, pages])
def test_a_snapshot_inside_the_log_and_later_entries_are_not_the_missed_entries(encode):
    state = json.dumps({2_000_000 + index % 4: 600_000_000 + 3 * index for index in MARKED}).encode()
    assert marks_of(encode).were_appended({"log": state + encode(4, LATER)}, 6) is False


@pytest.mark.parametrize("level", [1, 9])
def test_a_compressed_batch_may_hold_the_missed_entries(level):
    def compressed(node, indexes):
        return zlib.compress(lines(node, indexes), level if len(indexes) > 1 else 0)

    marks = marks_of(compressed)
    assert marks.were_appended({"log": compressed(3, range(80, 130))}, 6) is None
    assert marks.were_appended({"log": compressed(3, range(130, 132))}, 6) is False, "it is too short for that"


def test_the_first_records_of_an_empty_node_are_too_few_to_hold_a_whole_log():
    marks = marks_of(lines)
    first = {"log": os.urandom(marks.lengths["log"] // 2)}
    assert (marks.were_appended(first, 6), marks.were_appended(first, 15)) == (None, False)


def test_encrypted_logs_have_no_marks():
    assert marks_of(encrypted) is None


def test_a_log_that_was_too_long_to_record_shows_nothing():
    assert marks_of(lines).were_appended({}, 6) is None


def test_some_of_the_entries_rule_a_snapshot_out():
    assert marks_of(lines).were_appended({"log": lines(3, MARKED[:3])}, 6) is True


def test_many_later_entries_that_repeat_parts_of_the_missed_ones_are_not_those():
    marks = marks_of(lines)
    repeats = lines(3, LATER) + b"".join(os.urandom(500) + mark for mark in marks.by_kind["log"])
    assert marks.were_appended({"log": repeats}, 6) is False
    assert marks.were_appended({"log": lines(3, MARKED) + repeats}, 6) is True


def test_padding_between_the_entries_does_not_hide_them():
    padded = b"".join(lines(3, [index]).ljust(65536, b"\0") for index in MARKED)
    assert marks_of(lines).share_in({"log": padded}) > 0.7


def test_a_nodes_own_bytes_between_the_entries_do_not_hide_them():
    def with_own_pages(node, indexes):
        return b"".join(lines(node, [index]) + os.urandom(16384) for index in indexes)

    marks = marks_of(with_own_pages)
    assert marks.were_appended({"log": with_own_pages(3, range(110, 130))}, 6) is True
    assert marks.were_appended({"log": with_own_pages(3, LATER)}, 6) is False
