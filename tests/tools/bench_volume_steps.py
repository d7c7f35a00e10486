"""The measurements of the part `volume`, one method for each step."""

import base64
import http.client
import json
import os
import shutil
import signal
import smtplib
import statistics
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from dataclasses import dataclass
from functools import cached_property, partial
from pathlib import Path
from typing import Any

from bench_control import compute, write
from bench_corpus import COMMON_EVERY, COMMON_WORD, MARKERS, Corpus, marker
from bench_probe import IDLE_SECONDS, p99, probing
from bench_store import CONNECTIONS, OWNER, allocated, command, contents, largest_inbox
from bench_support import (
    QUIET_SECONDS,
    TLS,
    Imap,
    bench,
    cpu_share,
    settle,
    timed,
    wait_for,
)

BURST = int(os.environ.get("BENCH_VOLUME_BURST", "2000"))
# The free bytes per byte of mail that a node needs for a new replica: see PlacementRules::space_for_replica.
REPLICA_SPACE = 1.25
# Each poll starts the command-line client. Frequent polls would overlap with over 1 % of the probe's requests, and decide their p99.
POLL_SECONDS = 5
# The parts of a data directory. Everything else counts as "other".
DISK_PARTS = {"bodies": "store-*/bodies", "database": "store-*/store.db*", "index": "store-*/words", "Raft log": "log"}
# What webmail asks for: see HEADER and FOLDER in node/web/src/mail/inbox/data/account.ts.
EMAIL_PROPERTIES = [
    "blobId", "threadId", "mailboxIds", "keywords", "receivedAt", "from", "to", "cc", "subject", "preview", "hasAttachment", "snoozed",
]
FOLDER_PROPERTIES = ["name", "parentId", "role", "totalEmails", "unreadEmails", "myRights"]


def first_screen_request() -> str:
    def ids(call: int, name: str, path: str) -> dict[str, Any]:
        return {"#ids": {"resultOf": str(call), "name": name, "path": path}}

    query = {"filter": {"inMailboxRole": "inbox"}, "sort": [{"property": "receivedAt", "isAscending": False}]}
    calls = [
        ("Email/query", {**query, "collapseThreads": True, "position": 0, "limit": 50, "calculateTotal": True}),
        ("Email/get", {**ids(0, "Email/query", "/ids"), "properties": ["threadId"]}),
        ("Thread/get", ids(1, "Email/get", "/list/*/threadId")),
        ("Email/get", {**ids(2, "Thread/get", "/list/*/emailIds"), "properties": EMAIL_PROPERTIES}),
        ("Mailbox/get", {"ids": None, "properties": FOLDER_PROPERTIES}),
    ]
    return json.dumps({
        "using": ["urn:ietf:params:jmap:core", "urn:ietf:params:jmap:mail", "urn:posthouse:jmap"],
        "methodCalls": [[name, {"accountId": "me", **arguments}, str(index)] for index, (name, arguments) in enumerate(calls)],
    })


