//! Tests with Rspamd, SpamAssassin, c-icap and a libmilter program. They listen on Unix sockets or
//! on loopback, and their configurations have no rules that use the network.

use std::{
    fs,
    path::Path,
    process::{Child, Command, Stdio},
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

use posthouse_directory::key;
use posthouse_testkit::eventually_within;
use tokio::net::{TcpStream, UnixStream};

use crate::{
    filtering::{Clamd, mail_checks_folder},
    support::{TestServer, next_hop::free_port},
};

/// A server process that is stopped on drop.
struct Daemon(Child);

impl Daemon {
    /// Starts the server and waits until it listens at `address`, a socket path or `host:port`.
    async fn start(command: &mut Command, address: &str) -> Self {
        let mut daemon = Self(command.stdin(Stdio::null()).spawn().unwrap());
        let is_listening = async || {
            assert_eq!(daemon.0.try_wait().unwrap(), None, "{command:?}");
            match address.starts_with('/') {
                true => UnixStream::connect(address).await.is_ok(),
                false => TcpStream::connect(address).await.is_ok(),
            }
        };
        let what = format!("{command:?} to listen");
        eventually_within(Duration::from_secs(60), &what, is_listening, |ready| *ready).await;
        daemon
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        // SIGKILL would leave the server's worker processes running.
        let _ = Command::new("sh").arg("-c").arg(format!("kill {}", self.0.id())).status();
        let _ = self.0.wait();
    }
}

/// Starts a server behind a trusted relay. Of the clients 192.0.2.1 and 192.0.2.2, only the first
/// has a forward-confirmed name. Also returns a directory for the scanner.
async fn start_server() -> (TestServer, String) {
    let server = TestServer::new().await;
    server.set(key::SMTP_TRUSTED_NETWORKS, "\"127.0.0.1\"").await;
    server.dns.text("good.test", "v=spf1 ip4:192.0.2.0/24 -all");
    server.dns.host("mx.good.test", "192.0.2.1");
    server.dns.ptr("1.2.0.192.in-addr.arpa", "mx.good.test");
    server.dns.ptr("2.2.0.192.in-addr.arpa", "mx.good.test");
    let directory = server.data_dir().join("scanner");
    fs::create_dir(&directory).unwrap();
    (server, directory.display().to_string())
}

/// Returns a message from `client` as the relay forwards it.
fn message(client: &str, rest: &str) -> String {
    static NEXT_ID: AtomicU32 = AtomicU32::new(0);
    format!(
        "Received: from helo.good.test ([{client}]) by relay.test with ESMTP\r\n\
         From: a@good.test\r\nDate: Thu, 24 Dec 2026 10:00:00 +0000\r\nMessage-ID: <{}@good.test>\r\n{rest}",
        NEXT_ID.fetch_add(1, Ordering::Relaxed)
    )
}

async fn send(server: &TestServer, message: &str) -> String {
    server.transfer().await.mail("a@good.test", &["anna@example.test"], message).await
}

/// Delivers a message with a unique body. Returns its folder and the external filter's points.
async fn deliver(server: &TestServer, client: &str, fields: &str) -> (&'static str, String) {
    let body = format!("{client} {}", fields.trim().replace("\r\n", " "));
    let reply = send(server, &message(client, &format!("{fields}\r\n{body}\r\n"))).await;
    assert!(reply.starts_with("250"), "{reply}");
    for folder in ["INBOX", "Junk"] {
        let messages = server.folder("anna", folder).await;
        if let Some(found) = messages.iter().find(|one| one.trim_end().ends_with(&body)) {
            let (_, rest) = found.split_once("your-filter ").expect(found);
            return (folder, rest.split([';', '\r']).next().unwrap().to_owned());
        }
    }
    panic!("the message was not delivered: {body}");
}

const RSPAMD_RULES: &str = "
rspamd_config.SCORE = { score = 1, callback = function(task)
  return true, tonumber(task:get_header('X-Score'))
end }
rspamd_config.HOSTNAME_UNKNOWN = { score = 2.5, callback = function(task)
  return task:get_hostname() ~= 'mx.good.test'
end }";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rspamd_action_decides_and_rspamd_gets_the_verified_client_name() {
    let (server, at) = start_server().await;
    let dns = server.dns.address;
    // The thresholds are Rspamd's defaults. The full lists of TLDs and languages load slowly.
    let config = format!(
        r#"options {{
            pidfile = "{at}/pid"; tempdir = "{at}"; hs_cache_dir = "{at}"; url_tld = "{at}/tld";
            disable_hyperscan = true; filters = ""; dns {{ nameserver = ["{dns}"]; }}
        }}
        lang_detection {{ languages = "{at}"; }}
        logging {{ type = "console"; level = "error"; }}
        actions {{ reject = 15; add_header = 6; greylist = 4; }}
        lua = "{at}/rules.lua";
        worker "normal" {{ bind_socket = "{at}/socket"; count = 1; }}"#
    );
    for (name, text) in [("config", &*config), ("rules.lua", RSPAMD_RULES), ("tld", "test\n")] {
        fs::write(Path::new(&at).join(name), text).unwrap();
    }
    let mut command = Command::new("rspamd");
    command.args(["--no-fork", "--insecure", "--config", &format!("{at}/config")]);
    command.args([format!("--var=DBDIR={at}"), format!("--var=RUNDIR={at}")]);
    let _rspamd = Daemon::start(&mut command, &format!("{at}/socket")).await;
    server.set(key::FILTER_EXTERNAL_SCORER, &format!("\"rspamd:{at}/socket\"")).await;
    for (client, fields, folder, points) in [
        ("192.0.2.1", "X-Score: 9\r\n", "Junk", "9.0"),
        ("192.0.2.1", "X-Score: 6\r\n", "Junk", "6.0"),
        ("192.0.2.1", "X-Score: 20\r\n", "Junk", "20.0"),
        ("192.0.2.1", "X-Score: 5\r\n", "INBOX", "2.0"),
        ("192.0.2.2", "X-Score: 5\r\n", "Junk", "7.5"),
    ] {
        let delivered = deliver(&server, client, fields).await;
        assert_eq!(delivered, (folder, points.to_owned()), "{client} {fields}");
    }
}

