"""The served store in a real Chromium: search, sort, compare, follow, files; mouse and keyboard, narrow and wide."""

import json
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from itertools import pairwise
from pathlib import Path
from typing import Any
from urllib.parse import urljoin

import pytest
from scripted_runs import play

from capsize.cluster.backends.run_manifest import ProcessIdentity

pytestmark = pytest.mark.browser
Visit = Callable[..., Any]


@pytest.fixture(scope="module")
def store(build: Callable[..., Path], tmp_path_factory: pytest.TempPathFactory) -> Path:
    from capsize.report.html.page import write_html

    root = tmp_path_factory.mktemp("pages") / "store"
    for seed, kind in enumerate(("valid", "invalid", "unknown"), 1):
        folder = build(root / "register" / f"20261123T10150{seed}Z-s{seed}", kind, pace_s=0.2, seed=seed)
        run = json.loads((folder / "run.json").read_text())
        run |= {"campaign": "20261123T101500Z-s1", "started_at": f"2026-11-23T10:15:0{seed}+00:00"}
        (folder / "run.json").write_text(json.dumps(run))
        write_html(folder)
    going = build(root / "kv" / "20261123T111500Z-s9", "valid", pace_s=0.1, seed=9)
    (going / "verdict.json").rename(going / ".verdict.json")
    (going / "capsize.log").write_text("2026-11-23 11:15:00 INFO capsize.test.running cluster up\n")
    run = json.loads((going / "run.json").read_text()) | {"owner": str(ProcessIdentity.this())}
    (going / "run.json").write_text(json.dumps(run))
    roll = {"version": 1, "planned": 3, "argv": ["capsize", "campaign"], "runs": [
        {"folder": f"register/20261123T10150{seed}Z-s{seed}", "exit_code": 0} for seed in (1, 2, 3)]}  # fmt: skip
    (root / "campaigns").mkdir()
    (root / "campaigns" / "20261123T101500Z-s1.json").write_text(json.dumps(roll))
    finding = root / "register" / "findings" / "lost-write"
    finding.mkdir(parents=True)
    (root / "register" / "hunt.json").write_text(json.dumps({"status": "3 runs", "owner": run["owner"]}))
    first = {"trial": {"schedule": {"steps": []}}, "evidence": "20261123T101502Z-s2"}
    found = {"name": "lost-write", "status": "new", "runs": 1, "open": True, "first": first, "smallest": None}
    (finding / "finding.json").write_text(json.dumps(found))
    (finding / "issue.md").write_text("# A write is lost")
    return root


@pytest.fixture(scope="module")
def printed(store: Path) -> Iterator[str]:
    command = [sys.executable, "-m", "capsize", "serve", "--store", str(store), "--port", "0"]
    process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
    assert process.stdout is not None
    yield process.stdout.readline().strip()
    process.send_signal(signal.SIGINT)
    assert process.wait(timeout=60) == 0


@pytest.fixture
def url(printed: str) -> str:
    return printed.partition("?")[0]


def fetch_outside_chromium(route: Any) -> None:
    """Chromium aborts its requests when any network interface changes, which happens with each Docker test."""
    if route.request.resource_type == "eventsource":  # it never ends, and reconnects by itself
        route.continue_()
    else:
        route.fulfill(response=route.fetch(max_redirects=0))


@pytest.fixture
def visit(browser: Any, printed: str, url: str) -> Iterator[Visit]:
    """`visit(path)` opens a page; at the end no error and no request to anywhere else may have been seen.

    With `still`, the list does not renew itself every few seconds, which replaces what a test measures or clicks.
    """
    contexts: list[Any] = []
    wrong: list[str] = []

    def visited(path: str, width: int = 1440, height: int = 900, *, still: bool = False, **options: Any) -> Any:
        context = browser.new_context(viewport={"width": width, "height": height}, reduced_motion="reduce", **options)
        contexts.append(context)
        context.request.get(printed)  # sets the cookie
        context.route(f"{url}**", fetch_outside_chromium)
        page = context.new_page()
        if still:
            page.add_init_script("window.setInterval = () => 0")
        page.on("console", lambda said: wrong.append(said.text) if said.type in ("error", "warning") else None)
        page.on("pageerror", lambda error: wrong.append(str(error)))
        page.on(
            "request",
            lambda sent: wrong.append(sent.url) if not sent.url.startswith((url, "data:")) else None,
        )
        page.goto(url.rstrip("/") + path)
        return page

    yield visited
    errors = [message for message in wrong if "ERR_NETWORK_CHANGED" not in message]
    for context in contexts:
        context.unroute_all(behavior="ignoreErrors")
        context.close()
    assert errors == []


