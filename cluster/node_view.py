"""A node as one user of it sees it: with other addresses, or with commands that are logged."""

import copy
from collections.abc import Callable
from typing import Any

from capsize.cluster.node import Node


def view_of(node: Node, **methods: Callable[..., Any]) -> Node:
    """Return a view of `node` with these methods, such as `reach`. The node itself stays as it is.

    It is a copy and no wrapper, because adapters ask for a node's class, and call the methods of that class.
    """
    view = copy.copy(node)
    vars(view).update(methods)
    return view
