"""Uses a node's EWS with exchangelib, which asks for every field that it knows.

Usage: exchangelib_scenario.py URL PASSWORD
"""

import datetime
import sys
import time
import unittest
from collections.abc import Callable
from decimal import Decimal

import exchangelib as ews
from exchangelib.errors import ErrorAccessDenied, ErrorFolderNotFound, ErrorItemNotFound
from exchangelib.indexed_properties import EmailAddress, PhoneNumber, PhysicalAddress
from exchangelib.items import SEND_TO_ALL_AND_SAVE_COPY, Item, MeetingRequest
from exchangelib.recurrence import Recurrence, WeeklyPattern
from exchangelib.version import EXCHANGE_2013

URL, PASSWORD = sys.argv[1:]
BERLIN = ews.EWSTimeZone("Europe/Berlin")
HOUR = datetime.timedelta(hours=1)


class Ticket(ews.ExtendedProperty):
    property_set_id = "6f1c2a90-0000-4000-8000-000000000001"
    property_name = "Ticket"
    property_type = "String"


ews.Message.register("ticket", Ticket)


def account(user: str, mailbox: str | None = None) -> ews.Account:
    """The library discovers the server's version and authentication scheme by itself."""
    config = ews.Configuration(service_endpoint=URL, credentials=ews.Credentials(f"{user}@example.test", PASSWORD))
    return ews.Account(f"{mailbox or user}@example.test", config=config, access_type=ews.DELEGATE, default_timezone=BERLIN)


def at(month: int, day: int, hour: int = 0) -> ews.EWSDateTime:
    """Returns a time in 2040, when summer time begins on 25 March."""
    return ews.EWSDateTime(2040, month, day, hour, tzinfo=BERLIN)


def wait_for(what: str, probe: Callable[[], object]) -> object:
    deadline = time.monotonic() + 60
    while not (found := probe()):
        assert time.monotonic() < deadline, f"{what} does not happen"
        time.sleep(0.1)
    return found


