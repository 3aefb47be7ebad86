"""The pytest plugin: the fixture `capsize` is a real cluster, whose history is checked when the test ends.

pytest loads this module wherever capsize is installed. So it imports nothing else of capsize until a test uses the
fixture, and defines no other fixture. The manual is docs/how-to/pytest.md.
"""

import contextlib
import logging
import os
import re
import secrets
import shlex
import signal
import threading
from collections.abc import Generator
from dataclasses import fields
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from capsize.config import RunConfig, Ssh
    from capsize.history.verdict import Verdict
    from capsize.testing.fixture import ClusterUnderTest

MARKER = "capsize"
SETTINGS = {
    "system": "system under test: a name of `capsize list systems`, module:Class, or file.toml",
    "nodes": "number of nodes; 3",
    "backend": "auto, docker, local or ssh",
    "faults": "faults for nemesis.follow(): names, comma-separated or as a list",
    "conditions": "hard conditions for the test: names, comma-separated or as a list",
    "workload": "operations of capsize.load(), and the checkers of the history; register",
    "options": "options of the system's adapter: a dict",
    "then": "options that the fault upgrade gives a node: a dict",
    "seed": "seed of all random choices; random",
    "concurrency": "clients of capsize.load() for each node; 2",
    "rate": "operations per second of capsize.load(); 300",
    "timeout": "seconds that a client waits for an answer; 2",
    "recovery_timeout": "seconds to answer again after all faults are healed; 30",
    "unknown": "result of a test with an unknown verdict: fail or pass; fail",
}
SEED_BELOW = 1_000_000

CLUSTER: pytest.StashKey[ClusterUnderTest] = pytest.StashKey()
RUNS: pytest.StashKey[list[tuple[str, str]]] = pytest.StashKey()


# -- options, marker -----------------------------------------------------------------------------------------------
def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("capsize", "capsize: real clusters under faults")
    group.addoption("--capsize-system", metavar="SYSTEM", help="system under test, if the test's marker names none")
    group.addoption("--capsize-backend", metavar="BACKEND", help="auto, docker, local or ssh, for all tests")
    group.addoption("--capsize-store", metavar="DIR", help="folder for the runs of all tests (store)")
    group.addoption("--capsize-seed", metavar="N", type=int, help="seed of all tests (random)")
    group.addoption("--capsize-nodes-file", metavar="FILE", help="ssh: file of hosts, one [user@]host[:port] per line")
    group.addoption(
        "--capsize-ssh",
        metavar="OPTIONS",
        default="",
        help="ssh options: 'user=root,key=FILE,known-hosts=FILE,port=22,sudo,any-host-key'",
    )
    parser.addini("capsize_system", "system under test, if the test's marker names none")
    parser.addini("capsize_backend", "auto, docker, local or ssh, if the test's marker names none")
    parser.addini("capsize_store", "folder for the runs of all tests (store)")


def pytest_configure(config: pytest.Config) -> None:
    settings = "; ".join(f"{name}: {text}" for name, text in SETTINGS.items())
    config.addinivalue_line("markers", f"{MARKER}(system=…, nodes=…, …): a test on a real cluster. {settings}")
    config.pluginmanager.register(_FromWorkers(config), "capsize-from-workers")


# -- fixtures ------------------------------------------------------------------------------------------------------
@pytest.fixture
def capsize(request: pytest.FixtureRequest) -> Generator[ClusterUnderTest]:
    """A running cluster of the system under test: `.client()`, `.nemesis("kill-leader")`, `.history`.

    See docs/how-to/pytest.md.

    All operations of its clients are recorded, and checked when the test ends.
    """
    from capsize.errors import CapsizeError
    from capsize.report.stored_run import PYTEST
    from capsize.testing.fixture import ClusterUnderTest

    cluster = None
    with _own_log():
        try:
            config = _config(request)
            cluster = ClusterUnderTest(config, store_of(request.config), repeat=_repeat(request, config))
            cluster.session.record.metadata[PYTEST] = request.node.nodeid
            cluster.open()
        except CapsizeError as error:
            stored = f"\n  stored in {cluster.folder}" if cluster is not None and cluster.folder.exists() else ""
            raise pytest.fail.Exception(f"{_error_line(error)}{stored}", pytrace=False) from None
        request.node.stash[CLUSTER] = cluster
        try:
            yield cluster
        finally:
            del request.node.stash[CLUSTER]
            with _ignore_interrupts():
                cluster.close()


STEP_FIXTURES = frozenset({"cluster", "client", "nemesis", "history"})


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> Generator[None, Any, Any]:
    """Explain a missing fixture that capsize has in its extra plugin."""
    report = yield
    error = call.excinfo.value if call.excinfo is not None else None
    if isinstance(error, pytest.FixtureLookupError) and item.get_closest_marker(MARKER) is not None:
        name = str(error.argname).removeprefix("capsize_")
        if name in STEP_FIXTURES:
            text = f"""the fixture {error.argname!r} is in an extra plugin; add this line to conftest.py:
    pytest_plugins = ["capsize.testing.step_fixtures"]
or use `capsize` (docs/how-to/pytest.md)"""
            report.sections.append(("capsize", text))
    return report


