"""The page shows the stacks and links the data that a run has kept, and says what is missing."""

import json

from capsize.report.html.page import render


def page_of(folder, facts, files):
    for name, text in {"run.json": json.dumps(facts), **files}.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return render(folder, in_folder=True)


def test_a_long_dump_keeps_both_ends_and_stays_text(tmp_path):
    dump = "<b>first</b>\n" + "\tat Thread.run\n" * 100_000 + "Found 1 deadlock."
    page = page_of(tmp_path, {"stacks": {"n1": {"at_end": True}}}, {"stacks/n1.txt": dump})
    assert "&lt;b&gt;first" in page
    assert "Found 1 deadlock." in page
    assert len(page) < len(dump)


def test_only_files_that_exist_in_the_run_are_shown(tmp_path):
    data = {"n1": {"left_out": ["big.db"], "left_out_count": 1}, "n2": {}, "n3": {"error": "host lost"}}
    files = {"data/n1.tar.gz": "x", "stacks/n1.txt": "", "../notes.txt": "not of this run"}
    page = page_of(tmp_path / "run", {"data": data, "stacks": {"../../notes": {}}}, files)
    section = page.partition('id="node-data"')[2].partition("</section>")[0]
    assert section.count("href=") == 1
    assert all(words in section for words in ("big.db", "removed", "host lost"))
    assert "not of this run" not in page
