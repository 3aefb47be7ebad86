"""Each reply that a client did not know gets one line."""

import pytest

from capsize.history.unknown_replies import UnknownReply, count_unknown_replies, patterns_of


def counted(*texts):
    return count_unknown_replies([None, "timed out", *(str(UnknownReply(text, "c.go")) for text in texts)])["c.go"]


def test_replies_that_differ_in_a_node_or_a_counter_share_a_line():
    assert counted("503 ask n1 at db-1:80", "503 ask n2 at 10.0.0.2:81") == {"503 ask * at *": 2}
    assert counted(*(f'200 {{"code": 7, "at": {index}}}' for index in range(9))) == {'200 {"code": 7, "at": *}': 9}


def test_error_codes_stay_apart():
    texts = ("400 no", "409 no", "500 no", "503 no", "500 E17", "500 E18", '200 {"code": 1}', '200 {"code": 2}')
    assert counted(*texts) == dict.fromkeys(texts, 1)


def test_a_line_fits_later_terms_and_indexes():
    assert counted('200 {"status": "done", "logIndex": 6, "term": 1}') == {
        '200 {"status": "done", "logIndex": *, "term": *}': 1
    }


@pytest.mark.parametrize(
    ("text", "pattern"),
    [
        ('200 {"msg": "stored", "ballot": 3}', '200 {"msg": "stored", "ballot": *}'),
        ("200 stored as 6", "200 stored as *"),
        ('200 {"msg": "reply", "errorCode": 3}', None),
        ('200 {"msg": "reply", "s": 0}', None),
        ('200 {"paid": 1}', None),
    ],
)
def test_beside_words_only_a_number_that_may_be_a_code_stays(text, pattern):
    assert patterns_of([text], trusts_words=True) == {text: pattern or text}
    assert patterns_of([text]) == {text: text}


def test_a_line_keeps_the_end_of_its_reply():
    texts = [f"500 {'in handler; ' * 40}{end}" for end in ("not leader", "leadership lost")]
    assert counted(*texts) == dict.fromkeys(texts, 1)


def test_a_very_long_reply_keeps_its_ends_and_what_tells_it_from_others():
    assert counted("500 " + "x" * 10**6 + " lost") == {"500 " + "x" * 96 + "*" + "x" * 95 + " lost": 1}
    patterns = counted(*(f"500 {'x ' * 900}{word}{' y' * 900}" for word in ("refused", "lost")))
    assert [("refused" in each, "lost" in each, len(each) < 400) for each in patterns] == [(1, 0, 1), (0, 1, 1)]