# -- verdict -----------------------------------------------------------------------------------------------------
@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, object, object]:
    """Check the history after the test function has returned or raised, while its cluster still runs."""
    try:
        result = yield
        if (cluster := item.stash.get(CLUSTER, None)) is not None:
            cluster.await_calls_beside()
            cluster.raise_unnoticed()
    except BaseException as error:
        cluster = item.stash.get(CLUSTER, None)
        if cluster is None:
            raise
        if isinstance(error, KeyboardInterrupt | pytest.exit.Exception):
            _list_run(item, cluster, "not checked")  # `capsize check` can check its history later
            raise
        _, text = _finish(item, cluster)
        item.add_report_section("call", "capsize verdict", text)
        from capsize.errors import CapsizeError

        if isinstance(error, CapsizeError):
            raise pytest.fail.Exception(f"{_line_in(item, error)}{_error_line(error)}", pytrace=False) from None
        raise
    cluster = item.stash.get(CLUSTER, None)
    if cluster is None:
        return result
    verdict, text = _finish(item, cluster)
    passes = _settings(item).get("unknown") == "pass" or not cluster.session.recorder.keys  # no client sent a request
    if verdict is None or verdict.valid is False or (verdict.valid == "unknown" and not passes):
        pytest.fail(text, pytrace=False)
    return result


def _finish(item: pytest.Item, cluster: ClusterUnderTest) -> tuple[Verdict | None, str]:
    """End the run; return its verdict (None if it could not be checked) and the text for the test's report."""
    from capsize.errors import CapsizeError
    from capsize.report.text import render

    try:
        verdict = cluster.finish()
    except CapsizeError as error:
        text = f"{_error_line(error)}\n  stored in {cluster.folder}"
        _list_run(item, cluster, "not checked")
        return None, text
    session = cluster.session
    text = render(
        verdict,
        workload=item.name,
        seed=session.config.seed,
        report=cluster.report,
        repeat=session.record.metadata["repeat"],
        folder=cluster.folder,
        run=session.record.metadata,
    )
    _list_run(item, cluster, text.split(maxsplit=1)[0])
    item.add_report_section("call", "capsize", "\n".join(session.messages))
    return verdict, text


def _list_run(item: pytest.Item, cluster: ClusterUnderTest, word: str) -> None:
    item.user_properties.append(("capsize_verdict", word))
    item.user_properties.append(("capsize_store", str(cluster.folder)))
    _add_line(item.config, item.nodeid, word, str(cluster.folder))


def _add_line(config: pytest.Config, test: str, verdict: str, folder: str) -> None:
    config.stash.setdefault(RUNS, []).append((f"{verdict:<8} {test}", folder))


class _FromWorkers:
    """Collects the runs of pytest-xdist workers from the properties of their reports."""

    def __init__(self, config: pytest.Config) -> None:
        self.config = config

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.when != "call" or not hasattr(report, "node"):  # a test of this process, which is in the list already
            return
        properties = {str(name): str(value) for name, value in report.user_properties}
        if folder := properties.get("capsize_store"):
            _add_line(self.config, report.nodeid, properties["capsize_verdict"], folder)


def pytest_sessionfinish(session: pytest.Session) -> None:
    """Rewrite the store's list of runs, if a test has added one."""
    if session.config.stash.get(RUNS, None) and not hasattr(session.config, "workerinput"):  # as pytest-xdist sets it
        from capsize.errors import StoreError
        from capsize.report.serve.disk_pages import write_index

        with contextlib.suppress(StoreError):
            write_index(store_of(session.config))


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    """List the folder of each test's run, also of tests that passed."""
    runs = config.stash.get(RUNS, [])
    if runs:
        terminalreporter.section("capsize")
        for verdict, folder in runs:
            terminalreporter.line(f"{verdict}  {folder}")


@contextlib.contextmanager
def _own_log() -> Generator[None]:
    """Keep capsize's log out of the output that pytest captures; it is in capsize.log.

    The logger loses its parent, because pytest also listens to loggers with `propagate = False`.
    """
    logger = logging.getLogger("capsize")
    before, logger.parent = logger.parent, None
    try:
        yield
    finally:
        logger.parent = before


@contextlib.contextmanager
def _ignore_interrupts() -> Generator[None]:
    """Ignore Ctrl-C during the clean-up, which takes a limited time and must not stop halfway."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    before = signal.signal(signal.SIGINT, signal.SIG_IGN)
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, before)


# -- from marker, command line and ini file to a config ------------------------------------------------------------
def _settings(item: pytest.Item) -> dict[str, Any]:
    """Return the settings of the test's markers; the closest marker wins."""
    from capsize.errors import UsageError, no_such

    settings: dict[str, Any] = {}
    for marker in reversed(list(item.iter_markers(MARKER))):
        if marker.args:
            raise UsageError(f"@pytest.mark.capsize takes only named settings, e.g. system={marker.args[0]!r}")
        for name in marker.kwargs:
            if name not in SETTINGS:
                raise no_such("setting of @pytest.mark.capsize", name, SETTINGS)
        settings |= marker.kwargs
    if settings.get("unknown", "fail") not in ("fail", "pass"):
        raise UsageError(f"@pytest.mark.capsize(unknown={settings['unknown']!r}): expected 'fail' or 'pass'")
    return settings


