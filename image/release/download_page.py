"""Prints the start page of the release folder, because not every web server lists files: download_page.py RELEASE"""

import sys
from html import escape
from pathlib import Path

import publisher

# The first suffix that matches a file applies.
PURPOSES = {
    "NOTES.txt": "Release notes",
    ".iso": "Installer for physical machines",
    ".vhdx": "Appliance for Hyper-V",
    ".ova": "Appliance for VMware and VirtualBox",
    ".qcow2": "Appliance for Proxmox and KVM",
    ".raw.zst": "Appliance as a raw disk image",
    ".update": "Update for installed appliances",
    ".deb": "Debian package",
    ".oci.tar": "Container image",
    "compose.yaml": "Compose file for the container image",
    ".source.tar.gz": "Source code and manual",
    ".oci.spdx.json": "Software list of the container image",
    ".spdx.json": "Software list of the appliance",
    "packages.tsv": "Debian packages in the appliance, with their source packages",
    "SHA256SUMS": "Checksums",
    "SHA256SUMS.sig": "Signature of the checksums",
    "release.pub": "Public key",
    ".gpg": "Public key of the apt repository",
}


def row(file: Path) -> str:
    purpose = next((text for suffix, text in PURPOSES.items() if file.name.endswith(suffix)), "")
    name = escape(file.name)
    return f'<tr><td><a href="{escape(file.parent.name)}/{name}">{name}</a></td><td>{purpose}</td></tr>'


def page(release: Path) -> str:
    title = escape(f"Posthouse {release.name}")
    rows = "\n".join(row(file) for file in sorted(release.iterdir()))
    return f"""<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>{title}</title>
<style>body {{ font-family: sans-serif; margin: 2em }} th, td {{ padding: .2em 2em .2em 0; text-align: left }}</style>
<h1>{title}</h1>
<table>
<tr><th>File</th><th>Purpose</th></tr>
{rows}
</table>
<p>To verify and install these files, see <code>docs/guide/download.md</code> in the source code.</p>
<p>To be notified of updates, enter the URL of the <a href="releases.index">release index</a>
under <i>System &rsaquo; Updates</i> in the admin console.</p>
<h2>Publisher</h2>
<pre>{escape(publisher.contacts())}</pre>
</html>"""


if __name__ == "__main__":
    print(page(Path(sys.argv[1])))
