"""Distributed locks with fencing tokens, and leader election, from a Holdfast cell (a cluster).

    import holdfast

    cell = holdfast.connect()                     # $HOLDFAST_ENDPOINTS, client.toml, the defaults
    ledger = cell.lock("billing/ledger")          # good for the life of the program
    with ledger as grant:
        storage.put(key, value, token=grant.token)

A grant is held for certain as long as `held` says so: until its `remaining` time is over, and then
the library says that it is lost, with or without a network. Its `deadline`, a reading of
CLOCK_BOOTTIME, comes somewhat earlier, since NTP may slow that clock down. Nothing closes the gap
between checking and acting: hand the token to what you write to. All objects may be used from
several threads; only the locks of Cell.lock(), and their Cell, work after a fork. A duration that
you pass is a number of seconds or a datetime.timedelta, and one that you get back is in seconds.

A Session also makes barriers, latches, parties, counters and queues. `only_one` runs a function in
one place at a time. `holdfast.testing` starts cells for tests; `holdfast.tooz` and
`holdfast.patroni` plug Holdfast into those programs. `holdfast.aio` has the same names for
asyncio.
"""

import sys

try:
    from holdfast import _holdfast
except ImportError as error:
    raise ImportError(f"{sys.executable} can't load holdfast's extension module, which may be "
                      f"built for another Python, such as /usr/bin/python3: {error}") from error
except NotImplementedError as error:
    raise ImportError(f"{error}: set `WSGIApplicationGroup %{{GLOBAL}}` under mod_wsgi, or "
                      "`--single-interpreter` under uWSGI") from None

from holdfast._locks.cell import Cell, connect
from holdfast._locks.election import Election
from holdfast._locks.fence import Admission, Fence, FileFence, SqliteFence
from holdfast._locks.grant import Grant
from holdfast._locks.lead import Ending
from holdfast._locks.lock import Lock
from holdfast._locks.only_one import only_one
from holdfast._locks.session import Session
from holdfast._recipes.counter import Counter
from holdfast._recipes.double_barrier import DoubleBarrier
from holdfast._recipes.gates import Barrier, Latch
from holdfast._recipes.party import Party
from holdfast._recipes.queue import Queue
from holdfast._runtime.errors import (
    AlreadyHeld,
    Cancelled,
    Compacted,
    Conflict,
    CycleStep,
    Deadlock,
    Error,
    Fenced,
    Forked,
    InvalidArgument,
    LeaseLost,
    LockDelay,
    LockError,
    LockLost,
    LockTimeout,
    NotHeld,
    PermissionDenied,
    ResourceExhausted,
    Timeout,
    Unavailable,
)
from holdfast._runtime.key_observer import KeyObserver
from holdfast._runtime.keys import Drain, KeyValue, Limits, Quota, TxnResult
from holdfast._runtime.tls import TLS, Identity
from holdfast._runtime.values import (
    Blocker,
    CellStatus,
    Event,
    Finding,
    Hold,
    Holder,
    Leader,
    LeaseInfo,
    LockInfo,
    NodeStatus,
    Owner,
    Waiter,
    Why,
)
from holdfast._runtime.watch import Observer, Watch

__version__ = _holdfast.version

__all__ = [
    "Admission", "AlreadyHeld", "Blocker", "Cancelled", "Cell", "CellStatus", "Compacted",
    "Conflict", "CycleStep", "Deadlock", "Drain", "Election", "Error", "Event", "Fence", "Fenced",
    "FileFence", "Forked", "Grant", "Hold", "Holder", "InvalidArgument", "KeyValue", "Leader",
    "LeaseInfo", "LeaseLost", "Limits", "Lock", "LockDelay", "LockError", "LockInfo", "LockLost",
    "LockTimeout", "NodeStatus", "NotHeld", "Observer", "Owner", "PermissionDenied", "Quota",
    "ResourceExhausted", "Session", "SqliteFence", "Timeout", "TxnResult", "Unavailable", "Waiter",
    "Watch", "Why", "connect", "Identity", "TLS", "Finding", "Ending", "KeyObserver",
    "Barrier", "Counter", "DoubleBarrier", "Latch", "Party", "Queue", "only_one",
]

# People see holdfast.Lock, in messages and in help, not where it happens to be written.
for _name in __all__:
    globals()[_name].__module__ = __name__
del _name
