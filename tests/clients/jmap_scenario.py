"""Chen writes to Bob over jmapc: HOST:PORT PASSWORD FOLDER. Prints `ok` at the end."""

import pathlib
import signal
import sys

import jmapc
from jmapc import Ref, methods

host, password, folder = sys.argv[1:4]
signal.alarm(180)
chen = jmapc.Client.create_with_password(host, "chen@example.test", password)
# who names an event that never was is told all states at once
bob = jmapc.Client.create_with_password(host, "bob@example.test", password, last_event_id="none")


def ask(client, method):
    return client.request(method, raise_errors=True)


assert chen.jmap_session.username == "chen@example.test"
roles = {one.role: one.id for one in ask(chen, methods.MailboxGet(ids=None)).data}
made = ask(chen, methods.MailboxSet(create={"a": jmapc.Mailbox(name="Tables", parent_id=roles["archive"])})).created["a"].id
assert ask(chen, methods.MailboxQuery(filter=jmapc.MailboxQueryFilterCondition(name="tab"))).ids == [made]

table = pathlib.Path(folder, "prices.csv")
table.write_bytes("Größe;Preis\n".encode() * 5000)
blob = chen.upload_blob(table)
assert blob.size == table.stat().st_size

news = bob.events
before = next(news).data.changed[bob.account_id].email
identity = ask(chen, methods.IdentityGet()).data[0]
draft = jmapc.Email(
    mailbox_ids={roles["drafts"]: True},
    keywords={"$draft": True},
    mail_from=[jmapc.EmailAddress(email=identity.email)],
    to=[jmapc.EmailAddress(name="Böb", email="bob@example.test")],
    subject="Größen",
    body_values={"text": jmapc.EmailBodyValue(value="The prices of quinces.")},
    text_body=[jmapc.EmailBodyPart(part_id="text", type="text/plain")],
    attachments=[jmapc.EmailBodyPart(blob_id=blob.id, name=table.name, type="text/csv")],
)
written, submitted, filed = chen.request(
    [
        methods.EmailSet(create={"draft": draft}),
        methods.EmailSubmissionSet(
            create={"out": jmapc.EmailSubmission(email_id="#draft", identity_id=identity.id)},
            on_success_update_email={"#out": {"mailboxIds": {roles["sent"]: True}, "keywords/$draft": None}},
        ),
    ],
    raise_errors=True,
)
own = written.response.created["draft"].id
assert submitted.response.created["out"].id and list(filed.response.updated) == [own], (submitted, filed)
assert ask(chen, methods.EmailQuery(filter=jmapc.EmailQueryFilterCondition(in_mailbox=roles["sent"]))).ids == [own]

while not next(news).data.changed[bob.account_id].email_delivery:
    pass
new = ask(bob, methods.EmailChanges(since_state=before)).created
found, got = bob.request(
    [
        methods.EmailQuery(filter=jmapc.EmailQueryFilterCondition(text="quinces"), collapse_threads=True),
        methods.EmailGet(ids=Ref("/ids"), fetch_text_body_values=True),
    ],
    raise_errors=True,
)
(email,) = got.response.data
assert found.response.ids == new == [email.id]
assert (email.subject, email.to[0].name, email.has_attachment) == ("Größen", "Böb", True), email
assert email.body_values[email.text_body[0].part_id].value == "The prices of quinces."
assert ask(bob, methods.ThreadGet(ids=[email.thread_id])).data[0].email_ids == new
copy = pathlib.Path(folder, "copy.csv")
bob.download_attachment(email.attachments[0], copy)
assert copy.read_bytes() == table.read_bytes()

assert ask(bob, methods.EmailSet(destroy=new)).destroyed == new
assert ask(bob, methods.EmailGet(ids=new)).not_found == new
print("ok")
