"""What the backend, the cluster and the fingerprint ask of a system whose servers run in the user's images."""

from abc import abstractmethod
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext

from capsize.cluster.node import Node
from capsize.cluster.system import System

Start = Callable[[Node], object]


class RunsImages(System):
    """A description with `image`, `dockerfile`, `compose` or `containers`. Its methods are not hooks of adapters."""

    @abstractmethod
    def prepare_images(self) -> None:
        """Build or pull the user's images. Called after `prepare`, on the Docker backend only."""

    @abstractmethod
    def node_image(self, then: System | None) -> str:
        """Return the image of the nodes. It has the files of this system's images, and those of `then`."""

    def host_names(self) -> Sequence[Sequence[str]]:
        """Return the further DNS names of each node, in the order of the nodes; () if there are none."""
        return ()

    def shares_files(self) -> bool:
        """Return whether the folder `shared` in the nodes' roots must be the same one for all."""
        return False

    def starting(self, start: Start) -> AbstractContextManager[Start]:
        """Provide a function for the first start of each node: it waits for the node's dependencies, then starts it.

        Jobs and health checks run meanwhile. The end of the block waits for the jobs.
        """
        return nullcontext(start)

    def stays_up(self, node: Node) -> bool:
        """Return whether the node's server runs, and not only because it is restarted again and again."""
        return node.process().alive

    def last_exit_code(self, node: Node) -> int | None:
        """Return the code of the last exit after which the node's server was restarted; None if it never was."""
        return None

    def has_jobs(self) -> bool:
        """Return whether there are jobs or health checks. Either may be what forms the cluster."""
        return False

    def repeat_jobs(self) -> None:
        """Run the jobs and health checks that form the cluster again, after all nodes have started without data."""

    def differences(self) -> Mapping[str, Sequence[str]]:
        """Return what the copies lack compared with their originals, each with the names of the affected nodes."""
        return {}

    def unmet_needs(self) -> Sequence[str]:
        """Return those `differences` that can make a correct server crash or stall after it has started."""
        return ()

    @abstractmethod
    def image_digests(self) -> Sequence[str]:
        """Return digests of the user's images, container settings and mounted files, without anything of capsize."""


def describe_differences(system: System) -> str:
    """Return the end of a message about a failed start: how the copies differ. "" if they do not."""
    differences = system.differences() if isinstance(system, RunsImages) else {}
    listed = "; ".join(f"{what} ({', '.join(nodes)})" for what, nodes in differences.items())
    return f"; unlike under Docker: {listed}" if listed else ""
