"""Write docs/track-record.md from the scores of the mutants in bench/figures/mutants/.

These commands make the scores, in the simulator and on containers (the second continues where it was stopped):

    capsize mutants --runs 30 --json > bench/figures/mutants/simulator.json
    capsize mutants --backend docker --record bench/figures/mutants/docker.jsonl
"""

from __future__ import annotations

import json
import statistics
from pathlib import Path

from capsize.raft.mutants import catalogue
from capsize.selftest.real_score import CLEAN, read_record, scores_of
from capsize.selftest.simulated_score import SimulatedScore

PAGE = Path(__file__).resolve().parent.parent / "docs" / "track-record.md"
DATA = PAGE.parent.parent / "bench" / "figures" / "mutants"

TEXT = """# Regression suite: the mutants of the reference Raft

A mutant is one small deviation from correct Raft, planted in the [reference Raft](reference/reference-raft.md#mutants).
**capsize was tuned on the mutants**: we developed its checkers, faults and scenarios with them. The scores show
that capsize still finds these bugs. They do not show how likely it is to find yours. For that, see
[the bugs that it was not tuned on](results.md#bugs-that-capsize-was-not-tuned-on).

```
capsize mutants --runs 30           # in the simulator
capsize mutants --backend docker    # on containers
```
Of {mutants} mutants, 2 are harmless controls; {real_only} show only on real nodes, because they need real disks,
transactions, an upgrade or a recovery.

| | simulator | containers |
|---|---|---|
| mutants caught | {found} of {bugs}, {random} of them by random runs | {real} of {real_bugs} |
| effort | {runs} random runs each, then prepared scenarios | up to twenty runs each; median {median:.0f} s |
| false alarms on the controls | {accused} of {controls} | {real_accused} of {real_controls} |
| alarms on the clean Raft | {alarms} | {real_alarms} |
| commit | {commit} | {real_commit} |

On containers, each mutant begins with the profile that is known to catch it, so the median is optimistic. The
controls, the clean Raft and most mutants without such a profile had only three runs. One run of
`member.snapshot_uncommitted` gave a [false alarm](results.md#false-alarms), and does not count.

{table}

Every mutant of the other parts is caught by random runs and on containers: {caught}.

Found by prepared scenarios only: {directed}.

Not caught on containers, with the number of runs: {missed}.

Not measured, and in neither score: {unscored}.

The folder `bench/figures/mutants/` has the score of every mutant: which checks caught it, and after how long.
"""


def page() -> str:
    """Return the page as Markdown."""
    data = json.loads((DATA / "simulator.json").read_text(encoding="utf-8"))
    simulated = {row["name"]: SimulatedScore.from_json(row) for row in data["rows"]}
    real = {score.name: score for score in scores_of(read_record(DATA / "docker.jsonl"))}
    harmless = {item.name for item in catalogue() if item.control}
    bugs = [score for name, score in simulated.items() if name not in harmless | {CLEAN}]
    real_bugs = [score for name, score in real.items() if name not in harmless | {CLEAN}]
    commits = dict.fromkeys(attempt.commit[:8] for score in real.values() for attempt in score.attempts)
    table = ["| part of Raft | simulator | by random runs | containers |", "|---|---|---|---|"]
    caught: list[str] = []
    for family in dict.fromkeys(score.name.partition(".")[0] for score in (*bugs, *real_bugs)):
        there = [score for score in bugs if score.name.startswith(f"{family}.")]
        also = [score for score in real_bugs if score.name.startswith(f"{family}.")]
        counts = (
            (sum(score.found for score in there), len(there)),
            (sum(score.caught > 0 for score in there), len(there)),
            (sum(score.caught is not None for score in also), len(also)),
        )
        if also and all(part == all_ for part, all_ in counts):
            caught.append(f"`{family}`")
        else:
            cells = (f"{part} of {all_}" if all_ else "not measured" for part, all_ in counts)
            table.append(f"| `{family}` | {' | '.join(cells)} |")
    return TEXT.format(
        found=sum(score.found for score in bugs),
        mutants=len(catalogue()),
        real_only=sum(item.needs_real_nodes for item in catalogue()),
        unscored=", ".join(f"`{item.name}`" for item in catalogue() if item.name not in {*simulated, *real}) or "none",
        bugs=len(bugs),
        random=sum(score.caught > 0 for score in bugs),
        runs=max(score.runs for score in bugs),
        commit=data["commit"][:8],
        controls=sum(name in harmless for name in simulated),
        accused=sum(score.broke_safety for name, score in simulated.items() if name in harmless),
        alarms=int(simulated[CLEAN].found),
        real=sum(score.caught is not None for score in real_bugs),
        real_bugs=len(real_bugs),
        median=statistics.median(score.seconds for score in real_bugs if score.caught is not None),
        real_controls=sum(name in harmless for name in real),
        real_accused=sum(score.caught is not None for name, score in real.items() if name in harmless),
        real_alarms=int(real[CLEAN].caught is not None),
        real_commit=", ".join(commits),
        table="\n".join(table),
        caught=", ".join(caught),
        directed=", ".join(f"`{score.name}`" for score in bugs if score.found and not score.caught),
        missed=", ".join(f"`{score.name}` ({len(score.attempts)})" for score in real_bugs if score.caught is None),
    )


if __name__ == "__main__":
    PAGE.write_text(page(), encoding="utf-8")
