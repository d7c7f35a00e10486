"""A light client that shows how much background work delays users."""

import math
import os
import random
import smtplib
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from bench_corpus import Corpus
from bench_support import Imap, timed

IDLE_SECONDS = float(os.environ.get("BENCH_PROBE_SECONDS", "60"))
INTERVAL = float(os.environ.get("BENCH_PROBE_INTERVAL", "0.1"))
# The probe delivers to a mailbox of its own, so that the counts of all others stay the same.
RECIPIENT = "admin"

Latencies = dict[str, list[float]]


def p99(latencies: list[float]) -> float:
    return sorted(latencies)[math.ceil(0.99 * len(latencies)) - 1]


@contextmanager
def probing(ports: dict[str, int], user: str, corpus: Corpus) -> Iterator[Latencies]:
    """Fetches random messages of the user and delivers mail. The latencies are complete when the block has ended."""
    imap, smtp = Imap(ports["imaps"], user), smtplib.SMTP("127.0.0.1", ports["smtp"], "localhost")
    count, chance, stop = imap.status("MESSAGES"), random.Random(), threading.Event()
    imap.ask(b"EXAMINE INBOX")

    def fetch() -> float:
        # The limit keeps the few very large messages from deciding the percentile.
        return timed(lambda: imap.ask(b"FETCH %d BODY.PEEK[]<0.65536>" % chance.randint(1, count)))

    def deliver() -> float:
        message = corpus.message(chance.randrange(10**6), RECIPIENT, f"probe {time.time_ns()}", attachments=False)
        return timed(lambda: smtp.sendmail("sender@remote.example", f"{RECIPIENT}@example.test", message))

    def repeat(request: Callable[[], float]) -> list[float]:
        # The first request of a session also loads the folder or greets the server.
        request()
        ready.wait()
        times = [request()]
        while not stop.wait(INTERVAL):
            times.append(request())
        return times

    latencies: Latencies = {}
    ready = threading.Barrier(3, timeout=600)
    with ThreadPoolExecutor() as pool:
        clients = {"IMAP FETCH": pool.submit(repeat, fetch), "SMTP delivery": pool.submit(repeat, deliver)}
        try:
            ready.wait()
            yield latencies
        finally:
            stop.set()
            ready.abort()
        latencies.update((name, client.result()) for name, client in clients.items())
    smtp.close()
