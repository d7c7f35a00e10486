//! Tests the built-in virus scanner with Debian's clamd and freshclam in their systemd units. The
//! container has no route to the Internet, and the signatures come from its loopback interface.

use std::{fs, net::SocketAddr, time::Duration};

use anyhow::ensure;
use posthouse_tests::{
    cluster::wait,
    debian::DebianContainer,
    node::PASSWORD,
    wire::{LineStream, Smtp},
};
use serde_json::Value;

use super::{ANSWERS, DATA, build_package, inbox_ids, install};

const TIMEOUT: Duration = Duration::from_secs(120);
const MIRROR: &str = "systemd-run --quiet --unit=mirror systemd-socket-activate --accept --inetd \
    --listen=127.0.0.1:8080 /bin/sh -c 'sed -n /^.$/q; cat /var/tmp/response'";
/// A mock proxy, which records the CONNECT request and then responds like the mirror.
const PROXY: &str = "systemd-run --quiet --unit=proxy systemd-socket-activate --accept --inetd \
    --listen=127.0.0.1:3128 /bin/sh -c \
    'sed /^.$/q >/var/tmp/connect; cat /var/tmp/tunnel; sed -n /^.$/q; cat /var/tmp/response'";
const LIST_FINDINGS: &str = "posthouse status --json";
/// Only loopback clients can read the metrics without signing in.
const GET_METRICS: &str = "printf 'GET /metrics HTTP/1.0\\r\\nHost: localhost\\r\\n\\r\\n' \
    | openssl s_client -quiet -ignore_unexpected_eof -connect 127.0.0.1:4040";
const ATTACHMENT: &str = "Content-Disposition: attachment; filename=notes.txt";
const CLAMD_SOCKET: &str = "/run/posthouse-clamav/clamd/clamd.ctl";

struct Server(DebianContainer);

impl Server {
    fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let package = build_package(folder.path(), "1.0.0");
        let server = Self(DebianContainer::start().unwrap());
        let enabled = server.shell("systemctl is-enabled clamav-freshclam clamav-daemon || true");
        assert_eq!(enabled, "masked\nmasked");
        install(&server.0, &package);
        let answers = format!("{ANSWERS}password = '{PASSWORD}'\n");
        fs::write(server.0.path("/root/answers.toml"), answers).unwrap();
        server.shell("systemctl stop posthouse && posthouse setup --answers /root/answers.toml");
        server.shell("systemctl start posthouse");
        // As a gateway, the test's host causes no DNS checks, which could time out.
        server.shell("posthouse setting set smtp.trusted_networks 10.0.0.0/8");
        server.shell(MIRROR);
        server.shell("posthouse setting set antivirus.mirror http://127.0.0.1:8080/test.ndb");
        server
    }

    fn shell(&self, line: &str) -> String {
        self.0.shell(line).unwrap().trim().to_owned()
    }

    fn set_mirror_response(&self, head: &str, body: &str) {
        let response = format!("HTTP/1.0 {head}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        fs::write(self.0.path("/var/tmp/response"), response).unwrap();
    }

    /// Publishes a database whose only signature matches `marker`, and waits until clamd uses it.
    fn publish(&self, marker: &str) {
        let hex: String = marker.bytes().map(|byte| format!("{byte:02x}")).collect();
        self.set_mirror_response("200 OK", &format!("Posthouse.Test:0:*:{hex}\n"));
        let before = self.clamd();
        self.shell("posthouse antivirus update");
        self.wait_for(|status| status["updating"] == false);
        self.wait_for_restart(&before);
    }

    /// Returns the process id of clamd, which is empty if clamd is not running.
    fn clamd(&self) -> String {
        self.shell("pidof clamd || true")
    }

    fn wait_for(&self, condition: impl Fn(&Value) -> bool) -> Value {
        wait(TIMEOUT, || {
            let status: Value =
                serde_json::from_str(&self.0.shell("posthouse antivirus status --json")?)?;
            ensure!(condition(&status["nodes"][0]), "{status}");
            Ok(status["nodes"][0].clone())
        })
        .unwrap_or_else(|error| panic!("{error:#}\n{}", self.shell("journalctl --lines=60")))
    }

    fn wait_for_restart(&self, old: &str) -> Value {
        self.wait_for(|_| !["", old].contains(&self.clamd().as_str()));
        self.wait_for(|status| status["builtin"] == "running")
    }

    fn send(&self, id: &str, body: &str) -> String {
        let address = SocketAddr::from((self.0.ip(), 25));
        let mut smtp = Smtp::greet(LineStream::plain_with_timeout(address, TIMEOUT).unwrap());
        let message =
            format!("From: <a@remote.example>\r\nMessage-ID: <{id}>\r\n{ATTACHMENT}\r\n\r\n{body}");
        smtp.as_mut().unwrap().deliver("admin@example.test", &message).unwrap()
    }

    fn assert_reply(&self, id: &str, body: &str, expected: &str) {
        let reply = self.send(id, body);
        assert!(reply.starts_with(expected), "{id}: {reply}");
    }
}

fn mail_is_accepted_and_switch_is_refused_without_clamav(server: &Server) {
    server.assert_reply("no-engine", "first-test-marker", "250");
    for output in [LIST_FINDINGS, "! posthouse antivirus enable"].map(|it| server.shell(it)) {
        assert!(output.contains("ClamAV is not installed"), "{output}");
        assert!(output.contains("apt install clamav-daemon"), "{output}");
    }
}

