"""A client for QEMU's guest agent, and the checks of the appliance's agent."""

import json
import socket
from pathlib import Path
from typing import Any

from vm import SLOW, Failed, Machine

ALLOWED = {
    "guest-fsfreeze-freeze",
    "guest-fsfreeze-freeze-list",
    "guest-fsfreeze-status",
    "guest-fsfreeze-thaw",
    "guest-get-fsinfo",
    "guest-get-host-name",
    "guest-get-osinfo",
    "guest-info",
    "guest-network-get-interfaces",
    "guest-ping",
    "guest-shutdown",
    "guest-sync",
    "guest-sync-delimited",
}
REFUSED = {"guest-exec": {"path": "/usr/bin/true"}, "guest-file-open": {"path": "/etc/os-release"}}


def expect(subject: str, actual: object, expected: object) -> None:
    if actual != expected:
        raise Failed(f"guest agent, {subject}: expected {expected}, got {actual}")


class GuestAgent:
    """The host's end of the agent's channel. `options` adds the channel to a machine."""

    def __init__(self, work: str) -> None:
        self.path = str(Path(work, "agent.socket"))
        self.options = [
            *("-chardev", f"socket,id=agent,path={self.path},server=on,wait=off"),
            *("-device", "virtio-serial-pci"),
            *("-device", "virtserialport,chardev=agent,name=org.qemu.guest_agent.0"),
        ]

    def request(self, command: str, **arguments: str) -> dict[str, Any]:
        """Returns the reply, which is empty if the machine stopped without one."""
        with socket.socket(socket.AF_UNIX) as channel, channel.makefile() as replies:
            channel.settimeout(90 * SLOW)
            channel.connect(self.path)
            channel.sendall(json.dumps({"execute": command, "arguments": arguments}).encode() + b"\n")
            return json.loads(replies.readline() or "{}")

    def verify(self, address: str) -> None:
        """Checks the reported address, the freeze of the data partition, and the restrictions."""
        interfaces = self.request("guest-network-get-interfaces")["return"]
        addresses = {entry["ip-address"] for interface in interfaces for entry in interface.get("ip-addresses", [])}
        expect("address", addresses & {address}, {address})
        self.verify_restrictions()
        # The root and the boot partition do not support freezing, so only /var counts.
        expect("frozen file systems", self.request("guest-fsfreeze-freeze"), {"return": 1})
        expect("state", self.request("guest-fsfreeze-status"), {"return": "frozen"})
        expect("thawed file systems", self.request("guest-fsfreeze-thaw"), {"return": 1})
        # The agent rebuilds its list of enabled commands after a thaw.
        self.verify_restrictions()

    def verify_restrictions(self) -> None:
        commands = self.request("guest-info")["return"]["supported_commands"]
        expect("enabled commands", {command["name"] for command in commands if command["enabled"]}, ALLOWED)
        for command, arguments in REFUSED.items():
            expect(command, self.request(command, **arguments).get("error", {}).get("class"), "CommandNotFound")

    def shut_down(self, node: Machine) -> None:
        expect("shutdown", self.request("guest-shutdown"), {})
        node.wait_off()
        expect("exit status of QEMU", node.process.returncode, 0)
