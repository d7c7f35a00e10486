"""What the test and the bench of moving in share: old servers on loopback, and the API of a node."""

import grp, hashlib, http.client, json, os, pwd, socket, ssl, subprocess, time

MASTER, MASTER_PASSWORD = "root", "Master-Pass-2026"
TLS = ssl.create_default_context()
TLS.check_hostname, TLS.verify_mode = False, ssl.CERT_NONE


def write(path, text):
    with open(path, "w") as file:
        file.write(text)
    return path


def free_ports(count):
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [one.getsockname()[1] for one in sockets]
    for one in sockets:
        one.close()
    return ports


class Server:
    """Has a folder and a certificate of its own, and ends with its `with`."""

    def __init__(self, base):
        os.makedirs(base)
        self.key, self.cert = f"{base}/key.pem", f"{base}/cert.pem"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", self.key,
                        "-out", self.cert, "-days", "2", "-subj", "/CN=localhost"], check=True, stderr=subprocess.DEVNULL)
        self.fingerprint = hashlib.sha256(ssl.PEM_cert_to_DER_cert(open(self.cert).read())).hexdigest()

    def start(self, port, *words):
        # it does not outlive a test that is killed
        self.process = subprocess.Popen(["setpriv", "--pdeathsig", "TERM", *words], stdin=subprocess.DEVNULL,
                                        env={**os.environ, "PATH": os.environ["PATH"] + ":/usr/sbin:/sbin"})
        while True:
            assert self.process.poll() is None, f"{words[0]} has ended"
            try:
                return socket.create_connection(("127.0.0.1", port)).close()
            except OSError:
                time.sleep(0.05)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.terminate()
        self.process.wait()


class Dovecot(Server):
    """With a master user. `mail`/name is the Maildir of each person."""

    def __init__(self, base, passwords, extra_config=""):
        super().__init__(base)
        is_root = os.geteuid() == 0
        self.user = pwd.getpwnam("nobody") if is_root else pwd.getpwuid(os.geteuid())
        name, group = self.user.pw_name, grp.getgrgid(self.user.pw_gid).gr_name
        self.mail, (self.imap, self.imaps) = f"{base}/mail", free_ports(2)
        os.makedirs(self.mail)
        os.chown(self.mail, self.user.pw_uid, self.user.pw_gid)
        os.chmod(os.path.dirname(base), 0o755)
        people = write(f"{base}/people", "".join(f"{name}:{{PLAIN}}{password}::::::\n" for name, password in passwords.items()))
        masters = write(f"{base}/masters", f"{MASTER}:{{PLAIN}}{MASTER_PASSWORD}::::::\n")
        own = "" if is_root else f"default_internal_user = {name}\ndefault_internal_group = {group}\ndefault_login_user = {name}"
        config = write(f"{base}/dovecot.conf", f"""
base_dir = {base}/run
state_dir = {base}/run
log_path = {base}/log
protocols = imap
listen = 127.0.0.1
{own}
ssl_cert = <{self.cert}
ssl_key = <{self.key}
mail_location = maildir:{self.mail}/%n
mail_fsync = never
first_valid_uid = 1
first_valid_gid = 1
auth_master_user_separator = *
passdb {{
  driver = passwd-file
  args = {masters}
  master = yes
}}
passdb {{
  driver = passwd-file
  args = {people}
}}
userdb {{
  driver = static
  args = uid={self.user.pw_uid} gid={self.user.pw_gid} home={self.mail}/%n allow_all_users=yes
}}
namespace inbox {{
  inbox = yes
  mailbox Weg {{
    special_use = \\Trash
  }}
}}
service anvil {{
  chroot =
}}
service imap-login {{
  chroot =
  inet_listener imap {{
    port = {self.imap}
  }}
  inet_listener imaps {{
    port = {self.imaps}
    ssl = yes
  }}
}}
{extra_config}
""")
        self.start(self.imaps, "dovecot", "-F", "-c", config)

    def origin(self, security, sign_on):
        port = self.imaps if security == "tls" else self.imap
        return {"kind": "imap", "host": "127.0.0.1", "port": port, "security": security, "fingerprint": self.fingerprint, "sign_on": sign_on}


class Radicale(Server):
    def __init__(self, base, passwords):
        super().__init__(base)
        [self.port] = free_ports(1)
        people = write(f"{base}/people", "".join(f"{name}:{password}\n" for name, password in passwords.items()))
        config = write(f"{base}/config", f"""
[server]
hosts = 127.0.0.1:{self.port}
max_connections = 32
ssl = True
certificate = {self.cert}
key = {self.key}
[auth]
type = htpasswd
htpasswd_filename = {people}
htpasswd_encryption = plain
delay = 0
[storage]
filesystem_folder = {base}/data
[logging]
level = critical
""")
        self.start(self.port, "radicale", "--config", config)

    def origin(self):
        return {"kind": "dav", "urls": [f"https://127.0.0.1:{self.port}/"], "fingerprint": self.fingerprint}


class Move:
    """A move of the node that runs on a data folder."""

    def __init__(self, data, origins, passwords, people):
        self.ports = {name: int(address.rsplit(":", 1)[1]) for name, address in json.load(open(f"{data}/addresses.json")).items()}
        self.token, self.path = open(f"{data}/command-line.token").read().strip(), "/migrations"
        self.path += "/" + self.save(origins, passwords, "POST")["id"]
        self.call("POST", "/people", {"people": people})

    def call(self, method, path="", body=None):
        line = http.client.HTTPSConnection("127.0.0.1", self.ports["admin"], context=TLS)
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        line.request(method, f"/api/v1{self.path}{path}", None if body is None else json.dumps(body), headers)
        answer = line.getresponse()
        text = answer.read()
        line.close()
        assert answer.status < 300, (method, path, answer.status, text)
        return json.loads(text or "null")

    def save(self, origins, passwords, method="PUT"):
        return self.call(method, body={"settings": {"name": "Old server", "origins": origins}, "passwords": passwords})

    def people(self):
        return self.call("GET", "/people")["items"]

    def wait(self):
        """Progress by name there, when nobody's run is under way or waits."""
        while True:
            people = self.people()
            is_busy = lambda one: one["progress"]["activity"] in ("waiting", "working") or (
                one["stage"] == "switching" and one["progress"]["activity"] != "failed")
            if not any(map(is_busy, people)):
                return {one["login"]: one["progress"] for one in people}
            time.sleep(0.1)

    def run(self, job, **whose):
        self.call("POST", "/runs", {"job": job, **whose})
        return self.wait()
