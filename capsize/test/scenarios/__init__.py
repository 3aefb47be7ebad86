"""Scenarios: functions that take a `Session`, bring the cluster into one state, and then query the affected node."""
