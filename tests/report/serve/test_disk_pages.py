"""The pages that runs and campaigns leave in the store, and the list of runs."""

import html
import json
import re
import shutil
from dataclasses import replace
from urllib.parse import unquote

import pytest
from scripted_runs import HOSTILE, play, record_of

from capsize.api.checking.html_report import write_run
from capsize.api.checking.path_result import PathResult
from capsize.cluster.backends.run_manifest import ProcessIdentity
from capsize.history.suite_record import Result, ResultRow
from capsize.masking import add_secret
from capsize.report.serve.confined import Confined
from capsize.report.serve.disk_pages import MAX_LISTED, write_index, write_run_page
from capsize.report.serve.run_list import Catalogue, choose, record_row
from capsize.report.stored_run import StoredRun

CLIPBOARD = ["clipboard-read", "clipboard-write"]


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    """A valid campaign of one run, and then a run whose first test fails."""
    root = tmp_path_factory.mktemp("pages") / "a #1"
    assert play(root, "campaign --runs 1 --seed 17") == 0
    assert play(root, "run --seed 7", {"restart": ["lost-write"], "second-term": ["missed", "passed"]}) == 1
    return root


def states(store):
    return re.findall(r'<tr data-state="([^"]*)"', (store / "index.html").read_text())


def test_a_failed_run_is_one_row_and_none_of_its_tests_is_a_valid_run(store):
    assert states(store) == ["invalid", "valid"]
    failed, _ = Catalogue(Confined(store)).rows()
    assert [part.test for part in failed.parts] == ["second-term"], "its first try"


def test_every_link_on_the_disk_leads_to_a_file(store):
    pages = [store / "index.html", *store.glob("suites/*.html"), *store.glob("campaigns/*.html")]
    assert len(pages) == 4
    for page in [*pages, *store.glob("*/2*/report.html")]:
        urls = re.findall(r'<a [^>]*href="([^"#]+)"', re.sub("(?s)<script.*?</script>", "", page.read_text()))
        assert urls, page
        assert [url for url in urls if not (page.parent / unquote(url)).is_file()] == [], page


def test_the_page_has_every_test_and_the_next_step_of_the_record(store):
    record = record_of(store)
    page = html.unescape((store / "suites" / f"{record.name}.html").read_text())
    assert f'class="next">{record.next}<' in page
    assert all(test.name in page and test.rule in page for test in record.tests)
    commands = re.findall(r"capsize check '([^']*)' --write", page)
    assert commands == [str(store / test.folder) for test in record.tests if test.result == Result.PASSED]


def test_users_text_stays_text(store, tmp_path):
    record = record_of(store)
    texts = dict.fromkeys(("name", "reason", "anomaly", "known_bug", "rule", "repeat", "folder"), HOSTILE)
    texts |= dict.fromkeys(("effect", "circumstances", "conditions"), HOSTILE)
    tests = (replace(record.tests[0], **texts), replace(record.tests[1], reason=HOSTILE))
    texts = dict.fromkeys(("system", "workload", "repeat", "checked", "next", "campaign"), HOSTILE)
    record = replace(record, tests=tests, because=(HOSTILE,), notes=(HOSTILE,), options={HOSTILE: HOSTILE}, **texts)
    record.write(tmp_path)
    for page in (write_run_page(tmp_path, record), tmp_path / "index.html"):
        assert "&lt;script&gt;" in page.read_text()
        assert not re.search("<script|\u202e", page.read_text().partition("<body")[2])


@pytest.mark.parametrize("secret", ["1234", "p<ss&\"word'" * 9])
def test_an_option_that_is_a_secret_is_in_no_page(store, tmp_path, monkeypatch, secret):
    monkeypatch.setattr("capsize.masking._rules", {})
    add_secret(secret, "password")
    record = replace(record_of(store), options={"password": secret})
    record.write(tmp_path)
    for page in (write_run_page(tmp_path, record), tmp_path / "index.html"):
        assert re.findall(r"password=([^ <]*)", page.read_text()) == ["***"]


def test_a_seed_or_a_verdict_finds_only_its_runs(store):
    rows = Catalogue(Confined(store)).rows()
    found = {text: [row.seed for row in choose(rows, text=text)] for text in ("seed 7", "valid", "lost-w", "restart")}
    assert found == {"seed 7": [7], "valid": [17], "lost-w": [7], "restart": [7, 17]}


def test_a_search_finds_results_and_the_seeds_of_tests_but_nothing_within_a_word(store):
    record = record_of(store)
    tests = (replace(record.tests[1], name="installed-snapshot", seed=4711), ResultRow("join", Result.SKIPPED))
    left = (ResultRow("join", Result.LEFT), ResultRow("restart", Result.FAILED, anomaly="majority-stalled"))
    rows = [record_row(replace(record, seed=1, tests=tests), goes_on=False)]
    rows.append(record_row(replace(record, seed=2, tests=left), goes_on=False))
    expected = {"stall": [2], "left": [2], "skipped": [1], "4711": [1], "seed 4711": [1], "seed 47": [], "snap": [1]}
    assert {text: [row.seed for row in choose(rows, text=text)] for text in expected} == expected


def test_the_command_for_a_report_names_a_users_workload(store, tmp_path):
    record = replace(record_of(store), workload="mine.py:Mine")
    record.write(tmp_path)
    page = write_run_page(tmp_path, record).read_text()
    assert " --checker mine.py:Mine --write" in page


