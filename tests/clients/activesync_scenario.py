"""Runs every command of pyactivesync against a node whose users anna and bob have empty mailboxes.

Usage: activesync_scenario.py HOST:PORT PASSWORD. The last line of the output is `ok` if all checks pass.
"""

import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from email import message_from_bytes, policy
from email.message import EmailMessage

from pyactivesync import (
    BodyType,
    Client,
    Contact,
    ContactChange,
    EmailChange,
    FolderType,
    OofState,
    SyncItem,
    SyncResult,
)

SERVER, PASSWORD = sys.argv[1:]
ATTACHMENT = bytes(range(256)) * 40
SUBJECT = "Grüße from the phone"
TEXT = "The giraffe arrives in Zürich."


def check(found: object, expected: object) -> None:
    if found != expected:
        raise AssertionError(f"found {found!r}, expected {expected!r}")


def connect(name: str, device: str) -> Client:
    return Client(SERVER, f"{name}@example.test", PASSWORD, device_id=device)


class Collection:
    """One device's copy of a folder."""

    def __init__(self, client: Client, folder: FolderType | str) -> None:
        self.client = client
        [self.id] = [one.id for one in client.list_folders() if folder in (one.type, one.id)]
        self.key = client.sync_folder(self.id).sync_key

    def sync(self) -> SyncResult:
        result = self.client.sync_folder(self.id, self.key)
        self.key = result.sync_key
        return result

    def only_new_item(self) -> SyncItem:
        added = self.sync().added
        check(len(added), 1)
        return added[0]

    def check_unchanged(self) -> None:
        result = self.sync()
        check((result.added, result.changed, result.deleted, result.more_available), ([], [], [], False))

    def wait(self) -> None:
        result = self.client.ping(self.id, timeout=20)
        check((result.status, result.changed_folder_ids), ("2", [self.id]))

    def change(self, change: EmailChange | ContactChange) -> None:
        if isinstance(change, EmailChange):
            mail = self.client.apply_email_changes(self.id, self.key, [change])
            self.key, statuses = mail.sync_key, mail.statuses
        else:
            contact = self.client.apply_contact_changes(self.id, self.key, [change])
            self.key, statuses = contact.sync_key, contact.statuses
        check(statuses, {change.server_id: "1"})


def message(sender: str, recipient: str) -> EmailMessage:
    mail = EmailMessage()
    mail["From"], mail["To"], mail["Subject"] = f"{sender}@example.test", f"{recipient}@example.test", SUBJECT
    mail.set_content(TEXT)
    mail.add_alternative(f"<p><b>{TEXT}</b></p>", subtype="html")
    mail.add_attachment(ATTACHMENT, maintype="application", subtype="octet-stream", filename="März.bin")
    return mail


def folders(client: Client) -> None:
    types = [folder.type for folder in client.list_folders()]
    check([types.count(FolderType(number)) for number in range(2, 11)], [1] * 9)
    parent = client.create_folder("Projects")
    child = client.create_folder("Entwürfe 2027", parent.id)
    check(child in client.list_folders(), True)
    client.update_folder(child.id, "Plans")
    check(replace(child, name="Plans", parent_id="0") in client.list_folders(), True)
    client.delete_folder(child.id)
    check(child.id in [folder.id for folder in client.list_folders()], False)


def send_and_receive(sender: Client, inbox: Collection) -> SyncItem:
    sent = Collection(sender, FolderType.SENT_ITEMS)
    inbox.check_unchanged()
    with ThreadPoolExecutor() as pool:
        ping = pool.submit(inbox.wait)
        # The second request stands for a retry after a lost response.
        for _ in range(2):
            sender.send_mail(message("bob", "anna"), client_id="scenario-1")
        ping.result()
    check(sent.only_new_item().fields["Email.Subject"], SUBJECT)
    check(inbox.client.get_item_estimate(inbox.id, inbox.key), 1)
    item = inbox.only_new_item()
    check((item.fields["Email.Subject"], item.fields["Email.Read"]), (SUBJECT, "0"))
    check("bob@example.test" in item.fields["Email.From"], True)
    check(inbox.client.get_item_estimate(inbox.id, inbox.key), 0)
    return item


def read(client: Client, folder: str, item: str) -> None:
    text, html, mime = (
        client.fetch_item(folder, item, body_type=kind) for kind in (BodyType.PLAIN_TEXT, BodyType.HTML, BodyType.MIME)
    )
    check(str(text.bodies[0].data).strip(), TEXT)
    check(f"<b>{TEXT}</b>" in str(html.bodies[0].data), True)
    source = mime.bodies[0].data
    check(isinstance(source, bytes) and message_from_bytes(source, policy=policy.default)["Subject"], SUBJECT)
    check([attachment.display_name for attachment in html.attachments], ["März.bin"])
    check(client.fetch_attachment(html.attachments[0].file_reference) == ATTACHMENT, True)


