"""Whether a bug is still there: what `capsize replay` does."""

import shlex
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from capsize.api import ci_output
from capsize.api.arguments import AnyPath, Pairs, optional_path, pair_list
from capsize.api.listener import Listener, called_by
from capsize.api.result import Result
from capsize.api.running import run_once
from capsize.api.stored import Run
from capsize.class_loader import name_of
from capsize.class_loader.scope import isolated
from capsize.config import parse_options
from capsize.errors import CapsizeError, UsageError
from capsize.history import store as files
from capsize.history.verdict import most_severe_code
from capsize.text.progress_lines import warning

if TYPE_CHECKING:
    from capsize.finding.confirmation import Replay
    from capsize.finding.file import Finding

TITLE = "capsize replay"


@dataclass(frozen=True, kw_only=True)
class ReplayedFinding(Result):
    """The answer for one finding. It is valid if the fix is confirmed."""

    path: Path
    """The finding's file."""
    anomaly: str | None
    """The anomaly of the run that failed; None if no run failed."""
    reproduced: bool
    """Whether `anomaly` is the finding's own bug."""
    clean_runs: int
    """The runs that count toward the fix."""
    needed_runs: int | None
    """The clean runs that confirm a fix; None if the finding has no rate."""
    because: tuple[str, ...]
    """The answer and its reasons, as the command prints them."""
    folder: Path | None
    """The run that failed; None if no run failed."""


@dataclass(frozen=True, kw_only=True)
class Replayed(Result):
    """The result of `replay`. Its exit code is the most severe one, or 255 if a finding could not run."""

    findings: tuple[ReplayedFinding, ...] = ()
    """The answer for each finding."""
    errors: Mapping[Path, str] = field(default_factory=dict[Path, str])
    """The findings of a folder that could not run, each with the reason."""
    run: Run | None = None
    """The new run, if a stored real run was repeated. One valid run does not confirm a fix."""


class ReplayListener(Listener):
    """A listener that also gets each answer as soon as it is known."""

    def replayed(self, path: Path, replay: Replay, *, is_only_one: bool) -> None:
        """Receive the runs of the finding at `path`."""


@isolated
def replay(
    path: AnyPath,
    *,
    system: AnyPath | type | None = None,
    opt: Pairs = (),
    backend: str | None = None,
    changed: bool = False,
    time_limit: float = 600.0,
    resolved: bool = False,
    workers: int | str = "auto",
    store: AnyPath = "store",
    junit: AnyPath | None = None,
    listener: Listener | None = None,
) -> Replayed:
    """Check whether a bug is still there, like `capsize replay`.

    `path` is a finding, a folder with findings, or a stored run. `time_limit` is `--for`: the seconds for each finding.
    """
    from capsize.finding.replay import replay_finding, with_changes
    from capsize.finding.sources import finding_files, read_finding
    from capsize.finding.stored_run import config_of_one_try, finding_to_repeat

    path, root, junit, listener = Path(path), Path(store), optional_path(junit), listener or Listener()
    system = None if system is None else name_of(system, keyword="system")
    changes = parse_options(pair_list(opt))
    ci_output.begin(junit, None, "replay")

    def repeat(finding: Finding) -> Replay:
        return replay_finding(
            finding,
            root,
            system=system,
            options=changes,
            backend=backend,
            changed=changed,
            seconds=time_limit,
            workers=str(workers),
            log=listener.log,
        )

    if not path.exists():
        raise UsageError(f"{path}: there is no such run or finding")
    if not resolved and not (path / files.RUN).is_file():
        paths = finding_files(path) if path.is_dir() else [path]
        if not paths:
            raise UsageError(f"{path}: this is no run, and it has no findings; `capsize shrink RUN --out` writes one")
        # Refuse a damaged file at once. Each is read again in its turn: another finding may replace its modules.
        for file in paths:
            read_finding(file)
        return _replay_each(paths, lambda file: repeat(read_finding(file)), root, junit, listener)
    folder = files.run_folder(path)
    finding = finding_to_repeat(folder, resolved=resolved)
    if finding.exact:
        return _replay_each([folder], lambda _: repeat(finding), root, junit, listener)
    finding = with_changes(finding, system, changes, backend)
    if finding.directory != Path.cwd():
        folder, root, junit = folder.resolve(), root.resolve(), junit and junit.resolve()
    with called_by(listener), finding.in_directory():
        run = run_once(config_of_one_try(folder, finding, resolved=resolved), root, listener, title=TITLE, junit=junit)
    return Replayed(exit_code=run.exit_code, run=run)


def _replay_each(
    paths: Sequence[Path], repeat: Callable[[Path], Replay], store: Path, junit: Path | None, listener: Listener
) -> Replayed:
    """Replay each finding, also after another one has failed, and write the files for CI."""
    from capsize.finding.replay_output import replay_as_result
    from capsize.finding.time_limit import TIME_LIMIT
    from capsize.report.ci_result import Result as Case
    from capsize.report.serve.disk_pages import refresh_index

    replays: dict[Path, Replay] = {}
    errors: dict[Path, str] = {}
    for path in paths:
        listener.log(f"replay    {path}")
        try:
            with called_by(listener):
                replays[path] = done = repeat(path)
        except CapsizeError as error:
            if len(paths) == 1:
                raise
            errors[path] = str(error)
            listener.log(warning(f"{path} could not run: {error}"))
            continue
        if isinstance(listener, ReplayListener):
            listener.replayed(path, done, is_only_one=len(paths) == 1)
        if done.ended_by not in (None, TIME_LIMIT):
            break
    refresh_index(store)
    cases = [replay_as_result(done, store, path) for path, done in replays.items()]
    cases += [Case("findings", str(path), error=f"could not run: {error}") for path, error in errors.items()]
    command = shlex.join(["capsize", *sys.argv[1:]]) if listener.is_command else ""
    ci_output.deliver(cases, listener, title=TITLE, repeat=command, junit=junit)
    codes = [done.exit_code for done in replays.values()] + [CapsizeError.exit_code for _ in errors]
    findings = tuple(_answer(path, done, store) for path, done in replays.items())
    return Replayed(exit_code=most_severe_code(codes, len(paths)), findings=findings, errors=errors)


def _answer(path: Path, done: Replay, store: Path) -> ReplayedFinding:
    from capsize.finding.replay_output import failed_run, sentences_of

    return ReplayedFinding(
        exit_code=done.exit_code,
        path=path.absolute(),
        anomaly=done.anomaly,
        reproduced=done.came_back,
        clean_runs=done.clean,
        needed_runs=done.needed,
        because=tuple(sentences_of(done)),
        folder=failed_run(done, store.absolute()),
    )
