"""Uses DavMail as a gateway to EWS, and compares what it serves with the node's own IMAP and DAV.

Usage: davmail_scenario.py JAR SCRATCH CA HTTPS_PORT IMAPS_PORT PASSWORD
"""

import base64
import contextlib
import datetime
import email
import email.policy
import http.client
import imaplib
import re
import smtplib
import socket
import ssl
import subprocess
import sys
import time
import unittest
from collections.abc import Callable, Iterator
from email.message import EmailMessage
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

JAR, SCRATCH, CA, HTTPS_PORT, IMAPS_PORT, PASSWORD = sys.argv[1:]
TLS = ssl.create_default_context(cafile=CA)
TIMEOUT = 120
ANNA = "anna@example.test"
BOB = "bob@example.test"
DAY = (datetime.date.today() + datetime.timedelta(days=7)).strftime("%Y%m%d")


def wait_for(what: str, probe: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not probe():
        assert time.monotonic() < deadline, f"{what} does not happen"
        time.sleep(0.1)


def free_ports(*names: str) -> dict[str, int]:
    with contextlib.ExitStack() as stack:
        return {name: stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for name in names}


PORTS = free_ports("imap", "smtp", "caldav")


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def davmail() -> Iterator[None]:
    """Runs DavMail with settings that name only loopback. Its defaults name Microsoft 365."""
    settings = {
        "server": "true",
        "mode": "EWS",
        "url": f"https://localhost:{HTTPS_PORT}/EWS/Exchange.asmx",
        "bindAddress": "127.0.0.1",
        "allowRemote": "false",
        "disableUpdateCheck": "true",
        "enableProxy": "false",
        "useSystemProxies": "false",
        "logFilePath": f"{SCRATCH}/davmail.log",
        "smtpSaveInSent": "true",
        "popPort": "0",
        "ldapPort": "0",
    } | {f"{name}Port": str(port) for name, port in PORTS.items()}
    file = Path(SCRATCH, "davmail.properties")
    lines = [f"davmail.{name}={value}" for name, value in settings.items()]
    file.write_text("\n".join([*lines, "log4j.rootLogger=WARN", "log4j.logger.davmail=WARN", ""]))
    store = f"{SCRATCH}/trust.p12"
    keytool = ["keytool", "-importcert", "-noprompt", "-file", CA, "-keystore", store, "-storepass", "public"]
    subprocess.run(keytool, check=True, capture_output=True)
    java = ["java", f"-Duser.home={SCRATCH}", f"-Djavax.net.ssl.trustStore={store}", "-Djavax.net.ssl.trustStorePassword=public"]
    with subprocess.Popen([*java, "-XX:TieredStopAtLevel=1", "-jar", JAR, "-server", file]) as process:
        try:
            wait_for("the start of DavMail", lambda: process.poll() is not None or all(map(is_listening, PORTS.values())))
            yield
        finally:
            process.kill()


class Message(NamedTuple):
    subject: str
    flags: set[bytes]
    parts: list[tuple[str | None, bytes]]


def compose(subject: str) -> EmailMessage:
    message = EmailMessage(policy=email.policy.SMTP)
    message["From"] = ANNA
    message["To"] = BOB
    message["Subject"] = subject
    message["Message-ID"] = f"<{time.time_ns()}@example.test>"
    message.set_content("Grüße\n.\n<b>&amp;</b>\n", cte="base64")
    message.add_attachment(bytes(range(256)), "application", "octet-stream", filename="Maße.bin")
    return message


def parts_of(message: EmailMessage) -> list[tuple[str | None, bytes]]:
    return [(part.get_filename(), part.get_payload(decode=True)) for part in message.walk() if not part.is_multipart()]


class Mailbox:
    """An IMAP session with the gateway or with the node."""

    def __init__(self, user: str, *, gateway: bool) -> None:
        if gateway:
            self.imap = imaplib.IMAP4("127.0.0.1", PORTS["imap"], timeout=TIMEOUT)
        else:
            self.imap = imaplib.IMAP4_SSL("localhost", int(IMAPS_PORT), ssl_context=TLS, timeout=TIMEOUT)
        self.imap.login(user, PASSWORD)

    def run(self, command: str, *arguments: object) -> list:
        status, data = getattr(self.imap, command)(*arguments)
        assert status == "OK", (command, arguments, data)
        return data

    def folders(self) -> set[str]:
        return {re.sub(r'^\(.*?\) "." ', "", line.decode()).strip('"') for line in self.run("list")}

    def search(self, folder: str, *criteria: str) -> list[str]:
        self.run("select", folder)
        return self.run("search", None, *criteria)[0].decode().split()

    def messages(self, folder: str, criteria: str = "ALL") -> list[Message]:
        return sorted((self.fetch(number) for number in self.search(folder, criteria)), key=lambda found: found.subject)

    def fetch(self, number: str) -> Message:
        flags = set(imaplib.ParseFlags(self.run("fetch", number, "(FLAGS)")[0]))
        message = email.message_from_bytes(self.run("fetch", number, "(BODY.PEEK[])")[0][1], policy=email.policy.default)
        return Message(message["Subject"], flags & {rb"\Seen", rb"\Flagged", rb"\Answered"}, parts_of(message))


class Mail(unittest.TestCase):
    def setUp(self) -> None:
        self.gateway = Mailbox(ANNA, gateway=True)
        self.node = Mailbox(ANNA, gateway=False)
        self.addCleanup(self.gateway.imap.logout)
        self.addCleanup(self.node.imap.logout)

    def agreed(self, folder: str, criteria: str = "ALL") -> list[Message]:
        messages = self.node.messages(folder, criteria)
        self.assertEqual(self.gateway.messages(folder, criteria), messages)
        return messages

    def fill(self, folder: str, *subjects: str) -> None:
        self.node.run("create", folder)
        for subject in subjects:
            self.node.run("append", folder, None, None, compose(subject).as_bytes())

    def test_folders(self) -> None:
        self.gateway.run("create", "Projects")
        self.gateway.run("create", "Projects/Old")
        self.gateway.run("rename", "Projects/Old", "Projects/S&APw-d")
        self.node.run("create", "Projects/North")
        for mailbox in self.gateway, self.node:
            self.assertEqual({name for name in mailbox.folders() if "Projects/" in name}, {"Projects/S&APw-d", "Projects/North"})
        self.gateway.run("delete", "Projects/North")
        self.assertNotIn("Projects/North", self.node.folders())

    def test_appended_messages(self) -> None:
        self.fill("Appended", "A: Größe")
        self.gateway.run("append", "Appended", r"(\Seen)", None, compose("B: 日本語").as_bytes())
        parts = parts_of(compose(""))
        self.assertEqual(self.agreed("Appended"), [Message("A: Größe", set(), parts), Message("B: 日本語", {rb"\Seen"}, parts)])

    def test_flags(self) -> None:
        self.fill("Flags", "one")
        for side, writer in ("gateway", self.gateway), ("node", self.node):
            for flag in r"\Seen", r"\Flagged", r"\Answered":
                for change, expected in ("+FLAGS", {flag.encode()}), ("-FLAGS", set()):
                    with self.subTest(side=side, change=change, flag=flag):
                        writer.run("store", writer.search("Flags", "ALL")[0], change, f"({flag})")
                        self.assertEqual(self.agreed("Flags")[0].flags, expected)

    def test_search(self) -> None:
        self.fill("Search", "apple", "pear")
        self.node.run("store", self.node.search("Search", "SUBJECT pear")[0], "+FLAGS", r"(\Seen)")
        for criteria, expected in {
            "SUBJECT apple": ["apple"],
            "UNSEEN": ["apple"],
            "SEEN": ["pear"],
            "FROM anna": ["apple", "pear"],
            "FROM nobody": [],
            "SINCE 01-Jan-2020": ["apple", "pear"],
            "BEFORE 01-Jan-2020": [],
        }.items():
            with self.subTest(criteria):
                self.assertEqual([message.subject for message in self.agreed("Search", criteria)], expected)

    def test_copy_and_expunge(self) -> None:
        self.fill("Source", "kept", "moved")
        self.fill("Target")
        [number] = self.gateway.search("Source", "SUBJECT moved")
        self.gateway.run("copy", number, "Target")
        self.gateway.run("store", number, "+FLAGS", r"(\Deleted)")
        self.gateway.run("expunge")
        self.assertEqual([message.subject for message in self.agreed("Source")], ["kept"])
        self.assertEqual([message.subject for message in self.agreed("Target")], ["moved"])

    def test_submission(self) -> None:
        message = compose("Submitted")
        with smtplib.SMTP("127.0.0.1", PORTS["smtp"], "localhost", TIMEOUT) as smtp:
            smtp.login(ANNA, PASSWORD)
            smtp.send_message(message, to_addrs=[BOB, "chen@example.test"])
        for recipient in BOB, "chen@example.test":
            mailbox = Mailbox(recipient, gateway=False)
            self.addCleanup(mailbox.imap.logout)
            wait_for(f"delivery to {recipient}", lambda mailbox=mailbox: mailbox.search("INBOX", "SUBJECT Submitted"))
            self.assertEqual([found.parts for found in mailbox.messages("INBOX", "SUBJECT Submitted")], [parts_of(message)])
        self.assertEqual([found.subject for found in self.agreed("Sent")], ["Submitted"])


def dav(method: str, path: str, body: str = "") -> str:
    """Sends a request as anna. The paths of the gateway begin with /users."""
    if path.startswith("/users"):
        connection = http.client.HTTPConnection("127.0.0.1", PORTS["caldav"], timeout=TIMEOUT)
    else:
        connection = http.client.HTTPSConnection("localhost", int(HTTPS_PORT), timeout=TIMEOUT, context=TLS)
    kind = "text/calendar" if path.endswith(".ics") else "text/vcard" if path.endswith(".vcf") else "text/xml"
    credentials = base64.b64encode(f"{ANNA}:{PASSWORD}".encode()).decode()
    with contextlib.closing(connection):
        connection.request(method, path, body.encode(), {"Authorization": f"Basic {credentials}", "Depth": "1", "Content-Type": kind})
        response = connection.getresponse()
        text = response.read().decode()
    assert response.status < 300, (method, path, response.status, text)
    return text


def objects(collection: str) -> dict[str, list[str]]:
    """Returns the unfolded lines of each object by its path, without time zone definitions."""
    listing = ElementTree.fromstring(dav("PROPFIND", collection, '<propfind xmlns="DAV:"><prop><getetag/></prop></propfind>'))
    paths = [href.text for href in listing.iterfind("{DAV:}response/{DAV:}href") if not href.text.endswith("/")]
    noise = re.compile(r"\r?\n[ \t]|BEGIN:VTIMEZONE.*?END:VTIMEZONE", re.DOTALL)
    return {path: noise.sub("", dav("GET", path)).splitlines() for path in paths}


def node_collection(home: str, name: str) -> str:
    principal = dav("PROPFIND", "/dav/", '<propfind xmlns="DAV:"><prop><current-user-principal/></prop></propfind>')
    return f"/dav/{home}/{re.search('/principals/([0-9a-f-]+)/', principal)[1]}/{name}/"


class Groupware(unittest.TestCase):
    def check(self, collections: dict[str, str], extension: str, write: Callable[[str, str], str], expected: list[str]) -> None:
        """Creates an object on each side, changes it on the other, and deletes it. `expected` has a pattern for each line."""

        def agreed(title: str) -> dict[str, str]:
            paths = {}
            for side, collection in collections.items():
                [(paths[side], lines)] = objects(collection).items()
                for pattern in [f"(SUMMARY|TITLE).*:{title}", *expected]:
                    self.assertTrue(any(re.fullmatch(pattern, line) for line in lines), f"{side} lacks {pattern}: {lines}")
            return paths

        for creator, editor in ("gateway", "node"), ("node", "gateway"):
            uid = f"{creator}-{time.time_ns()}"
            with self.subTest(creator=creator):
                try:
                    dav("PUT", f"{collections[creator]}{uid}.{extension}", write(uid, "Größe"))
                    path = agreed("Größe")[editor]
                    dav("PUT", path, dav("GET", path).replace("Größe", "Changed"))
                    dav("DELETE", agreed("Changed")[creator])
                    self.assertEqual([objects(collection) for collection in collections.values()], [{}, {}])
                finally:
                    for path in objects(collections["node"]):
                        dav("DELETE", path)

    def check_event(self, lines: list[str], expected: list[str]) -> None:
        def write(uid: str, title: str) -> str:
            head = ["BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:test", "BEGIN:VEVENT", f"UID:{uid}", "DTSTAMP:20200101T000000Z"]
            return "\r\n".join([*head, f"SUMMARY:{title}", *lines, "END:VEVENT", "END:VCALENDAR", ""])

        self.check({"gateway": f"/users/{ANNA}/calendar/", "node": node_collection("cal", "calendar")}, "ics", write, expected)

    def test_event(self) -> None:
        lines = [f"DTSTART:{DAY}T090000Z", f"DTEND:{DAY}T103000Z", "LOCATION:Room <1> & 2", r"DESCRIPTION:one\ntwo"]
        self.check_event(lines, [f"DTSTART.*:{DAY}T090000Z?", f"DTEND.*:{DAY}T103000Z?", *map(re.escape, lines[2:])])

    def test_all_day_event(self) -> None:
        lines = ["DTSTART;VALUE=DATE:20400301", "DTEND;VALUE=DATE:20400303"]
        self.check_event(lines, lines)

    def test_series(self) -> None:
        """The series ends at a date, because DavMail drops a COUNT when it changes an event."""
        lines = ["DTSTART:20400305T090000Z", "DTEND:20400305T100000Z", "RRULE:FREQ=WEEKLY;UNTIL=20400319T090000Z", "EXDATE:20400312T090000Z"]
        self.check_event(lines, ["RRULE:FREQ=WEEKLY.*UNTIL=20400319T.*", "EXDATE.*:20400312T090000Z?"])

    def test_contact(self) -> None:
        def write(uid: str, title: str) -> str:
            lines = ["FN:Jörg Weiß", "N:Weiß;Jörg;;;", "ORG:Acme", "EMAIL;TYPE=work:joerg@example.org", "TEL;TYPE=cell:+49 170 1"]
            lines += ["ADR;TYPE=work:;;Main Street 1;Bonn;;53111;Germany", "NOTE:Met in May", "BDAY:1980-02-29"]
            return "\r\n".join(["BEGIN:VCARD", "VERSION:3.0", f"UID:{uid}", f"TITLE:{title}", *lines, "END:VCARD", ""])

        expected = ["FN:Jörg Weiß", "N:Weiß;Jörg;*", "ORG:Acme;?", "EMAIL.*:joerg@example.org", r"(?i)TEL.*cell.*:\+49 170 1"]
        expected += ["(?i)ADR.*work.*:;;Main Street 1;Bonn;;53111;Germany", "NOTE:Met in May", "BDAY.*:1980-?02-?29"]
        self.check({"gateway": f"/users/{ANNA}/contacts/", "node": node_collection("card", "contacts")}, "vcf", write, expected)


if __name__ == "__main__":
    with davmail():
        unittest.main(argv=sys.argv[:1], verbosity=2)
