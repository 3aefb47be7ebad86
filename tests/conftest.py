"""What all tests share: what they need of the machine, how many run at once, and which are too slow for `make test`.

What a test needs is asked for by a marker; without that it is skipped, and `fakes/skips.py` may then fail it.
"""

import functools
import gc
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import hypothesis
import pytest

from capsize import credentials, masking
from capsize.cluster.backends.local import why_no_fuse
from capsize.cluster.fetch.cache import cache_dir
from capsize.cluster.fetch.platforms import fetch_for

HERE = Path(__file__).resolve().parent
sys.path[:0] = [str(HERE / "fakes"), str(HERE / "selftest" / "scenarios")]  # modules that tests of several folders use

os.environ["CAPSIZE_MIRROR"] = "off"  # no test contacts the makers' hosts or an image registry, nor does its subprocess
os.environ.pop("MAKEFLAGS", None)  # of `make test-slow`: the builds of tests cannot reach its job server

# A worker holds all modules and all tests. With Python's default it searches them for garbage again and again.
gc.set_threshold(50_000, 20, 20)

# By default Hypothesis fails an example that takes 0.2 s, as any may on a busy machine.
hypothesis.settings.register_profile(
    "untimed", hypothesis.settings.default, deadline=None, suppress_health_check=[hypothesis.HealthCheck.too_slow]
)
hypothesis.settings.load_profile("untimed")


NEEDS = ("docker", "current_engine", "root", "fuse", "browser", "download")
FAST = "not slow and not long"
SLOW_FILE = re.compile(r"^pytestmark = (\[[^\]]*)?pytest\.mark\.slow\b", re.MULTILINE)
SLOW_S = 2.0
"""A test function that takes longer on a quiet machine, all its parameters together, is marked `slow`."""


@functools.cache
def missing(need: str) -> str:
    """Return why this machine cannot run tests marked `need`; empty when it can."""
    if need == "docker":
        if shutil.which("docker") is None:
            return "no docker command on this machine"
        asked = subprocess.run(["docker", "info"], capture_output=True, text=True, timeout=20, check=False)
        return "" if asked.returncode == 0 else "no Docker engine answers"
    if need == "current_engine":
        if why := missing("docker") or missing("docker-registry"):
            return why
        info = subprocess.run(["docker", "info"], capture_output=True, text=True, timeout=20, check=False).stdout
        return "" if "containerd.snapshotter" in info else "the engine has no containerd image store"
    if need == "root":
        if sys.platform != "linux":
            return "loop devices and mounts need Linux"
        return "" if os.geteuid() == 0 else "needs root"
    if need == "fuse":
        return why_no_fuse()
    if need == "browser":
        browsers = ("chromium", "chromium-browser", "google-chrome")
        return "" if any(map(shutil.which, browsers)) else "no Chromium"
    if need == "download":
        if shutil.which("apt-get") is None:
            return "no apt-get on this machine"
        with tempfile.TemporaryDirectory() as folder:
            pip = [sys.executable, "-m", "pip", "download", "--quiet", "--no-deps", "--retries", "0", "-d", folder]
            asked = subprocess.run([*pip, "six"], capture_output=True, text=True, timeout=60, check=False)
        return "" if asked.returncode == 0 else "no package index can be reached"
    if need == "rust-llvm-tools":
        return missing("rustc") or why_no_llvm_tools_for_rust()
    return "" if shutil.which(need) else f"no {need} on this machine"


def why_no_llvm_tools_for_rust() -> str:
    """Each LLVM reads only its own counters, so the tools must be rustup's, or have the major version of rustc's."""

    def output_of(*argv: str) -> str:
        return subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False).stdout

    if (Path(output_of("rustc", "--print", "target-libdir").strip()).parent / "bin" / "llvm-profdata").is_file():
        return ""
    major = output_of("rustc", "-vV").partition("LLVM version: ")[2].partition(".")[0]
    if shutil.which("llvm-cov") and f"version {major}." in output_of("llvm-cov", "--version"):
        return ""
    return f"no llvm-cov of LLVM {major}, which rustc uses"


