"""Repeats one run with the student's current code, and shows what the Raft prints up to the finding.

check.py writes a script for each finding that calls this: again.py FOLDER [options of capsize simulate].
The exit code is that of check.py.
"""

from __future__ import annotations

import sys
from pathlib import Path

from build import Problem, build, variables_of
from explain import explain, finding_of, show
from simulation import simulate

ROUNDING_S = 0.0005
"""Prints have times in milliseconds."""


def again(raft: Path, options: list[str]) -> int:
    """Build, run, print, and return the exit code."""
    run = simulate(build(raft), options)
    finding = finding_of(run.invalid[0]) if run.invalid else None
    for line in run.prints:
        if finding is None or line.time_s <= finding.time_s + ROUNDING_S:
            print(f"{line.time_s:7.3f} s {line.node}: {line.text}")
    print()
    if not run.prints:
        variables = ", ".join(variables_of(raft))
        how = f"set {variables} before this command" if variables else "set `Debug = true` and repeat this command"
        show("note", f"Your Raft printed nothing. To switch its prints on, {how}.")
    if finding is None:
        show("PASSED", "This run breaks no rule now. Any change of the code can shift a run, so check again.")
        return 0
    for label, text in explain(finding, run):
        show(label, text)
    return 1


if __name__ == "__main__":
    try:
        sys.exit(again(Path(sys.argv[1]), sys.argv[2:]))
    except BrokenPipeError:
        sys.exit(2)
    except (Problem, OSError) as problem:
        print(f"again: {problem}", file=sys.stderr)
        sys.exit(2)
    except KeyboardInterrupt:
        sys.exit(130)
