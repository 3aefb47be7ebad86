"""`capsize list`: the names that the other commands accept."""

import json
import textwrap
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from capsize.cli import options
from capsize.config import BACKENDS
from capsize.errors import CapsizeError, UsageError, no_such
from capsize.text.formatting import terminal_line

if TYPE_CHECKING:
    from capsize.nemesis.fault import Fault

SHELVES = ("systems", "workloads", "scenarios", "conditions", "faults", "models", "mutants", "quirks", "runs")
WITH_BACKEND = frozenset({"scenarios", "faults"})
WIDTH = 80
VERDICTS = ("valid", "invalid", "unknown", "ignored", "error")


@click.command("list")
@click.argument("shelf", metavar=f"[{'|'.join(SHELVES)}]", default="")
@click.option("--all", "shows_all", is_flag=True, help="Show every fault, not only the common ones.")
@click.option("--backend", metavar="|".join(BACKENDS), help="With scenarios or faults: show what this backend lacks.")
@options.store
@options.as_json
def listing(shelf: str, shows_all: bool, backend: str | None, store: Path, as_json: bool) -> int:
    """List systems, workloads, scenarios, faults and models.

    An argument gives the details of one list, or lists conditions, mutants, quirks, or the runs in the store.
    """
    if shelf and shelf not in SHELVES:
        raise no_such("list", shelf, SHELVES)
    wanted = [shelf] if shelf else [name for name in SHELVES if name != "runs"]
    if backend is not None and backend not in BACKENDS:
        raise no_such("backend", backend, BACKENDS, flag="--backend")
    if backend is not None and WITH_BACKEND.isdisjoint(wanted):
        raise UsageError(f"--backend: {shelf} do not depend on it; only `capsize list scenarios|faults` takes it")
    if as_json:
        print(json.dumps({"version": 1, "command": "list", **{name: _shelf(name, store, backend) for name in wanted}}))
        return 0
    if shelf == "faults":
        lines = list(_fault_details(_shelf(shelf, store, backend), shows_all=shows_all))
    elif shelf == "scenarios":
        lines = list(_scenario_details(_shelf(shelf, store, backend)))
    elif shelf == "conditions":
        lines = list(_condition_details(_conditions()))
    elif shelf:
        lines = list(_details(_shelf(shelf, store, backend))) or [f"no {shelf} in {store}"]
    else:
        lines = list(_overview(backend, shows_all=shows_all))
    print("\n".join(map(terminal_line, lines)))
    return 0


def _overview(backend: str | None, *, shows_all: bool) -> Iterator[str]:
    """Yield the names of systems, workloads, scenarios, faults and models, and what `backend` lacks."""
    from capsize.checker.models import MODELS
    from capsize.cluster.loading.find import installed_systems
    from capsize.nemesis.families import TYPICAL_FAULTS, family_of
    from capsize.nemesis.faults import FAULTS
    from capsize.nemesis.parts import is_generated_name
    from capsize.nemesis.scenario import SCENARIOS
    from capsize.workloads.registry import SYSTEM_SPECS, WORKLOADS

    yield from ("systems", *_wrapped("  ", installed_systems()), "")
    yield from ("workloads", *_wrapped("  ", [*WORKLOADS, *SYSTEM_SPECS]), "")
    yield from ("scenarios", *_wrapped("  ", (name for name in SCENARIOS if not is_generated_name(name))), "")
    faults = list(FAULTS) if shows_all else _common_faults()
    if shows_all:
        yield "faults"
        width = max(map(len, TYPICAL_FAULTS))
        for family in (*TYPICAL_FAULTS, None):
            yield from _wrapped(
                f"  {family or 'others':{width}}  ", (one for one in faults if family_of(one) == family)
            )
    else:
        yield from (f"common faults (--all shows all {len(FAULTS)})", *_wrapped("  ", faults))
    if backend is not None:
        shown = [row for row in _faults(backend) if row["name"] in (*SCENARIOS, *faults)]
        yield from (f"  {line}" for line in _impossible(shown))
    yield from ("", "models", *_wrapped("  ", MODELS), "")
    yield "For details:  capsize list systems|workloads|scenarios|faults|models"
    yield "Other lists:  capsize list conditions|mutants|quirks|runs"


def _scenario_details(rows: Sequence[dict[str, Any]]) -> Iterator[str]:
    """Yield the details of the scenarios, and then the parts of generated ones with their values."""
    from capsize.nemesis.parts import PARTS, SEPARATOR, is_generated_name

    yield from _details(rows, unaligned=[row["name"] for row in rows if is_generated_name(row["name"])])
    yield ""
    yield "Hunts and campaigns generate more: a node is away, and returns. --faults takes"
    yield f"one value of each part, as {SEPARATOR.join(PARTS).upper()}:"
    width = max(map(len, PARTS))
    for part, values in PARTS.items():
        yield from _wrapped(f"  {part:{width}}  ", values)


