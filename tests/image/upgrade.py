"""The update of an appliance that runs the previous release."""

import os
import re
from pathlib import Path

from media import REPO, run
from scenarios import (
    ANSWERS,
    PATIENT,
    SERVES,
    check,
    install,
    judged,
    machine,
    retried,
    send,
    signing_key,
    subjects,
    variant,
    version_of,
    volume,
)
from vm import Machine, with_credential

PREVIOUS_COMMIT = "88d6052"
PREVIOUS_VERSION = "0.1.0"
# Without its health checks, a release stays on trial, so the test decides when to roll back.
ENDLESS_TRIAL = "systemd.mask=posthouse-trial.service"


def build_previous(image: str, work: str) -> str:
    """Builds the previous appliance with its own scripts. PREVIOUS_PROGRAM names its server if it is compiled."""
    source = Path(work, "previous-source")
    output = str(Path(work, "previous", PREVIOUS_VERSION))
    source.mkdir(exist_ok=True)
    run("tar", "-x", "-C", source, input=run("git", "-C", REPO, "archive", PREVIOUS_COMMIT))
    program = os.environ.get("PREVIOUS_PROGRAM") or run(Path(REPO, "tests/tools/build-previous")).decode().strip()
    settings = {
        "IMAGE_VERSION": PREVIOUS_VERSION,
        "IMAGE_OUT": output,
        "IMAGE_PROGRAM": program,
        "IMAGE_BUILDER": program,
        "IMAGE_SIGNING_KEY": signing_key(image),
    }
    run(source / "image/build", env=os.environ | settings)
    return output


def deliver(node: Machine, delivered: list[str], subject: str) -> None:
    """Delivers a message, and checks that the mailbox also has all earlier ones."""
    retried(lambda: send(node.ports[25], subject), 60)
    delivered.append(subject)
    found = retried(lambda: subjects(node.ports[993]), 60)
    check(found == delivered, f"expected the messages {delivered}, found {found}")


def wait_for_release(node: Machine, version: str) -> None:
    node.expect(f"{SERVES}|Recovery key:", 150)
    check("Recovery key:" not in node.text, f"the TPM does not unlock the disk for {version}")
    check(f"Posthouse {version} " in node.text, f"{version} is not running")


def set_up(node: Machine) -> None:
    answers = with_credential(ANSWERS + ("[machine]\nencrypt = true\n" if node.tpm else ""))
    if node.tpm:
        # The first boot only requests the encryption.
        node.power_on(answers).wait_off(120)
    wait_for_release(node.power_on(answers), PREVIOUS_VERSION)
    check(not node.tpm or "The disk has no recovery key" in node.text, "the disk is not encrypted")


def roll_back_and_update(node: Machine, abandoned: str, kept: str) -> None:
    delivered: list[str] = []
    deliver(node, delivered, "before")
    install(node, abandoned)
    wait_for_release(node.power_on(), abandoned)
    deliver(node, delivered, "on-trial")

    node.choose("Roll back to the other release")
    node.answer("Roll back to the other release and restart", "y")
    node.wait_off()
    wait_for_release(node.power_on(), PREVIOUS_VERSION)
    deliver(node, delivered, "rolled-back")

    install(node, kept)
    judged(node, f"{re.escape(kept)} succeeded", starts=1)
    deliver(node, delivered, "updated")


def upgrade(image: str, work: str) -> None:
    """The previous release updates, rolls back and updates again: with UEFI and an encrypted disk, and with BIOS."""
    previous = build_previous(image, work)
    abandoned = f"{version_of(image)}-1"
    kept = f"{version_of(image)}-2"
    updates = volume(work, [variant(image, work, abandoned, ENDLESS_TRIAL), variant(image, work, kept, PATIENT)])
    for firmware in os.environ.get("CASES", "uefi bios").split():
        uefi = firmware == "uefi"
        node = machine(f"upgrade-{firmware}", previous, work, uefi=uefi, tpm=uefi, extra=updates)
        try:
            set_up(node)
            roll_back_and_update(node, abandoned, kept)
        finally:
            node.cut()


SCENARIOS = {upgrade.__name__: upgrade}
