"""Mutation testing of the code that decides the verdict of a run: mutation.py [FILE or FOLDER …]

It prints each mutant that the fast tests miss, and the score. The mutations are mutmut's for conditions and operators.
Three more delete a condition: an operand of `and` or `or`, the test of an `if`, the filter of a comprehension.
Numbers and strings are not mutated, nor is anything inside an f-string: tests assert facts, not sentences.

mutmut's own runner skips properties, and starts pytest anew for each mutant. Here pytest collects once. Each mutant
gets a fork, which replaces the code of one function and runs tests that cover the mutated statement, above all cheap
ones that take different ways through the function.

A mutant is caught if one of them fails, or if they compute many times as long as without it, as in an endless loop.
"""

import gc
import importlib
import multiprocessing
import os
import resource
import signal
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from multiprocessing.connection import Connection
from pathlib import Path
from types import CodeType, FunctionType

import coverage
import libcst as cst
import pytest
from _pytest.runner import runtestprotocol
from libcst.metadata import MetadataWrapper, PositionProvider
from mutmut.mutation.mutators import mutation_operators

CHECKER_TESTS = ("tests/checker/cluster", "tests/checker/liveness", "tests/checker/test_verdicts_page.py")
GROUP_RULES = ("cluster/groups.py", "nemesis/group_choice.py", "capsize/test/clients/group_load.py")
"""Those of a running cluster; the recorded groups are in capsize/history/cluster."""
GROUP_TESTS = (
    "tests/cluster/test_groups.py",
    "tests/test/clients/test_group_load.py",
    "tests/test/liveness/test_group_probes.py",
    "tests/nemesis/test_group_choice.py",
)
REPLAY_RULES = [f"capsize/finding/{name}.py" for name in ("confirmation", "rate", "replay_memory", "suspicion")]
SPEC_RULES = ("checker/spec", "checker/linearizability/confirmation.py")
SPEC_TESTS = ("tests/checker/spec", "tests/checker/timers", "tests/workloads/test_spec_workload.py")
DUTY_RULES = [f"capsize/test/liveness/{name}.py" for name in ("change_kinds", "duties", "probe_choice")]
TESTS = {
    "checker/liveness": CHECKER_TESTS[1:],
    "checker/cluster": (*CHECKER_TESTS, "tests/analysis/test_observations.py"),
    "capsize/history/cluster": ("tests/history/cluster", *CHECKER_TESTS),
    "capsize/analysis/conclusion.py": ("tests/analysis/test_conclusion.py", "tests/analysis/test_analyze.py"),
    **dict.fromkeys(GROUP_RULES, GROUP_TESTS),
    **dict.fromkeys(REPLAY_RULES, ("tests/finding",)),
    **dict.fromkeys(SPEC_RULES, SPEC_TESTS),
    "checker/timers": ("tests/checker/timers", "tests/test/timers", "tests/analysis/test_timed_history.py"),
    **dict.fromkeys(("checker/survival", "capsize/test/survival"), ("tests/test/survival", "tests/checker/survival")),
    **dict.fromkeys(DUTY_RULES, ("tests/test/liveness/test_duties.py", "tests/test/liveness/test_probe_requests.py")),
}
"""What is mutated -> the tests that must notice it."""
RANDOM_TESTS = (
    "tests/checker/spec/test_brute_force.py",
    "tests/checker/spec/test_generated.py",
    "tests/checker/timers/test_against_brute_force.py",
)
SLOW_TESTS = ("tests/test/survival/test_virtual_runs.py", "tests/test/survival/test_scripted_runs.py")
"""The only slow tests that run: whole experiments in virtual time."""
MUTATIONS = ("name", "keyword", "operator", "operator.unary", "if_expression")
MIN_SCORE = 0.9
BUDGET_S = 1.5
"""The processor time that one mutant gets for the tests named after its file, and again for all others.

If only a more expensive test notices the mutant, it counts as missed.
"""
STUCK_S = 300
"""A fork that waits for this long is ended. Its mutant counts as missed, because the machine may just be busy."""
TEST_FAILED = 3
"""The exit code of a fork; 1 is an exception in this program."""


