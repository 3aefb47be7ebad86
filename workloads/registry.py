"""The built-in workloads, by their names."""

from capsize.workloads.answers import Echoes, UniqueIds
from capsize.workloads.append import Texts
from capsize.workloads.bank import Banks
from capsize.workloads.counter import Counters
from capsize.workloads.eventual import Broadcasts, GrowingCounters, GrowingSets, TwoWayCounters
from capsize.workloads.framework.workload import Workload
from capsize.workloads.kv import Maps
from capsize.workloads.large import LargeRegisters
from capsize.workloads.lock import Locks
from capsize.workloads.log import Logs
from capsize.workloads.queue import Queues
from capsize.workloads.register import Registers
from capsize.workloads.sets import Sets
from capsize.workloads.transactions import ListTransactions, RegisterTransactions
from capsize.workloads.watch import Watches

WORKLOADS: dict[str, type[Workload]] = {
    cls.name: cls
    for cls in (
        Registers,
        LargeRegisters,
        Maps,
        Texts,
        Counters,
        Sets,
        Queues,
        Locks,
        ListTransactions,
        RegisterTransactions,
        Banks,
        Watches,
        Echoes,
        UniqueIds,
        Broadcasts,
        GrowingSets,
        GrowingCounters,
        TwoWayCounters,
        Logs,
    )
}
SYSTEM_SPECS = {
    "etcd-leases": "capsize.workloads.etcd_leases:Leases",
    "etcd-expiry": "capsize.workloads.etcd_expiry:Expiry",
    "etcd-auth": "capsize.workloads.etcd_auth:Auth",
    "nats-expiry": "capsize.workloads.nats_expiry:Expiry",
    "nats-streams": "capsize.workloads.nats_streams:Streams",
}
"""The classes for the own API of a built-in system. They run only when named, and only that system has their client."""
