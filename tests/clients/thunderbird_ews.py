"""Uses an EWS account in Thunderbird, and checks each change over IMAP. tests/tests/it/browser/privileged/ews_thunderbird.rs runs it.

Usage: thunderbird_ews.py LAB CA PASSWORD, where PASSWORD is that of the node's local users.
"""

import imaplib
import json
import smtplib
import ssl
import sys
from email.message import EmailMessage
from pathlib import Path

from thunderbird import ADDRESS, Thunderbird, prepare_computer, print_logs, wait_for

LAB, CA, PASSWORD = Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3]
INFO = json.loads((LAB / "lab.json").read_text())
HOST: str = INFO["mail_host"]
ALICE, BOB = f'"Alice" <{ADDRESS}>', '"Bob" <bob@example.test>'
BODY = "Grüße & <figures>"

PRELUDE = """
const root = () => MailServices.accounts.defaultAccount.incomingServer.rootFolder;
const inbox = () => specialFolder("Inbox");
const projects = () => root().getChildNamed("Projects");
const message = (folder, subject) => [...folder.messages].find((one) => one.mime2DecodedSubject == subject);
const finished = (start) => new Promise((resolve, reject) => {
  const stop = (status) => status ? reject(new Error(`The operation failed with 0x${status.toString(16)}.`)) : resolve();
  start({ OnStartRunningUrl() {}, OnStopRunningUrl: (_, status) => stop(status), onStartCopy() {}, onProgress() {}, setMessageKey() {}, onStopCopy: stop });
});
const synchronise = (folder) => finished((listener) => folder.getNewMessages(null, listener));
"""


class Mailbox:
    """A user's mailbox as the server has it."""

    def __init__(self, name: str, password: str) -> None:
        self.imap = imaplib.IMAP4_SSL(HOST, ssl_context=ssl.create_default_context(cafile=CA), timeout=120)
        self.imap.login(name, password)

    def search(self, folder: str, subject: str, *criteria: str) -> list[str]:
        status, reply = self.imap.select(folder)
        assert status == "OK", (folder, reply)
        return self.imap.search(None, "SUBJECT", subject, *criteria)[1][0].decode().split()

    def wait_for(self, folder: str, subject: str, *criteria: str) -> None:
        found = wait_for(f"the server has {subject} in {folder} {' '.join(criteria)}", lambda: self.search(folder, subject, *criteria))
        assert len(found) == 1, found


def deliver(subject: str) -> None:
    message = EmailMessage()
    message["From"], message["To"], message["Subject"] = BOB, ALICE, subject
    message.set_content(BODY)
    message.add_attachment(bytes(range(256)), maintype="application", subtype="octet-stream", filename="figures.bin")
    with smtplib.SMTP_SSL(HOST, context=ssl.create_default_context(cafile=CA), timeout=120) as smtp:
        smtp.login("bob", PASSWORD)
        smtp.send_message(message)


def set_up_account(client: Thunderbird) -> None:
    # Thunderbird sends a ticket to EWS only with the method NTLM. With GSSAPI, it sends no request.
    client.run(
        """const { AccountConfig } = ChromeUtils.importESModule("resource:///modules/accountcreation/AccountConfig.sys.mjs");
           const { CreateInBackend } = ChromeUtils.importESModule("resource:///modules/accountcreation/CreateInBackend.sys.mjs");
           const [address, hostname] = args;
           const config = new AccountConfig();
           config.identity = { realname: "Alice", emailAddress: address };
           Object.assign(config.incoming, {
             type: "ews", hostname, port: 443, socketType: Ci.nsMsgSocketType.SSL, exchangeURL: `https://${hostname}/EWS/Exchange.asmx`,
             username: address, auth: Ci.nsMsgAuthMethod.NTLM, loginAtStartup: false,
           });
           // Thunderbird must not synchronise in the background while a step changes a folder.
           Services.prefs.setBoolPref("mail.server.default.autosync_offline_stores", false);
           Services.prefs.setBoolPref("mail.biff.show_alert", false);
           await CreateInBackend.createAccountInBackend(config);
           root().server.performExpand(null);""",
        ADDRESS,
        HOST,
    )
    client.wait_for("the folders arrive", "root().descendants.map((one) => one.name).sort().join() == 'Archive,Drafts,Inbox,Junk,Outbox,Sent,Trash'")
    assert client.run("return ['Archive', 'Drafts', 'Inbox', 'Junk', 'SentMail', 'Trash'].every(specialFolder);")


