"""Calls the hook `set_up_cluster` after the first start, and whenever all nodes start again without data."""

import logging
import threading
import time
from collections.abc import Sequence
from concurrent.futures import Future

from capsize.cluster.client import in_background
from capsize.cluster.node import Node
from capsize.cluster.runs_images import RunsImages
from capsize.cluster.system import System
from capsize.errors import BackendError, CapsizeError, in_words

log = logging.getLogger(__name__)

WITHIN_S = 60.0
AGAIN_S = 0.3
LIST_S = 2.0


class ClusterSetUp:
    """The set-up of one cluster. It runs in the background, and is repeated until it succeeds: servers start slowly."""

    def __init__(self, system: System, nodes: Sequence[Node], client_nodes: Sequence[Node]) -> None:
        self._system = system
        self._nodes = nodes
        self._client_nodes = client_nodes
        self._lock = threading.Lock()
        self._running: Future[None] | None = None
        self._stopped = threading.Event()
        self.problem = ""
        """Why the cluster is not set up yet; "" if it is, or needs no set-up."""

    @property
    def _wanted(self) -> bool:
        return "set_up_cluster" in self._system.capabilities()

    def begin(self, *, with_jobs: bool = False) -> None:
        """Set the cluster up as soon as all nodes run, unless that is under way. At the first start, jobs have run."""
        if (self._wanted or with_jobs) and (self._running is None or self._running.done()):
            self.problem = "the set-up waits for all nodes to run"
            self._running = in_background("set-up", lambda: self._repeat(with_jobs=with_jobs))

    def before_restart(self) -> None:
        """Begin the set-up again if no node runs, and none has data."""
        with_jobs = isinstance(self._system, RunsImages) and self._system.has_jobs()
        if self._wanted or with_jobs:
            with self._lock:
                if not any(node.process().alive for node in self._nodes) and all(map(is_empty, self._nodes)):
                    self.begin(with_jobs=with_jobs)

    def stop(self) -> None:
        """Make no further attempt."""
        self._stopped.set()

    def _repeat(self, *, with_jobs: bool) -> None:
        failure = ""
        deadline = time.monotonic() + max(WITHIN_S, self._system.start_timeout_s)
        while time.monotonic() < deadline:
            try:
                if all(node.process().alive for node in self._nodes):
                    self.problem = failure or "the set-up has not ended"
                    if with_jobs and isinstance(self._system, RunsImages):
                        self._system.repeat_jobs()
                        with_jobs = False
                    if self._wanted:
                        self._system.set_up_cluster(self._client_nodes[0])
                    self.problem = ""
                    return
            except Exception as error:  # the adapter may raise anything while the servers start
                failure = f"the set-up failed: {error if isinstance(error, CapsizeError) else in_words(error)}"
                self.problem = failure
                log.debug("%s", self.problem)
            if self._stopped.wait(AGAIN_S):
                return
        log.warning("%s", self.problem)


def is_empty(node: Node) -> bool:
    """Return whether the node is known to have no data."""
    try:
        listing = node.run(["ls", "-A", node.data_dir], timeout_s=LIST_S)
    except BackendError:  # a frozen disk
        return False
    return listing.code == 0 and not listing.out.strip()