@dataclass(frozen=True)
class Mutant:
    function_name: str
    """With its class."""
    function: cst.FunctionDef
    original: cst.CSTNode
    replacement: cst.CSTNode
    line: int
    statement_lines: range
    function_lines: range

    def compile(self) -> CodeType:
        """Return the code of the mutated function."""
        mutated = cst.ensure_type(self.function.deep_replace(self.original, self.replacement), cst.FunctionDef)
        if "super()" in _source(self.function):  # the code must keep its free variable, also if it loses that call
            body = [*mutated.body.body, cst.parse_statement("__class__")]
            mutated = mutated.with_changes(body=mutated.body.with_changes(body=body))
        module = cst.Module([cst.ClassDef(cst.Name("Owner"), cst.IndentedBlock([mutated]))])
        outer = compile(module.code, "<mutant>", "exec")
        for name in ("Owner", self.function.name.value):
            outer = next(code for code in outer.co_consts if getattr(code, "co_name", None) == name)
        return outer

    def __str__(self) -> str:
        return " ".join(f"{_source(self.original)} => {_source(self.replacement)}".split())


@dataclass(frozen=True)
class Baseline:
    """What the tests do without a mutant. A test is its position in pytest's session."""

    failed: list[str]
    tests_by_line: dict[Path, dict[int, list[str]]]
    cpu_s: list[float]
    modules: list[str]


def _source(node: cst.CSTNode) -> str:
    return cst.Module([]).code_for_node(node)


def _mutations(node: cst.CSTNode) -> Iterator[tuple[cst.CSTNode, cst.CSTNode]]:
    """Yield pairs of a node and its replacement."""
    for node_type, name, operator in mutation_operators:
        if name in MUTATIONS and isinstance(node, node_type):
            yield from ((node, replacement) for replacement in operator(node))
    if isinstance(node, cst.BooleanOperation):
        for operand in (node.left, node.right):
            yield node, operand.with_changes(lpar=[cst.LeftParen()], rpar=[cst.RightParen()])
    elif isinstance(node, cst.If):
        yield node.test, cst.Name("False")
    elif isinstance(node, cst.CompIf):
        yield node.test, cst.Name("True")


def _functions(body: Sequence[cst.CSTNode], prefix: str = "") -> Iterator[tuple[str, cst.FunctionDef]]:
    for node in body:
        if isinstance(node, cst.FunctionDef):
            yield prefix + node.name.value, node
        elif isinstance(node, cst.ClassDef):
            yield from _functions(node.body.body, f"{prefix}{node.name.value}.")


def _walk(node: cst.CSTNode, statement: cst.CSTNode) -> Iterator[tuple[cst.CSTNode, cst.CSTNode]]:
    """Yield the nodes that may be mutated, each with its statement."""
    if isinstance(node, cst.BaseStatement):
        statement = node
    if not isinstance(node, cst.FormattedString | cst.Annotation):
        yield node, statement
        for child in node.children:
            yield from _walk(child, statement)


def list_mutants(path: Path) -> Iterator[Mutant]:
    """Yield the mutants of all functions and methods of a file."""
    wrapper = MetadataWrapper(cst.parse_module(path.read_text(encoding="utf-8")))
    positions = wrapper.resolve(PositionProvider)

    def lines(node: cst.CSTNode) -> range:
        return range(positions[node].start.line, positions[node].end.line + 1)

    for name, function in _functions(wrapper.module.body):
        for node, statement in _walk(function.body, function):
            for original, replacement in _mutations(node):
                yield Mutant(
                    name, function, original, replacement, lines(original)[0], lines(statement), lines(function)
                )


def _run_tests(tests: Sequence[pytest.Item]) -> Iterator[bool]:
    """Run one test at a time, and yield whether it passed."""
    for test, following in zip(tests, [*tests[1:], None], strict=True):
        yield not any(report.failed for report in runtestprotocol(test, log=False, nextitem=following))


