"""Reads and posts with Python's nntplib. tests/tests/it/cluster/nntp.rs runs it.

Arguments: the NNTPS port, the NNTP port, the CA file and the password of anna, who may post to both groups.
"""

import datetime
import nntplib
import ssl
import sys

TLS_PORT, PLAIN_PORT, CA, PASSWORD = int(sys.argv[1]), int(sys.argv[2]), sys.argv[3], sys.argv[4]
NEWS, TALK = "example.test.news", "example.test.talk.small-talk"
ARTICLE = (
    f"From: Anna <anna@example.test>\r\nNewsgroups: {NEWS},\r\n {TALK}\r\nSubject: =?utf-8?q?Gr=C3=BC=C3=9Fe?=\r\n"
    "Message-ID: <first@example.test>\r\n\r\n.dot\r\n.\r\nend\r\n"
).encode()


def post(context: ssl.SSLContext) -> None:
    with nntplib.NNTP_SSL("localhost", TLS_PORT, "anna", PASSWORD, ssl_context=context, readermode=True) as client:
        assert "POST" in client.getcapabilities()
        assert {(one.group, one.flag) for one in client.list("*,!*.talk")[1]} == {(NEWS, "y"), (TALK, "y")}
        assert client.description(TALK) == "Talk/Small Talk"
        assert client.post(ARTICLE).startswith("240")
        reply = f"Newsgroups: {NEWS}\r\nSubject: Re: first\r\nReferences: <first@example.test>\r\n\r\nYes.\r\n"
        assert client.post(reply.encode()).startswith("240")


def read(context: ssl.SSLContext) -> None:
    with nntplib.NNTP("localhost", PLAIN_PORT) as client:
        client.starttls(context)
        client.login("anna", PASSWORD, usenetrc=False)
        assert client.group(TALK)[1:4] == (1, 1, 1)
        assert client.group(NEWS)[1:4] == (2, 1, 2)
        (_, first), (_, second) = client.over((1, None))[1]
        assert nntplib.decode_header(first["subject"]) == "Grüße"
        assert (second["references"], second["from"]) == ("<first@example.test>", "<anna@example.test>")
        lines = client.article(1)[1].lines
        assert lines[-3:] == [b".dot", b".", b"end"]
        assert (int(first[":bytes"]), int(first[":lines"])) == (sum(len(line) + 2 for line in lines), 3)
        assert client.next()[1:] == (2, second["message-id"])
        assert client.last()[1:] == (1, "<first@example.test>")
        assert client.body(second["message-id"])[1].lines == [b"Yes."]
        assert client.xhdr("Subject", "2-")[1] == [("2", "Re: first")]
        now, day = client.date()[1], datetime.timedelta(days=1)
        assert (len(client.newgroups(now - day)[1]), len(client.newgroups(now + day)[1])) == (3, 0)
        assert "XPAT" in " ".join(client.help()[1])


def main() -> None:
    context = ssl.create_default_context(cafile=CA)
    post(context)
    read(context)
    print("ok")


main()
