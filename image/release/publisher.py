"""Prints the publisher's build settings as text, or as fields of a Debian package: publisher.py text|control"""

import os
import re
import sys

URL = r"https?://[^\s<>\"]+"
EMAIL = r"[\w.+-]+@[\w.-]+"
LABELS = {
    "POSTHOUSE_DOWNLOAD_URL": "Downloads",
    "POSTHOUSE_SOURCE_URL": "Source code",
    "POSTHOUSE_SUPPORT_CONTACT": "Support",
    "POSTHOUSE_SECURITY_CONTACT": "Security reports",
}


def setting(name: str) -> str:
    """Returns a setting, which is empty if it is not set. Exits if it is invalid."""
    value = os.environ.get(name, "")
    is_contact = name.endswith("_CONTACT")
    if value and not re.fullmatch(f"{URL}|{EMAIL}" if is_contact else URL, value):
        sys.exit(f"{name} must be an HTTP or HTTPS URL{' or an email address' if is_contact else ''}")
    return value


def contacts() -> str:
    lines = [f"{label}: {setting(name) or 'not set by the publisher'}" for name, label in LABELS.items()]
    if not all(map(setting, LABELS)):
        lines.append("Where no address is set, contact whoever supplied this build.")
    return "\n".join(lines)


def control_fields() -> str:
    support = setting("POSTHOUSE_SUPPORT_CONTACT")
    lines = [f"Maintainer: Posthouse <{support}>" if re.fullmatch(EMAIL, support) else "Maintainer: Posthouse"]
    if homepage := setting("POSTHOUSE_DOWNLOAD_URL"):
        lines.append(f"Homepage: {homepage}")
    return "\n".join(lines)


if __name__ == "__main__":
    print({"text": contacts, "control": control_fields}[sys.argv[1]]())
