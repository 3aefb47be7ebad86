"""The lanes and rows of simulated runs: what a reader sees is compared with what the simulator recorded."""

import html
import re
from dataclasses import replace
from functools import cache
from pathlib import Path

import pytest
from simulated import Simulated, keep
from stored_trials import stored_run
from truth_of_scene import untrue

from capsize.report.html.page import render
from capsize.report.html.summary.node_states import cut_text


@cache
def run_of(mutant: str) -> Simulated:
    return stored_run(mutant, "short-faults")


def page_of(mutant: str, folder: Path) -> str:
    run = run_of(mutant)
    keep(replace(run, history=run.run.history()), folder)  # with the lines of the nemesis
    return render(folder)


def account(page: str) -> str:
    """Return the words of the first screen, of the folds with more rows and with the causes, and all headings."""
    parts = re.findall(r'(?s)<h1>.*?</header>|<details id="(?:steps|diagnosis)".*?</details>|<h3>.*?</h3>', page)
    return html.unescape(re.sub(r"<[^>]+>", "", "".join(parts))).replace("\xa0", " ")


CAUSES = {
    "commit.regress": ["✗ its commit index falls from", r"receives from n\d: AppendEntries.* ms earlier"],
    "log.no_prev_check": [r"receives from n\d: AppendEntries.*\(after entry.*its log ends at"],
    "vote.reply_before_persist": [
        r"(?s)✗ sends n\d: vote granted.*syncs term \d+ and its vote",
        "Vote persisted too late",
    ],
    "term.no_persist": ["Vote never persisted: n2 never stored term 1 with its vote", "in memory it has term 1"],
    "vote.write_error_ignored": ["while it was starting", r"made to fail .* reported \d+ syncs", "is ended and start"],
    "read.quorum_minus_one": ["n2 served reads under a lease"],
    "read.follower_local": [r"\(follower\) ✗ read → "],
    "quorum.minority": ["without the votes of a majority", "✗ becomes leader", "lost-write"],
    "apply.leader_only": [r"(?s)cas .* on key \S+ \(#\d+\).*hash A.*replayed after a restart.*hash B", "0 changed its"],
    "disk.leader_no_fsync": [r"n2.* must not count for entry \d+", "n2 held its log durably up to"],
    "disk.rename_unsynced": ["cannot start again", r"the data of /raft/meta \(it had renamed a new file"],
    "quorum.unsorted_match": ["n2 and n3, a majority .* had entry 469 of its own term 4, but .* stayed at 145"],
    "vote.prevote_counts": [r"(?s)becomes candidate.*pre-vote granted.*✗ becomes leader"],
    "dedup.none": [r"(?s)(\w+ \S+ on key \S+ \(#\d+\)).*✗ applies entry \d+ of term \d+: \1"],
    "dedup.evict_early": ["took effect again, at index"],
    "snap.no_sessions": ["took effect again, at index"],
    "snap.index_mismatch": ["other data from a snapshot than from the log", "✗ installs a snapshot up to 5"],
    "snap.nonatomic_write": [r"(?s)has discarded its log up to entry 6.*it has no snapshot"],
    "snap.boundary_ae": ["its snapshot ends at"],
    "sm.map_order": ["Not deterministic"],
    "disk.no_folder_sync": [r"lost the creation or renaming of .*/raft/meta"],
    "disk.stale_last_written": [r"(?s)truncates its log back to.*✗ sends"],
    "recover.append_after_torn_tail": ["hit by torn-tail .* had started after that"],
    "log.ack_own_last_index": ["has up to 21.* more than it has sent: its log ends at entry 20"],
    "term.no_stepdown": ["✗ receives from n2: pre-vote refused"],
    "sm.local_error": ["had no effect, but changed the same data"],
    "sm.random": ["had no effect, but changed the same data"],
    "apply.twice_after_restart": [r"(?s)restarts in term .* its log ends at entry (\d+) .*✗ applies entry \1 "],
    "vote.carried_to_new_term": [r"(?s)syncs term 1 and no vote to its disk.*✗ sends n\d: RequestVote, term 1"],
    "vote.count_duplicates": ["vote granted, term 1, the same message again"],
}
"""What the page must show of a mutant."""
LONG = (pytest.mark.slow, pytest.mark.long)
QUICK = ("commit.regress", "log.no_prev_check", "vote.reply_before_persist")


@pytest.mark.slow
@pytest.mark.parametrize("bug", [pytest.param(bug, marks=[] if bug in QUICK else LONG) for bug in CAUSES])
def test_the_page_shows_the_cause_and_nothing_untrue(bug: str, tmp_path: Path) -> None:
    page = page_of(bug, tmp_path)
    words = account(page)
    assert [shown for shown in CAUSES[bug] if not re.search(shown, words)] == [], words
    assert untrue(page, run_of(bug)) == []
    assert not re.search(r'0x[0-9a-f]|[{}]|":', words), "a hash or JSON"
    assert 'id="notes"' not in page
    assert len(page.encode()) < 340_000
    assert "not judged" not in page[: page.index("<script")]


@pytest.mark.slow
def test_a_page_that_is_too_large_loses_folded_proofs_only(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    whole = page_of("commit.regress", tmp_path)
    monkeypatch.setattr("capsize.report.html.page.LARGEST_SIMULATED", len(whole.encode()) - 1)
    smaller = render(tmp_path)
    assert len(smaller) < len(whole)
    assert smaller.partition('id="others"')[0] == whole.partition('id="others"')[0]
    assert re.findall(r'id="anomaly-\d+"', smaller) == re.findall(r'id="anomaly-\d+"', whole)


@pytest.fixture(scope="module")
def true_page(tmp_path_factory: pytest.TempPathFactory) -> str:
    return page_of("log.no_prev_check", tmp_path_factory.mktemp("true"))


@pytest.mark.parametrize(
    ("said", "instead"),
    [
        (r'title="leader, term', 'title="follower, term'),
        (r'title="follower, term \d+', 'title="down'),
        (r'title="leader, term \d+', 'title="paused'),
        (r"its commit index is ", "its commit index is 1"),
        (r"receives from n\d", "receives from n9"),
        (r'(--track:4"><time><a class="jump" href="#at-)', r"\g<1>9"),
    ],
)
def test_a_false_role_fact_or_place_is_noticed(said: str, instead: str, true_page: str) -> None:
    page = re.sub(said, instead, true_page)
    assert untrue(page, run_of("log.no_prev_check")) != []


@pytest.mark.slow
def test_a_false_operation_is_noticed(tmp_path: Path) -> None:
    page = re.sub(r">#\d+</a>", ">#1</a>", page_of("read.follower_local", tmp_path))
    assert untrue(page, run_of("read.follower_local")) != []


def test_only_the_side_without_a_majority_counts_as_cut_off() -> None:
    nodes = ["n1", "n2", "n3"]
    deaf = frozenset({("n1", "n2"), ("n3", "n2")})
    assert [cut_text(node, nodes, deaf) for node in nodes] == [None, "partly cut off", None]
    alone = deaf | {(b, a) for a, b in deaf}
    assert [cut_text(node, nodes, alone) for node in nodes] == [None, "cut off", None]
    bridge = frozenset({("n1", "n3"), ("n3", "n1")})
    assert [cut_text(node, nodes, bridge) for node in nodes] == ["partly cut off", None, "partly cut off"]
