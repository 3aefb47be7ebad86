"""Where the histories of other projects are. CONTRIBUTING.md says where they come from."""

import os
from pathlib import Path

import pytest

DATA = Path(os.environ.get("CAPSIZE_SHARED", Path(__file__).resolve().parents[3] / "shared")) / "data"
needs_histories = pytest.mark.skipif(
    not DATA.is_dir(), reason=f"the histories of other projects are not in {DATA}; see CONTRIBUTING.md"
)
