"""Uses Anna's EWS account through Evolution's data server.

Usage: evolution_scenario.py write|read PORT PASSWORD. The exit status is 0 if all checks pass.

HOME must be an empty directory, so that `read` sees only what the server returns. The script leaves the session bus
and the data server running, so it should be the first process of a PID namespace.
"""

import faulthandler
import hashlib
import os
import ssl
import subprocess
import sys
import time
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path

import gi

gi.require_versions({"EBook": "1.2", "EBookContacts": "1.2", "ECal": "2.0", "EDataServer": "1.2", "ICalGLib": "3.0"})
from gi.repository import EBook, EBookContacts, ECal, EDataServer, Gio, GLib, ICalGLib

PHASE, PORT, PASSWORD = sys.argv[1:]
TIMEOUT = 120
# The data server does not wait for a connection when a client is opened with this timeout.
NO_WAIT = 2**32 - 1
REGISTRY = "org.gnome.evolution.dataserver.Sources5"
CALENDARS = "org.gnome.evolution.dataserver.Calendar8"
BOOKS = "org.gnome.evolution.dataserver.AddressBook10"
BERLIN = ICalGLib.Timezone.get_builtin_timezone("Europe/Berlin")
IN_BERLIN = f";TZID={BERLIN.get_tzid()}"
FLAGS = ECal.OperationFlags.NONE


def check(found: object, expected: object) -> None:
    if found != expected:
        raise AssertionError(f"found {found!r}, expected {expected!r}")


def wait_for(probe: Callable[[], object], expected: object) -> None:
    deadline = time.monotonic() + TIMEOUT
    while (found := probe()) != expected and time.monotonic() < deadline:
        time.sleep(0.1)
        while GLib.MainContext.default().iteration(False):
            pass
    check(found, expected)


def write_account() -> None:
    """Configures the account, and accepts the node's certificate as a user would in Evolution's dialog."""
    certificate = ssl.PEM_cert_to_DER_cert(ssl.get_server_certificate(("localhost", int(PORT))))
    sources = Path.home() / ".config/evolution/sources"
    sources.mkdir(parents=True)
    # Without notifications, no refresh of the cache competes with the changes that the scenario makes.
    (sources / "anna.source").write_text(f"""
[Data Source]
DisplayName=Anna
[Collection]
BackendName=ews
Identity=anna@example.test
[Authentication]
Host=localhost
User=anna@example.test
Method=PLAIN
[Ews Backend]
Hosturl=https://localhost:{PORT}/EWS/Exchange.asmx
Email=anna@example.test
ListenNotifications=false
[WebDAV Backend]
SslTrust=accept|localhost|{hashlib.sha256(certificate).hexdigest()}
""")


def start_bus() -> None:
    """Starts a session bus that can activate only the data server, and therefore no keyring and no dialog."""
    home = Path.home()
    for name in (REGISTRY, CALENDARS, BOOKS):
        (home / f"{name}.service").symlink_to(f"/usr/share/dbus-1/services/{name}.service")
    (home / "bus.conf").write_text(f"""<busconfig>
<type>session</type><listen>unix:dir={home}</listen><servicedir>{home}</servicedir>
<limit name="service_start_timeout">{TIMEOUT * 1000}</limit>
<policy context="default"><allow send_destination="*"/><allow receive_sender="*"/><allow own="*"/></policy>
</busconfig>""")
    reader, writer = os.pipe()
    # The services inherit the daemon's output, and would lose a buffered log when they are killed.
    command = ["stdbuf", "-oL", "dbus-daemon", f"--config-file={home}/bus.conf", f"--print-address={writer}"]
    subprocess.Popen(command, pass_fds=[writer])
    os.close(writer)
    os.environ["DBUS_SESSION_BUS_ADDRESS"] = os.fdopen(reader).readline().strip()


def call(service: str, interface: str, method: str, arguments: GLib.Variant) -> None:
    bus, path = Gio.bus_get_sync(Gio.BusType.SESSION), "/" + interface.replace(".", "/")
    bus.call_sync(service, path, interface, method, arguments, None, Gio.DBusCallFlags.NONE, TIMEOUT * 1000)


def authenticate(source: EDataServer.Source) -> None:
    credentials = EDataServer.NamedParameters.new()
    credentials.set("password", PASSWORD)
    source.invoke_authenticate_sync(credentials)


def open_account() -> EDataServer.SourceRegistry:
    call("org.freedesktop.DBus", "org.freedesktop.DBus", "StartServiceByName", GLib.Variant("(su)", (REGISTRY, 0)))
    registry = EDataServer.SourceRegistry.new_sync()
    account, required = registry.ref_source("anna"), EDataServer.SourceCredentialsReason.REQUIRED
    wait_for(lambda: account.get_last_credentials_required_arguments_sync()[1], required)
    authenticate(account)
    return registry