def check_reading(client: Thunderbird, alice: Mailbox) -> None:
    deliver("report")
    alice.wait_for("INBOX", "report")
    content = client.run(
        """const { MsgHdrToMimeMessage } = ChromeUtils.importESModule("resource:///modules/gloda/MimeMessage.sys.mjs");
           await synchronise(inbox());
           const header = message(inbox(), "report");
           const parsed = await new Promise((resolve) => MsgHdrToMimeMessage(header, null, (_, one) => resolve(one), true));
           const files = parsed.allUserAttachments.map((one) => [one.name, one.size]);
           return [header.author, header.recipients, header.isRead, parsed.coerceBodyToPlaintext(inbox()).trim(), files];"""
    )
    assert content == [BOB, ALICE, False, BODY, [["figures.bin", 256]]], content


def check_flags(client: Thunderbird, alice: Mailbox) -> None:
    assert alice.search("INBOX", "report", "UNSEEN", "UNFLAGGED")
    client.run("inbox().markMessagesRead([message(inbox(), 'report')], true);")
    alice.wait_for("INBOX", "report", "SEEN", "UNFLAGGED")
    client.run("inbox().markMessagesFlagged([message(inbox(), 'report')], true);")
    alice.wait_for("INBOX", "report", "SEEN", "FLAGGED")


def check_moving(client: Thunderbird, alice: Mailbox) -> None:
    client.run("root().createSubfolder('Projects', null);")
    client.wait_for("the folder is created", "projects()")
    client.run("await finished((listener) => MailServices.copy.copyMessages(inbox(), [message(inbox(), 'report')], projects(), true, listener, null, false));")
    alice.wait_for("Projects", "report", "SEEN", "FLAGGED")
    assert not alice.search("INBOX", "report")


def check_deleting(client: Thunderbird, alice: Mailbox) -> None:
    client.wait_for("the moved message is listed", "message(projects(), 'report')")
    client.run("projects().deleteMessages([message(projects(), 'report')], null, false, false, null, false);")
    alice.wait_for("Trash", "report")
    assert not alice.search("Projects", "report")
    client.wait_for("the deleted message is listed", "message(specialFolder('Trash'), 'report')")
    client.run("specialFolder('Trash').deleteMessages([message(specialFolder('Trash'), 'report')], null, true, false, null, false);")
    wait_for("the server deletes the message permanently", lambda: not alice.search("Trash", "report"))


def check_writing(client: Thunderbird, alice: Mailbox) -> None:
    client.run("await compose('SaveAsDraft', { to: 'bob@example.test', subject: 'unfinished', body: 'Hello' });")
    alice.wait_for("Drafts", "unfinished", "DRAFT")
    client.run("await compose('Now', { to: 'bob@example.test', bcc: 'chen@example.test', subject: 'answer', body: 'Hello' });")
    client.wait_for("the sent message is listed", "message(specialFolder('SentMail'), 'answer')")
    alice.wait_for("Sent", "answer", "SEEN", "UNDRAFT")
    assert client.run("await synchronise(specialFolder('SentMail')); return [...specialFolder('SentMail').messages].length;") == 1
    for name in ["bob", "chen"]:
        Mailbox(name, PASSWORD).wait_for("INBOX", "answer", "FROM", ADDRESS, "BODY", "Hello", "NOT", "BCC", "chen")


def check_server_changes(client: Thunderbird, alice: Mailbox) -> None:
    for subject in ["kept", "removed"]:
        deliver(subject)
        alice.wait_for("INBOX", subject)
    state = "await synchronise(inbox()); return [...inbox().messages].map((one) => [one.subject, one.isRead, one.isFlagged]).sort();"
    assert (found := client.run(state)) == [["kept", False, False], ["removed", False, False]], found
    alice.imap.store(*alice.search("INBOX", "kept"), "+FLAGS", r"(\Seen \Flagged)")
    alice.imap.store(*alice.search("INBOX", "removed"), "+FLAGS", r"(\Deleted)")
    alice.imap.expunge()
    assert (found := client.run(state)) == [["kept", True, True]], found
    alice.imap.create("Plans")
    client.run("root().server.performExpand(null);")
    client.wait_for("the new folder arrives", "root().getChildNamed('Plans')")


def main() -> None:
    prepare_computer(LAB, CA)
    client = Thunderbird(LAB, PRELUDE)
    alice = Mailbox("alice", INFO["accounts"]["alice"]["password"])
    set_up_account(client)
    for check in [check_reading, check_flags, check_moving, check_deleting, check_writing, check_server_changes]:
        check(client, alice)


try:
    main()
except Exception:
    print_logs(LAB)
    raise