def _measure_baseline(tests: Sequence[pytest.Item], paths: Sequence[Path], pipe: Connection) -> None:
    tracer = coverage.Coverage(data_file=None, include=[str(path.resolve()) for path in paths])
    tracer.set_option("run:core", "ctrace")  # the newer core has no contexts
    failed, cpu_s, outcomes = [], [], _run_tests(tests)
    with tracer.collect():
        for number, test in enumerate(tests):
            tracer.switch_context(str(number))
            began_s = time.process_time()
            if not next(outcomes):
                failed.append(test.nodeid)
            cpu_s.append(time.process_time() - began_s)
    by_line = {path: tracer.get_data().contexts_by_lineno(str(path.resolve())) for path in paths}
    pipe.send(Baseline(failed, by_line, cpu_s, list(sys.modules)))


def _ways(tests_by_line: Mapping[int, list[str]], lines: Iterable[int]) -> dict[int, int]:
    """Return for each test a number that is equal if two tests run the same ones of these lines."""
    ways: dict[int, int] = defaultdict(int)
    for line in lines:
        for test in tests_by_line.get(line, ()):
            ways[int(test)] |= 1 << line
    return ways


def _interleaved(numbers: Sequence[int], ways: Mapping[int, int]) -> list[int]:
    """Return the first test of each way, then the second of each, and so on."""
    counts: Counter[int] = Counter()
    turns: dict[int, int] = {}
    for number in numbers:
        turns[number] = counts[ways[number]]
        counts[ways[number]] += 1
    return sorted(numbers, key=turns.__getitem__)


def _within_budget(numbers: Sequence[int], baseline: Baseline) -> list[int]:
    chosen, left_s = list[int](), BUDGET_S
    for number in numbers:
        if baseline.cpu_s[number] <= left_s:
            chosen.append(number)
            left_s -= baseline.cpu_s[number]
    return chosen


