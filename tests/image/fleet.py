"""Scenarios of several machines: a cluster without a shell, and a real directory. They talk to each other in a network
namespace of their own: nothing leaks in or out."""
import collections
import contextlib
import ctypes
import imaplib
import json
import os
import re
import resource
import selectors
import socket
import ssl
import time

from container import Container
from media import REPO, named, run
from scenarios import (ANSWERS, NETWORKLESS, PASSWORD, PATIENT, SERVES, Page, broken_program, check, note, retried, send, subjects, variant,
                       version_of)
from vm import SLOW, Failed, Machine, with_credential

# Every port that may be open.
KNOWN_PORTS = {25, 465, 587, 143, 993, 110, 995, 389, 636, 80, 443, 4040, 4041}
# The address of the test itself in a directory lab.
CLIENT_ADDRESS = "10.77.0.30"


@contextlib.contextmanager
def in_network(path=None):
    """Goes into a network namespace, a new one without a path, and back."""
    libc, network = ctypes.CDLL(None, use_errno=True), 0x40000000  # CLONE_NEWNET
    with open("/proc/thread-self/ns/net", "rb") as before:
        if path:
            with open(path, "rb") as other:
                done = libc.setns(other.fileno(), network)
        else:
            done = libc.unshare(network)
        check(done == 0, f"no network of its own: {os.strerror(ctypes.get_errno())}")
        try:
            yield
        finally:
            libc.setns(before.fileno(), network)


def wires(count, address):
    """A switch in this network, with a line for each machine and this end at an address."""
    # with an address of its own: otherwise it changes with the machines, which then talk to nobody for half a minute
    commands = ["link set lo up", "link add lan address 52:54:00:77:00:fe type bridge", f"addr add {address}/24 dev lan", "link set lan up"]
    for number in range(1, count + 1):
        commands += [f"tuntap add dev tap{number} mode tap", f"link set tap{number} master lan up"]
    for command in commands:
        run("ip", *command.split())


def address(number):
    return f"10.77.0.{10 + number}"


def fixed(number):
    return f'[machine.network]\naddresses = ["{address(number)}/24"]\n'


def machines(name, image, work, count):
    """Blank ones, each at a wire. Emulated, or with CONTAINERS=1 only their roots: soon done, without firmware and kernel."""
    wires(count, "10.77.0.1")
    kind = Container if os.environ.get("CONTAINERS") else Machine
    return [kind(f"{name}-{number}", work, named(image, "raw"), tap=f"tap{number}", mac=f"52:54:00:77:00:0{number}", memory=1024)
            for number in range(1, count + 1)]


def three(image, work):
    """Three blank machines become one domain, offline and without a shell; mail goes on when one is cut off."""
    with in_network():
        nodes = machines("three", image, work, 3)
        first, second, third = nodes
        begin = time.monotonic()
        try:
            first.power_on(with_credential(ANSWERS.replace("mail.", "n1.") + fixed(1)))
            third.power_on()
            first.expect(SERVES, 120)
            note("three: the first node serves", time.monotonic() - begin)
            answers = f'host = "n2.example.test"\njoin = "{invite(first)}"\n{fixed(2)}'
            second.power_on(with_credential(answers))
            join_by_hand(third, invite(first))
            third.expect(SERVES, 180)
            second.expect(SERVES, 180)
            note("three: all serve", time.monotonic() - begin)
            retried(lambda: send(25, "first", address(1)), 60)
            check(retried(lambda: subjects(993, address(3)), 120) == ["first"], "the message did not arrive")
            took = time.monotonic() - begin
            note("three: from blank disks to a mail sent on node 1 and read on node 3", took)
            check(took < 600, "that took more than ten minutes")
            first.screen("first")
            wait_for_status(second)
            # the one that leads, and is the home of the mailbox
            run("ip", "link", "set", "tap1", "nomaster")
            cut = time.monotonic()
            retried(lambda: send(25, "second", address(2)), 120)
            found = retried(lambda: both(address(3)), 120)
            note("three: mail flows without node 1", time.monotonic() - cut)
            check(found == ["first", "second"], f"mail is missing: {found}")
            # last: an emulated network card may need minutes to get over so many packets
            open_ports(second, address(2))
        finally:
            for node in nodes:
                node.screen("end") if node.process and node.process.poll() is None else None
                node.cut()


