"""Where answers have their values."""

import pytest

from capsize.checker.spec.answers import AnyOrder
from capsize.checker.spec.ids import UnknownId
from capsize.checker.spec.paths import paths_in, values_at

JOB = UnknownId("job", 0, is_increasing=False, is_text=True)


@pytest.mark.parametrize(
    ("answer", "paths"),
    [
        ({"a": 1}, [(("a",), 1)]),
        ({JOB: 1}, [((None,), JOB), (("*",), 1)]),
        ([1, 2], [(("*",), 1), (("*",), 2)]),
        ([JOB, 2], [(("0",), JOB), (("1",), 2)]),
        (AnyOrder([JOB, 2]), [(("*",), JOB), (("*",), 2)]),
    ],
)
def test_only_an_ordered_array_of_different_kinds_has_paths_with_indexes(answer, paths):
    assert list(paths_in(answer)) == paths


def test_a_path_may_leave_out_arrays():
    assert values_at([{"a": 1}, {"b": 2}], [None]) == ["a", "b"]
    assert values_at({"jobs": [{"id": JOB}, {"id": None}]}, ["jobs", "id"]) == [JOB]
    assert values_at({"jobs": 1}, ["jobs", "id"]) == []