class MutationRun:
    """A plugin that replaces pytest's loop. Tests run only in forks, so no cache keeps a result of the sound code."""

    def __init__(self, paths: Sequence[Path]) -> None:
        self.paths = paths
        self._forks = multiprocessing.get_context("fork")
        self._is_mutated = False

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_makereport(self, call: pytest.CallInfo[None]) -> None:
        """End a mutant's fork at the first failure: its report would cost more than the test."""
        if self._is_mutated and call.excinfo and not call.excinfo.errisinstance(pytest.skip.Exception):
            os._exit(TEST_FAILED)

    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        items[:] = [item for item in items if not item.get_closest_marker("slow") or item.nodeid.startswith(SLOW_TESTS)]

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        receiver, sender = self._forks.Pipe(duplex=False)
        self._forks.Process(target=_measure_baseline, args=(session.items, self.paths, sender)).start()
        sender.close()
        baseline = receiver.recv()
        if baseline.failed or session.testsfailed:
            pytest.exit(f"tests fail without a mutant: {baseline.failed}", 2)
        for name in baseline.modules:  # once, and not in each fork
            with suppress(ImportError):
                importlib.import_module(name)
        caught = self._test_files(session.items, baseline)
        score = sum(caught) / max(1, len(caught))
        pytest.exit(f"caught {sum(caught)} of {len(caught)} mutants: {score:.1%}", int(score < MIN_SCORE))

    def _test_files(self, tests: Sequence[pytest.Item], baseline: Baseline) -> list[bool]:
        """Return for each mutant whether a test failed. One worker for each core takes file after file."""
        paths, results = self._forks.SimpleQueue(), self._forks.SimpleQueue()

        def work() -> None:
            self._current_test = self._forks.RawValue("i")
            while (path := paths.get()) is not None:
                try:
                    results.put(self._test_file(path, tests, baseline))
                except Exception as error:
                    results.put(f"{path}: {error!r}")

        workers = [self._forks.Process(target=work) for _ in range(os.cpu_count() or 1)]
        for worker in workers:
            worker.start()
        for path in (*self.paths, *(None for _ in workers)):
            paths.put(path)
        by_file = [results.get() for _ in self.paths]
        if errors := [each for each in by_file if isinstance(each, str)]:
            pytest.exit("\n".join(errors), 2)
        return [each for caught in by_file for each in caught]

    def _test_file(self, path: Path, tests: Sequence[pytest.Item], baseline: Baseline) -> list[bool]:
        """Return for each mutant of a file whether a test failed."""
        module = importlib.import_module("capsize." + ".".join(path.with_suffix("").parts).removeprefix("capsize."))
        functions = {
            each.__code__.co_qualname: each for each in gc.get_referrers(vars(module)) if type(each) is FunctionType
        }
        own = {number for number, test in enumerate(tests) if test.path.name == f"test_{path.name}"}
        caught: list[bool] = []
        catches: Counter[int] = Counter()
        by_line = baseline.tests_by_line[path]
        ways_in_file = _ways(by_line, by_line)
        for mutant in list_mutants(path):
            covering = {int(test) for line in mutant.statement_lines for test in by_line.get(line, ())}
            ranked = sorted(covering, key=lambda number: baseline.cpu_s[number] / (1 + 20 * catches[number]))
            varied = _interleaved(_interleaved(ranked, ways_in_file), _ways(by_line, mutant.function_lines))
            numbers = _within_budget([number for number in varied if number in own], baseline)
            numbers += _within_budget([number for number in varied if number not in own], baseline)
            numbers = sorted(numbers, key=ranked.index) or ranked[:1]
            limit_s = 2 + round(5 * sum(baseline.cpu_s[number] for number in numbers))
            function = functions[mutant.function_name]
            sound, function.__code__ = function.__code__, mutant.compile()
            caught.append(bool(numbers) and self._fails([tests[number] for number in numbers], limit_s))
            function.__code__ = sound
            if caught[-1]:
                catches[numbers[self._current_test.value]] += 1
            else:
                print(f"{path}:{mutant.line}: {mutant}{'' if numbers else '  (not covered)'}", flush=True)
        print(f"== {path}: {sum(caught)} of {len(caught)}", flush=True)
        return caught

    def _fails(self, tests: Sequence[pytest.Item], limit_s: int) -> bool:
        """Return whether one of the tests fails in a fork, or they compute for longer than `limit_s`."""

        def run() -> None:
            self._is_mutated = True
            gc.disable()  # a collection would copy all pages of the parent
            resource.setrlimit(resource.RLIMIT_CPU, (limit_s, limit_s + 1))
            resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
            for _ in _run_tests(tests):
                self._current_test.value = min(self._current_test.value + 1, len(tests) - 1)
            os._exit(0)

        self._current_test.value = 0
        fork = self._forks.Process(target=run)
        fork.start()
        fork.join(STUCK_S)
        fork.kill()
        fork.join()
        return fork.exitcode in (TEST_FAILED, -signal.SIGXCPU)


def main(arguments: Sequence[str]) -> int:
    paths: list[Path] = []
    tests: list[str] = []
    for path in map(Path, arguments or TESTS):
        place = next(filter(path.is_relative_to, TESTS), None)
        if place is None or not path.exists():
            sys.exit(f"{path}: expected a file or folder in {', '.join(TESTS)}")
        paths += sorted(path.rglob("[!_]*.py")) if path.is_dir() else [path]
        tests += [test for test in TESTS[place] if test not in tests]
    options = ["-q", "--tb=no", "--assert=plain", "-p", "no:cacheprovider", "-m", "not long and not realtime"]
    options += ["-k", "not random"]  # such tests are expensive, and a rule deserves an example
    options += [f"--ignore={path}" for path in RANDOM_TESTS]
    return pytest.main([*options, *tests], plugins=[MutationRun(paths)])


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