def survivor(image, work):
    """Of two machines the one with the votes is lost for good; the other one goes on when it is told to at its console."""
    with in_network():
        nodes = machines("survivor", image, work, 2)
        first, second = nodes
        try:
            joined(first, second)
            retried(lambda: send(25, "first", address(1)), 60)
            wait_for_status(second, r"\n1 +1 +\d +1, 2 \[learner\] \(target: 3\)")
            first.cut()
            begin = time.monotonic()
            wait_for_status(second, "NO QUORUM")
            for position, (answer, end) in enumerate((
                ("n", "nothing was changed"),
                ("y", "The remaining nodes have resumed service"),
            )):
                second.choose("Recover from lost nodes")
                second.answer("Numbers of the lost nodes", "1", 120)
                second.answer(r"Continue\? \[y/N\]", answer, 300)
                second.expect(end, 300)
                second.expect("Press Enter", 300)
                second.screen(f"alone-{position}")
                second.type()
                note(f"survivor: {end.strip()}", time.monotonic() - begin)
            retried(lambda: send(25, "second", address(2)), 120)
            found = retried(lambda: both(address(2)), 120)
            check(found == ["first", "second"], f"mail is missing: {found}")
            note("survivor: mail flows on the machine that is left", time.monotonic() - begin)
        finally:
            for node in nodes:
                node.screen("end") if node.process and node.process.poll() is None else None
                node.cut()


def both(host):
    found = subjects(993, host)
    if len(found) < 2:
        raise OSError(f"only {found} is there")
    return found


def joined(first, second):
    """A new cluster of two."""
    first.power_on(with_credential(ANSWERS.replace("mail.", "n1.") + fixed(1)))
    first.expect(SERVES, 120)
    second.power_on(with_credential(f'host = "n2.example.test"\njoin = "{invite(first)}"\n{fixed(2)}'))
    second.expect(SERVES, 180)


def invite(node):
    node.choose("Invite another node")
    code = node.expect(r"\n([0-9A-Z]{4,}(?:-[0-9A-Z]{4,})+)\n", 60).group(1)
    node.back()
    return code


def join_by_hand(node, code):
    node.expect("not set up yet", 180)
    node.choose("Set up this node")
    for question, answer in (
        ("Keyboard", ""), ("VLAN", ""), ("Address with prefix", f"{address(3)}/24"), ("Gateway", ""), ("DNS servers", ""),
        ("Time zone", ""), ("Time servers", ""), ("Setup type", "2"), ("Code", code),
        ("Host name", "n3.example.test"), ("Site", ""), ("Addresses", ""), ("Join with these settings", ""),
    ):
        node.answer(question, answer)
    node.expect("This is node 3|This is node 2", 180)
    node.screen("joined")
    node.back()


def wait_for_status(node, wanted=r"\n1 +1 +\d +1, 2, 3 \(target: 3\)"):
    """Until the console says so; without words for it: until the first store is whole on three nodes."""
    deadline = time.monotonic() + 300 * SLOW
    while time.monotonic() < deadline:
        node.choose("Status")
        shown = node.expect(r"(.*)Press Enter", 60).group(1)
        node.type()
        if re.search(wanted, shown):
            return
        time.sleep(3)
    check(False, f"no {wanted!r} in {shown}")


