"""Builds the container image from the program in POSTHOUSE, and runs it with runc as its Compose file specifies."""

import ctypes
import json
import os
import re
import subprocess
import tarfile
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import yaml
from first import answered
from scenarios import check, retried, send, subjects

IMAGE = Path(__file__).resolve().parents[2] / "image"
VERSION = "1.0.0-1"
DATA = "/var/lib/posthouse"
CLONE_NEWNET = 0x40000000


def run(*command: str | Path) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def build(work: Path) -> dict:
    """Extracts a new image archive to `work/layout`, and returns the service of its Compose file."""
    os.environ.update(IMAGE_DEBUG="1", PACKAGE_DEBUG="1", PACKAGE_VERSION=VERSION, PACKAGE_OUT=str(work))
    os.environ["PACKAGE_PROGRAM"] = os.environ["POSTHOUSE"]
    run(IMAGE / "container/build", run(IMAGE / "package/build"), work)
    with tarfile.open(work / f"posthouse-{VERSION}.oci.tar") as archive:
        archive.extractall(work / "layout")
    return yaml.safe_load((work / "compose.yaml").read_text())["services"]["posthouse"]


def create_bundle(bundle: Path, service: dict) -> None:
    run("umoci", "unpack", "--image", f"{bundle.parent}/layout:{service['image']}", bundle)
    volume = bundle.parent / "volume"
    if not volume.exists():
        # Docker and Podman initialise a new volume from the image.
        run("cp", "--archive", f"{bundle}/rootfs{DATA}", volume)
    config = json.loads((bundle / "config.json").read_text())
    [mount] = [mount for mount in config["mounts"] if mount["destination"] == DATA]
    check(service["volumes"] == [f"data:{DATA}"], f"the Compose file has the volumes {service['volumes']}")
    mount.update(type="bind", source=str(volume), options=["bind"])
    config["process"].update(terminal=False, capabilities={}, noNewPrivileges=True)
    config["linux"]["sysctl"] = {name: str(value) for name, value in service["sysctls"].items()}
    (bundle / "config.json").write_text(json.dumps(config))
    # The container has only a loopback interface, so its DNS queries fail at once.
    (bundle / "rootfs/etc/resolv.conf").write_text("nameserver 127.0.0.1\n")


def wait_for_text(file: Path, pattern: str) -> str:
    def search() -> str:
        if found := re.search(pattern, file.read_text()):
            return found[1]
        raise OSError(f"{file} does not match {pattern}")

    return retried(search, 60)


@contextmanager
def container(bundle: Path, service: dict) -> Iterator[list[str]]:
    """Starts a new container and joins its network. Yields the command prefix that runs a program in it."""
    create_bundle(bundle, service)
    name = f"posthouse-test-{os.getpid()}"
    runc = ["runc", "--root", str(bundle / "state")]
    with (bundle / "log").open("w") as log:
        command = [*runc, "run", "--bundle", bundle, "--pid-file", bundle / "pid", name]
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    try:
        pid = wait_for_text(bundle / "pid", r"(\d+)")
        with open(f"/proc/{pid}/ns/net", "rb") as network:
            check(ctypes.CDLL(None).setns(network.fileno(), CLONE_NEWNET) == 0, "cannot join the container's network")
        yield [*runc, "exec", name]
        run(*runc, "kill", name, "TERM")
        check(process.wait(60) == 0, "the server did not stop cleanly")
    finally:
        run(*runc, "delete", "--force", name)
        process.wait()
        print((bundle / "log").read_text())


def check_server(inside: list[str], service: dict) -> None:
    status = run(*inside, "cat", "/proc/1/status")
    check("Uid:\t900\t900" in status and f"CapBnd:\t{0:016}" in status, f"the server is privileged:\n{status}")
    release = json.loads(run(*inside, "cat", "/usr/share/posthouse/release.json"))
    check((release["kind"], release["version"]) == ("container", VERSION), f"the release is {release}")
    check("admin" in run(*inside, "posthouse", "user", "list"), "the command line does not list the administrator")
    for mapping in service["ports"]:
        check(run("ss", "-ltnH", f"sport = :{mapping.rpartition(':')[2]}"), f"nothing listens for {mapping}")


def main(work: Path) -> None:
    service = build(work)
    with container(work / "first", service) as inside:
        answered(4040, wait_for_text(work / "first/log", r"enter this code: +(\S+)\n"))
        retried(lambda: send(25, "kept"), 30)
        check_server(inside, service)
    with container(work / "replacement", service):
        check(retried(lambda: subjects(993), 60) == ["kept"], "the message did not survive in the volume")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        main(Path(folder))
