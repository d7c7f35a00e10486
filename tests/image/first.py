"""First starts: without a question, by every way to hand answers over, by a person at a browser, and with a backup."""
import hashlib
import json
import os
import re
import ssl
import subprocess
import time

from scenarios import ANSWERS, PASSWORD, SERVES, Browser, Page, by_answers, check, machine, note, retried, send, subjects, volume
from vm import SLOW, Failed


def answers(image, work):
    """Nobody is asked: answers by fw_cfg, in a cloud-init volume, and in a volume POSTHOUSE, which forgets them."""
    chosen = os.environ.get("CASES", "").split()
    for name, offer in (("fw_cfg", by_firmware), ("cidata", by_cloud_init), ("volume", by_volume)):
        if chosen and name not in chosen:
            continue
        node = machine(f"answers-{name}", image, work)
        node.power_on(offer(work))
        try:
            node.expect(SERVES, 90)
            note(f"answers by {name}: power-on to serving", time.monotonic() - node.started)
            check("not set up yet" not in node.text, "the wizard was shown")
            retried(lambda: send(node.ports[25], name), 30)
            check(retried(lambda: subjects(node.ports[993]), 30) == [name], "the message is not there")
            node.power_off()
        finally:
            node.cut()
    if not chosen or "volume" in chosen:
        check(not holds(os.path.join(work, "volume.img"), PASSWORD), "the password is on the volume still")


def by_firmware(work):
    path = os.path.join(work, "answers.toml")
    with open(path, "w", encoding="utf-8") as file:
        file.write(ANSWERS)
    return ["-fw_cfg", f"name=opt/io.systemd.credentials/posthouse.node,file={path}"]


def by_cloud_init(work):
    """A CD as hypervisors make it, with settings for others beside ours."""
    folder, path = os.path.join(work, "cidata"), os.path.join(work, "cidata.img")
    os.makedirs(folder, exist_ok=True)
    block = "".join(f"  {line}\n" for line in ANSWERS.splitlines())
    files = {"meta-data": "instance-id: 1\n", "user-data": f"#cloud-config\nhostname: other\nposthouse: |\n{block}users: []\n"}
    for name, text in files.items():
        with open(os.path.join(folder, name), "w", encoding="utf-8") as file:
            file.write(text)
    subprocess.run(["xorriso", "-as", "mkisofs", "-quiet", "-J", "-r", "-V", "cidata", "-o", path, folder], check=True, capture_output=True)
    return ["-drive", f"file={path},if=none,id=cidata,format=raw,readonly=on", "-device", "ide-cd,drive=cidata,bus=ide.1"]


def by_volume(work):
    path = os.path.join(work, "posthouse.toml")
    with open(path, "w", encoding="utf-8") as file:
        file.write(ANSWERS)
    drive = volume(work, [path])
    check(holds(os.path.join(work, "volume.img"), PASSWORD), "this would not see a password")
    return drive


def holds(path, text):
    with open(path, "rb") as file:
        return text.encode() in file.read()


def web(image, work):
    """A person reads the console and answers in a browser; the next start asks nothing."""
    node = machine("web", image, work)
    node.power_on()
    try:
        shown = node.expect(r"https://10\.0\.2\.15:4040/.*?Setup code:  +(\S+).*?\(SHA-256\):(.*?)Choice", 90)
        note("web: power-on to the set-up code", time.monotonic() - node.started)
        node.screen("waiting")
        # the lines of the fingerprint, and beside them those of the QR code
        fingerprint = "".join(re.findall(r"\n +((?:[0-9A-F]{2}:){7}[0-9A-F]{2})", shown[2])).replace(":", "")
        check(fingerprint == certificate(node.ports[4040]), f"the browser sees another certificate than {fingerprint}")
        answered(node.ports[4040], shown[1])
        node.expect(SERVES, 90)
        check(PASSWORD not in node.text, "the password was shown")
        retried(lambda: send(node.ports[25], "first"), 30)
        check(retried(lambda: subjects(node.ports[993]), 30) == ["first"], "the message is not there")
        node.power_off()
        node.power_on()
        node.expect(SERVES, 90)
        note("web: power-on to serving, second start", time.monotonic() - node.started)
        check("Setup code" not in node.text, "the second start shows the wizard")
        refused(lambda: Browser(node.ports[4040]).enter("setup/code", {"code": shown[1]}), "")
        check(retried(lambda: subjects(node.ports[993]), 60) == ["first"], "the message is gone")
        node.power_off()
    finally:
        node.cut()