def open_ports(node, host):
    """Looks at every TCP port from outside: only known ones are open. A look that did not see those is repeated, since
    packets are lost where a machine is busy."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    started, found = time.monotonic(), set()
    for _ in range(4):
        found |= sweep(host)
        check(found <= KNOWN_PORTS, f"other ports than the known ones are open: {found - KNOWN_PORTS}")
        if found == KNOWN_PORTS:
            break
    note(f"{node.name}: open of 65535 ports: {sorted(found)}", time.monotonic() - started)
    check(found == KNOWN_PORTS, f"these should be open: {KNOWN_PORTS - found}")


def sweep(host, at_once=250, pause=0.1, patience=25):
    """The ports that take a connection. Few at a time, and each for longer than its first packet may be lost."""
    found, rounds = set(), collections.deque()
    selector = selectors.DefaultSelector()

    def finish(probes):
        for probe in probes:
            if probe.fileno() >= 0:
                selector.unregister(probe)
                probe.close()

    for first in range(1, 65536, at_once):
        probes = []
        for port in range(first, min(first + at_once, 65536)):
            probe = socket.socket()
            probe.setblocking(False)
            probe.connect_ex((host, port))
            selector.register(probe, selectors.EVENT_WRITE, port)
            probes.append(probe)
        rounds.append(probes)
        hear(selector, found, pause)
        if len(rounds) > patience:
            finish(rounds.popleft())
    hear(selector, found, pause * patience)
    for probes in rounds:
        finish(probes)
    selector.close()
    return found


def hear(selector, found, seconds):
    """Notes who answers in this time."""
    end = time.monotonic() + seconds
    while (rest := end - time.monotonic()) > 0:
        for key, _ in selector.select(rest):
            if key.fileobj.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) == 0:
                found.add(key.data)
            selector.unregister(key.fileobj)
            key.fileobj.close()


def rolling(image, work):
    """One node updates two: a release that is not good ends the round at the first, a good one reaches both."""
    base, known = version_of(image), level_of_program()
    # (name, how it is made, its end, what is told, starts)
    cases = {
        "kernel": (lambda version: variant(image, work, version, "rdinit=/missing"), "stopped", "did not start", (1, 5)),
        "program": (lambda version: broken_program(image, work, version), "stopped", "did not start", (1, 5)),
        "network": (lambda version: variant(image, work, version, NETWORKLESS), "stopped", "the network", (2, 2)),
        "nothing": (lambda version: variant(image, work, version, PATIENT), "done", "", (2, 2)),
    }
    with in_network():
        nodes = machines("rolling", image, work, 2)
        first, second = nodes
        for node in nodes:
            node.level = known - 1
        try:
            joined(first, second)
            retried(lambda: send(25, "before", address(1)), 60)
            for number, name in enumerate(os.environ.get("CASES", "kernel nothing").split(), 1):
                make, state, why, starts = cases[name]
                version = f"{base}.{number}"
                told, started = update_all(nodes, make(version), version)
                check(told["round"]["state"] == state and why in told["round"]["note"], f"{told['round']}")
                running = version if state == "done" else base
                found = [node["running"] for node in told["nodes"]]
                check(found == [running] * 2, f"{running} should run: {told['nodes']}")
                check(starts[0] <= started <= starts[1], f"{started} starts")
                if isinstance(first, Container):
                    agreed(known if state == "done" else known - 1)
            for number in (1, 2):
                found = retried(lambda: subjects(993, address(number)), 120)
                check(found == ["before"], f"node {number} has {found}")
            first.screen("updated")
            second.screen("updated")
        finally:
            for node in nodes:
                node.cut()


def level_of_program():
    """What this program knows of the cluster's commands."""
    with open(os.path.join(REPO, "cluster/src/lib.rs"), encoding="utf-8") as file:
        return int(re.search(r"LEVEL: u32 = (\d+)", file.read()).group(1))


def agreed(level):
    """Waits until the nodes take part in all that their releases know, and in no more."""
    def look():
        found = json.loads(Page(4040, address(1)).ask("GET", "cluster").text)["domain_group"]["level"]
        if found != level:
            raise OSError(f"the nodes have agreed on level {found} and not {level}")
    retried(look, 30)


def hanging(image, work):
    """A release whose node takes connections and never answers is taken back. In a container: it is stopped from outside."""
    version = f"{version_of(image)}.1"
    with in_network():
        wires(1, "10.77.0.1")
        node = Container("hanging", work, named(image, "raw"), tap="tap1")
        try:
            node.power_on(with_credential(ANSWERS + fixed(1)))
            node.expect(SERVES, 120)
            page = retried(lambda: Page(4040, address(1)), 60)
            check(page.upload(variant(image, work, version, "posthouse.trial_seconds=20")) == version, "another version was offered")
            page.ask("POST", "updates/round", {"nodes": []})
            node.wait_off()
            node.power_on()
            node.freeze()
            node.wait_off()
            node.power_on()
            node.expect(f"! The update to {re.escape(version)} was rolled back: the node is not ready", 120)
        finally:
            node.cut()


def update_all(nodes, path, version):
    """Begins at the first node; starts machines that end, as they do themselves. Returns the end and how many started."""
    begin, starts, shown = time.monotonic(), 0, ""
    page = retried(lambda: Page(4040, address(1)), 60)
    check(page.upload(path) == version, "another version was offered")
    os.unlink(path)
    note(f"rolling: {version} uploaded", time.monotonic() - begin)
    page.ask("POST", "updates/round", {"nodes": []})
    # a machine that ends in the middle says nothing more, and somebody has to start it
    page = None
    while time.monotonic() - begin < 900 * SLOW:
        for node in nodes:
            if node.process.poll() is not None:
                node.wait_off()
                node.power_on()
                starts += 1
                print(f"  {time.monotonic() - begin:.0f} s: {node.name} starts", flush=True)
        try:
            page = page or Page(4040, address(1), patience=60)
            told = json.loads(page.ask("GET", "updates").text)
        except (OSError, Failed):
            # the node starts again, or has just begun to
            page = None
            time.sleep(2)
            continue
        if told["round"]["note"] != shown:
            shown = told["round"]["note"]
            print(f"  {time.monotonic() - begin:.0f} s: {shown or told['round']['state']}", flush=True)
        if told["round"]["state"] != "running" and all(node["running"] for node in told["nodes"]):
            note(f"rolling: {version} {told['round']['state']}", time.monotonic() - begin)
            return told, starts
        time.sleep(2)
    raise Failed(f"the round does not end: {shown}")


