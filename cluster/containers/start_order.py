"""Starts nodes and jobs as Compose does: each one as soon as its `depends_on` is met."""

import contextlib
import logging
import math
import threading
import time
from collections.abc import Callable, Generator, Mapping, Sequence
from concurrent.futures import Future, wait
from functools import partial

from capsize.cluster.client import in_background
from capsize.cluster.containers.container import Container
from capsize.cluster.containers.facts import COMPLETED, HEALTHY, STARTED
from capsize.cluster.containers.job import Job
from capsize.cluster.containers.launch import launch_settings, launcher
from capsize.cluster.containers.mount_copies import MountCopies
from capsize.cluster.fetch.announce import announced
from capsize.cluster.node import Node
from capsize.cluster.runs_images import Start
from capsize.errors import AdapterError, CapsizeError, in_words

log = logging.getLogger(__name__)

POLL_S, CHECK_EVERY_S, RETRY_DELAY_S = 0.2, 1.0, 2.0
HEALTHY_WITHIN_S, JOB_WITHIN_S, STOPPED_WITHIN_S = 30.0, 120.0, 10.0
QUICK_JOB_S = 10.0
ATTEMPTS = 3
"""A job that talks to the servers may come too early: they start more slowly than under Docker."""


class StartOrder:
    """One start of a cluster. `timeout_s` lengthens the time for each health check and job."""

    def __init__(
        self, cluster: Mapping[Node, Container], jobs: Sequence[Container], mounts: MountCopies, timeout_s: float
    ) -> None:
        self._cluster, self._jobs, self._mounts, self._timeout_s = cluster, jobs, mounts, timeout_s
        self._all = [*cluster.values(), *jobs]
        self._reached: set[tuple[str, str]] = set()
        self._failure = ""
        self._failed = threading.Event()

    @contextlib.contextmanager
    def starting(self, start: Start) -> Generator[Start]:
        """Implement `RunsImages.starting`."""
        jobs = [self._spawn(job, partial(self._run_job, job)) for job in self._jobs]
        try:
            yield partial(self._start_node, start)
            wait(jobs)
            self._pause(0)
        except BaseException:
            self._fail("the start was ended")
            wait(jobs, STOPPED_WITHIN_S)  # no job may be created after the clean-up
            raise

    def repeat(self) -> None:
        """Run health checks and jobs for running nodes. The files of jobs that came before the nodes are kept."""
        following = {container.service for container in self._cluster.values()}
        while more := {job.service for job in self._jobs if not following.isdisjoint(job.depends_on)} - following:
            following |= more
        awaited = {service for container in self._all for service in container.depends_on}
        done = [job for job in self._jobs if job.service in awaited and job.service not in following]
        self._reached.update((job.name, condition) for job in done for condition in (STARTED, HEALTHY, COMPLETED))
        self._jobs = [job for job in self._jobs if job not in done]
        with self.starting(lambda _: None) as start:
            wait([self._spawn(container, partial(start, node)) for node, container in self._cluster.items()])

    def _spawn(self, container: Container, work: Callable[[], object]) -> Future[None]:
        def run() -> None:
            try:
                work()
            except Exception as error:  # other threads wait for this one
                self._fail(str(error) if isinstance(error, CapsizeError) else f"{container.name}: {in_words(error)}")

        return in_background(f"start-{container.name}", run)

    def _fail(self, reason: str) -> None:
        self._failure = self._failure or reason
        self._failed.set()

    def _pause(self, seconds: float) -> None:
        """Sleep; raise AdapterError as soon as any part of the start has failed."""
        if self._failed.wait(seconds):
            raise AdapterError(self._failure)

    def _wait_for_turn(self, container: Container) -> None:
        needed = container.depends_on
        conditions = {(other.name, needed[other.service]) for other in self._all if other.service in needed}
        while not conditions <= self._reached:
            self._pause(0.02)

    def _waiting_for(self, container: Container, condition: str) -> list[Container]:
        return [other for other in self._all if other.depends_on.get(container.service) == condition]

    def _start_node(self, start: Start, node: Node) -> None:
        container = self._cluster[node]
        self._wait_for_turn(container)
        try:
            if self._waiting_for(container, COMPLETED):
                raise AdapterError(f"others wait for the end of {container.name}; move it from `containers` to `jobs`")
            start(node)
        except Exception as error:
            self._fail(str(error))
            raise
        self._reached.add((container.name, STARTED))
        self._spawn(container, partial(self._check_health, node))

    def _check_health(self, node: Node) -> None:
        """Repeat the health check until it succeeds, even if no container waits for it: it may form the cluster."""
        container = self._cluster[node]
        waiting, problem = self._waiting_for(container, HEALTHY), self._why_unhealthy(node)
        if problem and waiting:
            raise AdapterError(f"{container.name} {problem}; {waiting[0].name} waits for it (depends_on)")
        if problem:
            log.info("%s %s", container.name, problem)
        self._mounts.take_from_node(node, waiting)
        self._reached.add((container.name, HEALTHY))

    def _why_unhealthy(self, node: Node) -> str | None:
        check = self._cluster[node].health
        if check is None:
            return None
        within_s = max(check.within_s, self._timeout_s or HEALTHY_WITHIN_S)
        deadline = time.monotonic() + within_s
        settings = launch_settings(node, self._cluster) | {"argv": check.argv, "timeout_s": math.ceil(check.timeout_s)}
        while True:
            self._pause(CHECK_EVERY_S)
            if not node.process().alive:
                return "ended before its health check succeeded"
            done = node.run(launcher(node, "exec", settings), timeout_s=check.timeout_s + HEALTHY_WITHIN_S)
            if done.code == 0:
                return None
            if time.monotonic() > deadline:
                output = (done.out + done.err).strip().rpartition("\n")[2][:200] or f"exit code {done.code}"
                return f"failed its health check for {within_s:g} s: {output}"

    def _run_job(self, container: Container) -> None:
        self._wait_for_turn(container)
        for node, other in self._cluster.items():
            if other.service in container.depends_on:
                self._mounts.take_from_node(node, [container])
        with announced(f"running the job {container.name}", after_s=2.0, word="cluster"):
            job = Job(container, self._cluster, self._mounts)
            self._finish(job, container)
            job.hand_over()
        self._reached.update((container.name, condition) for condition in (STARTED, HEALTHY, COMPLETED))

    def _finish(self, job: Job, container: Container) -> None:
        """Run a job until it succeeds, or until it is healthy and no container needs its end."""
        began, within_s = time.monotonic(), self._timeout_s or JOB_WITHIN_S
        must_end, attempts = self._waiting_for(container, COMPLETED), 1
        job.start()
        while (code := job.exit_code()) != 0:
            ran_s = time.monotonic() - began
            if ran_s > QUICK_JOB_S:  # it may wait for those that follow it; a quick job hands its files over first
                self._reached.add((container.name, STARTED))
            if code is not None:
                limit = ATTEMPTS if container.depends_on or not must_end else 1
                if ran_s > within_s or (container.restart == "no" and attempts >= limit):
                    raise AdapterError(f"the job {container.name} ended with code {code}: {job.last_error()}")
                attempts += 1
                self._pause(RETRY_DELAY_S)
                job.start()
            elif not must_end and job.is_healthy():
                return
            elif ran_s > within_s:
                problem = f"the job {container.name} has not ended after {within_s:g} s (start_timeout_s)"
                if must_end or self._waiting_for(container, HEALTHY):
                    raise AdapterError(f"{problem}: {job.last_error()}")
                log.warning("%s; it keeps running beside the test", problem)
                return
            self._pause(POLL_S)
