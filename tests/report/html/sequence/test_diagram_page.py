"""The diagram of messages in a browser: stepping through it, in light and dark, on a phone and in print."""

import base64
import json
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from simulated import keep
from stored_trials import stored_trial
from watched import watched

from capsize.report.html.page import write_html

pytestmark = [pytest.mark.slow, pytest.mark.long, pytest.mark.browser]
OpenPage = Callable[..., Any]
UNFOLD = "(node) => { node.closest('details').open = true; }"
CONTRAST = """(node) => {
  const light = (colour) => colour.match(/[\\d.]+/g).slice(0, 3).map((part) => (part / 255) ** 2.2)
    .reduce((sum, part, k) => sum + part * [0.2126, 0.7152, 0.0722][k], 0.05);
  const fill = (selector) => getComputedStyle(node.querySelector(selector)).fill;
  const [a, b] = ['.offending .event-text', '.row.wrong'].map(fill).map(light);
  return Math.max(a / b, b / a);
}"""
OUTSIDE = """(node) => {
  const frame = node.querySelector('.scroll').getBoundingClientRect();
  return [...node.querySelectorAll('svg text')].filter((text) => {
    const box = text.getBoundingClientRect();
    return box.width && (box.left < frame.left - 1 || box.right > frame.left + Math.max(frame.width, 620) + 1);
  }).map((text) => text.textContent);
}"""


