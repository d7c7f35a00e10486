"""Scenarios of media: two builds are equal, every format holds the same disk and starts on hardware of its kind, CD and
stick install, Secure Boot takes what is signed."""
import hashlib
import json
import os
import re
import subprocess
import tarfile
import time
import xml.etree.ElementTree

from scenarios import ANSWERS, PORTS, SERVES, check, note, retried, send, subjects, version_of
from vm import Machine, with_credential

REPO = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
FORMATS = ("zst", "qcow2", "ova", "vhdx", "iso")
# What a release may weigh, compressed.
LARGEST = 220_000_000


def run(*words, **options):
    return subprocess.run([str(word) for word in words], check=True, capture_output=True, **options).stdout


def sha256(path):
    digest = hashlib.sha256()
    with open(path, "rb") as file:
        while piece := file.read(1 << 20):
            digest.update(piece)
    return digest.hexdigest()


def again(image, work):
    """The folder of a second build of the same commit, in every format: made once, beside the first."""
    folder = os.path.join(work, "again", version_of(image))
    if not os.path.exists(os.path.join(folder, "SHA256SUMS.sig")):
        started = time.monotonic()
        log = os.path.join(work, "again.log")
        with open(log, "wb") as file:
            done = subprocess.run([os.path.join(REPO, "image/build"), *FORMATS], stdout=file, stderr=file,
                                  env=dict(os.environ, IMAGE_OUT=folder))
        check(done.returncode == 0, f"the second build failed: see {log}")
        note("second build, all formats", time.monotonic() - started)
    return folder


def named(folder, ending):
    return os.path.join(folder, f"posthouse-{version_of(folder)}.{ending}")


def same(image, work):
    """Two builds of one commit are equal, bit for bit; hashes, signature and software list fit them."""
    second = again(image, work)
    files = [os.path.basename(named(image, ending)) for ending in ("raw", "update")] + ["packages.tsv"]
    files += [f"parts/{name}" for name in ("root.img", "posthouse.efi", "vmlinuz", "initrd", "cmdline", "release.cfg")]
    different = [name for name in files if sha256(os.path.join(image, name)) != sha256(os.path.join(second, name))]
    check(not different, f"two builds differ (is the first one of this commit?): {different}")
    print(f"  equal: {', '.join(files)}", flush=True)
    signed(image, second)
    software_list(second)