const SPAMASSASSIN_RULES: &str = r"
use_bayes 0
dns_available no
header CLIENT X-Spam-Relays-External =~ /^\[ ip=192\.0\.2\.\d [^\]]*helo=helo\.good\.test /
header CLIENT_NAME X-Spam-Relays-External =~ /^[^\]]+ rdns=mx\.good\.test /
header SENDER EnvelopeFrom =~ /^a\@good\.test$/
score CLIENT 0.5
score CLIENT_NAME 1
score SENDER 2
required_score 6
";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spamassassin_learns_the_client_and_the_envelope_sender() {
    let (server, at) = start_server().await;
    fs::write(format!("{at}/init.pre"), "loadplugin Mail::SpamAssassin::Plugin::Check\n").unwrap();
    fs::write(format!("{at}/rules.cf"), SPAMASSASSIN_RULES).unwrap();
    let mut command = Command::new("/usr/sbin/spamd");
    command.args(["--local", "--nouser-config", "--max-children=1", "--syslog=stderr"]);
    command.args(["--configpath", &at, "--siteconfigpath", &at]);
    command.arg(format!("--socketpath={at}/socket"));
    let _spamd = Daemon::start(&mut command, &format!("{at}/socket")).await;
    server.set(key::FILTER_EXTERNAL_SCORER, &format!("\"spamd:{at}/socket\"")).await;
    for (client, fields, points) in [
        ("192.0.2.1", "Subject: confirmed name\r\n", "3.5"),
        ("192.0.2.2", "Subject: unconfirmed name\r\n", "2.5"),
        ("192.0.2.1", "X-Envelope-From: <b@other.test>\r\n", "3.5"),
    ] {
        assert_eq!(deliver(&server, client, fields).await.1, points, "{client} {fields}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clamd_scans_a_message_that_begins_like_an_audio_file() {
    let (server, at) = start_server().await;
    let _clamd = Clamd::start(&Path::new(&at).join("socket")).await;
    server.set(key::FILTER_SCANNERS, &format!("\"clamd:{at}/socket\"")).await;
    for name in ["OggS", "ID3"] {
        let rest = message("192.0.2.1", &format!("\r\n{}\r\n", Clamd::TEST_VIRUS));
        let reply = send(&server, &format!("{name}: x\r\n{rest}")).await;
        assert!(reply.starts_with("550") && reply.contains("Own.Test"), "{name}: {reply}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn c_icap_scans_messages_of_any_size_and_apparent_type() {
    let (server, at) = start_server().await;
    let _clamd = Clamd::start(&Path::new(&at).join("clamd/socket")).await;
    let modules = mail_checks_folder();
    // The reservation keeps other tests away from this port on 127.0.0.2.
    let address = format!("127.0.0.2:{}", free_port().await);
    let config = format!(
        "Port {address}\nPidFile {at}/pid\nCommandsSocket {at}/control\nTmpDir {at}\n\
         ServerLog {at}/log\nAccessLog {at}/access\nStartServers 1\nServerName localhost\n\
         ModulesDir {modules}/c-icap\nServicesDir {modules}/c-icap\n\
         LoadMagicFile /etc/c-icap/c-icap.magic\n\
         Module common clamd_mod.so\nclamd_mod.ClamdSocket {at}/clamd/socket\n\
         Include {modules}/c-icap/virus_scan.conf\n"
    );
    fs::write(format!("{at}/config"), config).unwrap();
    let mut command = Command::new("c-icap");
    let _c_icap =
        Daemon::start(command.args(["-N", "-f", &format!("{at}/config")]), &address).await;
    // Debian's configuration skips objects above 5 MB, and those that begin like an audio file.
    for (service, first_field, megabytes, text, code) in [
        ("virus_scan", "", 0, "harmless", "250"),
        ("virus_scan", "", 0, Clamd::TEST_VIRUS, "550"),
        ("virus_scan", "", 6, Clamd::TEST_VIRUS, "550"),
        ("srv_clamav", "", 12, Clamd::TEST_VIRUS, "550"),
        ("avscan", "OggS: x\r\n", 0, Clamd::TEST_VIRUS, "550"),
    ] {
        server.set(key::FILTER_SCANNERS, &format!("\"icap://{address}/{service}\"")).await;
        let padding = format!("{}\r\n", "x".repeat(998)).repeat(megabytes * 1_000);
        let rest = message("192.0.2.1", &format!("\r\n{text}\r\n{padding}"));
        let reply = send(&server, &format!("{first_field}{rest}")).await;
        assert!(reply.starts_with(code), "{service} {first_field} {megabytes}: {reply}");
        assert_eq!(reply.contains("Own.Test"), code == "550", "{reply}");
    }
}

/// A milter that requires every action. The `X-Do` field selects what it does with a message.
const MILTER: &str = r"
import milter, sys

def negotiate(context, options):
    options[:] = [0x1ff, milter.P_HDR_LEADSPC, 0, 0]
    context.setpriv({})
    return milter.CONTINUE

def remember(context, name, value):
    context.getpriv()[name] = value
    return milter.CONTINUE

def end_of_message(context):
    seen = context.getpriv()
    action = seen['X-Do'].strip()
    if action == b'add header': context.addheader('X-Scanned', ' yes', -1)
    if action == b'same body': context.replacebody(seen['body'])
    if action == b'new body': context.replacebody(b'The attachment was removed.')
    if action == b'remove recipient': context.delrcpt('<anna@example.test>')
    is_intact = (seen['Subject'], seen['body']) == (b'  one\n\ttwo ', b'\r\ntext\r\n')
    return milter.CONTINUE if is_intact else milter.TEMPFAIL

milter.set_header_callback(remember)
milter.set_body_callback(lambda context, chunk: remember(context, 'body', chunk))
milter.set_eom_callback(end_of_message)
milter.setconn('unix:' + sys.argv[1])
milter.register('test', negotiate=negotiate)
milter.main()
";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn libmilter_gets_the_exact_message_and_may_request_any_action() {
    let (server, at) = start_server().await;
    let socket = format!("{at}/socket");
    let mut command = Command::new("/usr/bin/python3");
    let mut milter = Daemon::start(command.args(["-c", MILTER, &socket]), &socket).await;
    server.set(key::FILTER_SCANNERS, &format!("\"milter:{socket}\"")).await;
    for (action, code) in [
        ("nothing", "250"),
        ("add header", "250"),
        ("same body", "250"),
        ("new body", "550"),
        ("remove recipient", "550"),
    ] {
        let rest = format!("X-Do: {action}\r\nSubject:  one\r\n\ttwo \r\n\r\n\r\ntext\r\n");
        let reply = send(&server, &message("192.0.2.1", &rest)).await;
        assert!(reply.starts_with(code), "{action}: {reply}");
    }
    // libmilter takes five seconds to react to SIGTERM.
    milter.0.kill().unwrap();
}
