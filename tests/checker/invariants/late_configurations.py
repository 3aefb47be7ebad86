"""A correct Raft in which a configuration counts once a server has applied it, as in etcd; not when it is appended."""

from __future__ import annotations

from capsize.raft.configuration import Configuration
from capsize.raft.core import Core


class LateConfigurations(Core):
    """The reference core with that one habit; it notes the configuration as it comes to count."""

    counted: Configuration | None = None

    @property
    def configuration(self) -> Configuration:
        return self.configurations.at(self.applied_index)

    def configuration_changed(self) -> None:
        if self.configuration != self.counted:
            self.counted = self.configuration
            super().configuration_changed()

    def applied_advanced(self) -> None:
        self.configuration_changed()
        super().applied_advanced()