def find_folder(registry: EDataServer.SourceRegistry, kind: str, name: str) -> EDataServer.Source:
    def matches() -> list[EDataServer.Source]:
        sources = registry.list_sources(kind)
        return [one for one in sources if one.get_parent() == "anna" and one.get_display_name() == name]

    wait_for(lambda: len(matches()), 1)
    return matches()[0]


def connect_backend(source: EDataServer.Source, service: str, method: str) -> None:
    """Creates the backend of a folder and gives it the password before a client opens it.

    A backend that is opened without a password discards its connection at once. In evolution-ews 3.46 it then waits
    forever for the connection's thread if that thread has not entered its main loop yet.
    """
    call(service, service.rstrip("0123456789") + "Factory", method, GLib.Variant("(s)", (source.get_uid(),)))
    authenticate(source)
    wait_for(source.get_connection_status, EDataServer.SourceConnectionStatus.CONNECTED)


def open_folders() -> tuple[ECal.Client, ECal.Client, EBook.BookClient]:
    registry = open_account()
    # A factory starts with its first call, so it already knows these sources.
    calendar = find_folder(registry, "Calendar", "Calendar")
    tasks = find_folder(registry, "Task List", "Tasks")
    book = find_folder(registry, "Address Book", "Contacts")
    connect_backend(calendar, CALENDARS, "OpenCalendar")
    connect_backend(tasks, CALENDARS, "OpenTaskList")
    connect_backend(book, BOOKS, "OpenAddressBook")
    return (
        ECal.Client.connect_sync(calendar, ECal.ClientSourceType.EVENTS, NO_WAIT),
        ECal.Client.connect_sync(tasks, ECal.ClientSourceType.TASKS, NO_WAIT),
        EBook.BookClient.connect_sync(book, NO_WAIT),
    )


def components(client: ECal.Client) -> dict[str, ICalGLib.Component]:
    return {one.get_summary(): one for one in client.get_object_list_sync("#t")[1]}


def contacts(book: EBook.BookClient) -> dict[str, EBookContacts.Contact]:
    return {one.props.full_name: one for one in book.get_contacts_sync('(contains "x-evolution-any-field" "")')[1]}


def synchronize(client: EDataServer.Client, names: set[str]) -> None:
    """Waits until the client's cache holds exactly the items with these names."""

    def cached() -> set[str]:
        # The data server drops a request to refresh while an earlier refresh is running.
        client.refresh_sync()
        return set(contacts(client) if isinstance(client, EBook.BookClient) else components(client))

    wait_for(cached, names)


def timestamp(date: str) -> int:
    return int(datetime.fromisoformat(date).replace(tzinfo=UTC).timestamp())


def occurrences(calendar: ECal.Client) -> list[str]:
    """Returns the events as Evolution expands them, with times in UTC."""
    found = []

    def text(value: ICalGLib.Time) -> str:
        return value.convert_to_zone(ICalGLib.Timezone.get_utc_timezone()).as_ical_string()

    def add(event: ICalGLib.Component, start: ICalGLib.Time, end: ICalGLib.Time, *_: object) -> bool:
        found.append(f"{text(start)}/{text(end)} {event.get_summary()}")
        return True

    calendar.generate_instances_sync(timestamp("2094-03-01"), timestamp("2094-06-01"), None, add)
    return sorted(found)


def create(client: ECal.Client, kind: str, *lines: str) -> str:
    text = "\r\n".join([f"BEGIN:{kind}", *lines, f"END:{kind}", ""])
    return client.create_object_sync(ICalGLib.Component.new_from_string(text), FLAGS)[1]


def create_event(calendar: ECal.Client, summary: str, start: str, end: str, *lines: str) -> str:
    form = IN_BERLIN if "T" in start else ";VALUE=DATE"
    times = (f"DTSTART{form}:{start}", f"DTEND{form}:{end}")
    return create(calendar, "VEVENT", f"SUMMARY:{summary}", "TRANSP:OPAQUE", *times, *lines)


def in_berlin(local: str) -> ICalGLib.Time:
    value = ICalGLib.Time.new_from_string(local)
    value.set_timezone(BERLIN)
    return value


def write_events(calendar: ECal.Client) -> None:
    calendar.add_timezone_sync(BERLIN)
    # Daylight saving time begins on 28 March.
    uid = create_event(calendar, "Weekly", "20940315T090000", "20940315T100000", "RRULE:FREQ=WEEKLY;COUNT=5;BYDAY=MO")
    moved = calendar.get_object_sync(uid, None)[1]
    moved.remove_property(moved.get_first_property(ICalGLib.PropertyKind.RRULE_PROPERTY))
    moved.set_recurrenceid(in_berlin("20940329T090000"))
    moved.set_dtstart(in_berlin("20940330T140000"))
    moved.set_dtend(in_berlin("20940330T150000"))
    calendar.modify_object_sync(moved, ECal.ObjModType.THIS, FLAGS)
    calendar.remove_object_sync(uid, "20940405T090000", ECal.ObjModType.THIS, FLAGS)

    uid = create_event(calendar, "Trip", "20940503", "20940505")
    changed = calendar.get_object_sync(uid, None)[1]
    changed.set_summary("Trip to Zürich")
    calendar.modify_object_sync(changed, ECal.ObjModType.ALL, FLAGS)
    calendar.remove_object_sync("obsolete", None, ECal.ObjModType.ALL, FLAGS)

    people = ("ORGANIZER:mailto:anna@example.test", "ATTENDEE;ROLE=REQ-PARTICIPANT;RSVP=TRUE:mailto:bob@example.test")
    create_event(calendar, "Review", "20940420T110000", "20940420T120000", *people)