@pytest.fixture(scope="module")
def report(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A follower answers a read before it knows that the write which it had forwarded is committed."""
    folder = tmp_path_factory.mktemp("stale")
    keep(watched(["read.follower_local"], stored_trial("read.follower_local", "short-faults")), folder)
    return write_html(folder)


def boxes(figure: Any, node: int) -> list[tuple[str, bool]]:
    """Return the term of each entry of a node, and whether it is shown as committed."""
    cells = figure.locator(".logs tbody").nth(node).locator(".entry")
    return [tuple(cell) for cell in cells.evaluate_all("all => all.map(c => [c.textContent, c.matches('.committed')])")]


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_keys_step_through_the_diagram_and_move_the_timeline(report: Path, open_page: OpenPage, scheme: str) -> None:
    page = open_page(report, 1280, 800, color_scheme=scheme)
    figure = page.locator(".stepper").first
    figure.evaluate(UNFOLD)
    steps = json.loads(figure.get_attribute("data-steps"))["steps"]
    (anomaly,) = json.loads(report.with_name("verdict.json").read_text())["anomalies"]
    incr, read = re.findall(r"#\d+", " ".join(anomaly["because"]))[:2]
    assert figure.locator(".step-text.wrong").inner_text() == f"n3: {read} returns 2."
    assert figure.evaluate(CONTRAST) > 4.5
    assert (boxes(figure, 1)[-1], boxes(figure, 2)[-1]) == (("4", True), ("4", False)), "the whole cause"
    for number in reversed(range(len(steps) - 1)):
        page.keyboard.press(",")
        assert figure.locator(".step-text").inner_text() == steps[number][1]
        assert figure.locator(".row.here").get_attribute("data-step") == str(number + 1)
        assert page.evaluate("capsize.view.cursor") == steps[number][0]
    first = figure.locator(".step-text").inner_text()
    assert first.startswith(f"n3 receives {incr}: incr c2 1; sends “forwarded {incr}” to n2")
    entries = len(boxes(figure, 1))
    page.keyboard.press(",")
    scrolled = page.evaluate("scrollY")
    page.keyboard.press(".")
    assert figure.locator(".place").inner_text().startswith(f"Step 2 of {len(steps)}")
    assert len(boxes(figure, 1)) == entries + 1, "the leader has appended it"
    assert page.evaluate("scrollY") == scrolled
    assert page.evaluate("capsize.view.t0 < capsize.view.cursor && capsize.view.cursor < capsize.view.t1")
    figure.get_by_label("Next step").click()
    assert page.evaluate("capsize.view.cursor") == steps[2][0]
    figure.locator("[data-step='5']").click()
    page.keyboard.press("ArrowDown")
    assert figure.locator(".step-text").inner_text() == steps[5][1]
    page.keyboard.press("End")
    figure.locator(".step-text a").click()
    assert page.url.endswith(f"#op-{read[1:]}")


@pytest.mark.parametrize(("width", "media"), [(360, "screen"), (800, "screen"), (1280, "screen"), (720, "print")])
def test_no_words_leave_the_diagram(report: Path, open_page: OpenPage, width: int, media: str) -> None:
    page = open_page(report, width, 800)
    page.emulate_media(media=media)
    figure = page.locator(".stepper").first
    figure.evaluate(UNFOLD)
    assert figure.evaluate(OUTSIDE) == []
    assert page.evaluate("document.documentElement.scrollWidth") <= width
    assert figure.locator(".logs").bounding_box()["width"] <= figure.locator(".moment").bounding_box()["width"] + 1
    assert figure.get_by_label("Next step").is_visible() == (media == "screen")


LETTERS = """(svg) => {
  const frame = svg.getBoundingClientRect();
  const light = (colour) => colour.match(/[\\d.]+/g).slice(0, 3).map((part) => (part / 255) ** 2.2)
    .reduce((sum, part, k) => sum + part * [0.2126, 0.7152, 0.0722][k], 0.05);
  return [...svg.querySelectorAll('.event-text')].map((text) => {
    const box = text.getBoundingClientRect();
    const plate = light(getComputedStyle(svg.querySelector(`${text.getAttribute('filter').slice(4, -1)} feFlood`)).floodColor);
    const inks = [text, ...text.children].map((part) => light(getComputedStyle(part).fill));
    return {
      text: text.textContent, contrast: Math.min(...inks.map((ink) => Math.max(ink / plate, plate / ink))),
      box: [box.left - frame.left + 1, box.top - frame.top + 3, box.width - 2, box.height - 7].map(Math.round),
    };
  });
}"""  # noqa: E501
CHANGED = """async ([pictures, labels]) => {
  const [one, other] = await Promise.all(pictures.map(async (picture) => {
    const image = Object.assign(new Image(), { src: `data:image/png;base64,${picture}` });
    await image.decode();
    const pen = new OffscreenCanvas(image.width, image.height).getContext('2d', { willReadFrequently: true });
    pen.drawImage(image, 0, 0);
    return pen;
  }));
  return labels.filter(({ box }) => {
    const [a, b] = [one, other].map((pen) => pen.getImageData(...box).data);
    return a.some((part, k) => Math.abs(part - b[k]) > 24);
  }).map(({ text }) => text);
}"""


@pytest.fixture(
    scope="module", params=["read.follower_local", "term.no_stepdown", "log.truncate_always", "quorum.minority"]
)
def crowded(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("crowded")
    keep(watched([request.param], stored_trial(request.param, "lasting-faults")), folder)
    return write_html(folder)


@pytest.mark.parametrize(("width", "scheme"), [(1280, "light"), (1280, "dark"), (700, "light")])
def test_nothing_crosses_the_letters_of_a_label(crowded: Path, open_page: OpenPage, width: int, scheme: str) -> None:
    """The letters have the same pixels when lanes, arrows, badges and every second label are hidden."""
    page = open_page(crowded, width, 1200, color_scheme=scheme)
    svg = page.locator("svg.messages").first
    svg.evaluate(UNFOLD)
    labels = svg.evaluate(LETTERS)
    assert len(labels) > 5
    assert [label["text"] for label in labels if label["contrast"] < 4.5] == []
    svg.scroll_into_view_if_needed()
    whole = base64.b64encode(page.screenshot(clip=svg.bounding_box())).decode()
    for kept in (0, 1):
        svg.evaluate(
            """(svg, kept) => {
              svg.style.visibility = 'hidden';
              svg.querySelectorAll('.event-text').forEach((text, k) => { text.style.visibility = k % 2 === kept ? 'visible' : ''; });
            }""",  # noqa: E501
            kept,
        )
        alone = base64.b64encode(page.screenshot(clip=svg.bounding_box())).decode()
        assert page.evaluate(CHANGED, [[whole, alone], labels[kept::2]]) == []