def pytest_addoption(pluginmanager: pytest.PytestPluginManager) -> None:
    pluginmanager.import_plugin("retry")
    pluginmanager.import_plugin("share")
    pluginmanager.import_plugin("skips")


def pytest_runtest_setup(item: pytest.Item) -> None:
    needs = [need for need in NEEDS if item.get_closest_marker(need)]
    needs += [program for marker in item.iter_markers("program") for program in marker.args]
    for need in needs:
        if missing(need):
            pytest.skip(missing(need))


@pytest.fixture
def own_cache(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """An empty cache of downloads, for this machine's platform."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path_factory.mktemp("cache")))
    fetch_for(None)
    yield cache_dir()
    fetch_for(None)


@pytest.fixture
def shared_go_builds(monkeypatch: pytest.MonkeyPatch) -> None:
    """Build with the flags of capsize's own Go builds. With others, Go compiles its standard library and gRPC again."""
    monkeypatch.setenv("GOFLAGS", f"{os.environ.get('GOFLAGS', '')} -trimpath")
    monkeypatch.setenv("CGO_ENABLED", "0")


@pytest.fixture
def shelf(own_cache: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Any]:
    """A web server on loopback, and an empty cache."""
    from shelf import serving

    for name in ("http_proxy", "HTTP_PROXY", "all_proxy", "ALL_PROXY"):
        monkeypatch.delenv(name, raising=False)
    with serving() as server:
        yield server


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_auto_num_workers() -> int:
    """Return a worker for each core, and one that computes while another test waits.

    More would starve real nodes, and each has to import all tests first.
    """
    return (os.cpu_count() or 1) + 1


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Do not let `make test` import a file whose tests are all slow."""
    is_test_file = collection_path.match("test_*.py")
    if is_test_file and config.getoption("markexpr") == FAST and SLOW_FILE.search(collection_path.read_text("utf-8")):
        return True
    return None


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Group tests for `--dist loadgroup`. A slow test may go to any worker; the others of a file stay together.

    So do slow tests that share a fixture of their module, which each further worker would have to set up again.
    A test in a browser is slow: Chromium takes seconds to start and to draw, on several cores.
    """
    for item in items:
        if item.get_closest_marker("browser"):
            item.add_marker(pytest.mark.slow)
        if item.get_closest_marker("xdist_group"):
            continue
        if not item.get_closest_marker("slow") or shares_a_fixture(item):
            item.add_marker(pytest.mark.xdist_group(item.nodeid.partition("::")[0]))


def shares_a_fixture(item: pytest.Item) -> bool:
    fixtures = item._fixtureinfo.name2fixturedefs.values()
    return any(definitions[-1].scope in ("class", "module", "package") for definitions in fixtures)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    """Escape lone surrogates in captured output: a worker of xdist that has to send one ends the whole session."""
    report = yield
    report.sections = [(title, text.encode(errors="backslashreplace").decode()) for title, text in report.sections]
    return report


took_s: Counter[str] = Counter()
"""Seconds of each test function that is not marked slow, without what was set up for it: others may use that too."""


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    if report.when == "call" and "slow" not in report.keywords and "long" not in report.keywords:
        took_s[report.nodeid.partition("[")[0]] += report.duration


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    late = [(test, seconds) for test, seconds in took_s.most_common() if seconds > SLOW_S]
    if late:
        terminalreporter.section(f"took more than {SLOW_S:g} s, and not marked slow")
        for test, seconds in late:
            terminalreporter.line(f"{seconds:5.1f} s  {test}")


@pytest.fixture
def forget_secrets() -> Iterator[Callable[[], None]]:
    """Yield a function after which this process knows no secret, like a new one. It runs around the test, too."""

    def forget() -> None:
        tables = (masking._lengths, masking._head_sizes, masking._rules)
        for known in (*tables, credentials._given, masking._choices, masking._workload_sources):
            known.clear()
        for cached in (credentials._note_option, credentials._note_setting, credentials._note_text):
            cached.cache_clear()

    forget()
    yield forget
    forget()
