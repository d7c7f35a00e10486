"""Publishes small releases with the program in POSTHOUSE, and verifies them with apt and the manual's commands."""

import json
import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

REPO = Path(__file__).resolve().parents[2]
PROGRAM = os.environ["POSTHOUSE"]
VERSION = re.findall(r'(?m)^version = "(.*)"', (REPO / "Cargo.toml").read_text())[0]


class CommandError(Exception):
    """A command failed. The message is its output."""


class ReleaseFolder(unittest.TestCase):
    def setUp(self) -> None:
        self.work = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.site = self.work / "web site"
        self.key = self.work / "first.key"
        self.script("new-key", self.key)

    def command(self, *words: str | Path, **settings: str) -> str:
        # Nothing else is inherited, so the test cannot touch a publisher's real key or folder.
        environment = {"PATH": os.environ["PATH"], "HOME": self.work, "IMAGE_DEBUG": "1", "IMAGE_BUILDER": PROGRAM}
        environment |= {"IMAGE_SIGNING_KEY": self.key, "RELEASE_DIR": self.site, **settings}
        done = subprocess.run(words, env=environment, cwd=self.work, check=False, capture_output=True, text=True)
        if done.returncode:
            raise CommandError(done.stdout + done.stderr)
        return (done.stdout + done.stderr).strip()

    def script(self, name: str, *arguments: str | Path, **settings: str) -> str:
        return self.command(REPO / "image/release" / name, *arguments, **settings)

    def release(self, openssl: str = "3.0", **settings: str) -> str:
        """Publishes an update and a package without real contents, and returns their version."""
        version = self.script("next-version", **settings)
        files = Path(tempfile.mkdtemp(dir=self.work))
        tree = Path(tempfile.mkdtemp(dir=self.work))
        for part in ("posthouse.efi", "vmlinuz", "initrd", "release.cfg", "root.img"):
            (tree / part).write_text(version)
        update = files / f"posthouse-{version}.update"
        self.command(PROGRAM, "update", "pack", tree, "--release", version, "--key", self.key, "--output", update)
        (tree / "DEBIAN").mkdir()
        (tree / "DEBIAN/control").write_text(f"Package: posthouse\nVersion: {version}\nArchitecture: amd64\n")
        self.command("dpkg-deb", "--build", tree, files)
        (files / "packages.tsv").write_text(f"openssl\t{openssl}\nzstd\t1.5\n")
        self.script("publish", version, files, **settings)
        return version

    def index(self) -> dict:
        return json.loads((self.site / "releases.index").read_text().partition("\n")[2])

    def contents(self) -> dict[Path, bytes]:
        return {path: path.read_bytes() for path in self.site.rglob("*") if path.is_file()}

    def verify(self, version: str) -> None:
        commands = re.findall(r"(?s)```sh\n(.*?)```", (REPO / "docs/guide/download.md").read_text())[0]
        self.command("env", "--chdir", self.site / version, "bash", "-ec", commands)

    def apt_download(self, installed: str, days_later: int = 0) -> str:
        """Returns the version that apt downloads on a system that has the keyring of release `installed`."""
        root = Path(tempfile.mkdtemp(dir=self.work))
        for folder in ("etc/apt", "var/lib/apt/lists/partial", "var/cache/apt"):
            (root / folder).mkdir(parents=True)
        keyring = shutil.copy(self.site / installed / "posthouse-archive-keyring.gpg", root)
        (root / "site").symlink_to(self.site)
        (root / "etc/apt/sources.list").write_text(f"deb [signed-by={keyring}] copy:{root}/site apt/\n")
        (root / "apt.conf").write_text(f'Dir "{root}";\nAPT::Sandbox::User "root";\n')
        apt = ["env", "--chdir", root, f"APT_CONFIG={root}/apt.conf", "faketime", "-f", f"+{days_later}d", "apt-get"]
        self.assertNotIn("Conflicting distribution", self.command(*apt, "update"))
        self.command(*apt, "download", "posthouse")
        return next(root.glob("*.deb")).name.split("_")[1]

    def rotate(self, name: str) -> None:
        self.script("new-key", self.work / name, self.key)
        self.key = self.work / name

    def test_rebuild_is_a_newer_version(self) -> None:
        self.assertEqual(self.release(), VERSION)
        self.assertEqual(self.release(openssl="3.1", RELEASE_SECURITY="1"), f"{VERSION}-1")
        security = {release["version"]: release["security"] for release in self.index()["releases"]}
        self.assertEqual(security, {VERSION: False, f"{VERSION}-1": True})
        notes = (self.site / f"{VERSION}-1/NOTES.txt").read_text()
        self.assertIn("- openssl: 3.0 -> 3.1\n\n", notes)
        self.assertIn("This is a security update.", notes)
        self.release(IMAGE_VERSION=f"{VERSION}-9")
        self.assertEqual(self.release(), f"{VERSION}-10")
        self.assertEqual(self.apt_download(VERSION), f"{VERSION}-10")
        self.assertEqual(self.script("next-version"), f"{VERSION}-11")

    def test_web_server_can_read_every_linked_file(self) -> None:
        self.release(POSTHOUSE_SUPPORT_CONTACT="https://example.test/?a&b")
        page = (self.site / "index.html").read_text()
        self.assertIn("Support: https://example.test/?a&amp;b\nSecurity reports: not set by the publisher", page)
        links = {self.site / link for link in re.findall(r'href="(.*?)"', page)}
        self.assertEqual(links, {self.site / "releases.index", *(self.site / VERSION).iterdir()})
        self.assertEqual([path for path in self.site.rglob("*") if not path.stat().st_mode & 0o004], [])

    def test_changed_files_fail_verification(self) -> None:
        self.verify(self.release())
        (self.site / VERSION / f"posthouse_{VERSION}_amd64.deb").write_text("changed")
        self.assertRaisesRegex(CommandError, "deb: FAILED", self.verify, VERSION)
        self.assertRaisesRegex(CommandError, "Hash Sum mismatch", self.apt_download, VERSION)
        self.command("sed", "-i", "/deb$/d", self.site / VERSION / "SHA256SUMS")
        self.assertRaisesRegex(CommandError, "Signature Verification Failure", self.verify, VERSION)

    def test_renewal_extends_both_indexes(self) -> None:
        self.release()
        before = self.index()
        self.assertRaisesRegex(CommandError, "expired", self.apt_download, VERSION, 91)
        self.command("faketime", "-f", "+80d", REPO / "image/release/renew")
        self.assertEqual(self.apt_download(VERSION, 91), VERSION)
        self.assertGreaterEqual(self.index()["expires"], before["expires"] + 80 * 86400 - 1)
        self.assertEqual(self.index()["releases"], before["releases"])

    def test_systems_follow_key_rotations_and_drop_retired_keys(self) -> None:
        self.release()
        shutil.copytree(self.site / "apt", self.work / "first-apt")
        self.rotate("second.key")
        self.assertRaisesRegex(CommandError, "did not sign the latest release", self.script, "renew")
        second = self.release()
        self.rotate("third.key")
        third = self.release()
        self.verify(third)
        for installed in (VERSION, second, third):
            self.assertEqual(self.apt_download(installed), third)
        shutil.copytree(self.work / "first-apt", self.site / "apt", dirs_exist_ok=True)
        self.assertRaisesRegex(CommandError, "is not signed", self.apt_download, third)

    def test_mistakes_leave_the_folder_unchanged(self) -> None:
        self.release()
        before = self.contents()
        mistakes = {
            "set IMAGE_SIGNING_KEY": {"IMAGE_SIGNING_KEY": ""},
            "typo.key is missing": {"IMAGE_SIGNING_KEY": "typo.key"},
            "set RELEASE_DIR": {"RELEASE_DIR": ""},
            "keep the signing key outside": {"RELEASE_DIR": str(self.work)},
            "signing key outside": {"IMAGE_DEBUG": "", "XDG_CACHE_HOME": str(self.work)},
            "not newer": {"IMAGE_VERSION": VERSION},
            "neither X.Y.Z": {"IMAGE_VERSION": f"{VERSION}+1"},
            "must be 0 or 1": {"RELEASE_SECURITY": "yes"},
            "must be an HTTP": {"POSTHOUSE_SOURCE_URL": "example.test"},
        }
        for message, settings in mistakes.items():
            self.assertRaisesRegex(CommandError, message, self.release, **settings)
        self.assertRaisesRegex(CommandError, "already exists", self.script, "new-key", self.key)
        self.script("new-key", "unrelated.key")
        self.assertRaisesRegex(CommandError, "not signed", self.release, IMAGE_SIGNING_KEY="unrelated.key")
        shutil.copy(self.work / "unrelated.key.apt", f"{self.key}.apt")
        self.assertRaisesRegex(CommandError, "apt/InRelease is not signed", self.release)
        self.assertEqual(self.contents(), before)


if __name__ == "__main__":
    unittest.main()
