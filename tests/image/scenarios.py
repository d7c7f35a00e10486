"""Scenarios of the appliance in virtual machines: scenarios.py IMAGE_FOLDER WORK_FOLDER NAME...

IMAGE_FOLDER is what `image/build` wrote for one version. Screens and serial lines are kept in WORK_FOLDER."""
import base64
import hashlib
import hmac
import http.client
import imaplib
import json
import os
import re
import shutil
import smtplib
import ssl
import subprocess
import sys
import tarfile
import threading
import time
import traceback

from guest_agent import GuestAgent
from vm import SLOW, WEB, Failed, Machine, with_credential

PASSWORD = "correct-horse-1"
ANSWERS = f"""host = "mail.example.test"
domain = "example.test"
[administrator]
name = "admin"
password = "{PASSWORD}"
"""
SERVES = "This node is running"
PORTS = (25, 993, 4040)
# A busy machine is no reason to take an update back.
PATIENT = "posthouse.trial_seconds=3000"
# A release that never gets an address, and is judged soon: but not before the node serves, on a busy machine.
NETWORKLESS = "systemd.mask=systemd-networkd.service systemd.mask=systemd-networkd.socket posthouse.trial_seconds=120"
TIMES = {}


def check(condition, text):
    if not condition:
        raise Failed(text)


def version_of(folder):
    return os.path.basename(os.path.normpath(folder))


def note(name, seconds):
    TIMES[name] = seconds
    print(f"  {name}: {seconds:.0f} s", flush=True)


def machine(name, image, work, **options):
    raw = os.path.join(image, f"posthouse-{version_of(image)}.raw")
    return Machine(name, work, raw, ports=options.pop("ports", PORTS), **options)


def retried(action, seconds):
    deadline = time.monotonic() + seconds * SLOW
    while True:
        try:
            return action()
        except (OSError, smtplib.SMTPException, imaplib.IMAP4.error) as error:
            if time.monotonic() > deadline:
                raise Failed(f"{error!r}") from error
            time.sleep(1)


