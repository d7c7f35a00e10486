"""Writes NOTES.txt into the folder of a release."""

import argparse
import re
from collections.abc import Iterator
from pathlib import Path

import publisher

CHANGELOG = Path(__file__).resolve().parents[2] / "CHANGELOG.md"


def debian_packages(release: Path) -> dict[str, str]:
    """Returns the version of each package in the appliance, or nothing if the list has been deleted."""
    table = release / "packages.tsv"
    rows = [line.split("\t") for line in table.read_text().splitlines()] if table.exists() else []
    return {row[0]: row[1] for row in rows}


def package_changes(previous: Path, release: Path) -> Iterator[str]:
    old = debian_packages(previous)
    new = debian_packages(release)
    if old and new:
        changed = sorted(name for name in old | new if old.get(name) != new.get(name))
        yield f"## Debian packages in the appliance, compared with {previous.name}"
        lines = [f"- {name}: {old.get(name, 'absent')} -> {new.get(name, 'absent')}" for name in changed]
        yield "\n".join(lines) or "No package has changed."


def paragraphs(options: argparse.Namespace) -> Iterator[str]:
    yield f"# Posthouse {options.version}"
    if options.security:
        yield "This is a security update."
    yield publisher.contacts()
    if options.previous:
        yield from package_changes(options.previous, options.folder)
    heading = options.version.partition("-")[0] + "\n"
    for section in re.split(r"(?m)^## ", CHANGELOG.read_text(encoding="utf-8")):
        if section.startswith(heading):
            yield f"## Changes in {section.strip()}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("version")
    parser.add_argument("folder", type=Path)
    parser.add_argument("--previous", type=Path, help="the folder of the previous release")
    parser.add_argument("--security", action="store_true")
    options = parser.parse_args()
    # The byte order mark tells browsers the encoding, which static web servers often omit.
    (options.folder / "NOTES.txt").write_text("\n\n".join(paragraphs(options)) + "\n", encoding="utf-8-sig")


if __name__ == "__main__":
    main()
