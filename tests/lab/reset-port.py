"""Accepts connections on the given ports and resets them, as Windows does on its TLS ports while it has no certificate."""

import select
import socket
import struct
import sys

listeners = [socket.create_server(("", int(port))) for port in sys.argv[1:]]
while True:
    for listener in select.select(listeners, [], [])[0]:
        connection, _ = listener.accept()
        with connection:
            # The reset follows the client's first bytes.
            select.select([connection], [], [], 1)
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