def directory(image, work):
    """Joins a real Active Directory at the console; its people sign on by ticket and by password."""
    with directory_lab(work, "ad.example.test") as facts:
        node = Machine("directory", work, named(image, "raw"), tap="tap1", mac="52:54:00:77:00:01", memory=1024)
        try:
            join_directory(node, facts)
            node.power_off()
        finally:
            node.cut()


@contextlib.contextmanager
def directory_lab(work, domain):
    """Starts an Active Directory and enters its network, where tap1 awaits a machine. Yields the contents of lab.json."""
    lab, tools = os.path.join(work, "lab"), os.path.join(REPO, "tests/lab")
    run(os.path.join(tools, "ad-up"), lab, env=dict(os.environ, LAB_DOMAIN=domain))
    try:
        with open(os.path.join(lab, "lab.json"), encoding="utf-8") as file:
            facts = json.load(file)
        # the names belong to an account of the lab: given back as an administrator would
        free = [{"op": "modify", "name": "posthouse-mail", "attributes": {"servicePrincipalName": None}}]
        run(*lab_host(facts, "dc1"), os.path.join(tools, "ad-admin"), input=json.dumps(free).encode())
        with open(os.path.join(lab, "run/mail.pid"), encoding="ascii") as file:
            network = f"/proc/{file.read().strip()}/ns/net"
        with in_network(network):
            # the machine takes the place of the lab's mail host, which becomes the client
            wires(1, CLIENT_ADDRESS)
            for command in (f"addr del {facts['mail_ip']}/24 dev eth0", "link set eth0 master lan"):
                run("ip", *command.split())
            yield facts
    finally:
        run(os.path.join(tools, "ad-down"), lab)


def lab_host(facts, host):
    """Returns the prefix of a command that runs on a host of the lab."""
    return [os.path.join(REPO, "tests/lab/lab-exec"), "-l", facts["folder"], host]


def join_directory(node, facts, time_server="", options=()):
    machine = f'[machine.network]\naddresses = ["{facts["mail_ip"]}/24"]\ndns = ["{facts["dc_ip"]}"]\n'
    node.power_on([*with_credential(machine), *options])
    node.expect("not set up yet", 120)
    node.choose("Set up this node")
    for question, answer in (
        ("Keyboard", ""), ("VLAN", ""), ("Address with prefix", ""), ("Gateway", ""), ("DNS servers", ""),
        ("Time zone", ""), ("Time servers", time_server), ("Setup type", "1"), ("Host name", facts["mail_host"]),
        ("Mail domain", "example.test"), ("Login name", "admin"), ("Display name of the first", ""), ("Password", PASSWORD),
        ("Confirm password", PASSWORD), ("External address for alerts", ""), ("Use the Spamhaus", "n"),
        ("Active Directory", "y"), ("Directory domain", facts["dns_domain"]),
        ("Domain controllers", ""), ("Join the Active Directory domain", ""), ("Active Directory administrator", "Administrator"),
        ("Password of this account", facts["admin_password"]),
    ):
        node.answer(question, answer)
    shown = node.expect(r"trusted CA:(.*)Has the directory administrator", 120).group(1)
    node.screen("certificate")
    # that of the authority, or of the controller if it shows no other
    files = [facts["ca"], os.path.join(os.path.dirname(facts["ca"]), "dc1.pem")]
    known = [run("openssl", "x509", "-in", path, "-noout", "-fingerprint", "-sha256").decode().split("=")[1] for path in files]
    check(any(re.sub(r"\W", "", one) in re.sub(r"\W", "", shown) for one in known), f"none of {known} in {shown}")
    node.type("y")
    node.answer("Set up with these settings", "y", 120)
    node.expect("is set up", 180)
    node.screen("joined")
    node.back()
    node.expect(SERVES, 180)
    check(facts["admin_password"] not in node.text, "the administrator's password was shown")
    signs_on(facts)


def signs_on(facts):
    host, password = facts["mail_host"], facts["accounts"]["alice"]["password"]

    def by_password():
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        with imaplib.IMAP4_SSL(facts["mail_ip"], 993, ssl_context=context, timeout=60 * SLOW) as client:
            client.login("alice", password)
            return client.select("INBOX")[0]

    # mapping begins after the join
    check(retried(by_password, 120) == "OK", "alice has no mailbox")
    execute = lab_host(facts, "mail")
    run(*execute, "kinit", "alice", input=f"{password}\n".encode())
    said = run(*execute, "curl", "-sS", "--insecure", "--login-options", "AUTH=GSSAPI", "-u", f"alice@{facts['realm']}:", f"imaps://{host}/").decode()
    check("* LIST" in said, f"no sign-on by ticket: {said}")
    print("  alice signs on by password and by ticket", flush=True)


SCENARIOS = {one.__name__: one for one in (three, survivor, rolling, hanging, directory)}
