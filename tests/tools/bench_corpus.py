"""Generates business mail for benchmarks. A message depends only on its number."""

import base64
import email.utils
import itertools
import random
import shutil
import string
import subprocess
import tempfile
import time
from pathlib import Path

VOCABULARY = 200_000
# One message in MARKERS contains each marker word, and one in COMMON_EVERY contains COMMON_WORD.
MARKERS = 1000
COMMON_WORD, COMMON_EVERY = "quarterly", 10
# The average size of an attachment in base64, and the number of messages in 1,000 that have one of this size.
ATTACHMENTS = {0: 708, 40_000: 150, 200_000: 110, 800_000: 29, 4_000_000: 3}
FILE_TYPES = {
    "pdf": "application/pdf",
    "jpg": "image/jpeg",
    "docx": "application/vnd.openxmlformats-officedocument.wordprocessingml.document",
}
ALPHABET = (string.ascii_letters + string.digits + "+/").encode()
BASE64_LINE = 78
THREAD_LENGTH = 3
FIRST_DATE, SECONDS_APART = 1_600_000_000, 300


def vocabulary(chance: random.Random) -> list[str]:
    """Returns synthetic words in the order of their frequency. The frequent ones are short."""
    onsets = ["b", "ch", "d", "f", "g", "h", "k", "l", "m", "n", "p", "r", "s", "st", "t", "v", "w", "z"]
    syllables = list(map("".join, itertools.product(onsets, [*"aeiou", "ei", "au"], ["", "", *"nrsl"])))
    words: dict[str, None] = {}
    while len(words) < VOCABULARY:
        least = 1 if len(words) < 10 else 2
        words["".join(chance.choices(syllables, k=chance.randint(least, least + (len(words) > 200) * 2)))] = None
    return list(words)


def marker(number: int) -> str:
    """Returns the rare word of a message. The vocabulary has no q, x or y, so no other word contains it."""
    return "qy" + "".join("bdfgklmnpr"[int(digit)] + "a" for digit in f"{number % MARKERS:03}") + "x"


def received(number: int) -> str:
    return time.strftime("%d-%b-%Y %H:%M:%S +0000", time.gmtime(FIRST_DATE + number * SECONDS_APART))


def crlf_base64(data: bytes) -> bytes:
    return base64.encodebytes(data).replace(b"\n", b"\r\n")


