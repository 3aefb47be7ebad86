"""A function of steps is a kind of fault like any other."""

import pickle
from random import Random

import pytest

from capsize.nemesis.faults import FAULTS, fault_from_json
from capsize.nemesis.faults.composite.kind import Composite, composite
from capsize.nemesis.faults.process import Kill


@pytest.mark.parametrize("name", [name for name, kind in FAULTS.items() if issubclass(kind, Composite)])
def test_it_goes_through_a_schedule_and_to_a_worker_unchanged(name):
    usual = FAULTS[name].draw(Random(1), 0)
    for fault in (usual, usual.shortened()):
        assert fault_from_json(fault.to_json()) == pickle.loads(pickle.dumps(fault)) == fault


def test_its_fields_are_those_of_the_plain_fault_and_the_parameters_of_its_function():
    assert fault_from_json({"fault": "lose-replies", "times": 3}).to_json() == {
        "fault": "lose-replies",
        "target": "follower-minority",
        "shape": "deaf",
        "lost_s": 0.15,
        "times": 3,
    }


def test_a_mistyped_attribute_is_refused():
    with pytest.raises(TypeError, match="picks_leaders"):
        composite("mine", Kill, picks_leaders=True)(lambda steps: None)
