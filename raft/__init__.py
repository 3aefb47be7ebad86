"""The reference Raft: a pure core, a storage and an asyncio node. It needs only Python 3.11.

Read `core` first: it turns `events` into effects, and `server` lists the parts of the algorithm.
`persistence/` is the storage, and `runtime/` runs the core as a server. Injected bugs have a package (`mutants`),
and so has behaviour that is unusual and correct (`quirks`).
"""

import sys

if sys.version_info < (3, 11):  # noqa: UP036 (hosts under test bring their own Python)
    raise SystemExit(f"raft: needs Python 3.11 or newer; {sys.executable} is {sys.version.split()[0]}")