class Corpus:
    """Assembles messages from pools of lines and of base64, which is fast enough for tens of gigabytes."""

    def __init__(self) -> None:
        chance = random.Random(1)
        words = vocabulary(chance)
        zipf = list(itertools.accumulate(1 / rank for rank in range(1, VOCABULARY + 1)))
        self.lines = [" ".join(chance.choices(words, cum_weights=zipf, k=10)).capitalize() for _ in range(100_000)]
        self.names = words[1000:1400]
        self.base64 = crlf_base64(chance.randbytes(57 * 100_000))

    def own_lines(self, number: int) -> list[str]:
        chance = random.Random(f"text {number}")
        return chance.choices(self.lines, k=chance.randint(2, 20))

    def headers(self, number: int, user: str, chance: random.Random) -> str:
        first = number - number % THREAD_LENGTH
        name, family, company = chance.sample(self.names, 3)
        domain, date = f"{company}.example", email.utils.formatdate(FIRST_DATE + number * SECONDS_APART)
        subject = " ".join(self.own_lines(first)[0].split()[:5])
        *earlier, own = (f"<{random.Random(one).getrandbits(96):x}.{one}@mail.example>" for one in range(first, number + 1))
        signature = "\r\n\t".join(crlf_base64(chance.randbytes(256)).decode().split())
        lines = [f"Return-Path: <{name}.{family}@{domain}>"]
        for source, target in ((f"out.{domain}", "mail.example.test"), (f"hub.{domain}", f"out.{domain}"), (name, f"hub.{domain}")):
            lines += [
                f"Received: from {source} ({source} [192.0.2.{chance.randrange(256)}])",
                "\t(using TLSv1.3 with cipher TLS_AES_256_GCM_SHA384 (256/256 bits))",
                f"\tby {target} with ESMTPS id {chance.getrandbits(48):X}",
                f"\tfor <{user}@example.test>; {date}",
            ]
        lines += [
            f"Authentication-Results: mx.example; dkim=pass header.d={domain}; spf=pass; dmarc=pass",
            f"DKIM-Signature: v=1; a=rsa-sha256; c=relaxed/relaxed; d={domain}; s=mail;",
            "\th=from:to:subject:date:message-id:mime-version:content-type;",
            f"\tbh={base64.b64encode(chance.randbytes(32)).decode()};\r\n\tb={signature}",
            f"From: {name.title()} {family.title()} <{name}.{family}@{domain}>",
            f"To: {user}@example.test\r\nSubject: {'Re: ' * bool(earlier)}{subject}\r\nDate: {date}\r\nMessage-ID: {own}",
        ]
        if earlier:
            lines += [f"In-Reply-To: {earlier[-1]}", "References: " + "\r\n ".join(earlier)]
        return "\r\n".join([*lines, "MIME-Version: 1.0", ""])

    def alternatives(self, number: int, words: str) -> str:
        """Returns the text and the HTML of a message, which quote the earlier messages of its thread."""
        lines = [*self.own_lines(number), f"Order {number * 7919 % 10**8:08} {words}"]
        text, html = list(lines), [f'<p class="MsoNormal"><span style="font-size:11pt">{line}</span></p>' for line in lines]
        for depth in range(1, number % THREAD_LENGTH + 1):
            quoted = self.own_lines(number - depth)
            text += ["", *(f"{'>' * depth} {line}" for line in quoted)]
            html += ['<blockquote type="cite">', *(f"<div>{line}</div>" for line in quoted), "</blockquote>"]
        boundary = f"alternative-{number}"
        return "\r\n".join([
            f'Content-Type: multipart/alternative; boundary="{boundary}"', "",
            f"--{boundary}", "Content-Type: text/plain; charset=utf-8", "", *text,
            f"--{boundary}", "Content-Type: text/html; charset=utf-8", "", "<html><body>", *html, "</body></html>",
            f"--{boundary}--", "",
        ])

    def attachment(self, size: int, chance: random.Random) -> bytes:
        extension, kind = chance.choice(list(FILE_TYPES.items()))
        length = int(size * chance.uniform(0.5, 1.5)) // BASE64_LINE * BASE64_LINE
        begin = chance.randrange(0, len(self.base64) - length, BASE64_LINE)
        # Permuting the alphabet makes each slice unique, so that compression across messages gains nothing.
        permutation = bytes.maketrans(ALPHABET, bytes(chance.sample(ALPHABET, len(ALPHABET))))
        head = (
            f"Content-Type: {kind}\r\nContent-Transfer-Encoding: base64\r\n"
            f'Content-Disposition: attachment; filename="{chance.choice(self.names)}.{extension}"\r\n\r\n'
        )
        return head.encode() + self.base64[begin : begin + length].translate(permutation)

    def message(self, number: int, user: str, words: str | None = None, attachments: bool = True) -> bytes:
        """Returns a message. `words` replaces the marker and the common word."""
        chance = random.Random(f"message {number}")
        if words is None:
            words = f"{marker(number)} {COMMON_WORD * (number % COMMON_EVERY == 0)}"
        headers, body = self.headers(number, user, chance), self.alternatives(number, words)
        [size] = chance.choices(list(ATTACHMENTS), list(ATTACHMENTS.values()))
        if not (size and attachments):
            return (headers + body).encode()
        boundary = f"mixed-{number}"
        head = f'{headers}Content-Type: multipart/mixed; boundary="{boundary}"\r\n\r\n--{boundary}\r\n{body}--{boundary}\r\n'
        return head.encode() + self.attachment(size, chance) + f"--{boundary}--\r\n".encode()

    def describe(self, count: int = 2000) -> str:
        """States the average size of a sample, and what compressing its messages one by one saves."""
        sample = [self.message(number, "user0") for number in range(count)]
        size = sum(map(len, sample))
        text = f"A sample of {count:,} messages averages {size / count / 1000:.0f} KB."
        if not shutil.which("zstd"):
            return text
        with tempfile.TemporaryDirectory() as folder:
            for number, message in enumerate(sample):
                Path(folder, str(number)).write_bytes(message)
            packed = len(subprocess.check_output(["zstd", "-3", "-q", "-c", *map(str, range(count))], cwd=folder))
        return f"{text} Compressing each with zstd -3 saves {1 - packed / size:.1%}."
