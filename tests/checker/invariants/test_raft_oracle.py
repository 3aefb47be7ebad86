"""Raft's rules against a slow judge written from the paper: on clean traces, and with one fact falsified."""

import random

import pytest
from simulated import simulated

from capsize.checker.invariants import InvariantChecker

from .falsified_traces import WAYS, falsified
from .raft_oracle import broken

BEYOND = {"I20", "I23", "I24", "I25", "I26"}
"""What the slow judge does not look at: clients' requests, leases, and what a server ignores or refuses."""


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(2, 8))])
def test_rules_and_the_paper_agree_on_whole_traces_and_on_falsified_ones(seed: int) -> None:
    events = simulated([], seed, lasting=False, operations=100).recorded
    assert events
    assert broken(events) == set()
    for way in WAYS:
        found = falsified(events, random.Random(f"{seed}/{way}"), way)
        if found is not None:
            told, deed = found
            checker = InvariantChecker()
            for event in told:
                checker.feed(event)
            rules = checker.verdict().figures["broken"].keys() - BEYOND
            assert bool(broken(told)) == bool(rules), (deed, broken(told), rules)