def states(page: Any) -> list[str]:
    found: list[str] = page.locator("tr[data-state]").evaluate_all("rows => rows.map((row) => row.dataset.state)")
    return found


@pytest.mark.slow
@pytest.mark.long
def test_typing_searches_and_ticking_filters(visit: Visit) -> None:
    page = visit("/")
    assert sorted(states(page)) == ["invalid", "running", "unknown", "valid"]
    page.keyboard.press("Tab")
    page.locator("#ask [name=q]").focus()
    page.keyboard.type("lost-write")
    page.wait_for_function("() => document.querySelectorAll('tr[data-state]').length === 1")
    assert states(page) == ["invalid"]
    assert page.evaluate("document.activeElement.name") == "q"
    page.wait_for_function("() => location.href.includes('q=lost-write')")
    page.fill("#ask [name=q]", "")
    page.check("#ask [name=state][value=unknown]")
    page.wait_for_function(
        "() => [...document.querySelectorAll('tr[data-state]')].map((row) => row.dataset.state).join() === 'unknown'"
    )
    page.reload()
    assert states(page) == ["unknown"]
    page.click("#all")
    page.select_option("#ask [name=fault]", "partition")
    page.fill("#ask [name=q]", "no such run")
    page.wait_for_function("() => document.body.textContent.includes('No run matches these filters')")


def test_a_heading_sorts_and_sorts_back(visit: Visit) -> None:
    page = visit("/", still=True)
    page.click("a.sort >> text=verdict")
    page.wait_for_function("() => document.querySelector('tr[data-state]').dataset.state === 'invalid'")
    assert states(page) == ["invalid", "unknown", "valid", "running"]
    assert page.locator("th[aria-sort=ascending]").inner_text().startswith("verdict")
    page.keyboard.press("Enter")
    page.wait_for_function("() => document.querySelector('tr[data-state]').dataset.state === 'running'")
    assert states(page) == ["running", "valid", "unknown", "invalid"]


def test_the_list_works_without_its_script(visit: Visit) -> None:
    page = visit("/", java_script_enabled=False)
    page.fill("#ask [name=q]", "lost-write")
    with page.expect_navigation():
        page.click("#ask button[type=submit]")
    assert page.locator("tr[data-state]").count() == 1
    assert page.locator("tr[data-state]").get_attribute("data-state") == "invalid"


@pytest.mark.slow
@pytest.mark.long
def test_two_ticked_runs_are_compared(visit: Visit) -> None:
    page = visit("/")
    assert page.locator("#compare").is_disabled()
    for seed in (1, 2):
        page.check(f"input[value='register/20261123T10150{seed}Z-s{seed}']")
    page.click("#compare")
    page.wait_for_url("**/compare?*")
    page.go_back()
    page.click("#compare")
    page.wait_for_url("**/compare?*")
    assert "INVALID" in page.locator("main").inner_text()
    assert "lost-write" in page.locator("#anomalies").inner_text()
    assert "config" not in page.locator("#setting table").first.inner_text()
    assert "✗ INVALID" in page.locator(".verdict h2").first.inner_text()
    with page.expect_navigation():
        page.click("text=Swap A and B")
    assert "✓ VALID" in page.locator(".verdict h2").first.inner_text()
    page.goto(page.url.split("?")[0])
    page.locator("select[name=run]").first.select_option("register/20261123T101503Z-s3")
    with page.expect_navigation():
        page.click("main button[type=submit]")
    assert page.locator("#axes").is_visible()


@pytest.mark.slow
def test_a_run_leads_to_its_report_and_back(visit: Visit) -> None:
    page = visit("/run/register/20261123T101502Z-s2")
    assert "lost-write" in page.locator("main").inner_text()
    page.click("text=Open the report")
    page.wait_for_function("() => document.body?.dataset.ready !== undefined")
    page.locator(".example .step", has_text="write 90002").locator("p a.jump").click()
    assert page.locator("#details h3").inner_text().endswith("write [lost] 90002")
    page.fill("[name=search]", "90001")
    page.keyboard.press("Enter")
    assert page.locator("#found").inner_text() == "2 of 2", "the search begins at the anomaly, after the write"
    with page.expect_navigation():
        page.click("text=Files, logs, compare")
    with page.expect_navigation():
        page.click("text=nodes/n1/trace.jsonl")
    page.fill("[name=find]", '"ev": "commit"')
    with page.expect_navigation():
        page.keyboard.press("Enter")
    assert page.locator("ol.text li").count() > 0
    with page.expect_navigation():
        page.locator("ol.text a").first.click()
    assert '"ev": "commit"' in page.locator("ol.text li").first.inner_text()
    with page.expect_navigation():
        page.click("text=end")
    assert page.locator("ol.text li").count() > 1
    with page.expect_download() as saved:
        page.click("text=download")
    assert saved.value.suggested_filename == "trace.jsonl"


