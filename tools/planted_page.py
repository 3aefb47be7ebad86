"""Write bench/planted/README.md from the recipes in bench/planted/."""

import sys
from collections.abc import Sequence
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "bench"))

from findings_pages import ROOT, linked
from planted_servers import PlantedBug, Server, recipes

PAGE = ROOT / "bench" / "planted" / "README.md"
HEAD = """# Regression suite: bugs planted in etcd and NATS

Each row is one bug, planted alone in a released server. A model chose the bugs from published reports about this or
another system. **capsize was tuned on them**, so a score shows that it still finds these bugs, and not how likely it
is to find yours. For that, see the untuned [first scores](../README.md#first-scores).

```
$ python bench/planted_servers.py --only {example} --campaign
```
This builds the server and makes up to three default runs, with the seeds 1, 2 and 3. It also makes a default campaign.
A bug counts as found if a run is invalid, with an anomaly that the unchanged server did not show with `--control`.
The recipes are in this folder.
"""


def page(systems: Sequence[tuple[Server, Sequence[PlantedBug]]]) -> str:
    """Return the page with a table for each server."""
    parts: list[str] = []
    for server, bugs in systems:
        parts += [f"\n## {server.system} {server.version}\n", "| bug | what goes wrong | published |\n|---|---|---|"]
        parts += [f"| `{bug.name}` | {bug.says} | {bug.published} |" for bug in bugs]
    _, first_bugs = systems[0]
    return linked(HEAD.format(example=first_bugs[0].name) + "\n".join(parts) + "\n")


if __name__ == "__main__":
    PAGE.write_text(page(list(recipes())), encoding="utf-8")
