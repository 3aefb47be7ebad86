"""Check histories with rollbacks: what a restore or a forced recovery may lose, and no more.

See docs/explanation/verdicts.md.

The old cluster is correct by itself. The new one starts from the state of one moment of it, the same for all keys.

eras          which operations a rollback keeps, may keep and loses
model         any model, with two more operations: take a backup, and restore it
moments       the search for one moment that suits all keys
unread        makes that search cheaper
objects       linearizability across rollbacks
transactions  isolation across rollbacks
anomalies     the names, and the sentences about their witnesses
"""
