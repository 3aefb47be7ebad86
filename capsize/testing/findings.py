"""Runs a finding as a test: `test_stale_read = replay_test("stale-read.json")`."""

import inspect
from collections.abc import Callable, Mapping
from pathlib import Path

import pytest

from capsize.errors import CapsizeError
from capsize.finding.replay import USUAL_S, replay_finding
from capsize.finding.replay_output import replay_as_text
from capsize.finding.sources import read_finding
from capsize.finding.time_limit import TIME_LIMIT
from capsize.testing.plugin import store_of


def replay_test(
    path: str | Path,
    *,
    system: str | None = None,
    options: Mapping[str, str] | None = None,
    within_s: float = USUAL_S,
    changed: bool = False,
) -> Callable[[pytest.Config], None]:
    """Return a test that passes if `capsize replay` confirms the fix of the finding.

    A relative `path` starts at the folder of the calling file. `changed` declares a change that capsize cannot see.
    """
    file = Path(inspect.stack(0)[1].filename).absolute().parent / path

    def test(pytestconfig: pytest.Config) -> None:
        root = store_of(pytestconfig)
        backend = pytestconfig.getoption("capsize_backend")
        try:
            finding = read_finding(file)
            replay = replay_finding(
                finding,
                root,
                system=system,
                options=options,
                backend=backend,
                changed=changed,
                seconds=within_s,
                workers="1",
            )
        except CapsizeError as error:
            raise pytest.fail.Exception(f"capsize: {error}", pytrace=False) from None
        if replay.ended_by not in (None, TIME_LIMIT):
            raise KeyboardInterrupt
        if not replay.passes:
            pytest.fail(replay_as_text(replay, root, file), pytrace=False)

    return test
