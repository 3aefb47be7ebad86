"""Reports of histories show the difference itself: lists, sets, transactions, a bank's accounts."""

import html
import json
import re
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import pytest

from capsize.cli import invoke

Op = tuple[str, Any, Any, int, int]
"""f, value, answer, call, return; times in seconds. Each has a client of its own."""
SIXTY = list(range(1, 61))
APPENDS: list[Op] = [("txn", [["append", "x", n]], [["append", "x", n]], 2 * n, 2 * n + 1) for n in SIXTY]


def report(folder: Path, operations: Sequence[Op], *options: str, **fields: Any) -> Path:
    events = [
        {"process": process, "type": word, "f": f, "value": shown, "time": at * 10**9, **fields}
        for process, (f, value, answer, call, end) in enumerate(operations)
        for word, shown, at in (("invoke", value, call), ("ok", answer, end))
    ]
    (folder / "h.json").write_text(json.dumps(sorted(events, key=lambda event: event["time"])))
    assert invoke(["check", str(folder / "h.json"), "--report", str(folder / "h.html"), *options]) == 1
    return folder / "h.html"


def words(markup: str) -> str:
    return html.unescape(re.sub(r"<[^>]+>", "", markup))


def table(page: Path) -> tuple[list[str], str]:
    """Return the rows of the first table, with * around what is wrong, and the sentences below it."""
    figure = re.findall(r'<figure class="difference">.*?</figure>', page.read_text(), re.DOTALL)[0]
    figure = re.sub(r'<td class="wrong">(.*?)</td>', r"<td>*\1*</td>", figure)
    cells = [re.findall(r"<t[hd].*?</t[hd]>", row) for row in re.findall(r"<tr>(.*?)</tr>", figure)]
    rows = ["|".join(map(words, row)) for row in cells]
    return rows, words(figure.partition("</table>")[2])


def reading(lists: dict[str, list[int]], call: int) -> Op:
    return "txn", [["r", key, None] for key in lists], [["r", *item] for item in lists.items()], call, call + 1


def test_two_long_lists_are_aligned_at_their_first_difference(tmp_path: Path, capsys: Any) -> None:
    swapped = [*SIXTY[:25], 27, 26, *SIXTY[27:]]
    reads = [reading({"x": SIXTY}, 200), reading({"x": swapped}, 210)]
    rows, _ = table(report(tmp_path, [*APPENDS, *reads], "--level", "serializable"))
    assert rows[1:] == ["#60 read x|…|22|23|24|25|*26*|27|28|29|30|…", "#61 read x|…|22|23|24|25|*27*|26|28|29|30|…"]
    assert "#61 read x as [… 22 23 24 25 27 26 28 29 30 …]." in capsys.readouterr().out


def test_a_read_skew_shows_the_half_that_was_seen_and_the_half_that_was_missed(tmp_path: Path) -> None:
    both = [["append", "x", 61], ["append", "y", 1]]
    later = [("txn", both, both, 198, 205), reading({"x": SIXTY, "y": [1]}, 200), reading({"x": [*SIXTY, 61]}, 210)]
    assert table(report(tmp_path, [*APPENDS, *later], "--level", "serializable"))[0] == [
        "|key x|key y",
        "#60|appends 61|appends 1",
        "#61|*reads [… 58 59 60], without the 61 of #60*|reads [1], with the 1 of #60",
    ]


def test_a_set_shows_the_gap_of_its_lost_element(tmp_path: Path) -> None:
    adds: list[Op] = [("add", n, n, 2 * n, 2 * n + 1) for n in SIXTY]
    page = report(tmp_path, [*adds, ("read", None, [n for n in reversed(SIXTY) if n != 27], 200, 201)])
    assert table(page)[0] == ["#60 read|…|23|24|25|26|*no 27*|28|29|30|31|…"]


def transfer(giver: str, taker: str, amount: int, call: int, end: int) -> Op:
    moved = {"from": giver, "to": taker, "amount": amount}
    return "transfer", moved, moved, call, end


def accounts(a: int, b: int, c: int, call: int) -> Op:
    return "read", None, {"a": a, "b": b, "c": c}, call, call + 1


BANK = [
    accounts(20, 20, 20, 0), transfer("a", "b", 7, 2, 20), transfer("b", "c", 7, 3, 21), transfer("c", "a", 3, 4, 5),
    accounts(23, 13, 17, 6), accounts(16, 20, 24, 30),
]  # fmt: skip


def test_a_bank_shows_its_accounts_and_of_two_equal_transfers_the_one_that_was_half_visible(tmp_path: Path) -> None:
    rows, sentences = table(report(tmp_path, BANK))
    assert rows == [
        "account|a|b|c|total of all",
        "before: read #0|20|20|20|60",
        "transfer #3|+3||-3|",
        "transfer #2||-7 seen|*+7 not seen*|",
        "✗ read #4|23|13|*17*|*53*",
        "after: read #5|16|20|24|60",
    ]
    assert re.search(r"half\D*#2\D*7\D*left account b\b.*\bnot\b.*account c\b", sentences)
    assert re.search(r"start\D*#0 read 60\b", sentences)


def test_no_transfer_is_blamed_for_a_total_that_none_explains(tmp_path: Path) -> None:
    history = [accounts(20, 20, 20, 0), transfer("a", "b", 7, 2, 3), accounts(13, 27, 18, 6), accounts(13, 27, 18, 9)]
    rows, sentences = table(report(tmp_path, history))
    assert not any(row.startswith("transfer") for row in rows)
    assert "half" not in sentences
    assert re.search(r"next read\b[^.]*wrong total", sentences)


