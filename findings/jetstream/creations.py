"""Conditional writes that create a key. Each client has its own keys, so nothing else explains a refusal."""

from __future__ import annotations

import itertools
from collections.abc import Iterator

from capsize.checker.models import CasRegister
from capsize.history.operation import Invocation
from capsize.workloads.framework.workload import Workload

TRIES = 40
"""Requests for each key. A leader that is cut off proposes the first one, and refuses the others at once."""


class Creations(Workload):
    """try several times to create a key, then go on with the next one; linearizability"""

    model = CasRegister

    def requests(self, thread: int) -> Iterator[Invocation]:
        for turn in itertools.count():
            yield Invocation("cas", turn // TRIES * self.threads + thread, (None, turn * self.threads + thread))
