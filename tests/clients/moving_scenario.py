"""Moves people from a Dovecot and a Radicale in two runs, and compares both sides as mail and calendar programs see them.

Usage: moving_scenario.py DATA PASSWORD NAME...; the node on DATA has these users, with this password.
"""

import base64, collections, http.client, imaplib, random, re, sys, tempfile, time
from xml.etree import ElementTree

sys.dont_write_bytecode = True
from moving import MASTER, MASTER_PASSWORD, TLS, Dovecot, Move, Radicale

DATA, PASSWORD, *NAMES = sys.argv[1:]
OLD = {name: f"old-{name}-password" for name in NAMES}
# what folders there are called here
HERE = {"INBOX": "INBOX", "Gesendete Objekte": "Sent", "Weg": "Trash", "Entw&APw-rfe": "Drafts", "Projekte.B&APw-ro": "Projekte/B&APw-ro",
        "R&-D": "R&-D", "Later": "Later"}
CALDAV, CARDDAV = "urn:ietf:params:xml:ns:caldav", "urn:ietf:params:xml:ns:carddav"
chance = random.Random(28)


def ok(answer):
    assert answer[0] == "OK", answer
    return answer[1]


def imap(port, name, password):
    line = imaplib.IMAP4_SSL("127.0.0.1", port, ssl_context=TLS)
    line.login(name, password)
    return line


def append(line, folder, size=None, times=1):
    text = base64.encodebytes(chance.randbytes(size or chance.choice([30, 900, 20_000]))).replace(b"\n", b"\r\n")
    message = b"From: J\xc3\xb6rg <j@example.org>\r\nSubject: %d\r\n\r\n{3}\r\n.\r\n\xe4\r\n%s" % (chance.getrandbits(60), text)
    for _ in range(times):
        flags = " ".join(chance.sample([r"\Seen", r"\Answered", r"\Flagged", r"\Draft", "$Forwarded", "Blue"], chance.randrange(3)))
        ok(line.append(f'"{folder}"', f"({flags})", chance.randrange(900_000_000, 1_700_000_000), message))


def mail(line, called=lambda name: name):
    """Folder, bytes, flags and date of every message."""
    found = collections.Counter()
    for listed in ok(line.list()):
        folder = re.fullmatch(rb'\(.*?\) "." "?(.*?)"?', listed)[1].decode()
        if b"\\Noselect" in listed or ok(line.select(f'"{folder}"', readonly=True)) == [b"0"]:
            continue
        parts = ok(line.fetch("1:*", "(FLAGS INTERNALDATE BODY.PEEK[])"))
        for (head, body), tail in zip(parts[::2], parts[1::2]):
            flags = frozenset(imaplib.ParseFlags(head + tail)) - {b"\\Recent"}
            found[called(folder), body, flags, time.mktime(imaplib.Internaldate2tuple(head + tail))] += 1
    return found


class Dav:
    def __init__(self, port, name, password):
        self.line = http.client.HTTPSConnection("127.0.0.1", port, context=TLS)
        self.basic = "Basic " + base64.b64encode(f"{name}:{password}".encode()).decode()

    def send(self, method, path, body="", kind="application/xml", depth="0"):
        self.line.request(method, path, body.encode(), {"Authorization": self.basic, "Content-Type": kind, "Depth": depth})
        answer = self.line.getresponse()
        text = answer.read()
        assert answer.status < 300, (method, path, answer.status, text)
        return text

    def find(self, path, names, depth="0"):
        return ElementTree.fromstring(self.send("PROPFIND", path, f'<propfind xmlns="DAV:"><prop>{names}</prop></propfind>', depth=depth))

    def make(self, path, kind, name):
        self.send("MKCOL", path, f'<mkcol xmlns="DAV:"><set><prop><resourcetype><collection/>{kind}</resourcetype>'
                                 f"<displayname>{name}</displayname></prop></set></mkcol>")

    def event(self, path, summary):
        self.send("PUT", f"{path}.ics", kind="text/calendar", body=(
            f"BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:old\r\nBEGIN:VEVENT\r\nUID:{path.replace('/', '-')}\r\nDTSTAMP:20260101T000000Z\r\n"
            f"DTSTART:20400101T100000Z\r\nRRULE:FREQ=WEEKLY;COUNT=3\r\nSUMMARY:{summary}\r\nORGANIZER:mailto:{path.split('/')[1]}@example.test\r\n"
            f"ATTENDEE:mailto:{NAMES[0]}@example.test\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"))

    def card(self, path, name):
        self.send("PUT", f"{path}.vcf", f"BEGIN:VCARD\r\nVERSION:3.0\r\nUID:{path.replace('/', '-')}\r\nFN:{name}\r\nN:{name};;;;\r\nEND:VCARD\r\n", "text/vcard")

    def objects(self, start):
        """Name of the folder, and bytes, of every object of the person's own."""
        principal = self.find(start, "<current-user-principal/>").findtext(".//{DAV:}current-user-principal/{DAV:}href")
        homes = self.find(principal, f'<calendar-home-set xmlns="{CALDAV}"/><addressbook-home-set xmlns="{CARDDAV}"/>')
        found = collections.Counter()
        for home in {href.text for href in homes.iterfind(".//{DAV:}prop//{DAV:}href")}:
            for folder in self.find(home, "<displayname/>", "1"):
                path, name = folder.findtext("{DAV:}href"), folder.findtext(".//{DAV:}displayname")
                for href in self.find(path, "<getetag/>", "1").iterfind("*/{DAV:}href") if name in ("Calendar", "Team", "Contacts") else []:
                    if not href.text.endswith("/"):
                        found[name, self.send("GET", href.text)] += 1
        return found


