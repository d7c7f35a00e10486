"""What the parts of tests/tools/bench share: that script as a module, an IMAP client, and ways to wait."""

import importlib.machinery
import importlib.util
import os
import re
import socket
import ssl
import time
from collections.abc import Callable
from pathlib import Path
from types import ModuleType


def load_script(name: str) -> ModuleType:
    loader = importlib.machinery.SourceFileLoader(name, str(Path(__file__).resolve().with_name(name)))
    spec = importlib.util.spec_from_loader(name, loader)
    assert spec is not None
    module = importlib.util.module_from_spec(spec)
    loader.exec_module(module)
    return module


bench = load_script("bench")

QUIET_SECONDS = float(os.environ.get("BENCH_QUIET_SECONDS", "10"))
# The share of one core below which a process counts as idle. It allows for the scrub of
# message bodies, which is always running in a large store.
IDLE_CPU = 0.15
TLS = ssl.create_default_context()
TLS.check_hostname, TLS.verify_mode = False, ssl.CERT_NONE


class Imap:
    """An IMAP client that does not parse responses while the clock runs."""

    def __init__(self, port: int, user: str) -> None:
        plain = socket.create_connection(("127.0.0.1", port))
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket = TLS.wrap_socket(plain)
        self.ask(f"LOGIN {user} {bench.PASSWORD}".encode())

    def ask(self, command: bytes, keep: bool = True) -> bytearray:
        """Returns the response, or only its end if `keep` is false."""
        self.socket.sendall(b"a.1 " + command + b"\r\n")
        got = bytearray(b"\n")
        while not (got.endswith(b"\n") and got.startswith(b"a.1 ", last := got.rfind(b"\n", 0, -1) + 1)):
            if not keep:
                del got[:-1000]
            if not (more := self.socket.recv(65536)):
                raise SystemExit(f"The server closed the connection during {command[:40]!r}.")
            got += more
        if not got.startswith(b"a.1 OK", last):
            raise SystemExit(f"{command[:40]!r} failed: {got[last:].decode()}")
        return got

    def append(self, folder: str, message: bytes, date: str = "") -> None:
        received = f' "{date}"' if date else ""
        self.ask(f"APPEND {folder}{received} {{{len(message)}+}}\r\n".encode() + message)

    def status(self, item: str) -> int:
        """Returns one STATUS item of the inbox."""
        return int(re.findall(rb"(\d+)\)", self.ask(f"STATUS INBOX ({item})".encode()))[0])

    def search(self, key: str, words: list[str]) -> tuple[float, list[int]]:
        """Returns the searches per second, and the number of messages that each has found."""
        begin = time.perf_counter()
        answers = [self.ask(f"SEARCH {key} {word}".encode()) for word in words]
        rate = len(words) / (time.perf_counter() - begin)
        return rate, [len(answer.split(b"* SEARCH")[1].split(b"\r")[0].split()) for answer in answers]


def timed(work: Callable[[], object]) -> float:
    begin = time.perf_counter()
    work()
    return time.perf_counter() - begin


def wait_for(what: str, holds: Callable[[], object], seconds: float = 7200, interval: float = 0.5) -> None:
    deadline = time.monotonic() + seconds
    while not holds():
        if time.monotonic() > deadline:
            raise SystemExit(f"Timed out after {seconds:.0f} s while waiting for {what}.")
        time.sleep(interval)


def cpu_time(pid: int) -> float:
    """Returns the seconds of CPU time that all threads of a process have used, including those that have ended."""
    # This is the clock that clock_getcpuclockid(3) returns on Linux. /proc counts only hundredths of a second.
    return time.clock_gettime(~pid << 3 | 2)


def cpu_share(pid: int, seconds: float) -> float:
    """Returns the share of one core that a process uses during the next seconds."""
    before = cpu_time(pid)
    time.sleep(seconds)
    return (cpu_time(pid) - before) / seconds


def settle(pid: int, load: float = 0) -> None:
    """Waits until background work has ended. `load` is the share of a core that clients cause meanwhile."""
    wait_for("the end of background work", lambda: cpu_share(pid, QUIET_SECONDS) < load + IDLE_CPU)
