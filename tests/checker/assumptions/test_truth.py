"""Explanations of simulated runs, compared with what their state machines did. bench/causes.py does that for 500."""

from dataclasses import replace

import pytest

from .truth import invalid_run


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mutant", "false"),
    [
        ("read.follower_local", "applied-twice"),
        ("reply.before_commit", "values-vanished"),
        ("dedup.none", "never-applied"),
        ("sm.map_order", "applied-twice"),
    ],
)
def test_what_really_happened_is_named(mutant: str, false: str) -> None:
    run = next(filter(None, (invalid_run(mutant, seed) for seed in range(30))))
    true = [fit for fit in run.attempt().fits if run.confirms(fit)]
    assert true
    assert not run.confirms(replace(true[0], assumption=false))
