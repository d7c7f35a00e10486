"""od-bind.py SOCKET: decides the simple binds of Open Directory for slapd's `sock` overlay. Not for use by hand.

Apple's slapd asks the KDC, and answers every failure with result 50 and no text (back-bdb/bind.c). Only a name without an entry gets 49.
"""

import socketserver
import subprocess
import sys

ADMIN = "cn=admin,dc=od,dc=example,dc=test"
INSUFFICIENT_ACCESS = 50


def succeeds(command: list[str], stdin: bytes = b"") -> bool:
    return subprocess.run(command, input=stdin, capture_output=True, check=False).returncode == 0


def exists(dn: str) -> bool:
    return succeeds(["ldapsearch", "-x", "-H", "ldap://10.78.0.10", "-D", ADMIN, "-w", "Admin-Pass-2026", "-s", "base", "-b", dn, "1.1"])


class Bind(socketserver.StreamRequestHandler):
    def read_request(self) -> tuple[str, bytes]:
        fields: dict[bytes, bytes] = {}
        while b"credlen" not in fields:
            name, _, value = self.rfile.readline().rstrip(b"\n").partition(b": ")
            fields[name] = value
        rest = self.rfile.read(len(b"cred: ") + int(fields[b"credlen"]) + 2)
        return fields[b"dn"].decode(), rest[len(b"cred: ") : -2]

    def handle(self) -> None:
        dn, password = self.read_request()
        if dn == ADMIN or not exists(dn):
            self.wfile.write(b"CONTINUE\n")
            return
        name = dn.partition(",")[0].partition("=")[2]
        # For an expired password, kinit asks for a new one and fails at the end of its input.
        is_valid = succeeds(["kinit", "-c", "MEMORY:", f"{name}@OD.EXAMPLE.TEST"], password + b"\n")
        print("accepted" if is_valid else "refused", name)
        self.wfile.write(f"RESULT\ncode: {0 if is_valid else INSUFFICIENT_ACCESS}\n".encode())


socketserver.ThreadingUnixStreamServer(sys.argv[1], Bind).serve_forever()
