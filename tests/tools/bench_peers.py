"""The servers that the parts `smtp`, `imap` and `search` compare. To add a server, add a function to PEERS."""

import os
import statistics
from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Any

from bench_stalwart import start_stalwart
from bench_support import Imap, bench, settle

Figures = dict[str, float]


@dataclass
class Peer:
    """A running server with the users of `bench`."""

    name: str
    imaps: int
    # Returns the SMTP port. It is called at most once, and may start a further server.
    start_smtp: Callable[[], int]
    # Waits for the end of background work, which would otherwise slow down the next server's turn.
    settle: Callable[[], None] = lambda: None
    # Whether the server searches for substrings as IMAP specifies, so that its results must equal ours.
    exact_search: bool = True

    def open_indexed(self, folder: str) -> Imap:
        """Selects a folder of the indexed user, and returns when the server has indexed it."""
        imap = Imap(self.imaps, bench.INDEXED_USER)
        imap.ask(f"SELECT {folder}".encode())
        # Dovecot indexes a folder when a search first needs it.
        if not self.exact_search:
            bench.say(f"{self.name} builds its index")
            bench.say(f"{self.name} has built its index in {1 / imap.search('BODY', ['unindexed'])[0]:.0f} s")
        self.settle()
        return imap


def posthouse(node: Any, name: str = "Posthouse") -> Peer:
    return Peer(name, node.ports["imaps"], lambda: node.ports["smtp"], lambda: settle(node.process.pid))


def other_posthouse(folder: str) -> Peer | None:
    program = os.environ.get("BENCH_OTHER_POSTHOUSE")
    return posthouse(bench.Posthouse(folder, program), "other Posthouse") if program else None


def dovecot_maildir(folder: str) -> Peer:
    ports = bench.dovecot(folder)
    return Peer("Dovecot Maildir", ports["imaps"], lambda: bench.postfix(folder, ports["lmtp"]))


def dovecot_mdbox(folder: str) -> Peer:
    ports = bench.dovecot(folder, tuned=True)
    return Peer("Dovecot mdbox", ports["imaps"], lambda: bench.postfix(folder, ports["lmtp"]), exact_search=False)


def stalwart(folder: str) -> Peer | None:
    if not (program := os.environ.get("BENCH_STALWART")):
        return None
    process, imaps, smtp = start_stalwart(folder, program)
    return Peer("Stalwart", imaps, lambda: smtp, lambda: settle(process.pid), exact_search=False)


PEERS = [other_posthouse, dovecot_maildir, dovecot_mdbox, stalwart]


def start_peers(folder: str, node: Any, only_if_named: Collection[str] = ()) -> list[Peer]:
    """Returns the node, followed by the peers that are available and that BENCH_PEERS selects."""
    known = [start.__name__ for start in PEERS]
    wanted = os.environ.get("BENCH_PEERS", "").split() or [name for name in known if name not in only_if_named]
    if set(wanted) - set(known):
        raise SystemExit(f"BENCH_PEERS can name: {' '.join(known)}")
    os.chmod(folder, 0o755)
    peers = [start(os.path.join(folder, start.__name__)) for start in PEERS if start.__name__ in wanted]
    return [posthouse(node), *filter(None, peers)]


def compare(title: str, peers: list[Peer], measure: Callable[[Peer, int], Figures]) -> None:
    """Lets the servers take turns, and prints their median rates, each with the ratio of ours to it."""
    rounds: dict[str, list[Figures]] = {peer.name: [] for peer in peers}
    for number in range(bench.ROUNDS):
        for peer in peers:
            rounds[peer.name].append(measure(peer, number))
            bench.say(f"{title}, {peer.name}: {rounds[peer.name][-1]}")
    ours, *others = map(bench.median, rounds.values())
    print(f"\n{title}\n\n| operation | Posthouse /s |" + "".join(f" {peer.name} /s | ratio |" for peer in peers[1:]))
    print("| --- | ---: |" + " ---: | ---: |" * len(others))
    for key, rate in ours.items():
        cells = (f" {other[key]:,.1f} | {rate / other[key]:.2f} |" if key in other else " – | – |" for other in others)
        print(f"| {key} | {rate:,.1f} |" + "".join(cells), flush=True)


class Searches:
    """Runs the same searches on all servers, and compares their times and the numbers of messages found."""

    def __init__(self, peers: list[Peer], folder: str) -> None:
        self.peers, self.clients = peers, [peer.open_indexed(folder) for peer in peers]
        self.rows: dict[str, list[list[tuple[float, list[int]]]]] = {}

    def run(self, row: str, key: str, words: list[str]) -> None:
        results = [imap.search(key, words) for imap in self.clients]
        for peer, (_, found) in zip(self.peers, results):
            if peer.exact_search and found != results[0][1]:
                raise SystemExit(f"{key} {words}: Posthouse finds {results[0][1]}, but {peer.name} finds {found}.")
        self.rows.setdefault(row, []).append(results)

    def print(self, title: str) -> None:
        print(f"\n{title}\n\n| search | found | Posthouse |" + "".join(f" {peer.name} | ratio |" for peer in self.peers[1:]))
        print("| --- | ---: | ---: |" + " ---: | ---: |" * len(self.peers[1:]))
        for row, rounds in self.rows.items():
            (ours, expected), *others = (
                (1000 / statistics.median(rate for rate, _ in results), [count for _, found in results for count in found])
                for results in zip(*rounds)
            )
            line = f"| {row} | {statistics.mean(expected):,.1f} | {ours:,.2f} ms |"
            for took, found in others:
                difference = f" (differs: finds {statistics.mean(found):,.1f})" * (found != expected)
                line += f" {took:,.2f} ms{difference} | {took / ours:,.2f} |"
            print(line, flush=True)
