"""The data disk: mail survives the move, a power failure during it, and a boot without the disk."""

import json
import os
import subprocess
import time

from encryption import WORD, readable
from scenarios import (
    ANSWERS,
    SERVES,
    Page,
    by_answers,
    check,
    machine,
    note,
    retried,
    send,
    subjects,
)
from vm import Failed, with_credential

GIB = 1 << 30


def data_disk(image, work):
    """Data moves to a second disk from the admin API, the appliance console and an answers file."""
    cases = {"api": by_api, "console": at_console, "encrypted": encrypted_by_answers}
    for name in os.environ.get("CASES", "").split() or list(cases):
        started = time.monotonic()
        cases[name](image, work)
        note(f"data disk: {name}", time.monotonic() - started)


def new_disk(work, name, gibibytes):
    path = os.path.join(work, f"{name}.img")
    with open(path, "wb") as file:
        file.truncate(gibibytes * GIB)
    return path


def attach(path, options=""):
    """Returns the emulator's options for a disk. The machine names these disks after its system disk."""
    name = os.path.basename(path)
    return ["-drive", f"file={path},if=none,id={name},format=raw,discard=unmap{options}", "-device", f"virtio-blk-pci,drive={name}"]


def file_system(path):
    command = ["blkid", "--probe", "--output", "value", "--match-tag", "TYPE", path]
    return subprocess.run(command, check=False, capture_output=True, text=True).stdout.strip()


def disks(node):
    def query():
        return json.loads(Page(node.ports[4040]).ask("GET", "disks").text)[0]["disks"]

    return retried(query, 60)


def check_mail(node, expected):
    found = retried(lambda: subjects(node.ports[993]), 60)
    check(found == expected, f"the mailbox has {found} instead of {expected}")


def wait_for_move(node):
    node.expect(f"being moved to a data disk.*?{SERVES}", 120)
    check("Data disk error" not in node.text, node.text[-1500:])


def by_api(image, work):
    blank, used = new_disk(work, "blank", 8), new_disk(work, "used", 4)
    subprocess.run(["mkfs.ext4", "-q", used], check=True)
    node = by_answers(image, work, "data-api", extra=attach(blank) + attach(used))
    try:
        retried(lambda: send(node.ports[25], "before", size=1 << 20), 30)
        found = [(disk["name"], disk["blank"]) for disk in disks(node)["unused"]]
        check(found == [("vdb", True), ("vdc", False)], f"{found}")
        admin = Page(node.ports[4040])
        try:
            admin.ask("POST", "disks/move", {"node": 1, "disk": "vdc"})
            refusal = "none"
        except Failed as failed:
            refusal = str(failed)
        check("not blank" in refusal, f"the refusal of a used disk is: {refusal}")
        admin.ask("POST", "disks/move", {"node": 1, "disk": "vdb"})
        wait_for_move(node)
        retried(lambda: send(node.ports[25], "after"), 30)
        check_mail(node, ["before", "after"])
        check(disks(node)["data_disk"] == "vdb", "the data disk is not in use")
        node.cut()
        without_disk(node)
        # The disk returns larger and under another name.
        os.truncate(blank, 12 * GIB)
        node.extra = attach(used) + attach(blank)
        node.power_on().expect(SERVES, 120)
        check_mail(node, ["before", "after"])
        status = disks(node)
        check(status["data_disk"] == "vdc" and status["size_bytes"] > 11 * GIB, f"{status}")
        node.choose("Factory reset")
        node.answer("Type", "delete mail.example.test")
        node.wait_off()
        check([file_system(blank), file_system(used)] == ["", "ext4"], "the reset has not erased exactly the data disk")
    finally:
        node.cut()


def without_disk(node):
    node.extra = []
    node.power_on().expect("The data disk cannot be used.*?was not found", 150)
    check("Setup code" not in node.text, "the node has started without its data")
    node.power_off()


def at_console(image, work):
    disk = new_disk(work, "slow", 8)
    subprocess.run(["mkfs.vfat", disk], check=True, stdout=subprocess.DEVNULL)
    # The slow disk makes the copy last long enough to be interrupted.
    node = by_answers(image, work, "data-console", extra=attach(disk, ",throttling.bps-write=2000000"))
    try:
        retried(lambda: send(node.ports[25], "before"), 30)
        start_at_console(node)
        node.expect("Copying the data", 120)
        node.cut()
        node.extra = attach(disk)
        node.power_on().expect(SERVES, 120)
        retried(lambda: send(node.ports[25], "between"), 30)
        status = disks(node)
        check(status["data_disk"] is None and "interrupted" in status["problem"] and status["unused"][0]["blank"], f"{status}")
        start_at_console(node)
        wait_for_move(node)
        check_mail(node, ["before", "between"])
        check(disks(node)["data_disk"] == "vdb", "the data disk is not in use")
    finally:
        node.cut()


def start_at_console(node):
    node.choose("Data disk")
    node.answer("Disk number", "1")
    node.answer("Type", "erase vdb")
    node.expect("The move has started")
    node.back()


def encrypted_by_answers(image, work):
    disk = new_disk(work, "secret", 3)
    node = machine("data-encrypted", image, work, tpm=True, extra=attach(disk))
    answers = with_credential(ANSWERS + "[machine]\nencrypt = true\ndata_disk = true\n")
    try:
        node.power_on(answers).wait_off(120)
        node.power_on(answers).expect(SERVES, 120)
        retried(lambda: send(node.ports[25], WORD), 30)
        node.power_off()
        check(file_system(disk) == "crypto_LUKS" and not readable(disk, WORD), "the data disk is not encrypted")
        node.power_on(answers).expect(SERVES, 120)
        check_mail(node, [WORD])
        check(disks(node)["data_disk"] == "vdb", "the data disk is not in use")
    finally:
        node.cut()


SCENARIOS = {data_disk.__name__: data_disk}
