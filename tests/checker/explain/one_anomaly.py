"""Explain one anomaly, by default without anything around it."""

from capsize.checker.explain import explanation
from capsize.checker.explain.context import Context
from capsize.checker.explain.minimize.ddmin import SearchBudget
from capsize.checker.explain.roles import RoleHistory
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History


def explain(anomaly, history, model, context=None, roles=None, budget=None):
    context = context or Context.of(history, (), None, ())
    roles = roles or RoleHistory.of(Timeline.of(History.of([])), (), None)
    return explanation.explain(anomaly, history, model, context, roles, budget or SearchBudget(explanation.STEPS))