/// freshclam exits with status 0 after this response, although it has downloaded nothing.
fn first_download_defers_mail_only_if_the_scanner_is_required(server: &Server) {
    server.set_mirror_response("429 Too Many Requests", "");
    server.0.restore_clamav().unwrap();
    let status = server.wait_for(|status| status["update_error"].is_string());
    assert_eq!((&status["builtin"], server.clamd()), (&"no_signatures".into(), String::new()));
    let problems = server.shell(LIST_FINDINGS);
    assert!(problems.contains("accepts mail without a virus scan"), "{problems}");
    assert!(problems.contains("limits the rate"), "{problems}");
    server.assert_reply("no-signatures", "first-test-marker", "250");
    server.shell("posthouse antivirus enable");
    server.assert_reply("early", "first-test-marker", "451 4.7.1");
    server.shell("posthouse antivirus auto");
    // The limit of one mirror does not apply to another.
    server.set_mirror_response("404 Not Found", "");
    server.shell("posthouse setting set antivirus.mirror http://127.0.0.1:8080/other.ndb");
    server.wait_for(|new| {
        new["update_error"].is_string() && new["update_error"] != status["update_error"]
    });
}

fn clamd_is_confined(server: &Server) {
    let pid = server.clamd();
    assert_eq!(server.shell(&format!("cat /proc/{pid}/oom_score_adj")), "1000");
    assert_eq!(server.shell(&format!("grep -o '[a-z0-9]*:' /proc/{pid}/net/dev")), "lo:");
    let user = server.shell(&format!("stat --format=%u /proc/{pid}"));
    assert!(!["0", &server.shell("id -u posthouse")].contains(&user.as_str()), "{user}");
    let as_clamd = format!("nsenter --target {pid} --mount --root --setuid {user} --setgid {user}");
    server.shell(&format!("{as_clamd} test -r /var/lib/clamav/other.ndb"));
    server.shell(&format!("! {as_clamd} ls {DATA}"));
    server.shell(&format!("! {as_clamd} touch /var/lib/clamav/other.ndb"));
    server.shell(&format!(
        "setpriv --reuid posthouse --regid posthouse --clear-groups test -w {CLAMD_SOCKET}"
    ));
    server.shell(&format!(
        "! setpriv --reuid nobody --regid nogroup --clear-groups test -w {CLAMD_SOCKET}"
    ));
}

fn signatures_are_downloaded_through_the_proxy(server: &Server) {
    fs::write(server.0.path("/var/tmp/tunnel"), "HTTP/1.0 200 OK\r\n\r\n").unwrap();
    server.shell(PROXY);
    server.shell(r##"echo ' a "#b' | posthouse http-proxy set 127.0.0.1 --user mail --bypass ''"##);
    server.publish("second-test-marker");
    let request = server.shell("cat /var/tmp/connect");
    assert!(request.starts_with("CONNECT 127.0.0.1:8080 "), "{request}");
    assert!(request.contains(&server.shell(r##"printf 'mail: a "#b' | base64"##)), "{request}");
}

fn killed_clamd_is_restarted(server: &Server) {
    let pid = server.clamd();
    server.shell(&format!("kill -KILL {pid}"));
    assert_eq!(server.wait_for_restart(&pid)["failures"], 1);
    server.assert_reply("after-kill", "first-test-marker", "550");
}

fn hung_clamd_defers_mail_and_is_restarted(server: &Server) {
    let pid = server.clamd();
    server.shell(&format!("kill -STOP {pid}"));
    server.assert_reply("retried", "harmless", "451 4.7.1");
    assert_eq!(server.wait_for_restart(&pid)["failures"], 2);
    server.assert_reply("retried", "harmless", "250");
}

fn restarted_node_still_waits_for_its_scanner(server: &Server) {
    server.shell("systemctl stop posthouse && rm /usr/sbin/clamd && systemctl start posthouse");
    server.wait_for(|status| status["builtin"] == "failed" && status["bypassed"] == false);
    server.assert_reply("after-restart", "harmless", "451 4.7.1");
}

#[test]
fn builtin_scanner_rejects_viruses_and_loses_no_mail_when_clamd_fails() {
    let server = Server::start();
    mail_is_accepted_and_switch_is_refused_without_clamav(&server);
    first_download_defers_mail_only_if_the_scanner_is_required(&server);

    server.publish("first-test-marker");
    let reply = server.send("infected", "first-test-marker");
    assert!(reply.starts_with("550") && reply.contains("Posthouse.Test"), "{reply}");
    server.assert_reply("clean", "second-test-marker", "250");
    clamd_is_confined(&server);
    killed_clamd_is_restarted(&server);
    hung_clamd_defers_mail_and_is_restarted(&server);

    signatures_are_downloaded_through_the_proxy(&server);
    server.assert_reply("updated", "second-test-marker", "550");
    let status = server.wait_for(|status| status["signatures_at"].is_u64());
    assert_eq!([&status["messages_scanned"], &status["viruses_found"]], [5, 3]);
    assert_eq!([&status["attachments_checked"], &status["failures"]], [9, 2]);
    assert!(status["engine_version"].is_string() && status["checked_at"].is_u64(), "{status}");
    assert!(!server.shell(LIST_FINDINGS).contains("virus"));
    let metrics = server.shell(GET_METRICS);
    for sample in ["posthouse_antivirus_up{} 1", "posthouse_antivirus_signature_age_seconds{} "] {
        assert!(metrics.contains(sample), "{metrics}");
    }

    restarted_node_still_waits_for_its_scanner(&server);

    server.shell("posthouse antivirus disable");
    server.wait_for(|status| status["builtin"] == "off" && server.clamd().is_empty());
    assert_eq!(inbox_ids(&server.0), ["no-engine", "no-signatures", "clean", "retried"]);
}