def _condition_details(rows: Sequence[dict[str, Any]]) -> Iterator[str]:
    """Yield the conditions, and then the tests of a default run that have some."""
    from capsize.nemesis.condition_tests import DEFAULT_TESTS

    yield from _details(rows)
    yield from ("", "A default run has these tests. -k also takes any other SCENARIO+CONDITION.")
    yield from (f"  {name}" for name in DEFAULT_TESTS)


def _conditions() -> list[dict[str, Any]]:
    from capsize.nemesis.conditions import CONDITIONS

    return [{"name": each.name, "says": f"Play {each.says}", "more": each.kind} for each in CONDITIONS.values()]


def _common_faults() -> list[str]:
    """Return the plainest faults of each family."""
    from capsize.nemesis.families import TYPICAL_FAULTS

    return [name for names in TYPICAL_FAULTS.values() for name in names]


def _fault_details(rows: Sequence[dict[str, Any]], *, shows_all: bool) -> Iterator[str]:
    """Yield the details of the common faults; with `shows_all`, those of the other faults follow."""
    from capsize.nemesis.faults import FAULTS

    by_name, common = {row["name"]: row for row in rows}, _common_faults()
    others = [name for name in FAULTS if name not in common]
    yield from _details([by_name[name] for name in ([*common, *others] if shows_all else common)])
    if not shows_all:
        yield from ("", f"`capsize list faults --all` shows {len(others)} more: variants, and faults of several steps.")
        yield "--faults also takes the names of `capsize list scenarios`."


def _wrapped(label: str, names: Iterable[str]) -> list[str]:
    return textwrap.wrap(
        ", ".join(names), WIDTH, initial_indent=label, subsequent_indent=" " * len(label), break_on_hyphens=False
    )


def _details(rows: Sequence[dict[str, Any]], unaligned: Collection[str] = ()) -> Iterator[str]:
    """Yield each name of one list with its description, its options and the backends that lack it."""
    names = (str(row["name"]) for row in rows)
    width = max((len(name) for name in names if name not in unaligned), default=0)
    reasons = _reasons(rows)
    for row in rows:
        more = f"  ({row['more']})" if row.get("more") else ""
        yield f"{row['name']!s:<{width}}  {row['says']}{more}".rstrip()
        if backends := [name for name, why in row.get("refused", {}).items() if len(reasons[name, why]) < len(rows)]:
            yield f"{'':<{width}}    not on {', '.join(backends)}"
        for key, text in row.get("options", {}).items():
            yield f"{'':<{width}}    --opt {key}=…  {text}"
    if reasons:
        yield from ("", *_impossible(rows))


def _impossible(faults: Sequence[dict[str, Any]]) -> Iterator[str]:
    for (backend, why), names in _reasons(faults).items():
        yield f"{backend} cannot inject {'any fault' if len(names) == len(faults) else ', '.join(names)}: {why}"


def _reasons(rows: Iterable[dict[str, Any]]) -> dict[tuple[str, str], list[str]]:
    """Return the faults that are impossible for each backend and reason, so that a reason is printed once."""
    reasons: defaultdict[tuple[str, str], list[str]] = defaultdict(list)
    for row in rows:
        for backend_name, why in row.get("refused", {}).items():
            reasons[backend_name, why].append(row["name"])
    return dict(sorted(reasons.items()))


def _shelf(name: str, store: Path, backend: str | None) -> list[dict[str, Any]]:
    if name == "runs":
        return _runs(store)
    if name == "scenarios":
        return _scenarios(backend)
    if name == "conditions":
        return _conditions()
    if name == "faults":
        return _faults(backend)
    shelves = {"systems": _systems, "workloads": _workloads, "models": _models, "mutants": _mutants, "quirks": _quirks}
    return shelves[name]()


def _systems() -> list[dict[str, Any]]:
    from capsize.cluster.loading.find import installed_systems, load_system

    rows: list[dict[str, Any]] = []
    for word, location in installed_systems().items():
        try:
            cls: Any = load_system(word)
        except CapsizeError as error:
            rows.append({"name": word, "says": str(error), "more": ""})
            continue
        summary = ((cls.__doc__ or location).strip().splitlines() or [location])[0]
        known = dict(getattr(cls, "options", {}))
        rows.append({"name": word, "says": summary, "more": "", "options": known})
    return rows