def test_two_halves_explain_a_total_that_no_single_one_does(tmp_path: Path) -> None:
    moves = [transfer("a", "b", 7, 2, 9), transfer("b", "c", 3, 3, 9)]
    page = report(tmp_path, [accounts(20, 20, 20, 0), *moves, accounts(20, 27, 23, 5)])
    rows, sentences = table(page)
    assert rows[2:4] == ["transfer #1|*-7 not seen*|+7 seen||", "transfer #2||*-3 not seen*|+3 seen|"]
    assert re.search(r"only\D*\+7 of #1\D*account b\b.*only\D*\+3 of #2\D*account c\b", sentences)
    assert '"7 from a to b"' in page.read_text(), "the timeline has no pairs"


@pytest.mark.parametrize(("later", "lasts"), [(19, True), (14, False)])
def test_a_half_that_is_gone_is_called_a_lost_update_only_if_the_total_stays_wrong(
    tmp_path: Path, later: int, lasts: bool
) -> None:
    moves = [transfer("a", "c", 1, 2, 9), transfer("a", "b", 5, 3, 4)]
    history = [accounts(20, 20, 20, 0), *moves, accounts(15, 25, 20, 5), accounts(19, 25, 21, 10)]
    rows, sentences = table(report(tmp_path, [*history, accounts(later, 25, 21, 12), accounts(14, 25, 21, 14)]))
    assert rows[1:3] == ["earlier: transfer #2|*-5 no longer seen*|+5||", "before: read #3|15|25|20|60"]
    assert rows[-1] == f"after: read #5|{later}|25|21|{'*65*' if lasts else 60}"
    assert re.search(r"all of #1\D*no longer\D*-5 of #2\D*account a\b", sentences)
    assert ("lost update" in sentences) == lasts
    assert bool(re.search(r"next 2 reads[^.]*right total", sentences)) != lasts


def test_transfers_during_an_unexplained_read_are_listed(tmp_path: Path) -> None:
    history = [accounts(20, 20, 20, 0), transfer("a", "b", 7, 2, 9), accounts(21, 20, 20, 6)]
    rows, sentences = table(report(tmp_path, history))
    assert "meanwhile: transfer #1|-7|+7||" in rows
    assert "#1 ran during #2" in sentences


def test_a_long_read_is_labelled_with_its_gap(tmp_path: Path) -> None:
    adds: list[Op] = [("add", n, n, 2 * n, 2 * n + 1) for n in range(20)]
    page = report(tmp_path, [*adds, ("read", None, [n for n in range(20) if n != 7], 50, 51)])
    assert "read → 19 items, no 7" in page.read_text()


def test_the_bank_of_the_own_workload_begins_with_empty_accounts(tmp_path: Path) -> None:
    def read(balances: Sequence[int | None], call: int) -> Op:
        asked = [["r", [4, account], None] for account in range(2)]
        return "txn", asked, [["r", [4, account], held] for account, held in enumerate(balances)], call, call + 1

    moved = [["add", [4, 0], -5], ["add", [4, 1], 5]]
    history = [read([None, None], 0), ("txn", moved, moved, 2, 9), read([None, 5], 3)]
    rows, sentences = table(report(tmp_path, history, "--checker", "capsize.checker.bank:balanced_books"))
    assert rows[2:] == ["transfer #1|*-5 not seen*|+5 seen|", "✗ txn #2|*0*|5|*5*"]
    assert "must stay 0: all accounts began with 0." in sentences


STALE: list[Op] = [*(("write", n, n, 2 * n, 2 * n + 1) for n in range(9)), ("read", None, 7, 20, 21)]


def test_the_report_of_ten_operations_is_small_and_has_no_empty_section(tmp_path: Path) -> None:
    page = report(tmp_path, STALE).read_text()
    assert len(page.encode()) < 150_000
    shown = words(page[page.index("<body>") : page.index("<script")])
    assert not re.search(r"not judged|No schedule|No figures|No fault|no faults|See above", shown)
    for target in re.findall(r'href="#([a-z]+)"', page):
        assert f'id="{target}"' in page


@pytest.mark.parametrize("key", ["k" * 10_000, "a key " * 1_700], ids=["one word", "many words"])
def test_a_key_of_10_000_characters_is_short_everywhere(tmp_path: Path, capsys: Any, key: str) -> None:
    page = report(tmp_path, STALE, key=key).read_text()
    shown, terminal = page[: page.index('<script type="application/json"')], capsys.readouterr().out
    assert key[:100] not in shown + terminal
    assert re.search(r"\b7 \D*#7\D* 8 \D*replaced", words(shown)), "the sentence goes on after the key"
    assert "read → 7" in terminal
    assert key[:500] not in page


@pytest.mark.browser
@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_the_accounts_fit_a_phone(tmp_path: Path, open_page: Callable[..., Any], scheme: str) -> None:
    page = open_page(report(tmp_path, BANK), 360, 740, color_scheme=scheme)
    box = page.locator(".difference table").bounding_box()
    assert box["x"] + box["width"] <= 360
    assert box["y"] + box["height"] <= 740
    assert page.evaluate("document.documentElement.scrollWidth") <= 360
