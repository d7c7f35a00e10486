"""Starts Stalwart 0.15 with its default store, RocksDB, for the users of `bench`."""

import os
import subprocess

from bench_support import bench

# Postfix is measured without filters and rate limits, so Stalwart runs without them too.
# `version.spam-filter` and `webadmin.resource` prevent the downloads at its first start.
SETTINGS = """
server.hostname = "mail.example.test"
storage = { data = "db", fts = "db", blob = "db", lookup = "db", directory = "users" }
directory.users.type = "memory"
tracer.log = { type = "stdout", level = "warn", ansi = false }
version.spam-filter = "0"
webadmin.resource = "file:///dev/null"
spam-filter.enable = false
imap.rate-limit.requests = "1000000/1s"
session.ehlo.reject-non-fqdn = false
session.auth.require = false
session.data = { spam-filter = false, limits.messages = 1000000 }
queue.virtual.local.threads-per-node = 25
queue.route.local.type = "local"
queue.schedule.local = { queue-name = "local", retry = ["2m"], notify = ["1d"], expire-type = "ttl", expire = "3d" }
auth.spf.verify = { ehlo = "disable", mail-from = "disable" }
auth.dkim.verify = "disable"
auth.arc = { verify = "disable", seal = false }
auth.dmarc.verify = "disable"
auth.iprev.verify = "disable"
"""


def start_stalwart(folder: str, program: str) -> tuple[subprocess.Popen[bytes], int, int]:
    """Returns the process, its IMAPS port and its SMTP port."""
    os.makedirs(folder)
    key, certificate = bench.certificate(folder)
    imaps, smtp = bench.free_port(), bench.free_port()
    local = f"""
store.db = {{ type = "rocksdb", path = "{folder}/data", compression = "lz4" }}
certificate.own = {{ cert = "%{{file:{certificate}}}%", private-key = "%{{file:{key}}}%", default = true }}
server.listener.smtp = {{ protocol = "smtp", bind = "127.0.0.1:{smtp}" }}
server.listener.imaps = {{ protocol = "imap", bind = "127.0.0.1:{imaps}", tls.implicit = true }}
"""
    users = "".join(
        f'directory.users.principals.{name} = {{ name = "{name}", secret = "{bench.PASSWORD}", email = ["{name}@example.test"] }}\n'
        for name in (f"user{number}" for number in range(bench.SESSIONS))
    )
    config = bench.write(os.path.join(folder, "config.toml"), SETTINGS + local + users)
    with open(os.path.join(folder, "log"), "w") as log:
        process = bench.start(program, "--config", config, stdout=log, stderr=log)
    bench.wait_port(imaps)
    return process, imaps, smtp