def test_a_report_cannot_reach_the_pages_around_it(visit: Visit, url: str) -> None:
    page = visit("/run/register/20261123T101501Z-s1/report.html")
    page.wait_for_function("() => document.body?.dataset.ready !== undefined")
    assert page.evaluate("self.origin") == "null"
    assert page.evaluate("(() => { try { return localStorage.length; } catch { return 'refused'; } })()") == "refused"
    assert "All runs" in page.locator("body > p").first.inner_text()


@pytest.mark.slow
@pytest.mark.long
def test_a_campaign_shows_its_runs(visit: Visit) -> None:
    page = visit("/campaigns")
    page.click("a[href^='/campaign/']")
    page.wait_for_url("**/campaign/*")
    assert states(page) == ["invalid", "unknown", "valid"]
    assert "lost-write in 1 of 3 runs" in page.locator("main").inner_text()
    page.click("text=list and compare its runs")
    page.wait_for_url("**/?campaign=*")
    assert page.locator("tr[data-state]").count() == 3


@pytest.mark.slow
@pytest.mark.long
def test_a_run_that_goes_on_is_followed_to_its_verdict(visit: Visit, store: Path) -> None:
    folder = store / "kv" / "20261123T111500Z-s9"
    page = visit("/")
    page.click("text=watch live")
    assert page.locator("#state").inner_text() == "▸ running"
    before = int(page.locator("#ok").inner_text().replace(",", ""))
    assert "cluster up" in page.locator("#log").inner_text()
    with (folder / "history.jsonl").open("a") as file:
        ask = {"index": 0, "time_ns": 31_000_000_000, "process": 77777, "type": "invoke", "f": "read", "key": 1}
        file.write(json.dumps(ask) + "\n" + json.dumps(ask | {"type": "ok", "time_ns": 31_002_000_000}) + "\n")
        hit = {"id": 9, "phase": "inject", "fault": {}, "targets": ["n1"], "landed": True}
        file.write(json.dumps({"time_ns": 31_003_000_000, "process": "nemesis", "type": "info", "f": "slow-disk",
                               "value": hit}) + "\n")  # fmt: skip
    page.wait_for_function("() => document.getElementById('faults').textContent.includes('slow-disk')")
    assert int(page.locator("#ok").inner_text().replace(",", "")) == before + 1
    assert "slow-disk of n1 begins" in page.locator("#news").inner_text()
    assert page.locator("#over").is_hidden()
    (folder / ".verdict.json").rename(folder / "verdict.json")
    page.wait_for_function("() => !document.getElementById('over').hidden")
    assert page.locator("#state").inner_text() == "✓ valid"
    page.click("#over a")
    page.wait_for_function("() => document.body?.dataset.ready !== undefined")


@pytest.mark.long
@pytest.mark.slow
@pytest.mark.parametrize(
    "path", ["/", "/campaigns", "/campaign/20261123T101500Z-s1", "/run/register/20261123T101502Z-s2", "/compare",
             "/compare?run=register/20261123T101501Z-s1&run=register/20261123T101502Z-s2",
             "/run/register/20261123T101502Z-s2/live", "/run/register/20261123T101502Z-s2/files/history.jsonl"],
)  # fmt: skip
def test_every_page_fits_every_width_and_both_themes(visit: Visit, path: str) -> None:
    page = visit(path)
    for width, height in ((360, 740), (1440, 900), (3840, 2160)):
        page.set_viewport_size({"width": width, "height": height})
        assert page.evaluate("document.documentElement.scrollWidth") <= width, width
    light = page.evaluate("getComputedStyle(document.body).backgroundColor")
    page.locator("#theme").focus()
    page.keyboard.press("Enter")
    assert page.evaluate("getComputedStyle(document.body).backgroundColor") != light
    page.reload()
    assert page.evaluate("getComputedStyle(document.body).backgroundColor") != light


