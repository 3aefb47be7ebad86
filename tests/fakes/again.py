"""The property that every kind of stored run has: checking it again gives its stored verdict."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from capsize.analysis.analyze import check_stored_run


def expect_same_verdict(folder: Path) -> dict[str, Any]:
    """Assert that a new check gives the whole of verdict.json: anomalies, figures and diagnosis. Return it."""
    stored = json.loads((folder / "verdict.json").read_text())
    assert json.loads(json.dumps(check_stored_run(folder).to_json(), default=str)) == stored
    return stored
