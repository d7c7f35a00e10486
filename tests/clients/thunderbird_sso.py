"""Drives Thunderbird's account setup through Marionette, on the lab's host `mail`. tests/tools/thunderbird-sso runs it.

The lab's shutdown ends the node.
"""

import json
import smtplib
import subprocess
import sys
from pathlib import Path

from thunderbird import ADDRESS, Thunderbird, prepare_computer, print_logs, wait_for

BINARY, LAB = sys.argv[1], Path(sys.argv[2])
INFO = json.loads((LAB / "lab.json").read_text())
HOST: str = INFO["mail_host"]
DATA = LAB / "node"

EVENT = (
    "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:-//example.test//test//EN\r\nBEGIN:VEVENT\r\nUID:{0}\r\n"
    "DTSTAMP:20260101T000000Z\r\nDTSTART:20300101T100000Z\r\nSUMMARY:{0}\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
)
CARD = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:{0}\r\nFN:{0}\r\nN:{0};;;;\r\nEND:VCARD\r\n"

PRELUDE = """
const { cal } = ChromeUtils.importESModule("resource:///modules/calendar/calUtils.sys.mjs");
const hub = document.querySelector("account-hub-container")?.shadowRoot;
const step = [...(hub?.querySelectorAll("account-hub-email [id$=Subview]") ?? [])].find((view) => !view.hidden);
const forward = hub?.querySelector("account-hub-email #forward");
const calendar = () => cal.manager.getCalendars().find((one) => one.type == "caldav" && one.name == "Calendar");
const book = (name) => MailServices.ab.directories.find((one) => one.dirName == name);
"""


def posthouse(*arguments: str) -> str:
    """Returns the output of a command, which is empty if the command fails."""
    return subprocess.run([BINARY, *arguments, "--data", DATA], capture_output=True, text=True, check=False).stdout


def start_node() -> None:
    reader = INFO["accounts"]["posthouse-read"]
    answers = LAB / "answers.toml"
    answers.write_text(
        f"host = '{HOST}'\ndomain = 'example.test'\n[administrator]\nname = 'admin'\npassword = 'Correct-Horse-9-Battery'\n"
        f"[directory]\ndomain = '{INFO['dns_domain']}'\ncontrollers = ['{INFO['dc_host']}']\nca_file = '{INFO['ca']}'\n"
        f"bind_name = '{reader['upn']}'\nbind_password = '{reader['password']}'\nkeytab_file = '{INFO['keytab']}'\n"
    )
    with (LAB / "node.log").open("w") as log:
        subprocess.Popen([BINARY, "run", "--data", DATA, "--listen", "standard", "--answers", answers], stdout=log, stderr=log)
    for folder, suffix, content in [("Calendar", "ics", EVENT), ("Contacts", "vcf", CARD)]:
        file = LAB / f"import.{suffix}"
        file.write_text(content.format("from-server"))
        wait_for(f"the node imports into {folder}", lambda folder=folder, file=file: posthouse("calendar", "import", "alice", folder, str(file)))
    with smtplib.SMTP(HOST) as smtp:
        smtp.sendmail("bob@example.test", ADDRESS, "From: bob@example.test\r\nSubject: from-server\r\n\r\nHello\r\n")


def set_up_account(client: Thunderbird) -> None:
    client.wait_for("the setup asks for the address", "step?.querySelector('#email')")
    client.run(
        """for (const [id, value] of [["#realName", "Alice"], ["#email", args[0]]]) {
             const input = step.querySelector(id);
             input.value = value;
             input.dispatchEvent(new Event("input", { bubbles: true }));
           }""",
        ADDRESS,
    )
    for name in ["AutoConfig", "ConfigFound", "SyncAccounts"]:
        client.wait_for(f"the setup shows {name}", f"step?.id == 'email{name}Subview' && !forward.disabled")
        client.run("forward.click();")
    client.wait_for("the personal address book is added", "book('Contacts')")
    # Thunderbird 153 fails after each address book that it adds without a password, and stays on this page.
    client.run(
        """if (book("Company")) return;
           for (const box of step.querySelectorAll("input[type=checkbox]")) {
             if (box.checked != box.closest("label").textContent.includes("Company")) box.click();
           }
           forward.click();"""
    )
    client.wait_for("the global address list is added", "book('Company')")


def check_reading(client: Thunderbird) -> None:
    client.wait_for("the message arrives", "[...(specialFolder('Inbox')?.messages ?? [])].some((one) => one.subject == 'from-server')")
    client.wait_for("the event arrives", "await calendar()?.getItem('from-server')")
    client.wait_for("the contact arrives", "book('Contacts')?.childCards.some((one) => one.displayName == 'from-server')")
    client.wait_for("the global address list arrives", "book('Company')?.cardForEmailAddress('carol@example.test')")


def check_writing(client: Thunderbird) -> None:
    client.run(
        """const { CalEvent } = ChromeUtils.importESModule("resource:///modules/CalEvent.sys.mjs");
           const { VCardUtils } = ChromeUtils.importESModule("resource:///modules/VCardUtils.sys.mjs");
           await calendar().addItem(new CalEvent(args[0]));
           book("Contacts").addCard(VCardUtils.vCardToAbCard(args[1]));
           await compose("Now", { to: "bob@example.test", subject: "from-client", body: "Hello" });""",
        EVENT.format("from-client"),
        CARD.format("from-client"),
    )
    for folder in ["Calendar", "Contacts"]:
        wait_for(f"the node stores the item in {folder}", lambda folder=folder: "from-client" in posthouse("calendar", "export", "alice", folder))
    wait_for("the node accepts the ticket for SMTP", lambda: any('service="smtp"' in line for line in logins()))


def logins() -> list[str]:
    return [line for line in (LAB / "node.log").read_text().splitlines() if "login succeeded" in line or "login failed" in line]


def main() -> None:
    start_node()
    prepare_computer(LAB, DATA / "tls/ca.pem")
    with Path("/etc/hosts").open("a") as hosts:
        hosts.write(f"{INFO['mail_ip']} autoconfig.example.test\n")
    client = Thunderbird(LAB, PRELUDE)
    set_up_account(client)
    # The new process has no authenticated connection left from the setup, and synchronises the address books.
    client = client.restart()
    check_reading(client)
    check_writing(client)
    others = [line for line in logins() if "login failed" in line or not ("gssapi" in line.lower() or "Negotiate" in line)]
    assert not others, others
    print(f"Thunderbird {client.run('return Services.appinfo.version;')} signed in {len(logins())} times, always with Kerberos.")


try:
    main()
except Exception:
    print_logs(LAB)
    raise
