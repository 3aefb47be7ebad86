"""A browser for the report's tests, and the builder of synthetic runs."""

import importlib.util
import os
import shutil
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

HERE = Path(__file__).resolve().parent
sys.path[:0] = [str(HERE), str(HERE / "html")]  # modules that tests of several folders use, such as `truth`
CHROMIUM = os.environ.get("CAPSIZE_CHROMIUM") or shutil.which("chromium") or shutil.which("google-chrome") or ""


def load_runs() -> ModuleType:
    """Return the module `runs` beside this file; pytest's importlib mode gives it no importable name."""
    spec = importlib.util.spec_from_file_location("report_runs", Path(__file__).with_name("runs.py"))
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    sys.modules["report_runs"] = module
    spec.loader.exec_module(module)
    return module


@pytest.fixture(scope="session")
def build() -> Callable[..., Path]:
    """`build(folder, kind)` writes a store folder of kind valid, invalid or unknown."""
    builder: Callable[..., Path] = load_runs().build
    return builder


@pytest.fixture(scope="module")
def browser() -> Iterator[Any]:
    """One Chromium for a file. Its event loop goes on until then, and tests of asyncio may follow in this process."""
    playwright = pytest.importorskip("playwright.sync_api")
    if not CHROMIUM:
        pytest.skip("no Chromium on this machine (CAPSIZE_CHROMIUM names one)")
    with playwright.sync_playwright() as started:
        chromium = started.chromium.launch(executable_path=CHROMIUM, args=["--no-sandbox"])
        yield chromium
        chromium.close()


class Reports(dict[str, Path]):
    """Kind of run -> its report, written when it is first used, because building a run takes a second."""

    def __init__(self, root: Path, build: Callable[..., Path]) -> None:
        super().__init__()
        self.root, self.build = root, build

    def __missing__(self, kind: str) -> Path:
        from capsize.report.html.page import write_html

        self[kind] = write_html(self.build(self.root / kind, kind, pace_s=0.06))
        return self[kind]


@pytest.fixture(scope="session")
def reports(build: Callable[..., Path], tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    """The reports of runs that are valid, invalid, unavailable, unknown or harness."""
    return Reports(tmp_path_factory.mktemp("store"), build)


@pytest.fixture
def open_page(browser: Any) -> Iterator[Callable[..., Any]]:
    """`open_page(path, width, height)` opens a file; at the end no error and no request may have been seen.

    Give `wait_for_function` a function: the page's security policy forbids evaluating an expression a second time.
    """
    contexts: list[Any] = []
    wrong: list[str] = []

    def opened(path: Path, width: int = 1400, height: int = 900, **options: Any) -> Any:
        context = browser.new_context(viewport={"width": width, "height": height}, reduced_motion="reduce", **options)
        contexts.append(context)
        page = context.new_page()
        page.on("console", lambda said: wrong.append(said.text) if said.type in ("error", "warning") else None)
        page.on("pageerror", lambda error: wrong.append(str(error)))
        page.on(
            "request",
            lambda sent: wrong.append(f"asked for {sent.url}") if not sent.url.startswith(("file:", "data:")) else None,
        )
        page.on("dialog", lambda shown: (wrong.append(f"dialog {shown.message}"), shown.dismiss()))
        page.goto(path.as_uri())
        page.wait_for_function("() => document.body?.dataset.ready !== undefined")
        return page

    yield opened
    for context in contexts:
        context.close()
    assert wrong == []
