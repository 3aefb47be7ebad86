"""Which code a run used: the files and the fingerprint of the tested program, and the version of capsize."""
