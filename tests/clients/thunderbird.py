"""Runs Thunderbird as the domain user Alice on the host `mail` of the Active Directory lab, and drives it through Marionette.

Thunderbird is never given a password. The lab's shutdown ends it.
"""

import json
import os
import socket
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

ADDRESS = "alice@example.test"
MARIONETTE_PORT = 2828
TIMEOUT = 120

# The declarations that every script in Thunderbird can use.
PRELUDE = """
const { MailServices } = ChromeUtils.importESModule("resource:///modules/MailServices.sys.mjs");
const specialFolder = (use) => MailServices.accounts.defaultAccount.incomingServer.rootFolder.getFolderWithFlags(Ci.nsMsgFolderFlags[use]);
const compose = (mode, values) => {
  const parameters = Cc["@mozilla.org/messengercompose/composeparams;1"].createInstance(Ci.nsIMsgComposeParams);
  parameters.composeFields = Object.assign(Cc["@mozilla.org/messengercompose/composefields;1"].createInstance(Ci.nsIMsgCompFields), values);
  const account = MailServices.accounts.defaultAccount;
  return MailServices.compose.initCompose(parameters).sendMsg(Ci.nsIMsgCompDeliverMode[mode], account.defaultIdentity, account.key, null, null);
};
"""


def wait_for(what: str, probe: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + TIMEOUT
    while not (found := probe()):
        if time.monotonic() > deadline:
            raise TimeoutError(what)
        time.sleep(0.3)
    print("ok:", what, flush=True)
    return found


def connect(port: int) -> socket.socket | None:
    try:
        return socket.create_connection(("127.0.0.1", port), timeout=2 * TIMEOUT)
    except ConnectionRefusedError:
        return None


class Thunderbird:
    """A running Thunderbird and its Marionette session. Its scripts can use the declarations in `prelude`."""

    def __init__(self, lab: Path, prelude: str) -> None:
        self.lab, self.prelude, profile = lab, prelude, lab / "thunderbird"
        command = ["thunderbird", "--headless", "--marionette", "--remote-allow-system-access", "--no-remote", "--profile", str(profile)]
        with (lab / "thunderbird.log").open("a") as log:
            self.process = subprocess.Popen(command, env={**os.environ, "HOME": str(profile)}, stdout=log, stderr=log)
        self.stream = wait_for("Thunderbird starts", lambda: connect(MARIONETTE_PORT)).makefile("rwb")
        self.receive()
        self.call("WebDriver:NewSession", {"timeouts": {"script": TIMEOUT * 1000}})
        self.call("Marionette:SetContext", {"value": "chrome"})

    def receive(self) -> Any:
        length = b""
        while (byte := self.stream.read(1)) not in (b":", b""):
            length += byte
        return json.loads(self.stream.read(int(length)))

    def call(self, command: str, parameters: dict[str, Any]) -> Any:
        message = json.dumps([0, 1, command, parameters]).encode()
        self.stream.write(b"%d:%s" % (len(message), message))
        self.stream.flush()
        _, _, error, result = self.receive()
        if error:
            raise RuntimeError(error)
        return result

    def run(self, script: str, *arguments: str) -> Any:
        """Runs the body of an asynchronous function in the main window."""
        source = f"{PRELUDE} {self.prelude} return (async (...args) => {{ {script} }})(...arguments);"
        return self.call("WebDriver:ExecuteScript", {"script": source, "args": arguments})["value"]

    def wait_for(self, what: str, condition: str) -> None:
        wait_for(what, lambda: self.run(f"return Boolean({condition});"))

    def restart(self) -> "Thunderbird":
        self.call("Marionette:Quit", {})
        self.process.wait(timeout=TIMEOUT)
        return Thunderbird(self.lab, self.prelude)


def prepare_computer(lab: Path, ca: Path) -> None:
    """Provides what a computer in the domain has: a ticket and policies. The lab's host has its own /etc."""
    info = json.loads((lab / "lab.json").read_text())
    subprocess.run(["kinit", "alice"], input=info["accounts"]["alice"]["password"], text=True, check=True, stdout=subprocess.DEVNULL)
    policies = {"Authentication": {"SPNEGO": [f"https://{info['mail_host']}"]}, "Certificates": {"Install": [str(ca)]}}
    Path("/etc/thunderbird/policies").mkdir(exist_ok=True)
    Path("/etc/thunderbird/policies/policies.json").write_text(json.dumps({"policies": policies}))
    (lab / "thunderbird").mkdir()
    # The lab has no default route, so Thunderbird would go offline.
    (lab / "thunderbird/user.js").write_text('user_pref("network.manage-offline-status", false);\n')


def print_logs(lab: Path) -> None:
    for log_file in lab.glob("*.log"):
        lines = [line for line in log_file.read_text(errors="replace").splitlines() if line and "gtk_" not in line]
        print(f"--- {log_file.name}", *lines[-40:], sep="\n")
