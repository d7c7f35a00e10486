"""An appliance in a Windows network without Internet access, from its installation to its first update."""

import contextlib
import functools
import http.server
import json
import os
import re
import socketserver
import struct
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import media
from fleet import (
    CLIENT_ADDRESS,
    directory_lab,
    in_network,
    join_directory,
    lab_host,
    signs_on,
)
from guest_agent import GuestAgent
from media import REPO, run
from scenarios import Page, check, judged, retried, send, subjects, version_of
from vm import Machine

DOMAIN = "corp.local"
# Without a boot index, the firmware would rank the disk after its own shell once it has booted the installer.
DISK_WITH_LARGE_SECTORS = "virtio-blk-pci,drive=disk,bootindex=1,logical_block_size=4096,physical_block_size=4096"
# The seconds from 1900 to 1970.
NTP_EPOCH_OFFSET = 2_208_988_800


class WindowsTimeService(socketserver.BaseRequestHandler):
    """Answers like a domain controller that runs on its own clock, with a root dispersion of 10 seconds."""

    def handle(self) -> None:
        query, channel = self.request
        now = int((time.time() + NTP_EPOCH_OFFSET) * 2**32)
        # Version 3 in server mode, stratum 1, poll interval, precision, root delay and root dispersion.
        header = struct.pack("!BBbbII4s", 0x1C, 1, 6, -23, 0, 10 << 16, b"LOCL")
        channel.sendto(header + struct.pack("!Q8sQQ", now, query[40:48], now, now), self.client_address)


@contextlib.contextmanager
def serving(server: socketserver.BaseServer) -> Iterator[None]:
    with server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()


def time_server(facts: dict) -> socketserver.BaseServer:
    controller = Path(facts["folder"], "run/dc1.pid").read_text().strip()
    with in_network(f"/proc/{controller}/ns/net"):
        return socketserver.UDPServer((facts["dc_ip"], 123), WindowsTimeService)


def web_server(folder: Path) -> socketserver.BaseServer:
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=folder)
    return socketserver.ThreadingTCPServer((CLIENT_ADDRESS, 80), handler)


def publish_releases(folder: Path, first: str, second: str) -> Path:
    """Publishes a release with an installer and a security update for it. Returns the release folder."""
    releases = folder / "releases"
    key = folder / "release.key"
    settings = os.environ | {
        "IMAGE_BUILDER": os.environ["POSTHOUSE"],
        "IMAGE_SIGNING_KEY": str(key),
        "RELEASE_DIR": str(releases),
    }
    scripts = Path(REPO, "image/release")
    run(scripts / "new-key", key, env=settings)
    run(scripts / "build", "iso", env=settings | {"IMAGE_VERSION": first})
    run(scripts / "build", "raw", env=settings | {"IMAGE_VERSION": second, "RELEASE_SECURITY": "1"})
    return releases


def install_from(node: Machine, iso: str) -> None:
    drive = f"file={iso},if=none,id=medium,format=raw,readonly=on"
    node.power_on(["-drive", drive, "-device", "ide-cd,drive=medium,bus=ide.1,bootindex=0"])
    media.install(node, node.name, "installs Posthouse on a disk")


def add_internal_name(facts: dict) -> str:
    """Names the web server in an internal copy of the mail domain's zone, and returns that name."""
    tool = [*lab_host(facts, "dc1"), "samba-tool", "dns"]
    account = f"-UAdministrator%{facts['admin_password']}"
    run(*tool, "zonecreate", facts["dc_ip"], "example.test", account)
    run(*tool, "add", facts["dc_ip"], "example.test", "releases", "A", CLIENT_ADDRESS, account)
    return "releases.example.test"


def update_from(node: Machine, address: str, index_url: str, version: str) -> None:
    admin = retried(lambda: Page(4040, address), 60)
    admin.ask("PUT", "updates/settings", {"index_url": index_url, "window": None})
    result = json.loads(admin.ask("POST", "updates/check", {}).text)
    available = result["available"] or {}
    check(available.get("version") == version and available["security"], f"no security update is offered: {result}")
    admin.ask("POST", "updates/install", {"version": version})
    node.wait_off(300)
    judged(node, f"{re.escape(version)} succeeded", starts=1)


def operate(node: Machine, agent: GuestAgent, facts: dict, update: str) -> None:
    address = facts["mail_ip"]
    index_url = f"http://{add_internal_name(facts)}/releases.index"
    # Kerberos fails with this clock unless the appliance accepts the controller's time.
    slow_clock = time.strftime("base=%Y-%m-%dT%H:%M:%S", time.gmtime(time.time() - 3600))
    join_directory(node, facts, time_server=facts["dc_host"], options=["-rtc", slow_clock])
    retried(lambda: send(25, "before", address), 60)
    update_from(node, address, index_url, update)
    signs_on(facts)
    agent.verify(address)
    retried(lambda: send(25, "after", address), 60)
    found = retried(lambda: subjects(993, address), 60)
    check(found == ["before", "after"], f"the mailbox has {found}")
    agent.shut_down(node)


def office(image: str, work: str) -> None:
    """A release is installed on 4096-byte sectors, joins a .local domain, and updates itself from a web server."""
    first = version_of(image)
    second = f"{first}-1"
    agent = GuestAgent(work)
    node = Machine(
        "office", work, None, size="6G", memory=1024, tap="tap1", disk=[DISK_WITH_LARGE_SECTORS], extra=agent.options
    )
    with tempfile.TemporaryDirectory(dir=work) as folder:
        releases = publish_releases(Path(folder), first, second)
        with directory_lab(folder, DOMAIN) as facts, serving(time_server(facts)), serving(web_server(releases)):
            try:
                install_from(node, media.named(releases / first, "iso"))
                operate(node, agent, facts, second)
            finally:
                node.cut()


SCENARIOS = {office.__name__: office}
