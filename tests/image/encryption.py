"""The encrypted disk: the machine's TPM opens it, and the recovery key where the TPM does not."""
import os
import re
import struct
import subprocess
import time

from scenarios import ANSWERS, PATIENT, SERVES, check, install, judged, machine, note, retried, send, subjects, variant, version_of, volume
from vm import with_credential

# Where a partition's entry begins in its table, and the size of one.
TABLE, ENTRY = 1024, 128
# Nothing else on the disk has this word.
WORD = "Unterseebootstreichholz"


def encrypted(image, work):
    """Encrypted by an answer; then nobody types: after an update, power cuts, but with another TPM the recovery key."""
    parts = {"update": updated, "moved": moved, "cuts": power_cuts, "reset": forgotten}
    chosen = os.environ.get("CASES", "").split() or list(parts)
    version = f"{version_of(image)}.1"
    extra = volume(work, [variant(image, work, version, PATIENT)] if "update" in chosen else [])
    node = machine("encrypted", image, work, tpm=True, extra=extra)
    answers = with_credential(ANSWERS + "[machine]\nencrypt = true\n")
    try:
        node.power_on(answers)
        # the disk is made anew before anything is on it
        node.wait_off(120)
        before = time.monotonic() - node.started
        node.power_on(answers)
        node.expect(SERVES, 120)
        note("encrypted: power-on to serving, both starts", time.monotonic() - node.started + before)
        check("The disk has no recovery key" in node.text, "the console does not say that the recovery key is missing")
        key = recovery_key(node)
        retried(lambda: send(node.ports[25], WORD), 30)
        serves(node)
        for name in chosen:
            started = time.monotonic()
            parts[name](node, image, key)
            note(f"encrypted: {name}", time.monotonic() - started)
    finally:
        node.cut()


def serves(node):
    check(retried(lambda: subjects(node.ports[993]), 60) == [WORD], "the message is not there")


def updated(node, image, key):
    """A new release on a larger disk opens it, too; whoever takes the disk out reads nothing."""
    version = f"{version_of(image)}.1"
    install(node, version)
    nothing_to_read(node, image)
    run("qemu-img", "resize", "-q", node.disk, "6G")
    judged(node, f"{re.escape(version)} succeeded", starts=1)
    check("Recovery key:" not in node.text, "it asks for the recovery key")
    node.choose("Status")
    node.expect(r"\n *(4\.\d+G|5\.\d+G) .*?/var", 60)
    node.back()
    serves(node)


def recovery_key(node):
    node.choose("Disk encryption")
    key = node.expect(r"\n +((?:[b-v]{4}-){7}[b-v]{4})\n", 30).group(1)
    node.answer("last four letters", "xxxx")
    node.expect("the last four letters of the key above")
    node.answer("last four letters", key[-4:])
    node.expect("recovery key is now active")
    node.back()
    return key


def moved(node, image, key):
    """With another TPM a wrong key does not unlock the disk, the right one does."""
    node.power_off()
    node.clear_tpm()
    node.power_on()
    node.answer("is locked.*Recovery key: ", "cbde" * 8, 120)
    node.screen("locked")
    node.answer("does not unlock the disk.*Recovery key: ", key.replace("-", " ").upper())
    node.expect("key is now stored in the TPM", 120)
    node.expect(SERVES, 120)
    serves(node)


def power_cuts(node, image, key, count=4):
    """A TPM takes power cuts for guessed passwords and locks itself, the emulated one after three: no reason to ask."""
    for _ in range(count):
        node.cut()
        node.power_on()
        node.expect(f"The node is|{SERVES}|Recovery key:", 120)
        check("Recovery key:" not in node.text, "it asks for the recovery key after a power cut")
    serves(node)


def forgotten(node, image, key):
    """The reset makes an ordinary disk, and the old one cannot be opened any more."""
    node.choose("Factory reset")
    node.answer("Type", "delete mail.example.test")
    node.wait_off()
    check(begins_with(node, 4) == b"LUKS", "the disk was not encrypted")
    node.power_on()
    node.expect("Setup code", 120)
    node.power_off()
    check(begins_with(node, 4) != b"LUKS", "the disk is encrypted still")


def nothing_to_read(node, image):
    """Looks at the disk as somebody does who has taken it out of the machine."""
    check(begins_with(node, 8) == b"LUKS\xba\xbe\x00\x02", "the data partition is not LUKS2")
    disk = raw(node)
    check(not readable(disk, WORD), "mail can be read on the disk")
    check(readable(disk, f"posthouse.version={version_of(image)}"), "this would not see what can be read")
    os.unlink(disk)


def readable(disk, word):
    return subprocess.run(["grep", "-q", "-a", "-F", word, disk], env={"LC_ALL": "C"}).returncode == 0


def raw(node):
    path = os.path.join(node.folder, f"{node.name}.raw")
    run("qemu-img", "convert", "-O", "raw", node.disk, path)
    return path


def data_partition(disk):
    """Where the data partition, the fifth, begins on a raw disk, in bytes."""
    with open(disk, "rb") as file:
        file.seek(TABLE + 4 * ENTRY + 32)
        return struct.unpack("<Q", file.read(8))[0] * 512


def begins_with(node, length):
    """The first bytes of the data partition."""
    disk = raw(node)
    with open(disk, "rb") as file:
        file.seek(data_partition(disk))
        found = file.read(length)
    os.unlink(disk)
    return found


def run(*words):
    subprocess.run(words, check=True)


SCENARIOS = {encrypted.__name__: encrypted}