def _workloads() -> list[dict[str, Any]]:
    from capsize.class_loader import load_object
    from capsize.workloads.registry import SYSTEM_SPECS, WORKLOADS

    general = [
        {"name": word, "says": cls.__doc__, "more": f"model {cls.model.name}" if cls.model else ""}
        for word, cls in WORKLOADS.items()
    ]
    return general + [
        {"name": name, "says": load_object(path, flag="--workload", what="workload").__doc__, "more": ""}
        for name, path in SYSTEM_SPECS.items()
    ]


def _scenarios(backend: str | None) -> list[dict[str, Any]]:
    """Return the scenarios, in the order of a default run."""
    from capsize.nemesis.scenario import SCENARIOS

    return _with_needs(SCENARIOS, backend)


def _faults(backend: str | None) -> list[dict[str, Any]]:
    """Return every name that --faults takes: the faults and the scenarios."""
    from capsize.nemesis.faults import FAULTS
    from capsize.nemesis.scenario import SCENARIOS

    rows = {row["name"]: row for row in _with_needs({**FAULTS, **SCENARIOS}, backend)}
    for name in SCENARIOS:
        rows[name]["says"] = f"Scenario: {rows[name]['says']}"
    return list(rows.values())


def _with_needs(kinds: Mapping[str, type[Fault]], backend: str | None) -> list[dict[str, Any]]:
    """Return a row for each kind, with the backends that cannot inject it here: `backend`, or all."""
    from capsize.cluster.backends.choose import missing_here

    backends = missing_here(backend)
    rows: list[dict[str, Any]] = []
    for word, fault in kinds.items():
        needs = fault.needs or {"processes"}  # every fault needs nodes
        whys = {
            backend_name: [lacks[need] for need in sorted(needs & lacks.keys())]
            for backend_name, lacks in backends.items()
        }
        rows.append(
            {
                "name": word,
                "says": fault.says(),
                "more": _needed(fault.needs, fault.hooks - {"status"}),
                "needs": sorted(fault.needs),
                "refused": {backend_name: why[0] for backend_name, why in whys.items() if why},
            }
        )
    return rows


def _needed(features: Iterable[str], hooks: Iterable[str]) -> str:
    """Return what a fault needs from the backend, and which hooks of the adapter."""
    asked = f"needs {', '.join(sorted(features))}" if features else ""
    more = f"the adapter's {', '.join(sorted(hooks))}" if hooks else ""
    return "; ".join(part for part in (asked, more) if part) or "needs nothing"


def _models() -> list[dict[str, Any]]:
    from capsize.checker.models import MODELS

    rows: list[dict[str, Any]] = []
    for word, cls in MODELS.items():
        lines = (cls.__doc__ or "").strip().splitlines()
        rows.append({"name": word, "says": lines[0] if lines else "", "more": ""})
    return rows


def _mutants() -> list[dict[str, Any]]:
    """Return the mutants of the reference Raft, for `--opt mutant=NAME`."""
    from capsize.raft.mutants import catalogue

    rows: list[dict[str, Any]] = []
    for bug in catalogue():
        notes = ["a control: harmless" if bug.control else "", f"shows with {bug.bites_with}" if bug.bites_with else ""]
        rows.append(
            {
                "name": bug.name,
                "says": bug.deviation,
                "more": "; ".join(note for note in notes if note),
                "breaks": list(bug.breaks),
                "control": bug.control,
                "bites_with": bug.bites_with,
            }
        )
    return rows


def _quirks() -> list[dict[str, Any]]:
    """Return the quirks of the reference Raft, for `--opt quirk=NAME`."""
    from capsize.raft.quirks import catalogue

    return [
        {
            "name": quirk.name,
            "says": quirk.behaviour,
            "more": "on real nodes only" if quirk.real_only else "",
            "simulated": not quirk.real_only,
            "declares": dict(quirk.declares),
            "without": list(quirk.without),
        }
        for quirk in catalogue()
    ]


def _runs(store: Path) -> list[dict[str, Any]]:
    """Return the runs, oldest first. A run with several tests is named by the test that gives its verdict."""
    from capsize.report.serve.confined import Confined
    from capsize.report.serve.run_list import Catalogue

    rows: list[dict[str, Any]] = []
    for run in reversed(Catalogue(Confined(store)).rows()):
        folder, repeat, tests = "/".join(run.path), run.repeat, list[str]()
        if run.record is not None:
            folder, repeat = run.record.folder or folder, run.record.repeat
            tests = [f"{store}/{test.folder}" for test in run.record.tests if test.folder]
        word = run.state.upper() if run.state in VERDICTS else run.state
        more = run.because if run.state == "unreadable" else repeat
        rows.append({"name": str(store / folder), "says": word, "more": more, "tests": tests})
    return rows
