"""Each reply that a client did not know gets one line."""

from capsize.history.unknown_replies import UnknownReply, count_unknown_replies
from capsize.history.versions import version_of_event


def counted(*texts):
    return count_unknown_replies([None, "timed out", *(str(UnknownReply(text, "c.go")) for text in texts)])["c.go"]


def test_replies_that_differ_in_a_node_or_a_counter_share_a_line():
    assert counted("503 ask n1 at db-1:80", "503 ask n2 at 10.0.0.2:81") == {"503 ask * at *": 2}
    assert counted(*(f'200 {{"code": 7, "at": {index}}}' for index in range(9))) == {'200 {"code": 7, "at": *}': 9}


def test_error_codes_stay_apart():
    texts = ("400 no", "409 no", "500 no", "503 no", "500 E17", "500 E18", '200 {"code": 1}', '200 {"code": 2}')
    assert counted(*texts) == dict.fromkeys(texts, 1)


def test_a_long_reply_is_cut():
    assert counted("500 " + "x" * 10**6) == {"500 " + "x" * 156 + "*": 1}


def test_earlier_releases_refuse_a_history_with_an_unknown_reply():
    error = {"error": str(UnknownReply("409 held", "c.go"))}
    events = [{"process": 1, "f": "lock", **error}, {"process": "nemesis", "f": "write-probe", "value": error}]
    assert list(map(version_of_event, events)) == [6, 6]
