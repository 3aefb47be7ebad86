"""Describe your state machine as a plain class: `from capsize.spec import Spec, command, query`.

The class is both the workload and the model (docs/reference/spec.md).
"""

from capsize.checker.spec.answers import ANY, any_order, including
from capsize.checker.spec.arguments import seen, unique
from capsize.checker.spec.definition import Spec, command, query

__all__ = ["ANY", "Spec", "any_order", "command", "including", "query", "seen", "unique"]
