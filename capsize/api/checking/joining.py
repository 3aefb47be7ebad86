"""Decide which files of `capsize check` are one history. If that is a guess and the verdict depends on it, refuse."""

import shlex
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from capsize.api.checking.inputs import Input
from capsize.errors import UsageError
from capsize.history.formats.client_files import Certainty, further_parts, groups_of_clients, is_idle
from capsize.history.formats.joined import files_of, joined
from capsize.history.formats.mapping.options import Chosen

MAX_UNLIKELY_BYTES = 16 << 20
"""Larger files that look like separate runs are not also checked together: they only get a note."""
WORST_FIRST = ("ERROR", "INVALID", "UNKNOWN", "VALID")


@dataclass(frozen=True, slots=True)
class Joiner:
    """Groups the files of one command."""

    named: Sequence[Path]
    """The arguments of the command. Files among them are joined only with --join."""
    chosen: Chosen
    options: Sequence[str]
    """The other options of the command."""
    verdict_of: Callable[[Path], str]
    """Checks a history without printing, and returns one of `WORST_FIRST`."""

    def inputs(self, paths: Sequence[Path], *, join: bool) -> list[Input]:
        """Return the histories in these files and runs. Raises UsageError."""
        if join:
            if run := next((path for path in paths if path.is_dir()), None):
                raise UsageError(f"--join: {run} is a run in the store, which is a whole history; name only files")
            inputs = [self._together(list(dict.fromkeys(paths)))]
        else:
            by_path = {path: [Input(path)] for path in paths}
            for group, certainty in groups_of_clients(list(by_path), self.chosen):
                whole = self._as_one(group, certainty)
                for path in group:
                    by_path[path] = [] if whole else [_alone(path, group, certainty)]
                if whole:
                    by_path[group[0]] = [whole]
            inputs = [each for path in paths for each in by_path[path]]
        read = set(paths)
        folders = {path.parent for path in read.difference(self.named) if path.is_file()}
        unread = {folder: sorted(filter(Path.is_file, set(folder.iterdir()) - read)) for folder in folders}
        return [self._with_further_parts(each, unread) for each in inputs]

    def _together(self, files: Sequence[Path]) -> Input:
        idle = [file for file in files if is_idle(file, self.chosen)]
        if len(idle) in (0, len(files)):
            return Input(joined(files))
        note = f"left out, because it has no operation: {', '.join(map(str, idle))}"
        return Input(joined([file for file in files if file not in idle]), (note,))

    def _as_one(self, group: Sequence[Path], certainty: Certainty) -> Input | None:
        """Return the group as one history, or its refusal; None if each file is to be checked alone."""
        if not set(group).isdisjoint(self.named):
            return None
        whole = self._together(group)
        whole = replace(whole, notes=(*whole.notes, "to check each file alone, name the files, not their folder"))
        files = files_of(whole.path)
        # Separate runs hardly fit one order by chance, so a valid join confirms what names and clients suggest.
        if certainty == "certain" or (certainty == "likely" and self.verdict_of(whole.path) == "VALID"):
            return whole
        if certainty == "unlikely" and sum(file.stat().st_size for file in files) > MAX_UNLIKELY_BYTES:
            return None
        verdicts = set(map(self.verdict_of, files))
        if certainty == "unlikely" and "INVALID" not in verdicts:  # any two sound runs contradict each other
            return None
        alone, together = min(verdicts, key=WORST_FIRST.index), self.verdict_of(whole.path)
        if together == "VALID" and "INVALID" in verdicts:
            return self._ambiguous(whole, together, "INVALID")
        if together == "INVALID" and alone in ("VALID", "UNKNOWN"):
            return self._ambiguous(whole, together, alone)
        if certainty == "possible" and together == "ERROR" and {"ERROR", "INVALID"} <= verdicts:
            return whole  # the damaged file may have the writes that the others read
        return whole if certainty == "likely" and alone != "VALID" else None

    def _ambiguous(self, whole: Input, together: str, alone: str) -> Input:
        files = files_of(whole.path)
        refusal = (
            f"{whole.path}: {len(files)} files may be one history, and the verdict depends on that. "
            f"If they are parts of one run ({together.lower()}), use `{self._command(files, join=True)}`; "
            f"if each is a run of its own ({alone.lower()}), `{self._command(files, join=False)}`"
        )
        return Input(whole.path, refusal=refusal)

    def _with_further_parts(self, history: Input, unread: dict[Path, list[Path]]) -> Input:
        """Name the files beside a history that may belong to it, and refuse it if they change its verdict."""
        files = files_of(history.path)
        beside = [path for folder in dict.fromkeys(file.parent for file in files) for path in unread.get(folder, ())]
        parts = [path for path in further_parts(files, beside) if not is_idle(path, self.chosen)]
        if not parts or history.refusal:
            return history
        listed, are_several = ", ".join(map(str, parts)), len(files) > 1
        without, complete = self.verdict_of(history.path), self.verdict_of(joined([*files, *parts]))
        # A single file may be in a format that cannot be joined; among joined files, an error means a damaged part.
        if without in (complete, "ERROR") or (complete == "ERROR" and not are_several):
            return replace(
                history, notes=(*history.notes, f"left out: {listed}; to add it, name all files with --join")
            )
        refusal = (
            f"{history.path}: the verdict depends on {listed}. If that is a part of this history, use "
            f"`{self._command([*files, *parts], join=True)}`; if not, `{self._command(files, join=are_several)}`"
        )
        return Input(history.path, refusal=refusal)

    def _command(self, files: Sequence[Path], *, join: bool) -> str:
        return shlex.join(["capsize", "check", *map(str, files), *self.options, *(["--join"] if join else [])])


def _alone(path: Path, group: Sequence[Path], certainty: Certainty) -> Input:
    note = f"checked alone; if these {len(group)} files are clients of one run, check them together with --join"
    return Input(path, notes_if_invalid=(note,)) if certainty == "unlikely" else Input(path, (note,))
