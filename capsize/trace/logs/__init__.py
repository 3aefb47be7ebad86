"""The nodes' own logs, as lines with times on the clock of the run."""