class Scenario(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.anna = account("anna")
        cls.bob = account("bob")

    def folder(self, name: str, *subjects: str) -> ews.Folder:
        folder = ews.folders.Messages(parent=self.anna.msg_folder_root, name=name).save()
        for subject in subjects:
            ews.Message(folder=folder, subject=subject, body=f"About {subject}", is_read=False).save()
        return folder

    def assert_fields(self, item: Item, fields: dict[str, object]) -> None:
        item.refresh()
        self.assertEqual({name: getattr(item, name) for name in fields}, fields)

    def round_trip(self, kind: type[Item], folder: ews.Folder, fields: dict[str, object], changes: dict[str, object]) -> None:
        """Creates an item, changes it, and deletes it. The library sends all fields with a change."""
        item = kind(folder=folder, **fields).save()
        self.assert_fields(item, fields)
        for name, value in changes.items():
            setattr(item, name, value)
        item.save()
        self.assert_fields(item, fields | changes)
        identity = (item.id, item.changekey)
        item.delete()
        self.assertIsInstance(next(self.anna.fetch([identity])), ErrorItemNotFound)

    def test_folders(self) -> None:
        parent = self.folder("Projects", "one")
        child = ews.Folder(parent=parent, name="Old").save()
        child.name = "Süd & <Nord>"
        child.save()
        root = account("anna").msg_folder_root
        self.assertLessEqual({"Projects", child.name, self.anna.calendar.name}, {folder.name for folder in root.walk()})
        found = root / "Projects"
        self.assertEqual((found.total_count, found.unread_count, found.child_folder_count), (1, 1, 1))
        child.delete()
        parent.refresh()
        self.assertEqual(parent.child_folder_count, 0)

    def test_draft(self) -> None:
        fields = {"subject": "Größe", "body": "a < b", "importance": "High", "categories": ["Red"], "ticket": "T-1"}
        self.round_trip(ews.Message, self.anna.drafts, fields, {"subject": "Changed", "importance": "Low", "ticket": "T-2"})

    def test_send_and_reply(self) -> None:
        message = ews.Message(account=self.anna, subject="Offer", body=ews.HTMLBody("<p>Grüße</p>"), to_recipients=["bob@example.test"])
        message.attach(ews.FileAttachment(name="Maße.bin", content=bytes(range(256))))
        message.send_and_save()
        [received] = wait_for("delivery", lambda: list(self.bob.inbox.filter(subject="Offer")))
        self.assertEqual(received.author.email_address, "anna@example.test")
        self.assertIn("Grüße", received.body)
        self.assertEqual([(file.name, file.content) for file in received.attachments], [("Maße.bin", bytes(range(256)))])
        received.reply("Re: Offer", "Agreed")
        [reply] = wait_for("the reply", lambda: list(self.anna.inbox.filter(subject="Re: Offer")))
        self.assertEqual(reply.in_reply_to, self.anna.sent.get(subject="Offer").message_id)

    def test_search_and_paging(self) -> None:
        folder = self.folder("Search", "apple", "pear", "plum")
        pear = folder.get(subject="pear")
        pear.is_read = True
        pear.save(update_fields=["is_read"])
        for query, expected in [
            (ews.Q(subject__startswith="p"), ["plum", "pear"]),
            (ews.Q(subject__icontains="PPL") | ews.Q(is_read=True), ["pear", "apple"]),
            (~ews.Q(subject="pear"), ["plum", "apple"]),
            (ews.Q(datetime_received__gt=at(1, 1)), []),
            (ews.Q("subject:plum"), ["plum"]),
        ]:
            with self.subTest(query):
                found = folder.filter(query).order_by("-subject").values_list("subject", flat=True)
                found.page_size = 1
                self.assertEqual(list(found), expected)

    def test_synchronisation(self) -> None:
        folder = self.folder("Synchronised", "kept", "moved")
        self.assertEqual(sorted((kind, item.subject) for kind, item in folder.sync_items()), [("create", "kept"), ("create", "moved")])
        moved = folder.get(subject="moved")
        old_id = moved.id
        moved.move(self.folder("Target"))
        self.assertEqual([(kind, item.id) for kind, item in folder.sync_items()], [("delete", old_id)])
        self.assertEqual(list(folder.sync_items()), [])

    def test_event(self) -> None:
        fields = {"subject": "Dentist", "start": at(1, 9, 9), "end": at(1, 9, 10), "location": "Bonn", "legacy_free_busy_status": "OOF"}
        self.round_trip(ews.CalendarItem, self.anna.calendar, fields, {"end": at(1, 9, 11), "location": "Köln"})

    def test_all_day_event(self) -> None:
        fields = {"subject": "Fair", "is_all_day": True, "start": ews.EWSDate(2040, 2, 1), "end": ews.EWSDate(2040, 2, 2)}
        self.round_trip(ews.CalendarItem, self.anna.calendar, fields, {"end": ews.EWSDate(2040, 2, 3)})

    def test_series_keeps_its_local_time(self) -> None:
        rule = Recurrence(pattern=WeeklyPattern(interval=1, weekdays=[1]), start=ews.EWSDate(2040, 3, 12), number=4)
        ews.CalendarItem(folder=self.anna.calendar, subject="Weekly", start=at(3, 12, 9), end=at(3, 12, 10), recurrence=rule).save()
        occurrences = list(self.anna.calendar.view(at(3, 1), at(5, 1)))
        self.assertEqual([item.start for item in occurrences], [at(3, 12, 9), at(3, 19, 9), at(3, 26, 9), at(4, 2, 9)])
        occurrences[1].delete()
        occurrences[2].start -= HOUR
        occurrences[2].save(update_fields=["start"])
        self.assertEqual([item.start for item in self.anna.calendar.view(at(3, 1), at(5, 1))], [at(3, 12, 9), at(3, 26, 8), at(4, 2, 9)])

    def test_meeting(self) -> None:
        meeting = ews.CalendarItem(folder=self.anna.calendar, subject="Review", start=at(6, 5, 9), end=at(6, 5, 10))
        meeting.required_attendees = ["bob@example.test"]
        meeting.save(send_meeting_invitations=SEND_TO_ALL_AND_SAVE_COPY)
        [request] = wait_for("the invitation", lambda: list(self.bob.inbox.filter(subject__contains="Review")))
        self.assertIsInstance(request, MeetingRequest)
        request.accept()
        wait_for("the acceptance", lambda: self.anna.calendar.get(subject="Review").required_attendees[0].response_type == "Accept")
        [view] = self.anna.protocol.get_free_busy_info([("bob@example.test", "Required", False)], at(6, 5), at(6, 6))
        self.assertEqual([(event.start.hour, event.busy_type) for event in view.calendar_events], [(9, "Busy")])

    def test_contact(self) -> None:
        fields = {
            "display_name": "Jörg Weiß",
            "given_name": "Jörg",
            "surname": "Weiß",
            "company_name": "Acme",
            "birthday": ews.EWSDate(1980, 2, 29),
            "email_addresses": [EmailAddress(label="EmailAddress1", email="joerg@example.org")],
            "phone_numbers": [PhoneNumber(label="MobilePhone", phone_number="+49 170 1")],
            "physical_addresses": [PhysicalAddress(label="Business", street="Main Street 1", city="Bonn")],
        }
        self.round_trip(ews.Contact, self.anna.contacts, fields, {"company_name": None, "job_title": "Buyer"})

    def test_task(self) -> None:
        fields = {"subject": "Report", "due_date": ews.EWSDate(2040, 1, 31), "status": "InProgress", "percent_complete": Decimal(25)}
        self.round_trip(ews.Task, self.anna.tasks, fields, {"percent_complete": Decimal(50)})

    def test_out_of_office(self) -> None:
        chen = account("chen")
        chen.oof_settings = ews.OofSettings(
            state="Scheduled", start=at(7, 1), end=at(7, 15), external_audience="All", internal_reply="Away", external_reply="Closed"
        )
        found = chen.oof_settings
        self.assertEqual((found.state, found.start, found.end), ("Scheduled", at(7, 1), at(7, 15)))
        self.assertIn("Away", found.internal_reply)
        self.assertIn("Closed", found.external_reply)

    def test_address_list(self) -> None:
        protocol = self.anna.protocol
        self.assertGreaterEqual(protocol.version.build, EXCHANGE_2013)
        self.assertEqual([found.email_address for found in protocol.resolve_names(["chen"])], ["chen@example.test"])
        self.assertIn("bob@example.test", [member.email_address for member in protocol.expand_dl("team@example.test")])

    def test_other_mailbox_is_refused(self) -> None:
        with self.assertRaises((ErrorAccessDenied, ErrorFolderNotFound)):
            account("anna", "bob").inbox.all().count()


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1], verbosity=2)
