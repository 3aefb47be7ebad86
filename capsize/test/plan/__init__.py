"""From a config to the system, workload and schedule of a run, or to a refusal."""