def signed(image, folder):
    told = run("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=folder).decode()
    check("spdx.json: OK" in told, "the software list is not signed")
    key = os.environ.get("IMAGE_SIGNING_KEY") or os.path.join(os.path.dirname(os.path.normpath(image)), "signing.key")
    with open(key + ".pub", encoding="ascii") as file:
        public = file.read().strip()
    pem = os.path.join(folder, "key.pem")
    with open(pem, "w", encoding="ascii") as file:
        # what comes before the 32 bytes of an Ed25519 key (RFC 8410)
        file.write(f"-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEA{public}\n-----END PUBLIC KEY-----\n")

    def verify(path):
        return subprocess.run(["openssl", "pkeyutl", "-verify", "-pubin", "-inkey", pem, "-rawin", "-in", path, "-sigfile",
                               os.path.join(folder, "SHA256SUMS.sig")], capture_output=True).returncode == 0

    check(verify(os.path.join(folder, "SHA256SUMS")), "the signature of the hashes does not fit")
    check(not verify(os.path.join(folder, "packages.tsv")), "the signature fits everything")


def software_list(folder):
    with open(named(folder, "spdx.json"), encoding="utf-8") as file:
        document = json.load(file)
    check(document["spdxVersion"] == "SPDX-2.3" and document["dataLicense"] == "CC0-1.0", "no SPDX 2.3")
    packages = {one["SPDXID"]: one for one in document["packages"]}
    check(len(packages) == len(document["packages"]), "an SPDXID is there twice")
    described = {one["relatedSpdxElement"] for one in document["relationships"]}
    check(described == set(packages), "relationships and packages do not fit")
    known = {(one["name"], one["versionInfo"]) for one in packages.values()}
    with open(os.path.join(folder, "packages.tsv"), encoding="utf-8") as file:
        missing = [line for line in file if tuple(line.split("\t")[:2]) not in known]
    check(not missing, f"not in the software list: {missing}")
    missing = {"posthouse", "busybox-static", "grub-pc-bin", "systemd-boot-efi", "react"} - {name for name, _ in known}
    check(not missing, f"not in the software list: {missing}")
    print(f"  software list: {len(packages)} packages", flush=True)


def formats(image, work):
    """Every format holds the same disk, and starts on hardware of its kind."""
    folder = again(image, work)
    raw = named(folder, "raw")
    unpacked = named(folder, "unpacked.raw")
    run("zstd", "-q", "-d", "-f", named(folder, "raw.zst"), "-o", unpacked)
    check(sha256(unpacked) == sha256(raw), "the packed disk is another one")
    for ending in ("qcow2", "vhdx"):
        run("qemu-img", "check", named(folder, ending))
        # it is larger: what is behind the other one's end is empty
        run("qemu-img", "compare", raw, named(folder, ending))
        room = json.loads(run("qemu-img", "info", "--output=json", named(folder, ending)))["virtual-size"]
        check(room == 16 << 30, f"{ending} has {room} bytes")
    vmdk = appliance(folder)
    sizes = {ending: os.path.getsize(named(folder, ending)) for ending in ("raw.zst", "qcow2", "ova", "vhdx", "iso")}
    print("  " + ", ".join(f"{ending} {size / 1e6:.0f} MB" for ending, size in sizes.items()), flush=True)
    if not os.environ.get("IMAGE_DEBUG"):
        heavy = {ending for ending in sizes if ending != "vhdx" and sizes[ending] > LARGEST}
        check(not heavy, f"larger than {LARGEST // 1_000_000} MB: {heavy}")
    chosen = os.environ.get("CASES", "").split()
    # (name, disk, its format, UEFI, devices to the disk, network card)
    for name, disk, backing, uefi, hardware, card in (
        ("zst", unpacked, "raw", True, ["nvme,serial=1,drive=disk"], "e1000"),
        ("qcow2", named(folder, "qcow2"), "qcow2", False, ["virtio-scsi-pci", "scsi-hd,drive=disk"], "virtio-net-pci"),
        ("ova", vmdk, "vmdk", False, ["pvscsi", "scsi-hd,drive=disk"], "vmxnet3"),
        ("vhdx", named(folder, "vhdx"), "vhdx", True, ["ide-hd,drive=disk,bus=ide.0"], "e1000e"),
    ):
        if chosen and name not in chosen:
            continue
        size = "4G" if name == "zst" else "16G"
        node = Machine(f"format-{name}", work, disk, uefi=uefi, size=size, ports=PORTS, backing=backing, disk=hardware, card=card)
        node.power_on(with_credential(ANSWERS))
        try:
            node.expect(SERVES, 120)
            note(f"{name} on {hardware[0].split(',')[0]} and {card}: power-on to serving", time.monotonic() - node.started)
            retried(lambda: send(node.ports[25], name), 30)
            check(retried(lambda: subjects(node.ports[993]), 30) == [name], "the message is not there")
            node.power_off()
        finally:
            node.cut()


def appliance(folder):
    """Looks into the OVA as a hypervisor does; returns its disk."""
    with tarfile.open(named(folder, "ova")) as archive:
        names = archive.getnames()
        check([name.rsplit(".", 1)[1] for name in names] == ["ovf", "mf", "vmdk"], f"wrong order in the OVA: {names}")
        archive.extractall(folder)
    descriptor, manifest, disk = (os.path.join(folder, name) for name in names)
    with open(manifest, encoding="ascii") as file:
        sums = dict(re.findall(r"SHA256\((.+?)\)= (\w+)", file.read()))
    check(sums == {os.path.basename(path): sha256(path) for path in (descriptor, disk)}, "the manifest does not fit")
    spaces = {"ovf": "http://schemas.dmtf.org/ovf/envelope/1",
              "rasd": "http://schemas.dmtf.org/wbem/wscim/1/cim-schema/2/CIM_ResourceAllocationSettingData"}
    root = xml.etree.ElementTree.parse(descriptor).getroot()
    file, entry = root.find("ovf:References/ovf:File", spaces), root.find("ovf:DiskSection/ovf:Disk", spaces)
    attribute = "{" + spaces["ovf"] + "}"
    check(file.get(attribute + "href") == os.path.basename(disk), "the descriptor names another disk")
    check(int(file.get(attribute + "size")) == os.path.getsize(disk), "the descriptor has another size")
    check(entry.get(attribute + "fileRef") == file.get(attribute + "id"), "disk and file do not fit")
    kinds = {item.findtext("rasd:ResourceType", namespaces=spaces) for item in root.iterfind(".//ovf:Item", spaces)}
    check({"3", "4", "6", "10", "17"} <= kinds, f"processor, memory, controller, network or disk is missing: {kinds}")
    info = json.loads(run("qemu-img", "info", "--output=json", disk))
    check(info["virtual-size"] == int(entry.get(attribute + "capacity")) << 30, "the descriptor has another capacity")
    check(info["format-specific"]["data"]["create-type"] == "streamOptimized", "the disk is not stream-optimized")
    # the disk in it is larger: what is behind the other one's end is empty
    run("qemu-img", "compare", named(folder, "raw"), disk)
    return disk


def installer(image, work):
    """The release is copied from a CD or a stick to a disk, which starts with new ids."""
    folder = image if os.path.exists(named(image, "iso")) else again(image, work)
    stick = ["-device", "qemu-xhci", "-device", "usb-storage,drive=medium,bootindex=0"]
    cd = ["-device", "ide-cd,drive=medium,bus=ide.1,bootindex=0"]
    chosen = os.environ.get("CASES", "").split()
    for name, medium, uefi, connection in (
        ("cd-uefi", named(folder, "iso"), True, cd),
        ("cd-bios", named(folder, "iso"), False, cd),
        ("stick-uefi", named(folder, "iso"), True, stick),
        ("stick-bios", named(folder, "iso"), False, stick),
        ("flashed-bios", None, False, stick),
    ):
        if chosen and name not in chosen:
            continue
        writable = medium is None
        if writable:
            medium = os.path.join(work, "stick.img")
            run("cp", "--sparse=always", named(image, "raw"), medium)
            os.truncate(medium, 4 << 30)
        # a medium that was there before is on the new machine's disk, too
        node = Machine(f"install-{name}", work, None, uefi=uefi, size="6G", ports=PORTS)
        drive = f"file={medium},if=none,id=medium,format=raw" + ("" if writable else ",readonly=on")
        node.power_on(["-drive", drive, *connection])
        try:
            install(node, name, "not set up yet" if writable else "installs Posthouse on a disk")
            # the stick is forgotten in the machine: the disk that the firmware starts is the one that runs
            left = connection[:-1] + [connection[-1].replace("bootindex=0", "bootindex=9")] if writable else []
            node.hardware = ["-device", "virtio-blk-pci,drive=disk,bootindex=1"]
            node.power_on(with_credential(ANSWERS) + (["-drive", drive, *left] if left else []))
            node.expect(SERVES, 120)
            retried(lambda: send(node.ports[25], name), 30)
            check(retried(lambda: subjects(node.ports[993]), 30) == [name], "the message is not there")
            node.power_off()
            ids, released = partition_ids(node.disk, "qcow2"), partition_ids(named(image, "raw"), "raw")
            check(len(ids) == 6 and not ids & released, f"the disk has ids of the medium: {ids & released}")
        finally:
            node.cut()
        os.unlink(node.disk)


def install(node, name, greeting):
    node.expect(greeting, 120)
    node.screen("medium")
    node.choose("Install on a disk")
    node.answer("Disk number", "7")
    node.expect("one of the listed numbers")
    node.answer("Disk number", "1")
    node.answer("Type", "yes")
    node.expect("Nothing was changed")
    node.back()
    node.choose("Install on a disk")
    node.answer("Disk number", "1")
    node.answer("Type", "erase vda")
    started = time.monotonic()
    node.expect("Remove the USB stick or CD", 300)
    note(f"{name}: written and checked", time.monotonic() - started)
    node.screen("installed")
    node.answer("press Enter")
    node.wait_off()


def partition_ids(disk, kind):
    """Of the disk and its partitions."""
    head = disk + ".head"
    run("qemu-img", "dd", "-f", kind, "-O", "raw", "bs=1M", "count=1", f"if={disk}", f"of={head}")
    with open(head, "rb") as file:
        table = file.read()
    os.unlink(head)
    # of the disk in the header, of each partition in an entry of 128 bytes behind it
    places = [512 + 56] + [1024 + 128 * number + 16 for number in range(5)]
    return {table[place:place + 16].hex() for place in places} - {"00" * 16}


def secureboot(image, work):
    """With Secure Boot the firmware refuses what is not signed, and starts what is signed with an enrolled key."""
    disk, keys = os.path.join(work, "secureboot.img"), "/usr/share/ovmf/PkKek-1-snakeoil"
    run("cp", "--sparse=always", named(image, "raw"), disk)
    secret = os.path.join(work, "secureboot.key")
    # a test's key, with a password that everybody knows
    run("openssl", "rsa", "-in", f"{keys}.key", "-passin", "pass:snakeoil", "-out", secret)
    for signed in (False, True):
        if signed:
            for name in ("EFI/BOOT/BOOTX64.EFI", f"EFI/Linux/posthouse_{version_of(image)}.efi"):
                sign(disk, name, secret, f"{keys}.pem", work)
        node = Machine(f"secureboot-{signed}", work, disk)
        node.board = "q35,smm=on"
        node.firmware = "/usr/share/OVMF/OVMF_CODE_4M.secboot.fd"
        run("cp", "/usr/share/OVMF/OVMF_VARS_4M.snakeoil.fd", node.variables)
        node.power_on(["-global", "driver=cfi.pflash01,property=secure,value=on"])
        try:
            node.expect("not set up yet" if signed else "Access Denied", 180)
            node.screen("end")
        finally:
            node.cut()


def sign(disk, name, key, certificate, work):
    """Signs a program on the boot partition, which begins behind two MiB."""
    path, partition = os.path.join(work, "program.efi"), f"{disk}@@2M"
    run("mcopy", "-o", "-n", "-i", partition, f"::{name}", path)
    run("sbsign", "--key", key, "--cert", certificate, "--output", path, path)
    run("mcopy", "-o", "-i", partition, path, f"::{name}")


SCENARIOS = {one.__name__: one for one in (same, formats, installer, secureboot)}