def search_mail(client: Client, folder: str, item: str) -> None:
    for since, subjects in (("2020-01-01T00:00:00.000Z", [SUBJECT]), ("2100-01-01T00:00:00.000Z", [])):
        results = client.search_mailbox(folder, date_received_after=since)
        check([result["Email.Subject"] for result in results if result], subjects)
    for scope in (folder, None):
        found = client.find_mailbox("giraffe", folder_id=scope, deep_traversal=True).items
        check([(one.collection_id, one.server_id) for one in found], [(folder, item)])
    check([one for one in client.find_mailbox("elephant").items if one.server_id], [])


def flag_move_and_delete(inbox: Collection, other: Client, item: str) -> None:
    mirror, trash = Collection(other, inbox.id), Collection(other, FolderType.DELETED_ITEMS)
    check(mirror.only_new_item().server_id, item)
    inbox.change(EmailChange(item, read=True, flagged=True))
    changed = mirror.sync().changed
    check([(one.fields["Email.Read"], one.fields["Email.Status"]) for one in changed], [("1", "2")])
    target = Collection(inbox.client, inbox.client.create_folder("Filed").id)
    moved = inbox.client.move_item(item, inbox.id, target.id)
    check(mirror.sync().deleted, [item])
    check(Collection(other, target.id).only_new_item().server_id, moved)
    target.sync()
    target.change(EmailChange(moved, delete=True))
    check(trash.only_new_item().fields["Email.Subject"], SUBJECT)


def drafts(client: Client, other: Client) -> None:
    own = Collection(client, FolderType.DRAFTS)
    created = client.create_email_draft(own.id, own.key, message("anna", "bob"), read=True)
    check(created.status, "1")
    own.key = created.sync_key
    check(own.sync().added, [])
    draft = Collection(other, FolderType.DRAFTS).only_new_item()
    check(draft.server_id, created.server_id)
    read(other, own.id, draft.server_id)


def contacts(client: Client, other: Client) -> None:
    own, mirror = Collection(client, FolderType.CONTACTS), Collection(other, FolderType.CONTACTS)
    contact = Contact(
        first_name="Zoë",
        last_name="Müller; Söhne",
        email1_address="zoe@example.org",
        mobile_phone_number="+49 170 1234567",
        business_address_city="Köln",
        birthday="1980-02-29T00:00:00.000Z",
        categories=("Customers",),
    )
    created = client.create_contact(own.id, own.key, contact)
    check(created.status, "1")
    own.key = created.sync_key
    check(own.sync().added, [])
    item = mirror.only_new_item()
    check(item.server_id, created.server_id)
    names = ("FirstName", "LastName", "MobilePhoneNumber", "BusinessAddressCity", "Category")
    found = [item.fields.get(f"Contacts.{name}") for name in names]
    check(found, ["Zoë", "Müller; Söhne", "+49 170 1234567", "Köln", "Customers"])
    check(item.fields["Contacts.Birthday"][:10], "1980-02-29")
    own.change(ContactChange(item.server_id, replace(contact, job_title="Buyer")))
    changed = mirror.sync().changed
    check([(one.server_id, one.fields["Contacts.JobTitle"]) for one in changed], [(item.server_id, "Buyer")])
    own.change(ContactChange(item.server_id, delete=True))
    check(mirror.sync().deleted, [item.server_id])


def address_list(client: Client) -> None:
    check([entry.email_address for entry in client.search_gal("bob")], ["bob@example.test"])
    check([one.fields["GAL.EmailAddress"] for one in client.find_gal("chen").items], ["chen@example.test"])
    check([one.email_address for one in client.resolve_recipients("bob@example.test")], ["bob@example.test"])


def out_of_office(client: Client) -> None:
    check(client.get_oof().state, OofState.DISABLED)
    start, end = "2040-07-01T08:00:00.000Z", "2040-07-15T16:00:00.000Z"
    client.set_oof(OofState.ENABLED_SCHEDULED, start_time=start, end_time=end, reply_message="Bin zurück im Juli.")
    found = client.get_oof()
    check((found.state, found.start_time, found.end_time), (OofState.ENABLED_SCHEDULED, start, end))
    check({(one.enabled, one.reply_message) for one in found.messages}, {(True, "Bin zurück im Juli.")})
    client.set_oof(OofState.DISABLED)
    check(client.get_oof().state, OofState.DISABLED)


def main() -> None:
    with connect("anna", "PHONE1") as phone, connect("anna", "TABLET1") as tablet, connect("bob", "PHONE2") as bob:
        check(phone.provision() != "0", True)
        folders(phone)
        inbox = Collection(phone, FolderType.INBOX)
        item = send_and_receive(bob, inbox).server_id
        read(phone, inbox.id, item)
        search_mail(phone, inbox.id, item)
        flag_move_and_delete(inbox, tablet, item)
        drafts(phone, tablet)
        contacts(phone, tablet)
        address_list(phone)
        out_of_office(phone)
        # The repeated SendMail has not delivered a second message in the meantime.
        check(inbox.sync().added, [])
    print("ok")


if __name__ == "__main__":
    main()
