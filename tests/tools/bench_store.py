"""The node that the part `volume` measures: filling its store, and running commands on it."""

import json
import os
import threading
import time
from collections.abc import Iterable
from concurrent.futures import FIRST_EXCEPTION, ThreadPoolExecutor, wait
from pathlib import Path
from typing import Any

from bench_corpus import Corpus, received
from bench_support import Imap, bench

USERS = int(os.environ.get("BENCH_VOLUME_USERS", "200"))
# The owner of the largest inbox.
OWNER = "user0"
AVERAGE_MESSAGE = 70_000
CONNECTIONS = 8


def largest_inbox(gigabytes: float) -> int:
    return round(gigabytes * 20_000 / 3)


def allocated(*paths: Path) -> int:
    """Returns the bytes that files and directories occupy on disk."""
    total = 0
    for path in paths:
        for file in (path, *path.rglob("*")):
            try:
                total += file.lstat().st_blocks * 512
            except FileNotFoundError:
                continue
    return total


def command(node: Any, *words: object) -> Any:
    return json.loads(bench.output(node.program, "--data", node.data, "--json", *words) or "null")


def contents(node: Any) -> list[tuple[int, int]]:
    """Returns the number of messages and their bytes for each user."""
    clients = (Imap(node.ports["imaps"], f"user{number}") for number in range(USERS))
    return [(imap.status("MESSAGES"), imap.status("SIZE")) for imap in clients]


def fill(node: Any, corpus: Corpus, gigabytes: float) -> int:
    """Appends to the largest inbox and to the others at the same time, and returns the bytes appended."""
    largest, total = largest_inbox(gigabytes), round(gigabytes * 1e9 / AVERAGE_MESSAGE)
    sizes: list[int] = []
    stop = threading.Event()

    def append(user: str, numbers: Iterable[int]) -> None:
        imap = Imap(node.ports["imaps"], user)
        for number in numbers:
            if stop.is_set():
                return
            message = corpus.message(number, user)
            imap.append("INBOX", message, received(number))
            sizes.append(len(message))

    bounds = [largest + (total - largest) * index // (USERS - 1) for index in range(USERS)]
    begin = time.monotonic()
    with ThreadPoolExecutor(2 * CONNECTIONS) as pool:
        jobs = [pool.submit(append, OWNER, range(first, largest, CONNECTIONS)) for first in range(CONNECTIONS)]
        jobs += [pool.submit(append, f"user{index}", range(bounds[index - 1], bounds[index])) for index in range(1, USERS)]
        try:
            while jobs:
                done, pending = wait(jobs, 10, FIRST_EXCEPTION)
                for job in done:
                    job.result()
                jobs = list(pending)
                bench.say(f"Stored {len(sizes):,} of {total:,} messages, {sum(sizes) / 1e9:.2f} GB, in {time.monotonic() - begin:.0f} s")
        finally:
            stop.set()
            pool.shutdown(cancel_futures=True)
    return sum(sizes)
