"""The scenario in which three appliances share a floating address and lose its holder."""
import http.server
import imaplib
import json
import queue
import ssl
import threading
import time
from typing import Any

from fleet import address, fixed, in_network, invite, joined, machines, wait_for_status
from scenarios import PASSWORD, SERVES, Page, check, note, retried, send, subjects
from vm import SLOW, Failed, with_credential

FLOATING = "10.77.0.100"
HOST_NAME = "mail.example.test"
# The address of the scenario's own end of the switch.
WEBHOOK = ("10.77.0.1", 8080)


class Webhook(http.server.BaseHTTPRequestHandler):
    """Receives the alerts of a JSON channel."""

    alerts: queue.Queue[dict[str, Any]] = queue.Queue()

    def do_POST(self) -> None:
        for alert in json.loads(self.rfile.read(int(self.headers["Content-Length"])))["alerts"]:
            self.alerts.put(alert)
        self.send_response(204)
        self.end_headers()


def wait_for_alert(kind: str) -> dict[str, Any]:
    deadline = time.monotonic() + 120 * SLOW
    try:
        while (alert := Webhook.alerts.get(timeout=max(deadline - time.monotonic(), 0)))["kind"] != kind:
            print(f"  another alert arrived: {alert['message']}", flush=True)
    except queue.Empty:
        raise Failed(f"the alert {kind} did not arrive") from None
    return alert


def holder() -> int:
    """Returns the node that holds the address. It raises OSError until all three nodes are eligible."""
    [site] = json.loads(Page(4040, FLOATING).ask("GET", "floating-addresses").text)
    if not site["holder"] or not all(node["eligible"] for node in site["nodes"]):
        raise OSError(f"the site is not ready: {site}")
    return int(site["holder"])


def open_inbox() -> imaplib.IMAP4_SSL:
    """Signs in at the floating address with a short timeout, so that a lost packet does not dominate the measurement."""
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    client = imaplib.IMAP4_SSL(FLOATING, 993, ssl_context=context, timeout=SLOW)
    client.sock.settimeout(30 * SLOW)
    client.login("admin", PASSWORD)
    client.select("INBOX", readonly=True)
    return client


def configure() -> None:
    """Sends the requests of the forms for the floating address and for an alert channel."""
    console = retried(lambda: Page(4040, address(1)), 60)
    console.ask("PUT", "floating-addresses", {"addresses": [FLOATING], "host_name": HOST_NAME})
    console.ask("POST", "alerts/channels", {"name": "Operations", "kind": "json", "url": f"http://{WEBHOOK[0]}:{WEBHOOK[1]}/"})


def failover(image: str, work: str) -> None:
    """Three machines get a floating address without a shell. Its holder loses power while a client reads mail, and an alert arrives."""
    with in_network():
        nodes = machines("failover", image, work, 3)
        webhook = http.server.HTTPServer(WEBHOOK, Webhook)
        threading.Thread(target=webhook.serve_forever, daemon=True).start()
        try:
            joined(nodes[0], nodes[1])
            nodes[2].power_on(with_credential(f'host = "n3.example.test"\njoin = "{invite(nodes[0])}"\n{fixed(3)}'))
            nodes[2].expect(SERVES, 180)
            wait_for_status(nodes[1])
            configure()
            retried(lambda: send(25, "before", FLOATING), 60)
            check("before" in retried(lambda: subjects(993, FLOATING), 60), "the message did not arrive")

            lost, reader = retried(holder, 60), retried(open_inbox, 60)
            check(reader.search(None, "SUBJECT", "before")[1] != [b""], "the client cannot read mail")
            nodes[lost - 1].cut()
            began = time.monotonic()
            check(retried(open_inbox, 60).search(None, "SUBJECT", "before")[1] != [b""], "the message is missing")
            note("failover: the client reads mail again", time.monotonic() - began)
            retried(lambda: send(25, "after", FLOATING), 60)

            alert = wait_for_alert("node_unreachable")
            note("failover: the alert arrives", time.monotonic() - began)
            check(alert["node"] == lost and alert["url"].startswith(f"https://{HOST_NAME}/"), f"unexpected alert: {alert}")
            check("after" in subjects(993, FLOATING), "the second message did not arrive")
        finally:
            webhook.shutdown()
            webhook.server_close()
            for node in nodes:
                node.cut()


SCENARIOS = {"failover": failover}
