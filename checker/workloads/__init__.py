"""Checkers of workloads that have no sequential model: watches, logs, eventual consistency, revisions."""