def _config(request: pytest.FixtureRequest) -> RunConfig:
    """Return the config of a test's run. Raises UsageError for wrong settings."""
    from capsize.cluster.loading.find import load
    from capsize.config import RunConfig
    from capsize.errors import UsageError
    from capsize.nemesis.faults import fault_names
    from capsize.workloads.framework.loading import default_workload

    settings, options = _settings(request.node), request.config
    system = settings.get("system") or options.getoption("capsize_system") or options.getini("capsize_system")
    if not system:
        raise UsageError(
            "the fixture capsize needs a system under test: mark the test with "
            "@pytest.mark.capsize(system='my_module:MyRaft'), or set capsize_system in the ini file"
        )
    backend = (
        options.getoption("capsize_backend") or settings.get("backend") or options.getini("capsize_backend") or "auto"
    )
    seed = options.getoption("capsize_seed")
    seed = settings.get("seed", secrets.randbelow(SEED_BELOW)) if seed is None else seed
    faults = settings.get("faults", ())
    words = [word.strip() for word in faults.split(",")] if isinstance(faults, str) else [str(word) for word in faults]
    conditions = settings.get("conditions", "")
    ssh = _ssh(options)
    try:
        return RunConfig(
            seed=int(seed),
            system=str(system),
            backend="auto" if ssh.nodes_file and backend == "ssh" else str(backend),
            workload=str(settings.get("workload") or default_workload(load(str(system))) or "register"),
            nodes=int(settings.get("nodes") or load(str(system)).node_count or 3),
            faults=fault_names(words or ["none"]),
            conditions=conditions if isinstance(conditions, str) else ",".join(conditions),
            options={str(name): str(value) for name, value in dict(settings.get("options", {})).items()},
            then={str(name): str(value) for name, value in dict(settings.get("then", {})).items()},
            name=re.sub(r"[^A-Za-z0-9._-]+", "-", request.node.name).strip("-._")[:100] or "test",
            concurrency=int(settings.get("concurrency", 2)),
            rate=float(settings.get("rate", 300.0)),
            timeout_s=float(settings.get("timeout", 2.0)),
            recovery_timeout_s=float(settings.get("recovery_timeout", 30.0)),
            ssh=ssh if backend in ("auto", "ssh") else type(ssh)(),
        )
    except (TypeError, ValueError) as error:
        raise UsageError(f"@pytest.mark.capsize: {error}") from error


def _ssh(options: pytest.Config) -> Ssh:
    """Return the ssh settings of --capsize-nodes-file and --capsize-ssh."""
    from capsize.config import Ssh
    from capsize.errors import UsageError, no_such

    given: dict[str, Any] = {"nodes_file": options.getoption("capsize_nodes_file") or ""}
    defaults: dict[str, Any] = {item.name: item.default for item in fields(Ssh) if item.name not in given}
    for pair in filter(None, (pair.strip() for pair in str(options.getoption("capsize_ssh")).split(","))):
        name, _, value = pair.partition("=")
        field = name.replace("-", "_")
        if field not in defaults:
            raise no_such("ssh option", name, [word.replace("_", "-") for word in defaults])
        kind = type(defaults[field])
        if kind is int and not value.isdigit():
            raise UsageError(f"--capsize-ssh: {name} is {value!r}; expected a number")
        given[field] = True if kind is bool else kind(value)
    return Ssh(**given)


def store_of(config: pytest.Config) -> Path:
    """Return the folder for runs. A path in the ini file is relative to that file."""
    here = Path(config.invocation_params.dir)
    if given := str(config.getoption("capsize_store") or ""):
        return here / given
    if written := str(config.getini("capsize_store") or ""):
        return Path(config.rootpath) / written
    return (here if config.inipath is None else Path(config.rootpath)) / "store"


def _repeat(request: pytest.FixtureRequest, config: RunConfig) -> str:
    """Return the command that repeats this test alone."""
    path = os.path.relpath(request.node.path, request.config.invocation_params.dir)
    test = "::".join([path, *request.node.nodeid.split("::")[1:]])
    words = ["pytest", test, "--capsize-seed", str(config.seed)]
    for name in ("system", "backend", "nodes-file", "ssh"):
        value = request.config.getoption("capsize_" + name.replace("-", "_"))
        words += [f"--capsize-{name}", str(value)] if value else []
    return shlex.join(words)


def _line_in(item: pytest.Item, error: BaseException) -> str:
    """Return the line of the test that raised `error`, such as "test_raft.py:12: "; "" if unknown."""
    line, trace = "", error.__traceback__
    while trace is not None:
        if trace.tb_frame.f_code.co_filename == str(item.path):
            line = f"{item.path.name}:{trace.tb_lineno}: "
        trace = trace.tb_next
    return line


def _error_line(error: BaseException) -> str:
    return f"capsize: {' '.join(str(error).split())}"
