"""Keeps the variants of a test that `.ci/run` has no time for among the long tests."""

import pytest


def long_except(names, short):
    """Return the names as parameters; all but `short` are marked long."""
    return [name if name in short else pytest.param(name, marks=pytest.mark.long) for name in names]