def write_task(tasks: ECal.Client) -> None:
    uid = create(tasks, "VTODO", "SUMMARY:Report", "DUE;VALUE=DATE:20940430")
    changed = tasks.get_object_sync(uid, None)[1]
    changed.set_description("Two pages")
    tasks.modify_object_sync(changed, ECal.ObjModType.ALL, FLAGS)
    tasks.remove_object_sync(components(tasks)["Obsolete"].get_uid(), None, ECal.ObjModType.ALL, FLAGS)


def write_contact(book: EBook.BookClient) -> None:
    flags = EBookContacts.BookOperationFlags.NONE
    lines = "FN:Jörg Weiß\nN:Weiß;Jörg;;;\nEMAIL:joerg@example.org\nTEL;TYPE=CELL:+49 170 1"
    card = EBookContacts.Contact.new_from_vcard(f"BEGIN:VCARD\nVERSION:3.0\n{lines}\nEND:VCARD")
    changed = book.get_contact_sync(book.add_contact_sync(card, flags)[1])[1]
    changed.props.mobile_phone = "+49 170 2"
    book.modify_contact_sync(changed, flags)
    book.remove_contact_sync(contacts(book)["Obsolete"], flags)


def check_events(calendar: ECal.Client) -> None:
    expected = [
        "20940310T080000Z/20940310T083000Z Dentist",
        "20940315T080000Z/20940315T090000Z Weekly",
        "20940322T080000Z/20940322T090000Z Weekly",
        "20940330T120000Z/20940330T130000Z Weekly",
        "20940412T070000Z/20940412T080000Z Weekly",
        "20940420T090000Z/20940420T100000Z Review",
        "20940503/20940505 Trip to Zürich",
    ]
    wait_for(lambda: occurrences(calendar), expected)
    events = components(calendar)
    check(events["Dentist"].get_location(), "Hauptstraße 1")
    attendee = events["Review"].get_first_property(ICalGLib.PropertyKind.ATTENDEE_PROPERTY)
    check(attendee.get_attendee(), "mailto:bob@example.test")


def check_free_busy(calendar: ECal.Client) -> None:
    _, [bob] = calendar.get_free_busy_sync(timestamp("2094-04-19"), timestamp("2094-04-22"), ["bob@example.test"])
    kind, periods = ICalGLib.PropertyKind.FREEBUSY_PROPERTY, []
    period = bob.get_icalcomponent().get_first_property(kind)
    while period:
        periods.append(f"{period.get_value_as_string()} {period.get_parameter_as_string('FBTYPE')}")
        period = bob.get_icalcomponent().get_next_property(kind)
    check(periods, ["20940420T090000Z/20940420T100000Z BUSY-TENTATIVE", "20940421T130000Z/20940421T143000Z BUSY"])


def write(calendar: ECal.Client, tasks: ECal.Client, book: EBook.BookClient) -> None:
    synchronize(calendar, {"Dentist", "Obsolete"})
    synchronize(tasks, {"Obsolete"})
    synchronize(book, {"Eve Stone", "Obsolete"})
    write_events(calendar)
    write_task(tasks)
    write_contact(book)


def read(calendar: ECal.Client, tasks: ECal.Client, book: EBook.BookClient) -> None:
    synchronize(calendar, {"Dentist", "Weekly", "Trip to Zürich", "Review"})
    synchronize(tasks, {"Report"})
    synchronize(book, {"Eve Stone", "Jörg Weiß"})
    check_events(calendar)
    check_free_busy(calendar)
    report = components(tasks)["Report"]
    check((report.get_due().as_ical_string(), report.get_description()), ("20940430", "Two pages"))
    found = {name: (one.props.email_1, one.props.mobile_phone) for name, one in contacts(book).items()}
    check(found["Eve Stone"], ("eve@example.org", "+44 7700 900123"))
    check(found["Jörg Weiß"], ("joerg@example.org", "+49 170 2"))


# If a call never returns, this shows which one.
faulthandler.dump_traceback_later(TIMEOUT + 20, exit=True)
write_account()
start_bus()
{"write": write, "read": read}[PHASE](*open_folders())
# GLib can abort while the clients are finalized.
os._exit(0)