def send(port, subject, host="127.0.0.1", size=0):
    """One message, with so many bytes more if it shall be large; returns only when the node has taken it over."""
    with smtplib.SMTP(host, port, local_hostname="client.example.org", timeout=30 * SLOW) as client:
        text = f"From: a@remote.example\r\nTo: admin@example.test\r\nSubject: {subject}\r\n\r\nhello\r\n" + ("x" * 70 + "\r\n") * (size // 72)
        client.sendmail("a@remote.example", ["admin@example.test"], text)


def subjects(port, host="127.0.0.1"):
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with imaplib.IMAP4_SSL(host, port, ssl_context=context, timeout=60 * SLOW) as client:
        client.login("admin", PASSWORD)
        client.select("INBOX", readonly=True)
        _, found = client.fetch("1:*", "(BODY.PEEK[HEADER.FIELDS (FROM SUBJECT)])")
        # Only the test's messages count. The node also sends alerts, because it has no Internet access.
        text = b"".join(part[1] for part in found if isinstance(part, tuple) and b"From: a@remote.example" in part[1]).decode()
    return re.findall(r"Subject: (\S+)", text)


def by_answers(image, work, name, uefi=True, more="", **options):
    node = machine(name, image, work, uefi=uefi, **options)
    node.power_on(with_credential(ANSWERS + more))
    node.expect(SERVES, 90)
    note(f"{name}: power-on to serving, first start", time.monotonic() - node.started)
    return node


# What a machine may use of its memory, in MiB, while nobody is there.
IDLE = 300
MAC = "52:54:00:77:00:01"


def short(image, work):
    """First start by answers, mail, the guest agent, an update on a disk that has grown; a support bundle, a VLAN, and the way back."""
    version = f"{version_of(image)}.1"
    agent = GuestAgent(work)
    extra = volume(work, [variant(image, work, version, PATIENT)]) + agent.options
    more = f'[machine]\nports = ["pop3=off"]\n[machine.network]\ninterface = "{MAC}"\n'
    node = by_answers(image, work, "short", size="6G", extra=extra, more=more, mac=MAC)
    try:
        retried(lambda: send(node.ports[25], "first"), 30)
        check(retried(lambda: subjects(node.ports[993]), 30) == ["first"], "the message is not there")
        agent.verify("10.0.2.15")
        has_room(node, r"[45]\.\d")
        node.screen("serving")
        used = node.memory_used()
        print(f"  memory in use: {used} MiB", flush=True)
        check(used <= IDLE, f"more than {IDLE} MiB are in use")
        install(node, version)
        subprocess.run(["qemu-img", "resize", "-q", node.disk, "9G"], check=True)
        judged(node, f"{re.escape(version)} succeeded", starts=1)
        has_room(node, r"[78]\.\d")
        check("not set up yet" not in node.text, "the second start shows the wizard")
        check(f"Posthouse {version} " in node.text, "the update does not run")
        check(retried(lambda: subjects(node.ports[993]), 60) == ["first"], "the message is gone")
        node.choose("Service ports")
        node.expect(r"\npop3 +off\n", 60)
        node.answer("Changes")
        node.back()
        node.choose("Support bundle")
        node.expect("Written to the volume", 120)
        node.back()
        in_vlan_and_back(node, version_of(image))
        check(retried(lambda: subjects(node.ports[993]), 60) == ["first"], "the message is gone")
        node.power_off()
        support_bundle(work)
    finally:
        node.cut()


def has_room(node, gigabytes):
    node.choose("Status")
    node.expect(rf"\n *{gigabytes}G [^\n]*/var", 60)
    node.back()


def in_vlan_and_back(node, version):
    """A VLAN on the chosen interface gets its address, also when the other release is gone back to; then it is left."""
    network(node, "12", "192.0.2.10/24", r"192\.0\.2\.10")
    node.choose("Roll back to the other release")
    node.answer("Roll back to the other release and restart", "y")
    node.wait_off()
    node.power_on()
    node.expect(rf"Posthouse {re.escape(version)} .*?{SERVES}.*?https://192\.0\.2\.10:4040/", 150)
    # what is there stands in brackets
    network(node, "", "", r"192\.0\.2\.10")
    network(node, "none", "dhcp", "")
    node.expect(r"https://10\.0\.2\.15:4040/", 60)


def network(node, vlan, address, told):
    node.choose("Network")
    node.answer("VLAN", vlan)
    node.answer("Address with prefix", address)
    if address != "dhcp":
        node.answer("Gateway")
        node.answer("DNS servers")
    node.expect(f"IP addresses of this machine: {told}", 60)
    node.back()


def support_bundle(work):
    """What was written to the volume has logs and states, and no password."""
    bundle = os.path.join(work, "support.tar.gz")
    subprocess.run(["mcopy", "-o", "-i", os.path.join(work, "volume.img"), "::/posthouse-support-*.tar.gz", bundle], check=True)
    with tarfile.open(bundle) as archive:
        files = {file.name: archive.extractfile(file).read().decode() for file in archive if file.isfile()}
    empty = [name for name in ("./journal.txt", "./kernel.txt", "./status.json", "./update.txt") if not files.get(name)]
    check(not empty, f"missing in the support bundle: {empty}")
    check(all(PASSWORD not in text for text in files.values()), "a password is in the support bundle")


def wizard(image, work, uefi=False):
    """First start by a person at the console, with BIOS."""
    node = machine("wizard", image, work, uefi=uefi)
    node.power_on()
    try:
        node.expect("Setup code:  +(\\S+)", 90)
        note("wizard: power-on to the set-up code", time.monotonic() - node.started)
        node.screen("waiting")
        node.choose("Set up this node")
        node.answer("Keyboard", "de-latin1")
        node.answer("VLAN", "")
        node.answer("Address with prefix", "nonsense")
        node.expect("dhcp, or an address")
        node.answer("Address with prefix", "dhcp")
        node.answer("Time zone", "Europe/Berlin")
        node.answer("Time servers", "")
        node.expect("IP addresses of this machine: 10.0.2.15")
        node.answer("Setup type", "1")
        node.answer("Host name", "mail.example.test")
        node.answer("Mail domain", "example.test")
        node.answer("Login name", "admin")
        node.answer("Display name of the first", "")
        node.answer("Password", PASSWORD)
        node.answer("Confirm password", PASSWORD)
        node.answer("External address for alerts", "")
        node.answer("Use the Spamhaus", "n")
        node.answer("Active Directory", "n")
        node.screen("questions")
        node.answer("Set up with these settings", "y")
        node.back()
        node.expect(SERVES, 90)
        node.screen("serving")
        check(PASSWORD not in node.text, "the password was shown")
        retried(lambda: send(node.ports[25], "first"), 30)
        check(retried(lambda: subjects(node.ports[993]), 30) == ["first"], "the message is not there")
        node.power_off()
    finally:
        node.cut()


def reset(image, work):
    """Factory reset: only after the phrase, and then nothing is left."""
    node = by_answers(image, work, "reset")
    try:
        node.choose("Factory reset")
        node.answer("Type", "yes")
        node.expect("Nothing was changed")
        node.back()
        node.choose("Factory reset")
        node.answer("Type", "delete mail.example.test")
        node.expect("Restarting now to erase this node")
        node.wait_off()
        node.power_on()
        node.expect("Setup code", 120)
        node.screen("afterwards")
        check("mail.example.test" not in node.text, "the old name is still there")
        node.power_off()
    finally:
        node.cut()


def powercut(image, work, rounds=int(os.environ.get("ROUNDS", "10")), uefi=True):
    """The plug is pulled while mail comes in: what was taken over is there afterwards, once."""
    node = by_answers(image, work, "powercut", uefi=uefi)
    taken = []
    try:
        for number in range(rounds):
            stop = threading.Event()

            def load(label):
                count = 0
                while not stop.is_set():
                    subject = f"r{number}-{label}-{count}"
                    try:
                        send(node.ports[25], subject)
                        taken.append(subject)
                    except (OSError, smtplib.SMTPException):
                        time.sleep(0.2)
                    count += 1

            retried(lambda: send(node.ports[25], f"begin-{number}"), 60)
            taken.append(f"begin-{number}")
            threads = [threading.Thread(target=load, args=(label,)) for label in "ab"]
            for thread in threads:
                thread.start()
            time.sleep(8 + number)
            node.cut()
            stop.set()
            for thread in threads:
                thread.join()
            node.power_on()
            node.expect(SERVES, 120)
            found = retried(lambda: subjects(node.ports[993]), 90)
            lost = set(taken) - set(found)
            twice = {one for one in found if found.count(one) > 1}
            check(not lost, f"lost after cut {number + 1}: {sorted(lost)}")
            check(not twice, f"twice after cut {number + 1}: {sorted(twice)}")
            print(f"  cut {number + 1}: {len(taken)} taken over, none lost, none twice", flush=True)
        node.power_off()
    finally:
        node.cut()


def signing_key(image):
    return os.environ.get("IMAGE_SIGNING_KEY") or os.path.join(os.path.dirname(os.path.normpath(image)), "signing.key")


def salted(root, parameter, version):
    """Gives a root another hash tree, so that it fits its own kernel only; returns the kernel's parameter for it."""
    blocks, salt = int(parameter.split(":")[0]), hashlib.sha256(version.encode()).hexdigest()
    os.truncate(root, blocks * 4096)
    told = subprocess.run(
        ["veritysetup", "format", "--data-block-size=4096", "--hash-block-size=4096", f"--data-blocks={blocks}",
         f"--hash-offset={blocks * 4096}", f"--salt={salt}", root, root], check=True, capture_output=True, text=True).stdout
    root_hash = re.search(r"Root hash:\s*(\S+)", told).group(1)
    return f"{blocks}:{salt}:{root_hash}"


def variant(image, work, version, words=""):
    """An update with the same files under another version, with more words for its kernel."""
    source = os.path.join(image, "parts")
    parts = os.path.join(work, f"parts-{version}")
    os.makedirs(parts, exist_ok=True)
    for name in ("root.img", "vmlinuz", "initrd"):
        shutil.copy(os.path.join(source, name), parts)
    line = open(os.path.join(source, "cmdline"), encoding="utf-8").read()
    verity = re.search(r"posthouse\.verity=(\S+)", line).group(1)
    line = line.replace(verity, salted(os.path.join(parts, "root.img"), verity, version))
    line = re.sub(r"posthouse\.version=\S+", f"posthouse.version={version}", line) + (f" {words}" if words else "")
    with open(os.path.join(parts, "cmdline"), "wb") as file:
        file.write(line.encode() + b"\0")
    with open(os.path.join(parts, "osrel"), "w", encoding="utf-8") as file:
        file.write(f"ID=posthouse\nNAME=Posthouse\nPRETTY_NAME=\"Posthouse {version}\"\nIMAGE_ID=posthouse\nIMAGE_VERSION={version}\nVERSION_ID={version}\n")
    with open(os.path.join(parts, "release.cfg"), "w", encoding="utf-8") as file:
        file.write(f'set cmdline="{line}"\n')
    with open(f"{parts}/stub", "wb") as file:
        subprocess.run(["unsquashfs", "-cat", f"{parts}/root.img", "usr/lib/systemd/boot/efi/linuxx64.efi.stub"], stdout=file, check=True)
    make_uki = os.path.abspath(os.path.join(os.path.dirname(__file__), "../../image/boot/make-uki"))
    subprocess.run([make_uki, "stub", "posthouse.efi", ".osrel=osrel", ".cmdline=cmdline", ".initrd=initrd", ".linux=vmlinuz"],
                   cwd=parts, check=True)
    target = os.path.join(work, f"posthouse-{version}.update")
    subprocess.run([os.environ["POSTHOUSE"], "update", "pack", parts, "--release", version, "--key", signing_key(image),
                    "--output", target], check=True)
    shutil.rmtree(parts)
    return target


def broken_program(image, work, version):
    """An update that was built like any other, whose program ends at once: node, console and judge of the trial."""
    program, out = os.path.join(work, "broken"), os.path.join(work, f"image-{version}")
    with open(program, "w", encoding="utf-8") as file:
        file.write("#!/bin/sh\necho this program is broken >&2\nexit 1\n")
    os.chmod(program, 0o755)
    build = os.path.join(os.path.dirname(__file__), "..", "..", "image", "build")
    settings = {"IMAGE_VERSION": version, "IMAGE_PROGRAM": program, "IMAGE_BUILDER": os.environ["POSTHOUSE"], "IMAGE_OUT": out}
    with open(os.path.join(work, f"build-{version}.log"), "w", encoding="utf-8") as log:
        subprocess.run([build], check=True, env={**os.environ, **settings}, stdout=log, stderr=log)
    target = os.path.join(work, f"posthouse-{version}.update")
    os.replace(os.path.join(out, os.path.basename(target)), target)
    shutil.rmtree(out)
    return target


def volume(work, files):
    """A disk labelled POSTHOUSE with these files, which are moved there."""
    path = os.path.join(work, "volume.img")
    if os.path.exists(path):
        os.unlink(path)
    size = sum(os.path.getsize(file) for file in files) + (64 << 20)
    with open(path, "wb") as file:
        file.truncate(size)
    subprocess.run(["mkfs.vfat", "-F", "32", "-n", "POSTHOUSE", path], check=True, stdout=subprocess.DEVNULL)
    for file in files:
        subprocess.run(["mcopy", "-i", path, file, "::/"], check=True)
        os.unlink(file)
    return ["-drive", f"file={path},if=virtio,format=raw"]


def install(node, version):
    """Installs an update at the console and starts the machine again."""
    node.choose("Update")
    number = node.expect(rf"(\d+)  posthouse-{re.escape(version)}\.update", 60).group(1)
    node.answer("Number, or URL", number)
    node.expect("on trial at the next boot", 240)
    node.answer("Restart now", "y")
    node.wait_off()


def outcome(node):
    """How the last update came out, as the menu's Status says; empty: it is not judged yet."""
    node.choose("Status")
    text = node.expect(r"Running .*?The current time is", 60).group(0)
    node.back()
    found = re.search(r"Last update [^\n]*", text)
    return found.group(0) if found else ""


def judged(node, expected, starts=5):
    """Starts the machine again and again, as a machine does by itself, until the console says how it came out."""
    begin = time.monotonic()
    for start in range(starts):
        node.power_on()
        try:
            node.expect(SERVES, 150)
            while not (found := outcome(node)):
                time.sleep(3)
        except (Failed, OSError):
            # a release that is not good starts the machine anew at any moment
            if node.process.poll() is None:
                raise
            node.wait_off()
            continue
        print(f"  {found} (start {start + 1}, {time.monotonic() - begin:.0f} s)", flush=True)
        check(re.search(expected, found), f"expected {expected}: {found}")
        return
    raise Failed(f"not judged after {starts} starts")


def updates(image, work, uefi=True):
    """A broken kernel, program or network in a new release lead back, with the reason; a good release is kept."""
    base, firmware = version_of(image), "uefi" if uefi else "bios"
    cases = [
        ("kernel", lambda version: variant(image, work, version, "rdinit=/missing"), "rolled back: it did not start"),
        ("program", lambda version: broken_program(image, work, version), "rolled back: it did not start"),
        ("network", lambda version: variant(image, work, version, NETWORKLESS), "rolled back: the network"),
        ("nothing", lambda version: variant(image, work, version, PATIENT), "succeeded"),
    ]
    chosen = os.environ.get("CASES", "").split()
    cases = [(name, f"{base}.{position + 1}", make, expected) for position, (name, make, expected) in enumerate(cases)
             if not chosen or name in chosen]
    files = [make(version) for _, version, make, _ in cases]
    node = by_answers(image, work, f"updates-{firmware}", uefi=uefi, extra=volume(work, files))
    try:
        retried(lambda: send(node.ports[25], "before"), 30)
        for name, version, _, expected in cases:
            started = time.monotonic()
            install(node, version)
            judged(node, expected)
            note(f"update with {name} broken ({firmware})", time.monotonic() - started)
            node.screen(f"judged-{version}")
            runs = version if "succeeded" in expected else base
            check(f"Posthouse {runs} " in node.text, f"{runs} does not run")
            check("succeeded" in expected or f"! The update to {version} was rolled back" in node.text, "the console does not say it")
        check(retried(lambda: subjects(node.ports[993]), 60) == ["before"], "the message is gone")
        node.power_off()
    finally:
        node.cut()


class Browser:
    """Asks what pages ask, over one connection while the node keeps it."""

    def __init__(self, port, host="127.0.0.1", patience=60 * SLOW):
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        self.connection = http.client.HTTPSConnection(host, port, context=context, timeout=patience)
        self.headers = {"X-Posthouse-Request": "1"}

    def enter(self, path, body, method="POST"):
        """What is asked afterwards belongs to the session that this begins."""
        answer = self.ask(method, path, body)
        self.headers["Cookie"] = answer.getheader("Set-Cookie").split(";")[0]
        return answer

    def ask(self, method, path, body=None):
        """What can be tried again is an OSError."""
        kind = "application/octet-stream" if isinstance(body, bytes) else "application/json"
        data = body if isinstance(body, bytes) else json.dumps(body).encode()
        if method in ("GET", "DELETE"):
            # The server closes the connection if it responds before an unused body has arrived.
            data = None
        try:
            self.connection.request(method, f"/api/v1/{path}", data, {**self.headers, "Content-Type": kind})
            answer = self.connection.getresponse()
            answer.content = answer.read()
            answer.text = answer.content.decode(errors="replace")
        except (OSError, http.client.HTTPException) as error:
            # the next question gets a new one
            self.connection.close()
            raise OSError(f"{method} {path}: {error!r}") from error
        check(answer.status < 300, f"{method} {path}: {answer.status} {answer.text}")
        return answer


def totp_code(secret: str) -> str:
    """Returns the present code of an authenticator app (RFC 6238)."""
    tag = hmac.digest(base64.b32decode(secret), (int(time.time()) // 30).to_bytes(8, "big"), "sha1")
    return f"{(int.from_bytes(tag[tag[-1] & 15:][:4], 'big') & 0x7FFFFFFF) % 1_000_000:06}"


class Page(Browser):
    """The administration, signed on."""

    def __init__(self, *where, **options):
        super().__init__(*where, **options)
        session = json.loads(self.enter("session", {"name": "admin", "password": PASSWORD}).text)
        needs_factor = session.get("admin_needs_second_factor", False)
        if needs_factor:
            secret = json.loads(self.ask("POST", "session/totp", {"password": PASSWORD}).text)["secret"]
            self.enter("session/totp", {"code": totp_code(secret)}, "PUT")
        # From listed networks, later sessions need only the password, also after an update.
        if not next(one["value"] for one in json.loads(self.ask("GET", "settings").text) if one["name"] == "admin.networks"):
            self.ask("PUT", "settings/admin.networks", {"value": f"10.0.0.0/8, {session['address']}"})
        if needs_factor:
            self.ask("DELETE", f"users/{session['id']}/totp")

    def upload(self, path):
        """An update, in parts as the page sends them; returns its version."""
        size, part = os.path.getsize(path), 1 << 20
        with open(path, "rb") as file:
            for offset in range(0, size, part):
                offered = self.ask("PUT", f"updates/file?offset={offset}&size={size}", file.read(part)).text
        return json.loads(offered)["version"]

    def fetch(self, path):
        """An update that the node gets from a web server of this name; returns its version."""
        self.ask("POST", "updates/fetch", {"url": f"http://{WEB}/{os.path.basename(path)}"})
        deadline = time.monotonic() + 300 * SLOW
        while time.monotonic() < deadline:
            told = json.loads(self.ask("GET", "updates").text)
            offered = told["offered"] or {"version": "", "problem": ""}
            if offered["version"]:
                return offered["version"]
            check(not offered["problem"], f"{told}")
            time.sleep(2)
        raise Failed(f"nothing is offered: {told}")


def page(image, work):
    """An update through the administration: the node, which has no rights, hands it to the machine and starts it anew."""
    through_administration(image, work, "page", Page.upload)


def url(image, work):
    """The same with an update that the node fetches from a web server."""
    through_administration(image, work, "url", Page.fetch)


def through_administration(image, work, name, offer):
    version = f"{version_of(image)}.1"
    update = variant(image, work, version, PATIENT)
    node = by_answers(image, work, name, served=update)
    try:
        admin = retried(lambda: Page(node.ports[4040]), 60)
        started = time.monotonic()
        check(offer(admin, update) == version, "another version was offered")
        note(f"{name}: {os.path.getsize(update) / 1e6:.0f} MB are offered", time.monotonic() - started)
        os.unlink(update)
        admin.ask("POST", "updates/round", {"nodes": []})
        node.wait_off(300)
        judged(node, f"{re.escape(version)} succeeded", starts=1)
        done = retried(lambda: Page(node.ports[4040]), 60)
        while json.loads(done.ask("GET", "updates").text)["round"]["state"] == "running":
            time.sleep(2)
        round_ = json.loads(done.ask("GET", "updates").text)["round"]
        check(round_["state"] == "done", f"{round_}")
        node.power_off()
    finally:
        node.cut()


def bios(image, work):
    """The same with BIOS, where GRUB counts."""
    updates(image, work, uefi=False)


SCENARIOS = {one.__name__: one for one in (short, wizard, reset, powercut, page, url, updates, bios)}


def attempt(name, image, work):
    """Plays a scenario; returns what went wrong."""
    problem, started = "", time.monotonic()
    try:
        SCENARIOS[name](image, work)
    except Failed as failed:
        problem = str(failed)
    except Exception as unforeseen:  # the others shall be played nevertheless
        traceback.print_exc()
        problem = repr(unforeseen)
    note(f"{name} as a whole", time.monotonic() - started)
    if problem:
        print(f"  FAILED: {problem}", flush=True)
        return problem
    # screens and serial lines stay, disks are large
    for file in os.listdir(work):
        if file.endswith((".qcow2", ".img", ".vars")):
            os.unlink(os.path.join(work, file))
    return ""


def main():
    image, work, names = sys.argv[1], sys.argv[2], sys.argv[3:]
    os.makedirs(work, exist_ok=True)
    # they use what is above
    import branch
    import data_disk
    import disk
    import encryption
    import failover
    import first
    import fleet
    import media
    import office
    import upgrade
    for others in (first, disk, data_disk, encryption, media, fleet, failover, upgrade, office, branch):
        SCENARIOS.update(others.SCENARIOS)
    names = names or list(SCENARIOS)
    if unknown := set(names) - set(SCENARIOS):
        sys.exit(f"there is no scenario {', '.join(unknown)}; there are: {', '.join(SCENARIOS)}")
    problems = {}
    for position, name in enumerate(names, 1):
        print(f"[{position}/{len(names)}] {name}: {SCENARIOS[name].__doc__ or ''}", flush=True)
        problems[name] = attempt(name, image, work)
    print("\nResults:")
    for name, problem in problems.items():
        print(f"  {'FAILED' if problem else 'passed'}  {name:11} {TIMES[name + ' as a whole']:6.0f} s  {problem[:200]}".rstrip())
    sys.exit(1 if any(problems.values()) else 0)


if __name__ == "__main__":
    main()