def test_the_page_of_a_run_links_a_report_that_is_written_later(store, tmp_path):
    root, record = shutil.copytree(store, tmp_path / "store", symlinks=True), record_of(store)
    passed, page = record.tests[1].folder, root / "suites" / f"{record.name}.html"
    assert f"{passed}/report.html" not in page.read_text()
    write_run(PathResult(root / passed, StoredRun.read(root / passed).verdict, run=root / passed))
    assert f"{passed}/report.html" in page.read_text()


@pytest.mark.parametrize(
    ("is_alive", "has_failed", "state"),
    [(True, False, "running"), (True, True, "invalid"), (False, False, "unknown"), (False, True, "invalid")],
)
def test_a_run_that_has_not_ended_is_never_valid(store, tmp_path, is_alive, has_failed, state):
    record, owner = record_of(store), ProcessIdentity.this()
    tests = tuple(test for test in record.tests if has_failed or test.result == Result.PASSED)
    owner = owner if is_alive else replace(owner, start="0")
    replace(record, tests=tests, exit_code=None, owner=str(owner)).write(tmp_path)
    assert [(row.state, row.goes_on) for row in Catalogue(Confined(tmp_path)).rows()] == [(state, is_alive)]


@pytest.mark.parametrize(("content", "others"), [(None, []), ("{", ["unreadable"]), ('{"version": 9}', ["unreadable"])])
def test_tests_without_their_record_are_listed_but_not_as_valid_runs(store, tmp_path, content, others):
    root = shutil.copytree(store, tmp_path / "store", symlinks=True)
    path = root / "suites" / f"{record_of(store).name}.json"
    path.unlink() if content is None else path.write_text(content)
    write_index(root)
    assert sorted(states(root)) == ["invalid", *["part of a run"] * 3, *others, "valid"]


def test_further_clusters_of_release_0_11_belong_to_their_run(tmp_path):
    clusters = [{"folder": f"2027010{day}T000000Z-s1"} for day in (1, 2)]
    runs = [{"clusters": clusters, "cluster": {"number": 1}}, {"cluster": {"number": 2}}, {"cluster": {"number": 2}}]
    for day, run in enumerate(runs, 1):
        folder = tmp_path / "register" / f"2027010{day}T000000Z-s1"
        folder.mkdir(parents=True)
        (folder / "run.json").write_text(json.dumps(run))
        (folder / "verdict.json").write_text(json.dumps({"valid": day > 1}))
    write_index(tmp_path)
    assert states(tmp_path) == ["part of a run", "invalid"]
    assert "register/20270102T000000Z-s1" in (tmp_path / "index.html").read_text()


@pytest.mark.slow
def test_a_large_store_is_not_read_for_a_page(store, tmp_path, monkeypatch):
    record = record_of(store)
    for number in range(3 * MAX_LISTED):
        name = f"20270101T00{number:04}Z-s1"
        for folder in (tmp_path / "register" / f"{name}-restart", tmp_path / "old" / f"2020{name[4:]}"):
            folder.mkdir(parents=True)
            (folder / "run.json").write_text("{}")
        tests = (replace(record.tests[0], folder=f"register/{name}-restart"),)
        replace(record, name=name, tests=tests).write(tmp_path)
    reads, read = [], Confined.read
    monkeypatch.setattr(Confined, "read", lambda self, *parts: (reads.append(parts[0]), read(self, *parts))[1])
    write_run_page(tmp_path, replace(record, exit_code=None))
    assert reads == []
    write_run_page(tmp_path, record)
    assert reads == ["suites"] * (MAX_LISTED + 1)
    assert len(states(tmp_path)) == MAX_LISTED


def test_a_users_own_index_is_never_replaced(tmp_path):
    (tmp_path / "index.html").write_text("mine")
    assert play(tmp_path, "run") == 0
    assert (tmp_path / "index.html").read_text() == "mine"


@pytest.mark.browser
@pytest.mark.parametrize(("width", "height"), [(1280, 720), (360, 740)])
def test_the_index_leads_to_a_failure_and_back_without_a_server(store, browser, width, height):
    with browser.new_context(viewport={"width": width, "height": height}, permissions=CLIPBOARD) as context:
        page = context.new_page()

        def is_on_the_first_screen(selector):
            box = page.locator(selector).first.bounding_box()
            fits = page.evaluate("document.documentElement.scrollWidth") <= width
            return fits and box["x"] + box["width"] <= width and box["y"] + box["height"] <= height

        page.goto((store / "index.html").as_uri())
        assert is_on_the_first_screen("tr[data-state=valid]")
        page.click("tr[data-state=invalid] a")
        page.wait_for_url("**/suites/*.html")
        assert page.inner_text("#counts") == "3 tests: 1 failed, 2 passed"
        assert all(map(is_on_the_first_screen, ("h1", ".next", "#failures a")))
        page.click(".next + button")
        page.wait_for_selector("text=copied")
        assert page.evaluate("navigator.clipboard.readText()") == record_of(store).next
        page.click("#theme")
        page.click("#failures a")
        page.wait_for_url("**-restart/report.html")
        assert page.get_attribute("html", "data-theme") == "dark"
        assert is_on_the_first_screen("#whole")
        assert page.locator("#scenarios .scroll").evaluate("box => box.scrollWidth <= box.clientWidth")
        page.click("#whole")
        page.wait_for_url("**/suites/*.html")
