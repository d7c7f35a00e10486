"""An appliance in a branch that has only a read-only controller of a domain without certificates."""

import contextlib
import json
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from container import Container
from fleet import in_network, lab_host, signs_on, wires
from media import REPO, named, run
from scenarios import PASSWORD, SERVES, Browser, Page, check, retried
from vm import Machine, with_credential

Facts = dict[str, Any]

TOOLS = Path(REPO, "tests")
ROUTER = "10.77.1.1"
CLIENT_ADDRESS = "10.77.1.30"
ADMINISTRATOR = "protected-admin"


def branch(image: str, work: str) -> None:
    """Joins in the wizard as a member of Protected Users; users sign in with Kerberos, NTLM and a password."""
    python = run(TOOLS / "tools/need-python", "pyspnego", "pyspnego==0.12.4")
    with branch_lab(work) as facts:
        kind = Container if os.environ.get("CONTAINERS") else Machine
        disk = named(image, "raw")
        node = kind("branch", work, disk, tap="tap1", mac="52:54:00:77:00:01", memory=1024)
        network = (
            f'[machine.network]\naddresses = ["{facts["mail_ip"]}/24"]\n'
            f'gateway = "{ROUTER}"\ndns = ["{ROUTER}"]\n'
        )
        try:
            node.power_on(with_credential(network))
            join_in_the_wizard(facts, node.expect(r"Setup code:  +(\S+)", 120)[1])
            node.expect(SERVES, 180)
            signs_on(facts)
            signs_in_with_ntlm(facts, Path(python.decode().strip(), "python"), work)
        finally:
            node.cut()


@contextlib.contextmanager
def branch_lab(work: str) -> Iterator[Facts]:
    """Starts the lab and enters the branch's network, where tap1 awaits a machine."""
    lab = Path(work, "branch-lab")
    options = {"LAB_SITE": "branch", "LAB_CONTROLLERS": "dc1 rodc"}
    run(TOOLS / "lab/company-up", lab, env=os.environ | options)
    try:
        facts = json.loads((lab / "lab.json").read_text(encoding="utf-8"))
        # The lab's existing mail service account has the SPNs that the appliance needs.
        attributes = {"servicePrincipalName": None}
        release = [{"op": "modify", "name": "posthouse-mail", "attributes": attributes}]
        run(*lab_host(facts, "dc1"), TOOLS / "lab/ad-admin", input=json.dumps(release).encode())
        pid = (lab / "run/mail.pid").read_text(encoding="ascii").strip()
        with in_network(f"/proc/{pid}/ns/net"):
            # The machine takes the place of the lab's mail host, which becomes the client.
            wires(1, CLIENT_ADDRESS)
            run("ip", "address", "del", f"{facts['mail_ip']}/24", "dev", "eth0")
            run("ip", "link", "set", "eth0", "master", "lan")
            run("ip", "route", "replace", "default", "via", ROUTER, "dev", "lan")
            yield facts
    finally:
        run(TOOLS / "lab/ad-down", lab)


def join_in_the_wizard(facts: Facts, code: str) -> None:
    browser = Browser(4040, facts["mail_ip"])
    retried(lambda: browser.enter("setup/code", {"code": code}), 60)
    join = {"user": ADMINISTRATOR, "password": facts["accounts"][ADMINISTRATOR]["password"]}
    directory = {"directory_domain": facts["dns_domain"], "tls": "auto", "join": join}
    names = {"host": facts["mail_host"], "mail_domain": "example.test"}
    probe = {"host": names["host"], "directory": directory | names}
    found = json.loads(browser.ask("POST", "setup/directory-look", probe).text)
    check(found["sealed"] and found["preview"]["users"] > 0, f"the test says {found}")
    administrator = {"name": "admin", "password": PASSWORD}
    answers = names | {"administrator": administrator, "directory": directory}
    done = json.loads(browser.ask("POST", "setup/apply", answers).text)
    check("joined" in done, f"the node has not joined: {done}")


def signs_in_with_ntlm(facts: Facts, python: Path, work: str) -> None:
    page = retried(lambda: Page(4040, facts["mail_ip"]), 60)
    page.ask("PUT", "settings/auth.ntlm.networks", {"value": f"{CLIENT_ADDRESS}/32"})
    ca = Path(work, "branch-ca.pem")
    ca.write_text(page.ask("GET", "tls/ca").text, encoding="ascii")
    client = [python, TOOLS / "clients/ntlm_client.py", "imap", "--port", 993, "--ca", ca]
    user = ["--user", f"{facts['netbios']}\\carol"]
    password = ["--password", facts["accounts"]["carol"]["password"]]
    output = run(*lab_host(facts, "mail"), *client, *user, *password).decode()
    check(output.startswith("OK"), f"NTLM was refused: {output}")
    print("  carol signs in with NTLM", flush=True)


SCENARIOS = {"branch": branch}
