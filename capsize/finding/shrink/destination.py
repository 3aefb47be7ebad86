"""The file to which `capsize shrink` writes. It replaces only a worse finding of the same failure."""

from dataclasses import dataclass
from pathlib import Path

from capsize.errors import CapsizeError, UsageError
from capsize.finding.file import Finding
from capsize.finding.sources import read_finding
from capsize.history.output_files import Output
from capsize.test.origin.program_files import is_finding

MAX_FILES = 1000


@dataclass(slots=True)
class Destination:
    """A file, and the finding of the same failure that an earlier search left in it."""

    path: Path
    earlier: Finding | None = None
    is_written: bool = False

    @classmethod
    def choose(cls, wanted: Path, finding: Finding) -> Destination:
        """Return `wanted`; if that has the finding of another failure, a file beside it with a number in its name."""
        for number in range(1, MAX_FILES):
            path = wanted if number == 1 else wanted.with_stem(f"{wanted.stem}-{number}")
            if not path.is_file():
                return cls(path)
            try:
                earlier = read_finding(path)
            except CapsizeError:
                if is_finding(path):  # damaged, or of a later release
                    continue
                Output.FINDING.refuse_foreign(path, "--out")
                return cls(path)
            if earlier.has_same_origin(finding):
                return cls(path, earlier)
        raise UsageError(f"--out: there are already a thousand findings named like {wanted}; choose another name")

    def offer(self, finding: Finding) -> Finding:
        """Write the finding unless the earlier one is better. Return the one that the file has now."""
        best = finding if self.earlier is None or finding.supersedes(self.earlier) else self.earlier
        if best is not self.earlier or self.is_written:
            best.write(self.path)
            self.is_written = True
        return best
