"""The pages that a campaign leaves in the store."""

from __future__ import annotations

import json
import re
import shutil
from urllib.parse import unquote

import pytest

from capsize.report.html.page import write_html
from capsize.report.serve.campaign_pages import CampaignPages

NAME = "20261123T101500Z-s1"


@pytest.fixture(scope="module")
def finished(build, tmp_path_factory):
    root = tmp_path_factory.mktemp("campaign") / "store"
    runs = [{"repeat": "capsize run --seed 4", "error": "<b>no room</b>"}]
    for seed, kind in enumerate(("valid", "invalid", "unknown"), 1):
        folder = build(root / "a #1" / f"20261123T10150{seed}Z-s{seed}", kind, pace_s=0.5, seed=seed)
        run = json.loads((folder / "run.json").read_text())
        run["config"]["faults"] = [f"a-long-name-of-a-fault:{number}" for number in range(13)]
        (folder / "run.json").write_text(json.dumps(run))
        write_html(folder)
        runs.append({"folder": folder.relative_to(root).as_posix()})
    (root / "campaigns").mkdir()
    for name in ("20261122T000000Z-s9", NAME):
        data = {"version": 1, "planned": 4, "argv": ["capsize", "campaign"], "runs": runs}
        (root / "campaigns" / f"{name}.json").write_text(json.dumps(data))
        assert CampaignPages(root, name).write() == root / "index.html"
    return root


@pytest.mark.parametrize(("name", "links"), [("index.html", 4), (f"campaigns/{NAME}.html", 3)])
def test_every_link_leads_to_a_file_and_the_most_severe_run_is_first(finished, name, links):
    page = (finished / name).read_text()
    targets = [(finished / name).parent / unquote(url) for url in re.findall(r'<a [^>]*href="([^"]*)"', page)]
    assert len(targets) == links
    assert all(target.is_file() for target in targets)
    assert re.findall(r'<a class="state (\w+)"', page) == ["invalid", "unknown", "valid"]
    assert "&lt;b&gt;no room" in page


def test_a_users_own_index_is_never_replaced(finished, tmp_path):
    root = shutil.copytree(finished, tmp_path / "store")
    (root / "index.html").write_text("mine")
    assert CampaignPages(root, NAME).write() == root / "campaigns" / f"{NAME}.html"
    assert (root / "index.html").read_text() == "mine"


@pytest.mark.browser
@pytest.mark.parametrize(("width", "height"), [(1280, 720), (360, 740)])
def test_all_verdicts_are_on_the_first_screen_without_a_server(finished, browser, width, height):
    with browser.new_context(viewport={"width": width, "height": height}) as context:
        page = context.new_page()
        page.goto((finished / "index.html").as_uri())
        assert page.evaluate("document.documentElement.scrollWidth") <= width
        boxes = [link.bounding_box() for link in page.locator("a.state").all()]
        assert len(boxes) == 3
        assert all(box["x"] + box["width"] <= width and box["y"] + box["height"] <= height for box in boxes)
        page.locator("a.state").first.click()
        page.wait_for_url("**/report.html")
        assert page.locator("h1").first.inner_text().lower() == "invalid"