def answered(port, code):
    """What the pages of the set-up ask, in their order."""
    browser = Browser(port)

    def stage():
        return json.loads(browser.ask("GET", "setup").text)["stage"]

    check(stage() == "code", "the page does not ask for the code")
    refused(lambda: browser.enter("setup/code", {"code": "WRONG-CODE-0000"}), "403")
    browser.enter("setup/code", {"code": code})
    check(stage() == "form", "the code does not open the form")
    names = {"host": "mail.example.test", "mail_domain": "example.test"}
    checks = json.loads(browser.ask("POST", "setup/checks", names).text)
    check(checks and all(one["result"] != "failed" for one in checks), f"the checks say {checks}")
    administrator = {"name": "admin", "display_name": "Ada Admin", "password": PASSWORD}
    done = browser.ask("POST", "setup/apply", {"choice": "new_domain", **names, "administrator": administrator, "directory": None})
    check(json.loads(done.text)["done"], f"it is not set up: {done.text}")
    retried(lambda: Page(port), 60)


def restore(image, work):
    """The machine is lost; a blank one takes its backup by the set-up page and goes on."""
    passphrase = "a passphrase of the test"
    lost = by_answers(image, work, "restore-lost")
    try:
        retried(lambda: send(lost.ports[25], "first"), 30)
        retried(lambda: send(lost.ports[25], "large", size=5 << 20), 30)
        page = retried(lambda: Page(lost.ports[4040]), 60)
        started = time.monotonic()
        ready = json.loads(page.ask("POST", "backups", {"passphrase": passphrase}).text)
        backup = page.ask("GET", f"backups/{ready['id']}").content
        note(f"restore: {len(backup) / 1e6:.0f} MB are taken", time.monotonic() - started)
    finally:
        lost.cut()
    node = machine("restore", image, work)
    node.power_on()
    try:
        code = node.expect(r"Setup code:  +(\S+)", 90)[1]
        browser = Browser(node.ports[4040])
        browser.enter("setup/code", {"code": code})
        started, part, state = time.monotonic(), 1 << 20, {"received": 0}
        browser.ask("POST", "setup/restore", {"passphrase": passphrase, "size": len(backup)})
        while "host" not in state:
            offset = state["received"]
            state = json.loads(browser.ask("PUT", f"setup/restore/file?offset={offset}", backup[offset:offset + part]).text)
        check(state["host"] == "mail.example.test", f"{state}")
        node.expect(SERVES, 90)
        note("restore: until it serves", time.monotonic() - started)
        check(retried(lambda: subjects(node.ports[993]), 60) == ["first", "large"], "a message is missing")
        retried(lambda: send(node.ports[25], "afterwards"), 60)
        node.power_off()
    finally:
        node.cut()


def refused(action, told):
    try:
        action()
    except Failed as failed:
        check(told in str(failed), f"{told} is expected: {failed}")
    else:
        check(False, "it was not refused")


def certificate(port):
    """SHA-256 of what a browser is shown."""
    pem = retried(lambda: ssl.get_server_certificate(("127.0.0.1", port), timeout=30 * SLOW), 30)
    return hashlib.sha256(ssl.PEM_cert_to_DER_cert(pem)).hexdigest().upper()


SCENARIOS = {one.__name__: one for one in (answers, web, restore)}
