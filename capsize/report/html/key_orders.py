"""For a history without anomalies: one order of each key's operations that the model allows.

The fast engines only decide, so the plain search finds the orders again, within a small budget. The page shows no
states with them: other orders may fit as well, and the system may have followed one of those.
"""

from typing import Any

from capsize.checker.budget import Budget
from capsize.checker.linearizability.outcome import Legal
from capsize.checker.linearizability.wgl import decide_wgl
from capsize.checker.models import MODELS, model_named
from capsize.history.assembly.ordering import own_order
from capsize.history.columns import History
from capsize.report.stored_run import StoredRun

MAX_OF_A_KEY = 1_000
MAX_STEPS_OF_A_KEY = 5_000
MAX_STEPS = 20_000
"""For all keys together; reading an operation counts as a step."""


def key_orders(history: History, run: StoredRun) -> dict[str, Any] | None:
    """Return the model's name and the orders, as lists of rows; None unless the run is valid by a built-in model.

    Keys beyond the budget have no order. An operation with an unknown outcome is missing if the order needs none.
    """
    name = run.facts.text("model") or run.facts.child("config").text("workload")  # a checked file names its model there
    if run.word != "valid" or name.partition("=")[0] not in MODELS or history.sessions_only:
        return None
    model, left = model_named(name), MAX_STEPS
    if model.words and history.asked - model.words - model.aliases:
        return None
    orders: list[tuple[int, ...]] = []
    for _, part in model.partition(history):
        if left <= 0:
            break
        if len(part) > MAX_OF_A_KEY:
            continue
        outcome = decide_wgl(part, model, Budget(steps=MAX_STEPS_OF_A_KEY))
        left -= len(part) + outcome.steps
        if isinstance(outcome, Legal) and outcome.order and _keeps_own_order(part, outcome.order):
            orders.append(outcome.order)
    return {"model": name, "orders": orders}


def _keeps_own_order(part: History, order: tuple[int, ...]) -> bool:
    """Return whether each client's operations stay in their order; equal times let the search swap them."""
    positions = {row: position for position, row in enumerate(order)}
    rows: list[int] = part.columns.row.tolist()
    pairs = ((rows[before], rows[after]) for after, before in own_order(part.columns).items())
    return all(
        positions[before] < positions[after] for before, after in pairs if before in positions and after in positions
    )
