"""Partial linearizations: orders that the model allows, as long as can be; none where one reaches the end."""

import random

import pytest

from capsize.checker.budget import Budget
from capsize.checker.explain.linearizations import ACCUMULATE, partial_linearizations
from capsize.checker.linearizability.general import decide_general
from capsize.checker.linearizability.outcome import Legal
from capsize.checker.models import MODELS, Inconsistent
from capsize.history.columns import History
from tests.checker.random_histories import DRAW, draw, mutate


@pytest.mark.slow
@pytest.mark.parametrize("name", DRAW)
def test_orders_are_those_of_the_model_and_end_early_exactly_where_the_history_is_impossible(name: str) -> None:
    model = MODELS[name]()
    for number in range(120):
        dice = random.Random(f"partial/{name}/{number}")
        drawn = History.of(mutate(draw(name, dice, count=dice.randrange(2, 9), clients=3, pending=0.1), dice))
        if any(op.f in ACCUMULATE for op in drawn):
            continue
        orders = partial_linearizations(list(drawn), model)
        assert isinstance(decide_general(drawn, model, Budget(steps=100_000)), Legal) is (orders is None)
        for order in orders.each if orders is not None and not orders.as_writes else ():
            state = model.init()
            for place in order.places:
                state = model.step(state, drawn[place])
                assert not isinstance(state, Inconsistent)
            placed = {place: at for at, place in enumerate(order.places)}
            for place in order.places:
                for other, op in enumerate(drawn):
                    if op.outcome == "ok" and op.ret is not None and op.ret < drawn[place].call:
                        assert placed.get(other, len(placed)) < placed[place]