def fill(name, line, dav):
    for folder in list(HERE)[1:-1]:
        ok(line.create(f'"{folder}"'))
        append(line, folder)
    for _ in range(5):
        append(line, "INBOX")
    append(line, "INBOX", size=1_000_000 if name == NAMES[1] else 100, times=2)
    for folder, kind in [("Calendar", f'<calendar xmlns="{CALDAV}"/>'), ("Team", f'<calendar xmlns="{CALDAV}"/>'),
                         ("Contacts", f'<addressbook xmlns="{CARDDAV}"/>')]:
        dav.make(f"/{name}/{folder}/", kind, folder)
    for path in ("Calendar/1", "Calendar/2", "Team/3"):
        dav.event(f"/{name}/{path}", "Frühstück")
    dav.card(f"/{name}/Contacts/1", "Jörg")


def change(name, line, dav):
    """One message and one contact are new, and an event is changed."""
    ok(line.select("INBOX"))
    ok(line.store("1", "FLAGS", r"(\Seen Red)"))
    ok(line.store("2", "+FLAGS", r"(\Flagged)"))
    ok(line.copy("3", "Weg"))
    ok(line.store("3:4", "+FLAGS", r"(\Deleted)"))
    ok(line.close())
    ok(line.rename("R&-D", "Later"))
    append(line, "INBOX")
    dav.event(f"/{name}/Calendar/1", "Lunch")
    dav.send("DELETE", f"/{name}/Calendar/2.ics")
    dav.card(f"/{name}/Contacts/2", "Zoë")


def check(progress, **brought):
    assert sorted(progress) == sorted(NAMES)
    for name, one in progress.items():
        assert (one["activity"], one["problems"], one["failure"]) == ("done", 0, None), (name, one)
        assert {kind: one["brought"][kind] for kind in brought} == brought, (name, one)


def main(folder):
    with Dovecot(f"{folder}/dovecot", OLD) as dovecot, Radicale(f"{folder}/radicale", OLD) as radicale:
        old = {name: (imap(dovecot.imaps, name, OLD[name]), Dav(radicale.port, name, OLD[name])) for name in NAMES}
        for name in NAMES:
            fill(name, *old[name])
        origins = [dovecot.origin("starttls", {"by": "administrator", "name": MASTER}), radicale.origin()]
        people = [{"user": f"{name}@example.test", "login": name, "password": OLD[name]} for name in NAMES]
        move = Move(DATA, [{**origins[0], "fingerprint": None}, origins[1]], [MASTER_PASSWORD, None], people)
        one = move.people()[0]
        failure = move.run("survey", users=[one["account"]])[one["login"]]["failure"]
        assert dovecot.fingerprint.upper() in failure.replace(":", ""), failure
        move.save(origins, [None, None])

        # read before each run: what is here afterwards is that, and there nothing has changed
        before = {name: mail(old[name][0], HERE.get) for name in NAMES}
        check(move.run("copy"), messages=12, objects=4)
        new = {name: (imap(move.ports["imaps"], name, PASSWORD), Dav(move.ports["https"], name, PASSWORD)) for name in NAMES}
        for name in NAMES:
            assert before[name].total() == 12 and mail(new[name][0]) == before[name] == mail(old[name][0], HERE.get), name
            change(name, *old[name])

        move.save([dovecot.origin("tls", {"by": "master", "name": MASTER, "separator": "*"}), origins[1]], [MASTER_PASSWORD, None])
        move.call("POST", "/switch", {})
        check(move.wait(), messages=1, objects=2)
        for name in NAMES:
            there, objects = mail(old[name][0], HERE.get), old[name][1].objects("/")
            assert there.total() == 12 and there != before[name] and mail(new[name][0]) == there, name
            assert objects.total() == 4 and new[name][1].objects("/dav/") == objects, (objects, new[name][1].objects("/dav/"))
        assert all(one["stage"] == "switched" for one in move.people())
        move.call("POST", "/finish")
        assert not any(one["has_password"] for one in move.people()) and move.call("GET")["has_passwords"] == [False, False]


with tempfile.TemporaryDirectory() as scratch:
    main(scratch)
print("ok")