@dataclass
class Steps:
    node: Any
    corpus: Corpus
    gigabytes: float
    # A temporary directory for copies of the store.
    scratch: Path
    # Whether the node's data directory must survive. The steps that would change it for good then use a copy.
    keep: bool
    report: Callable[[str, float], None]

    def inbox(self) -> Imap:
        imap = Imap(self.node.ports["imaps"], OWNER)
        imap.ask(b"SELECT INBOX")
        return imap

    def settle(self, *others: Any) -> None:
        bench.say("Waiting for the end of background work")
        for node in (self.node, *others):
            settle(node.process.pid)

    def start_again(self) -> None:
        self.node.end(signal.SIGTERM)
        self.node.start()

    def timed_search(self, imap: Imap, key: str, word: str, expected: int) -> float:
        rate, [found] = imap.search(key, [word])
        if found != expected:
            raise SystemExit(f"SEARCH {key} {word} has found {found} messages instead of {expected}.")
        return 1000 / rate

    def rare_search(self, imap: Imap, key: str, number: int) -> float:
        return self.timed_search(imap, key, marker(number), len(range(number, largest_inbox(self.gigabytes), MARKERS)))

    def probed(self, name: str, work: Callable[[float], object], prepare: Callable[[], None] = lambda: None) -> float:
        """Probes the idle node, and then during `work`, which receives the CPU share that the probe causes."""
        # The write-back of an earlier step would slow down the idle node and flatter the ratio.
        os.sync()
        self.settle()
        with probing(self.node.ports, OWNER, self.corpus) as idle:
            load = cpu_share(self.node.process.pid, IDLE_SECONDS)
        prepare()
        with probing(self.node.ports, OWNER, self.corpus) as busy:
            took = timed(lambda: work(load))
        for request, latencies in busy.items():
            bench.say(f"{request}: {len(idle[request])} samples on the idle node, {len(latencies)} during {name}")
            self.report(f"p99 of {request} before {name}, ms", 1000 * p99(idle[request]))
            self.report(f"p99 of {request} during {name}, relative to that", p99(latencies) / p99(idle[request]))
            medians = statistics.median(latencies) / statistics.median(idle[request])
            self.report(f"median of {request} during {name}, relative to the idle node", medians)
        return took

    def require_room_for_copy(self, at_least: float = 0) -> None:
        needed, free = max(at_least, allocated(Path(self.node.data))) + 1e9, shutil.disk_usage(self.scratch).free
        if free < needed:
            raise SystemExit(f"A copy of the store needs {needed / 1e9:.1f} GB, but {self.scratch} has {free / 1e9:.1f} GB free.")

    def burst(self) -> None:
        """Searches directly after heavy delivery. The word is new in each run, because a kept store has earlier bursts."""
        word = f"burst{time.time_ns()}x"

        def deliver(first: int) -> None:
            with smtplib.SMTP("127.0.0.1", self.node.ports["smtp"], "localhost") as smtp:
                for number in range(first, BURST, CONNECTIONS):
                    message = self.corpus.message(10**6 + number, OWNER, word if number % 100 == 99 else word[5:])
                    smtp.sendmail("sender@remote.example", f"{OWNER}@example.test", message)

        self.settle()
        with ThreadPoolExecutor(CONNECTIONS) as pool:
            self.report("SMTP burst, messages/s", BURST / timed(lambda: list(pool.map(deliver, range(CONNECTIONS)))))
        self.report("first SEARCH BODY after the burst, ms", self.timed_search(self.inbox(), "BODY", word, BURST // 100))

    def disk(self) -> None:
        self.settle()
        data, mail = Path(self.node.data), sum(size for _, size in contents(self.node))
        total, parts = allocated(data), {name: allocated(*data.glob(pattern)) for name, pattern in DISK_PARTS.items()}
        self.report("mail, GB", mail / 1e9)
        self.report("disk per byte of mail", total / mail)
        for name, size in {**parts, "other": total - sum(parts.values())}.items():
            self.report(f"disk per byte of mail: {name}", size / mail)
        self.memory("after background work")

    def memory(self, when: str) -> None:
        for kind, size in zip(("resident", "anonymous"), self.node.memory()):
            self.report(f"{kind} memory {when}, MiB", size)

    def search(self) -> None:
        self.settle()
        for first, key in ((10, "TEXT"), (20, "BODY")):
            self.start_again()
            imap = self.inbox()
            self.report(f"first SEARCH {key} after a restart, ms", self.rare_search(imap, key, first))
            times = [self.rare_search(imap, key, first + turn) for turn in range(1, 6)]
            self.report(f"further SEARCH {key}, 1 in {MARKERS:,} found, ms", statistics.median(times))
            common = len(range(0, largest_inbox(self.gigabytes), COMMON_EVERY))
            self.report(f"further SEARCH {key}, 1 in {COMMON_EVERY} found, ms", self.timed_search(imap, key, COMMON_WORD, common))
        self.memory("after searching")

    def restart(self) -> None:
        self.settle()
        for name, how in (("a planned stop", signal.SIGTERM), ("kill -9", signal.SIGKILL)):
            rounds = [
                (timed(lambda how=how: self.node.end(how)), self.node.start(), timed(lambda: self.inbox().ask(b"FETCH * BODY.PEEK[]")))
                for _ in range(bench.ROUNDS)
            ]
            for what, times in zip(("exit after", "start after", "login, SELECT and newest message after"), zip(*rounds)):
                self.report(f"{what} {name}, s", statistics.median(times))
        self.settle()
        self.memory("when idle after a restart")

    def first_screen(self) -> tuple[float, int]:
        """Returns the milliseconds for the first screen, and the number of messages that it shows for the inbox."""
        connection = http.client.HTTPSConnection("127.0.0.1", self.node.ports["https"], context=TLS)
        secret = base64.b64encode(f"{OWNER}@example.test:{bench.PASSWORD}".encode()).decode()
        headers = {"Authorization": f"Basic {secret}", "Content-Type": "application/json"}
        # This request verifies the password, which is not part of the first screen.
        connection.request("GET", "/jmap/session", headers=headers)
        connection.getresponse().read()
        begin = time.perf_counter()
        connection.request("POST", "/jmap/api", first_screen_request(), headers)
        text = connection.getresponse().read()
        took = time.perf_counter() - begin
        responses = json.loads(text).get("methodResponses", [])
        if len(responses) != 5 or any(name == "error" for name, _, _ in responses) or not responses[3][1]["list"]:
            raise SystemExit(f"The first webmail screen has failed: {text[:500]!r}")
        return 1000 * took, next(folder["totalEmails"] for folder in responses[4][1]["list"] if folder["role"] == "inbox")

    def webmail(self) -> None:
        self.settle()
        count, begin = self.inbox().status("MESSAGES"), time.perf_counter()
        self.report("first webmail screen, first visit, ms", self.first_screen()[0])
        # Messages get their JMAP ids in the background, starting at the first visit.
        wait_for("webmail to count all messages", lambda: self.first_screen()[1] == count)
        self.report("from the first visit until webmail counts all messages, s", time.perf_counter() - begin)
        self.settle()
        self.start_again()
        self.report("first webmail screen after a restart, ms", self.first_screen()[0])
        self.report("first webmail screen, repeated, ms", statistics.median(self.first_screen()[0] for _ in range(5)))

    def phone(self) -> None:
        self.settle()
        rates = bench.client("activesync", f"127.0.0.1:{self.node.ports['https']}", OWNER, bench.PASSWORD, "PHONE")
        if rates["entries"] != (count := self.inbox().status("MESSAGES")):
            raise SystemExit(f"The phone has received {rates['entries']} of {count} messages.")
        self.report("first phone sync of the whole inbox, s", count / rates["first sync, messages"])
        self.report("phone sync without changes, ms", 1000 / rates["sync without changes"])
        self.memory("after the phone sync")

    def control(self) -> None:
        """Shows how much of a rise in the p99 is due to the machine, because the node itself has no background work."""

        def beside(name: str, unit: str, work: Callable[[float], float]) -> None:
            with ProcessPoolExecutor(1) as process:
                # The first task starts the process, which must not happen during the measurement.
                process.submit(os.getpid).result()
                self.probed(name, lambda _: self.report(f"{name}, {unit}", process.submit(work, IDLE_SECONDS).result()))

        file = self.scratch / "control"
        self.probed("a second idle period", lambda _: time.sleep(IDLE_SECONDS))
        beside("computation of another process", "share of a processor", compute)
        beside("writes of another process", "MiB/s", partial(write, file))
        file.unlink()

    def index(self) -> None:
        def delete_index() -> None:
            self.node.end(signal.SIGTERM)
            for folder in Path(self.node.data).glob(DISK_PARTS["index"]):
                shutil.rmtree(folder)
            self.node.start()

        def rebuild(load: float) -> None:
            wait_for("indexing to begin", lambda: any(Path(self.node.data).glob(DISK_PARTS["index"] + "/*")), 120)
            settle(self.node.process.pid, load)

        self.report("rebuilding the index, s", self.probed("indexing", rebuild, delete_index) - QUIET_SECONDS)
        self.report("first SEARCH BODY after rebuilding the index, ms", self.rare_search(self.inbox(), "BODY", 30))

    @cached_property
    def passphrase(self) -> list[str]:
        return ["--passphrase-file", bench.write(str(self.scratch / "passphrase"), bench.PASSWORD, 0o600)]

    def backup(self) -> None:
        self.require_room_for_copy()
        destination = self.scratch / "backup"
        destination.mkdir()
        remove_job = [self.node.program, "--data", self.node.data, "backup", "plan", "remove", "bench"]
        # An interrupted run may have left the job in a kept store.
        subprocess.run(remove_job, check=False, capture_output=True)
        command(self.node, "backup", "plan", "add", "bench", "--to", destination, "--paused", "true", *self.passphrase)
        self.report("backup, s", self.probed("the backup", lambda _: command(self.node, "backup", "run", "bench")))
        self.report("backup size per byte of mail", allocated(destination) / sum(size for _, size in contents(self.node)))
        self.memory("after the backup")
        self.report("second backup, s", timed(lambda: command(self.node, "backup", "run", "bench")))
        bench.output(*remove_job)

    def restore(self) -> None:
        """Continues with the restored node, so that no third copy of the store is needed."""
        before = contents(self.node)
        self.node.end(signal.SIGTERM)
        if self.keep:
            self.require_room_for_copy()
        else:
            shutil.rmtree(self.node.data)
        self.node.data, self.keep = str(self.scratch / "restored"), False
        restore = ["backup", "restore", "--from", self.scratch / "backup", "--listen", "free", *self.passphrase]
        self.report("restore, until the node serves, s", timed(lambda: command(self.node, *restore)) + self.node.start())
        if contents(self.node) != before:
            raise SystemExit("The restored mailboxes differ from the original ones in their counts or sizes.")

    @cached_property
    def second_node(self) -> Any:
        """Joins a node that has an empty store of its own and no replica of the filled one."""
        shutil.rmtree(self.scratch / "backup", ignore_errors=True)
        if self.keep:
            self.require_room_for_copy()
            self.node.end(signal.SIGTERM)
            self.node.data, self.keep = str(shutil.copytree(self.node.data, self.scratch / "copy")), False
            self.node.start()
        self.settle()
        command(self.node, "setting", "set", "cluster.replicas", 1)
        command(self.node, "store", "set-replicas", self.stores()[0]["id"], 1, "--yes")
        code = command(self.node, "cluster", "invite")["code"]
        node = bench.Posthouse(str(self.scratch / "second"), answers=f"host = 'second.example.test'\njoin = '{code}'\n")
        wait_for("the store of the second node", lambda: len(self.stores()) == 2 and self.stores()[1]["leader"], 120)
        return node

    def stores(self) -> list[Any]:
        """Returns the filled store, and then that of the second node. A restore gives the first a new number."""
        return sorted(command(self.node, "cluster", "status")["stores"], key=lambda store: store["id"])

    def seed(self) -> None:
        def is_done() -> bool:
            return sum(replica["complete"] for replica in self.stores()[0]["replicas"]) == 2

        def add_replica(_: float) -> None:
            command(self.node, "store", "set-replicas", store, 2, "--yes")
            wait_for("the new replica", is_done, interval=POLL_SECONDS)

        second, store = self.second_node, self.stores()[0]["id"]
        self.require_room_for_copy(REPLICA_SPACE * self.stores()[0]["bytes"])
        self.report("seeding a replica, s", self.probed("seeding", add_replica))
        source, copy = (allocated(Path(node.data, f"store-{store}", "bodies")) for node in (self.node, second))
        if copy < 0.9 * source:
            raise SystemExit(f"The replica is reported as complete, but has only {copy:,} of {source:,} bytes.")
        command(self.node, "store", "set-replicas", store, 1, "--yes")
        wait_for("the deletion of the replica", lambda: not Path(second.data, f"store-{store}").exists(), 600)

    def move(self) -> None:
        def is_done() -> bool:
            move = command(self.node, "store", "moves")[-1]
            if move["state"] in ("failed", "cancelled"):
                raise SystemExit(f"The mailbox move has failed: {move}")
            return bool(move["state"] == "done")

        def move_mailbox(_: float) -> None:
            command(self.node, "store", "move", OWNER, self.stores()[1]["id"], "--yes")
            wait_for("the mailbox move", is_done, interval=POLL_SECONDS)

        self.settle(self.second_node)
        before = self.inbox().status("MESSAGES")
        self.report("moving the largest mailbox, s", self.probed("the move", move_mailbox))
        if self.inbox().status("MESSAGES") != before:
            raise SystemExit("The move has changed the number of messages.")
