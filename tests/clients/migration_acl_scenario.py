"""Migrates shared and public folders from Dovecot through the CLI, and checks the result over IMAP.

Usage: migration_acl_scenario.py DATA PASSWORD. The node in DATA has the users anna, bob and chen with this password.
"""

import imaplib
import json
import os
import re
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
from moving import MASTER, MASTER_PASSWORD, TLS, Dovecot, write

DATA, PASSWORD = sys.argv[1:]
# Bob has a different name on the source server.
SOURCE_NAMES = {"anna": "anna", "bob": "robert", "chen": "chen"}
CONFIG = """
mail_plugins = acl
protocol imap {
  mail_plugins = acl imap_acl
}
namespace inbox {
  separator = /
}
namespace others {
  type = shared
  separator = /
  prefix = Users/%%u/
  location = maildir:BASE/mail/%%n
  list = children
}
namespace common {
  type = public
  separator = /
  prefix = Common/
  location = maildir:BASE/mail/common
}
plugin {
  acl = vfile:BASE/global-acl
  acl_shared_dict = file:BASE/mail/shared-mailboxes
  acl_anyone = allow
  # Without this setting, the master user sees none of a user's folders.
  acl_user = %u
}
"""


def cli(*args, stdin=""):
    command = [os.environ["POSTHOUSE_BINARY"], *args, "--data", DATA, "--json"]
    result = subprocess.run(command, check=False, input=stdin, capture_output=True, text=True)
    assert result.returncode == 0, result
    return json.loads(result.stdout)


def ok(response):
    assert response[0] == "OK", response
    return response[1]


def sign_in(port, name):
    client = imaplib.IMAP4_SSL("127.0.0.1", port, ssl_context=TLS)
    client.login(name, PASSWORD)
    return client


def append(client, folder):
    return client.append(folder, None, None, f"Subject: {folder}\r\n\r\ntext\r\n".encode())


def subjects(client):
    """Returns the subjects of the messages in every folder that the user can see and that is not empty."""
    found = {}
    for line in ok(client.list()):
        folder = re.fullmatch(rb'\(.*?\) "/" "?(.*?)"?', line)[1].decode()
        if b"\\Noselect" not in line and ok(client.select(f'"{folder}"', readonly=True)) != [b"0"]:
            found[folder] = [body.split()[1].decode() for _, body in ok(client.fetch("1:*", "BODY.PEEK[]"))[::2]]
    return found


def check_folders(port, name, expected):
    client = sign_in(port, name)
    assert (found := subjects(client)) == expected, (name, found)
    return client


def run():
    for user in cli("migration", "run", "old")["items"]:
        assert user["progress"]["problems"] == 0, cli("migration", "report", "old", user["address"])


def main(base):
    with Dovecot(base, dict.fromkeys(SOURCE_NAMES.values(), PASSWORD), CONFIG.replace("BASE", base)) as dovecot:
        write(f"{base}/global-acl", "Common user=anna lrwstipekxa\nCommon/* user=anna lrwstipekxa\n")
        source = sign_in(dovecot.imaps, "anna")
        for folder, acl in [("Team", ("robert", "lrswite")), ("Leads", ("$sales", "lr")), ("Private", None), ("Scans/2025", None),
                            ("Common/News", ("anyone", "lrs")), ("Common/Board", ("robert", "lrswite"))]:
            ok(source.create(folder))
            ok(append(source, folder))
            if acl:
                ok(source.setacl(folder, *acl))
        assert "Users/anna/Team" in subjects(sign_in(dovecot.imaps, "robert"))

        cli("group", "add", "sales", "chen")
        cli("public-folder", "add", "Notices")
        cli("migration", "add", "old", "--imap", f"127.0.0.1:{dovecot.imaps}", "--fingerprint", dovecot.fingerprint,
            "--master", MASTER, "--password-stdin", "--exclude", "sc*s", stdin=MASTER_PASSWORD + "\n")
        cli("migration", "users", "old", "public-folders=anna", *map("=".join, SOURCE_NAMES.items()))
        run()

        with open(f"{DATA}/addresses.json") as file:
            port = int(json.load(file)["imaps"].rsplit(":", 1)[1])
        news, board = {"Public/News": ["Common/News"]}, {"Public/Board": ["Common/Board"]}
        own = {name: [name] for name in ("Team", "Leads", "Private")}
        anna = check_folders(port, "anna", own | news | board)
        bob = check_folders(port, "bob", {"Shared/anna/Team": ["Team"]} | news | board)
        chen = check_folders(port, "chen", {"Shared/anna/Leads": ["Leads"]} | news)
        for client, folder, status in [(bob, "Shared/anna/Team", "OK"), (bob, "Public/Board", "OK"), (anna, "Public/News", "OK"),
                                       (chen, "Shared/anna/Leads", "NO"), (chen, "Public/News", "NO")]:
            assert (response := append(client, folder))[0] == status, (folder, response)
        for user, folder in [("anna", "Scans/2025"), ("bob", "Users/anna/Team"), ("public-folders", "Public/Board")]:
            assert folder in (remarks := str(cli("migration", "report", "old", user)["remarks"])), (user, remarks)

        # The new list replaces the old one. The copy of Private stays and receives no new mail.
        cli("migration", "set", "old", "--exclude", "Private")
        ok(append(source, "Private"))
        ok(source.deleteacl("Team", "robert"))
        run()
        found = subjects(anna)
        assert (found["Private"], found["Scans/2025"]) == (["Private"], ["Scans/2025"]), found
        assert list(found := subjects(bob)) == ["Public/Board", "Public/News"], found


with tempfile.TemporaryDirectory() as scratch:
    main(f"{scratch}/dovecot")
