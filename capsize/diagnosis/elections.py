"""How two nodes could be elected in the same term, as far as messages show it that capsize does not read.

A candidate can only have the votes of nodes that it heard from. Other candidates and leaders vote for themselves.
"""

from dataclasses import dataclass, field

from capsize.text.joining import joined


@dataclass(slots=True)
class Candidacy:
    """What a node heard as a candidate of one term."""

    name: str
    incarnation: int
    heard: set[str] = field(default_factory=set[str])
    """The nodes that sent it anything."""
    voters: dict[str, int] = field(default_factory=dict[str, int])
    """Those that were no candidates or leaders, each with the number of its incarnation."""


def why_both_led(first: Candidacy, second: Candidacy, nodes: int) -> str:
    """Return what made both elections possible in a cluster of this many nodes; "" if that is not clear.

    >>> n1, n3 = Candidacy("n1", 1, {"n2"}, {"n2": 1}), Candidacy("n3", 1, {"n1", "n2"}, {"n2": 2})
    >>> why_both_led(n1, n3, 3)
    'n2 seems to have voted for both, before and after a restart: check that votes are on disk before they are sent.'
    >>> why_both_led(n1, n3, 5)
    'n1 led after it had heard from only 1 of 4 other nodes, but a majority needs 2 of them.'
    """
    needed = nodes // 2
    for leader in (first, second):
        if len(leader.heard) < needed:
            heard = f"only {len(leader.heard)} of {nodes - 1} other nodes" if leader.heard else "no other node"
            return f"{leader.name} led after it had heard from {heard}, but a majority needs {needed} of them."
    incarnations = [{leader.name: leader.incarnation, **leader.voters} for leader in (first, second)]
    both = sorted(incarnations[0].keys() & incarnations[1].keys())
    if not both:
        return ""
    if all(incarnations[0][name] != incarnations[1][name] for name in both):
        when = "before and after a restart: check that votes are on disk before they are sent"
    else:
        when = "without a restart in between" if len(both) == 1 else "in the same term"
    return f"{joined(both, 'or')} seems to have voted for both, {when}."
