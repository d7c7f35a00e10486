"""The main operations of a node, as bench-compare runs them. Each returns how often it was performed."""

import base64
import functools
import http.client
import json
import os
import smtplib
import subprocess
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

from bench_corpus import THREAD_LENGTH, Corpus, marker
from bench_support import TLS, Imap, bench, load_script

MESSAGES = int(os.environ.get("BENCH_IMAP", "2000"))
CLIENTS = 4
JMAP_PROPERTIES = ["threadId", "keywords", "from", "subject", "receivedAt", "preview"]

ews = load_script("bench-ews")


@functools.cache
def corpus() -> Corpus:
    return Corpus()


@functools.lru_cache(maxsize=2)
def messages(first: int) -> list[bytes]:
    """Attachments are omitted, because other processes would extract their text at an unpredictable time."""
    return [corpus().message(first + number, "user", attachments=False) for number in range(MESSAGES)]


def concurrently(clients: int, work: Callable[[int], object]) -> None:
    with ThreadPoolExecutor(clients) as pool:
        list(pool.map(work, range(clients)))


class Round:
    """One round on one node. It has a mailbox and messages of its own, and its logins are not measured."""

    def __init__(self, node: Any, number: int) -> None:
        self.node = node
        self.number = number
        self.first = 2 * number * MESSAGES
        self.user = f"user{bench.SESSIONS + number}"
        self.stored = messages(self.first)
        self.delivered = messages(self.first + MESSAGES)
        self.connections = [Imap(node.ports["imaps"], self.user) for _ in range(CLIENTS)]
        self.imap = self.connections[0]
        self.inboxes = bench.Inboxes(node.ports["imaps"])
        self.post(self.connect(), "/jmap/api", "application/json", "{}")

    def connect(self) -> http.client.HTTPSConnection:
        return http.client.HTTPSConnection("127.0.0.1", self.node.ports["https"], context=TLS)

    def post(self, connection: http.client.HTTPSConnection, path: str, media_type: str, body: str) -> tuple[int, bytes]:
        secret = base64.b64encode(f"{self.user}@example.test:{bench.PASSWORD}".encode()).decode()
        connection.request("POST", path, body.encode(), {"Authorization": f"Basic {secret}", "Content-Type": media_type})
        response = connection.getresponse()
        return response.status, response.read()

    def deliver(self) -> int:
        sessions = bench.SESSIONS
        wanted = [self.inboxes.count(user) + len(self.delivered[user::sessions]) for user in range(sessions)]

        def send(user: int) -> None:
            with smtplib.SMTP("127.0.0.1", self.node.ports["smtp"], "client.example") as smtp:
                for message in self.delivered[user::sessions]:
                    smtp.sendmail("sender@remote.example", f"user{user}@example.test", message)

        concurrently(sessions, send)
        self.inboxes.wait(wanted)
        return MESSAGES

    def append(self) -> int:
        concurrently(CLIENTS, lambda at: [self.connections[at].append("INBOX", one) for one in self.stored[at::CLIENTS]])
        self.imap.ask(b"SELECT INBOX")
        return MESSAGES

    def on_all(self, command: str, times: int) -> int:
        for _ in range(times):
            self.imap.ask(command.encode(), keep=False)
        return times * MESSAGES

    def store(self) -> int:
        return sum(self.on_all(f"STORE 1:* {sign}FLAGS.SILENT (\\Seen)", 1) for sign in "+-" * 10)

    def search(self, key: str, word: Callable[[int], str]) -> int:
        words = [word(self.first + number) for number in range(0, MESSAGES, max(1, MESSAGES // 100))]
        _, found = self.imap.search(key, words)
        if not all(found):
            raise SystemExit(f"SEARCH {key} has missed a message.")
        return len(words)

    def list_by_jmap(self) -> int:
        using = ["urn:ietf:params:jmap:core", "urn:ietf:params:jmap:mail"]
        query = {"accountId": "me", "sort": [{"property": "receivedAt", "isAscending": False}], "collapseThreads": True, "limit": 50}
        get = {"accountId": "me", "#ids": {"resultOf": "a", "name": "Email/query", "path": "/ids"}, "properties": JMAP_PROPERTIES}
        body = json.dumps({"using": using, "methodCalls": [["Email/query", query, "a"], ["Email/get", get, "b"]]})
        connection = self.connect()
        for _ in range(100):
            status, response = self.post(connection, "/jmap/api", "application/json", body)
            if status != 200 or b'"preview"' not in response:
                raise SystemExit(f"A JMAP request has failed: {response[:300]!r}")
        return 100

    def lacks(self, path: str) -> bool:
        return self.post(self.connect(), path, "text/xml", "")[0] in (404, 405)

    def sync_by_ews(self) -> int | None:
        if self.lacks("/EWS/Exchange.asmx"):
            return None
        client = ews.Ews(self.node.ports["https"], TLS, f"{self.user}@example.test")
        return int(client.headers() + client.messages()) // 2

    def sync_by_activesync(self) -> int | None:
        if self.lacks("/Microsoft-Server-ActiveSync"):
            return None
        https = f"127.0.0.1:{self.node.ports['https']}"
        bench.client("activesync", https, f"{self.user}@example.test", bench.PASSWORD, f"Phone{self.number}")
        return MESSAGES

    def use_calendar(self) -> int:
        https = f"127.0.0.1:{self.node.ports['https']}"
        bench.client("caldav", https, "/dav/", bench.PASSWORD, f"Round{self.number}", 500, 100, f"{self.user}@example.test")
        return 1

    def search_address_book(self) -> int:
        names = "".join(f"user{number % 200}\n" for number in range(2000))
        login = ["-H", f"ldaps://127.0.0.1:{self.node.ports['ldaps']}", "-x", "-D", f"{self.user}@example.test", "-w", bench.PASSWORD]
        command = ["ldapsearch", "-LLL", *login, "-b", "", "-f", "-", "(mail=%s@example.test)", "cn", "mail"]
        found = bench.run(*command, input=names, stdout=subprocess.PIPE, env={**os.environ, "LDAPTLS_REQCERT": "never"})
        return int(found.stdout.count("\nmail:"))


def subject_word(number: int) -> str:
    return max(corpus().own_lines(number - number % THREAD_LENGTH)[0].split()[:5], key=len)


@dataclass
class Operation:
    name: str
    # Returns None if the node lacks the protocol.
    run: Callable[[Round], int | None]
    # Whether the operation leaves work, such as indexing, that counts towards its CPU time.
    has_background_work: bool = False


OPERATIONS = [
    Operation("SMTP delivery, per message", Round.deliver, has_background_work=True),
    Operation("IMAP APPEND, per message", Round.append, has_background_work=True),
    Operation("FETCH bodies, per message", lambda one: one.on_all("FETCH 1:* (UID BODY.PEEK[])", 5)),
    Operation("FETCH envelopes, per message", lambda one: one.on_all("FETCH 1:* (FLAGS ENVELOPE BODYSTRUCTURE)", 10)),
    Operation("FETCH flags, per message", lambda one: one.on_all("FETCH 1:* (UID FLAGS)", 100)),
    Operation("STORE, per message", Round.store),
    Operation("SEARCH SUBJECT", lambda one: one.search("SUBJECT", subject_word)),
    Operation("SEARCH BODY", lambda one: one.search("BODY", marker)),
    Operation("SEARCH TEXT", lambda one: one.search("TEXT", marker)),
    Operation("JMAP message list", Round.list_by_jmap, has_background_work=True),
    Operation("EWS first sync, per message", Round.sync_by_ews),
    Operation("ActiveSync first sync, per message", Round.sync_by_activesync),
    Operation("CalDAV, 500 events and their queries", Round.use_calendar),
    Operation("LDAP search", Round.search_address_book),
]
