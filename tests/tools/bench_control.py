"""Work outside the node, which shows how much of a rise in its latency is due to the machine.

Each function runs in a process of its own, so that it does not hold the interpreter lock of the probe.
"""

import os
import time
import zlib
from pathlib import Path

# This is the default rate limit of seeding, in MiB/s.
WRITE_RATE = 64
MIB = 1 << 20


def write(path: Path, seconds: float) -> float:
    """Writes and syncs one MiB at a time, and returns the rate in MiB/s."""
    piece, begin = os.urandom(MIB), time.perf_counter()
    with open(path, "wb", buffering=0) as file:
        while (elapsed := time.perf_counter() - begin) < seconds:
            time.sleep(max(0, file.tell() / MIB / WRITE_RATE - elapsed))
            file.write(piece)
            os.fdatasync(file.fileno())
        return file.tell() / MIB / elapsed


def compute(seconds: float) -> float:
    """Compresses data at the lowest priority that Linux has, and returns the share of a processor that it got."""
    os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    piece, begin, used = os.urandom(MIB), time.perf_counter(), time.process_time()
    while (elapsed := time.perf_counter() - begin) < seconds:
        zlib.compress(piece, 1)
    return (time.process_time() - used) / elapsed