def test_a_served_report_keeps_the_theme_and_passes_it_on(visit: Visit) -> None:
    page = visit("/run/register/20261123T101501Z-s1", still=True)
    page.click("#theme")
    page.click("text=Open the report")
    page.wait_for_function("() => document.body?.dataset.ready !== undefined")
    assert page.get_attribute("html", "data-theme") == "dark"
    with page.expect_response("**/theme/light"):
        page.click("#theme", no_wait_after=True)
    page.goto(urljoin(page.url, "/campaigns"))
    assert page.get_attribute("html", "data-theme") == "light"


def test_a_copied_address_asks_for_the_token_and_then_opens(visit: Visit, printed: str, url: str) -> None:
    context = visit("/campaigns").context
    context.clear_cookies()
    page = context.new_page()
    assert page.goto(f"{url}?q=lost-write").status == 403
    page.fill("[name=token]", printed)
    page.keyboard.press("Enter")
    page.wait_for_selector("tr[data-state]")
    assert states(page) == ["invalid"]


def test_the_labels_of_faults_on_the_live_page_do_not_overlap(visit: Visit) -> None:
    page = visit("/run/register/20261123T101502Z-s2/live", 390)
    page.wait_for_function("() => latest")
    boxes = page.evaluate("""() => {
        const boxes = [];
        canvas.getContext('2d').fillText = function (text, x, y) {
            if (text === 'partition') boxes.push([y, x, x + this.measureText(text).width]);
        };
        const start = latest.seconds[0][0];
        const starts = [...Array(30).keys()].map((k) => start + k);
        latest.windows = starts.map((from_s) => ({ name: 'partition', from_s, to_s: from_s + 2 }));
        draw();
        return boxes;
    }""")
    assert len(boxes) > 3
    assert all(one[0] != other[0] or one[2] <= other[1] for one, other in pairwise(sorted(boxes)))


def test_the_list_cuts_no_text(visit: Visit) -> None:
    page = visit("/", 1280, 800, still=True)
    cells = page.locator("table.runs td")
    assert cells.evaluate_all("cells => cells.length && cells.every((cell) => cell.scrollWidth <= cell.clientWidth)")


def test_a_hunt_leads_to_its_finding_and_its_runs(visit):
    page = visit("/hunt/register", 360, 740)
    assert "running" in page.inner_text("main")
    assert page.evaluate("document.documentElement.scrollWidth") <= 360
    page.click("main a >> text=report")
    page.wait_for_url("**/20261123T101502Z-s2/report.html")
    page.go_back()
    page.click("text=list its tests")
    page.wait_for_selector("tr[data-state=invalid]")


@pytest.fixture
def more_runs(store):
    """Remove the runs that a test adds to the store."""
    before = set(store.glob("[rs]*/2*"))
    yield
    for path in set(store.glob("[rs]*/2*")) - before:
        shutil.rmtree(path) if path.is_dir() else path.unlink()


@pytest.mark.usefixtures("more_runs")
@pytest.mark.parametrize("width", [1280, 360])
def test_a_run_is_followed_test_by_test_and_then_compared(visit, store, width):
    page, seen = visit("/", width, still=True), []

    def look(name):
        page.goto(urljoin(page.url, "/latest"))
        seen.append((page.inner_text("h1").split()[-1], page.inner_text("#counts")))

    assert play(store, "run --seed 5") == 0
    assert play(store, "run --seed 6", {"lost-tail": ["lost-write"]}, look) == 1
    assert seen[0] == ("RUNNING", "3 tests: 3 pending")
    assert seen[1] == ("RUNNING", "3 tests: 1 passed, 2 pending")
    page.wait_for_function("() => document.querySelector('.next')?.textContent.startsWith('capsize shrink')")
    assert page.evaluate("document.documentElement.scrollWidth") <= width
    page.click("#tests a >> text=restart")
    page.wait_for_function("() => document.body?.dataset.ready !== undefined")
    assert page.locator(".next").count() == 0
    page.click("text=The whole run: invalid")
    page.click("nav >> text=Runs")
    page.wait_for_selector("#compare")
    assert states(page)[:2] == ["invalid", "valid"]
    for box in page.locator("#picked [name=run]").all()[:2]:
        box.check()
    page.fill("#ask [name=q]", "lost-write seed 6")
    page.wait_for_selector("text=the filters hide 1")
    page.click("#compare")
    assert page.inner_text("#results tbody tr").split() == ["lost-tail", "failed:", "lost-write", "passed"]
    assert page.locator("#results tbody tr:visible").count() == 1
    assert page.evaluate("document.documentElement.scrollWidth") <= width
    page.click("#results a")
    assert "lost-write" in page.inner_text("#anomalies")
