//! Tests leavers with three nodes, a real Active Directory, and open sessions of every kind on
//! different nodes. A user who is disabled, expired or deleted in the directory loses all access
//! within a minute, and the user's mail is handled according to the policy.
//!
//! Requires root; see `tests/lab/README.md`.

mod credentials;
mod cut_off;
mod departures;
mod shut_out;
mod signers;

use std::{
    collections::BTreeMap,
    thread::JoinHandle,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use anyhow::{Context, Result, bail, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_auth::MECHANISMS;
use posthouse_tests::{
    cluster::{ClusterOptions, TestCluster, wait},
    lab::{self, AdLab, AdminOp},
    load::ApiClient,
    node::TestNode,
    sasl::{
        ClientCertificate, External, Kerberos, KerberosOptions, Login, Plain, SaslClient, TestCa,
        TlsChannel, TlsClientConfig, try_login,
    },
    wire::{Imap, LineStream, Smtp, tls_config},
};
use serde_json::{Value, json};

/// The documented maximum delay until a leaver's sessions end.
const MAX_REVOCATION_DELAY: Duration = Duration::from_secs(60);
/// The timeout of every wait. It exceeds `MAX_REVOCATION_DELAY`, so that a busy machine does not
/// fail the test before that limit.
const TIMEOUT: Duration = Duration::from_secs(90);
const LEAVERS: &[(&str, &str)] =
    &[("dora", "disabled"), ("emil", "expired"), ("frieda", "removed")];
const LEAVER_PASSWORD: &str = "Leaving-Soon-2026-x";

/// The name of an open session, and a thread that returns its end time and the server's last
/// output.
type OpenSession = (&'static str, JoinHandle<Result<(Instant, String)>>);

fn spawn(
    what: &'static str,
    mut wait: impl FnMut() -> Result<String> + Send + 'static,
) -> OpenSession {
    (what, std::thread::spawn(move || wait().map(|server_text| (Instant::now(), server_text))))
}

/// Reads lines until the server closes the connection.
fn read_until_closed(lines: &mut LineStream) -> Result<String> {
    let mut server_text = String::new();
    while let Ok(line) = lines.line() {
        server_text += &line;
        server_text.push('\n');
    }
    ensure!(lines.is_closed(), "still open after {TIMEOUT:?}: {server_text}");
    Ok(server_text)
}

fn idle(node: &TestNode, name: &str, password: &str) -> Result<LineStream> {
    let lines =
        LineStream::tls_with_timeout(node.port("imaps"), &tls_config(&node.ca())?, TIMEOUT)?;
    let mut imap = Imap::login_over(lines, name, password)?;
    imap.ok("SELECT INBOX")?;
    imap.0.send(b"i IDLE\r\n")?;
    let response = imap.0.line()?;
    ensure!(response.starts_with('+'), "{response}");
    Ok(imap.0)
}

/// Encodes a simple bind (RFC 4511 §4.2). The message is shorter than 128 bytes, so short-form
/// lengths suffice.
fn bind(name: &str, password: &str) -> Vec<u8> {
    let element = |tag: u8, content: &[u8]| [&[tag, content.len() as u8], content].concat();
    let credentials = [element(4, name.as_bytes()), element(0x80, password.as_bytes())].concat();
    let request = element(0x60, &[&[2, 1, 3][..], &credentials].concat());
    element(0x30, &[&[2, 1, 1][..], &request].concat())
}

/// Extracts the JSON object from a response body that may use chunked encoding.
fn extract_json(text: &str) -> Result<&str> {
    let (begin, end) = (text.find('{'), text.rfind('}'));
    begin.zip(end).and_then(|(begin, end)| text.get(begin..=end)).with_context(|| text.to_owned())
}

/// Opens every kind of session that a leaver can have.
fn open_sessions(cluster: &TestCluster, name: &'static str) -> Result<Vec<OpenSession>> {
    let [one, two, three] = [1, 2, 3].map(|number| cluster.node(number));
    let tls = |node: &TestNode| tls_config(&node.ca());

    let web = ApiClient::login_as(two.port("https"), tls(two)?, TIMEOUT, name, LEAVER_PASSWORD)?;
    let wanted = json!({"name": "telephone", "password": LEAVER_PASSWORD});
    let (status, _, text) = web.request("POST", "/api/v1/session/app-passwords", Some(&wanted))?;
    ensure!(status == 201, "{status} {text}");
    let made: Value = serde_json::from_str(extract_json(&text)?)?;
    let app_password = made["password"].as_str().context("no password")?.to_owned();

    let mut by_password = idle(one, name, LEAVER_PASSWORD)?;
    // The app password was created on another node and has to be replicated first.
    let mut by_app_password = wait(TIMEOUT, || idle(three, name, &app_password))?;

    let mut submission =
        Smtp::greet(LineStream::tls_with_timeout(two.port("submissions"), &tls(two)?, TIMEOUT)?)?;
    let plain = STANDARD.encode(format!("\0{name}\0{LEAVER_PASSWORD}"));
    let reply = submission.command(&format!("AUTH PLAIN {plain}"))?;
    ensure!(reply.starts_with("235"), "{reply}");

    let mut pop = LineStream::tls_with_timeout(three.port("pop3s"), &tls(three)?, TIMEOUT)?;
    pop.line()?;
    for command in [format!("USER {name}\r\n"), format!("PASS {LEAVER_PASSWORD}\r\n")] {
        pop.send(command.as_bytes())?;
        let reply = pop.line()?;
        ensure!(reply.starts_with("+OK"), "{reply}");
    }

    let mut book = LineStream::tls_with_timeout(three.port("ldaps"), &tls(three)?, TIMEOUT)?;
    book.send(&bind(name, LEAVER_PASSWORD))?;
    // The BER tag of the result code equals a line feed, so a line ends at the tag and the next one
    // starts with the code.
    book.line()?;

    Ok(vec![
        spawn("IMAP in IDLE, node 1", move || read_until_closed(&mut by_password)),
        spawn("IMAP by an application password, node 3", move || {
            read_until_closed(&mut by_app_password)
        }),
        spawn("SMTP submission, node 2", move || read_until_closed(&mut submission.0)),
        spawn("POP3, node 3", move || read_until_closed(&mut pop)),
        spawn("address book, node 3", move || read_until_closed(&mut book)),
        spawn("web session, node 2", move || {
            wait(TIMEOUT, || match web.request("GET", "/api/v1/session", None)? {
                (401, _, text) => Ok(text),
                (status, ..) => bail!("the web session goes on: {status}"),
            })
        }),
    ])
}

/// The credentials that a leaver obtained before leaving.
struct Credentials {
    name: &'static str,
    ccache: String,
    certificate: ClientCertificate,
}

/// The mechanisms that a mapped user can use while NTLM is disabled.
const LEAVER_MECHANISMS: &[&str] =
    &["PLAIN", "LOGIN", "EXTERNAL", "GSSAPI", "GSS-SPNEGO", "Negotiate"];

/// Tries each mechanism on every protocol that offers it. Returns the combinations that succeeded
/// and those that were rejected.
fn try_all_mechanisms(
    node: &TestNode,
    lab: &AdLab,
    leaver: &Credentials,
) -> Result<[Vec<String>; 2]> {
    let plain = TlsClientConfig::new(&node.ca(), None)?;
    let certificate = TlsClientConfig::new(
        &node.ca(),
        Some((&leaver.certificate.chain, &leaver.certificate.key)),
    )?;
    let (mut worked, mut refused) = (Vec::new(), Vec::new());
    for spec in MECHANISMS.iter().filter(|spec| LEAVER_MECHANISMS.contains(&spec.name)) {
        let mechanism = spec.name;
        for service in spec.services {
            let client = |_: &TlsChannel| -> Result<Box<dyn SaslClient>> {
                let (name, password) = (leaver.name.to_owned(), LEAVER_PASSWORD.to_owned());
                Ok(match mechanism {
                    "PLAIN" => Box::new(Plain { authzid: String::new(), name, password }),
                    "LOGIN" => Box::new(Login { name, password }),
                    "EXTERNAL" => Box::new(External { authzid: String::new() }),
                    _ => Box::new(Kerberos::new(&KerberosOptions {
                        ccache: leaver.ccache.clone(),
                        spnego: mechanism != "GSSAPI",
                        service: format!("{}@{}", service.kerberos_name(), lab.mail_host),
                        binding: None,
                        sasl: (mechanism == "GSSAPI").then(String::new),
                    })?),
                })
            };
            let tls = if mechanism == "EXTERNAL" { &certificate } else { &plain };
            let name = format!("{mechanism} ({})", service.title());
            match try_login(node, *service, tls, mechanism, &client)? {
                Ok(()) => worked.push(name),
                Err(server_text) => refused.push(format!("{name}: {server_text}")),
            }
        }
    }
    Ok([worked, refused])
}

fn start(lab: &AdLab, ca: &TestCa) -> Result<TestCluster> {
    let extra_answers = lab.answers();
    let cluster = TestCluster::with(ClusterOptions { extra_answers, ..ClusterOptions::nodes(3) })?;
    for (name, value) in [
        ("auth.certificates.ask", "true"),
        // The PEM is passed as JSON, because its leading hyphen would be parsed as an option.
        ("auth.certificates.trusted_cas", &Value::from(ca.pem.as_str()).to_string()),
        ("auth.lockout.account_failures", "1000"),
        ("auth.lockout.address_failures", "100000"),
    ] {
        cluster.node(1).json(["setting", "set", name, value])?;
    }
    Ok(cluster)
}

/// Converts a time to a Windows FILETIME, which counts 100 ns intervals since 1601.
fn file_time(time: SystemTime) -> Result<String> {
    let since = time.duration_since(UNIX_EPOCH)? + Duration::from_secs(11_644_473_600);
    Ok((since.as_nanos() / 100).to_string())
}

/// The seconds until each kind of session ended, for each way of leaving.
type RevocationTimes = BTreeMap<&'static str, Vec<f64>>;

fn print(table: &RevocationTimes) {
    let ways: Vec<_> = LEAVERS.iter().map(|(_, way)| *way).collect();
    println!("| open session | {} |\n| --- |{}", ways.join(" | "), " ---: |".repeat(ways.len()));
    for (what, seconds) in table {
        let cells: Vec<_> = seconds.iter().map(|s| format!("{s:.1} s")).collect();
        println!("| {what} | {} |", cells.join(" | "));
    }
}

/// Checks that the audit log names the cause for every node that had sessions.
fn check_audit_log(cluster: &TestCluster) -> Result<()> {
    for (name, cause) in [
        ("dora", "the account is disabled: disabled in the directory"),
        ("emil", "expired"),
        ("frieda", "the account is disabled: "),
    ] {
        for number in 1..=3 {
            let host = TestCluster::host(number);
            wait(TIMEOUT, || {
                let lines = cluster.node(2).json(["audit", "--limit", "500"])?.to_string();
                let found = lines.split("ended ").any(|line| {
                    let line = line.split('"').next().unwrap_or_default();
                    line.contains(&format!(" of {name} ("))
                        && line.contains(&host)
                        && line.contains(cause)
                });
                ensure!(found, "{name} on {host}: {cause} is not in {lines}");
                Ok(())
            })?;
        }
    }
    Ok(())
}

/// Waits until every node answers RCPT with the expected reply.
fn expect_rcpt_reply(cluster: &TestCluster, address: &str, wanted: &str) -> Result<()> {
    for number in 1..=3 {
        wait(TIMEOUT, || {
            let mut smtp = Smtp::connect(cluster.node(number).port("smtp"))?;
            smtp.command("MAIL FROM:<sender@remote.example>")?;
            let reply = smtp.command(&format!("RCPT TO:<{address}>"))?;
            ensure!(reply.starts_with(wanted), "node {number}, {address}: {reply}");
            Ok(())
        })?;
    }
    Ok(())
}

/// Checks that a policy for leavers' mail that is set through the CLI on one node applies on all
/// nodes.
fn check_leaver_mail(cluster: &TestCluster) -> Result<()> {
    expect_rcpt_reply(cluster, "dora@example.test", "250")?;
    cluster.node(2).json(["domain", "leaver-mail", "example.test", "reject"])?;
    expect_rcpt_reply(cluster, "dora@example.test", "550 5.1.6")?;
    let args = ["user", "leaver-mail", "emil", "forward", "--to", "anna"];
    let result = cluster.node(3).json(args)?;
    ensure!(result["holds"] == "forwarded to anna", "{result}");
    expect_rcpt_reply(cluster, "emil@example.test", "250")?;
    for number in 1..=3 {
        let mut smtp = Smtp::connect(cluster.node(number).port("smtp"))?;
        let message = format!("Message-ID: <to-emil-{number}@x>\r\n\r\ntext");
        let reply = smtp.deliver("emil@example.test", &message)?;
        ensure!(reply.starts_with("250"), "{reply}");
    }
    cluster.wait_until_delivered()?;
    let node = cluster.node(1);
    let mut anna =
        Imap::login(node.port("imaps"), &node.ca(), "anna", posthouse_tests::node::PASSWORD)?;
    let mut ids = anna.message_ids("INBOX")?;
    ids.sort();
    ensure!(ids == ["to-emil-1@x", "to-emil-2@x", "to-emil-3@x"], "{ids:?}");
    let external_forward =
        node.command(["user", "leaver-mail", "emil", "forward", "--to", "e@remote.example"])?;
    ensure!(
        !external_forward.status.success(),
        "mail may leave the house without the domain's word"
    );
    Ok(())
}

fn check_revocation(lab: &AdLab, cluster: &TestCluster, all: &[Credentials]) -> Result<()> {
    let runtime = tokio::runtime::Handle::current();
    for leaver in all {
        wait(TIMEOUT, || {
            let [worked, refused] = try_all_mechanisms(cluster.node(2), lab, leaver)?;
            ensure!(
                refused.is_empty() && worked.len() >= LEAVER_MECHANISMS.len(),
                "{}: {refused:?}",
                leaver.name
            );
            Ok(())
        })?;
    }
    let mut sessions = Vec::new();
    for leaver in all {
        sessions.push(open_sessions(cluster, leaver.name)?);
    }
    let expires = json!({ "accountExpires": file_time(SystemTime::now())? });
    let gone = [
        AdminOp::Disable { name: "dora".into() },
        AdminOp::Modify { name: "emil".into(), attributes: expires },
        AdminOp::Delete { name: "frieda".into() },
    ];
    let began = Instant::now();
    runtime.block_on(lab.admin(&gone))?;
    let mut table = RevocationTimes::new();
    for ((name, _), sessions) in LEAVERS.iter().zip(sessions) {
        for (what, session) in sessions {
            let ended = session.join().map_err(|_| anyhow::anyhow!("{what} panicked"))?;
            let (at, server_text) = ended.with_context(|| format!("{name}, {what}"))?;
            let expected_texts =
                ["the account is no longer enabled", "the account has expired", "not_signed_on"];
            // POP3 has no unsolicited responses, so the server just closes the connection.
            let silent = what.starts_with("POP3") && server_text.is_empty();
            let good = silent || expected_texts.iter().any(|text| server_text.contains(text));
            ensure!(good, "{name}, {what}: {server_text:?}");
            table.entry(what).or_default().push(at.duration_since(began).as_secs_f64());
        }
    }
    print(&table);
    let slowest = table.values().flatten().copied().fold(0.0, f64::max);
    ensure!(slowest <= MAX_REVOCATION_DELAY.as_secs_f64(), "somebody was in for {slowest:.1} s");
    for leaver in all {
        for number in 1..=3 {
            let [worked, _] = try_all_mechanisms(cluster.node(number), lab, leaver)?;
            ensure!(worked.is_empty(), "{} is in again on node {number}: {worked:?}", leaver.name);
        }
    }
    check_audit_log(cluster)
}

#[test]
fn leavers_lose_all_access_on_all_nodes_within_a_minute() {
    lab::run_both(|lab| async move {
        let add = |name: &str| AdminOp::AddUser {
            name: name.into(),
            password: Some(LEAVER_PASSWORD.into()),
            attributes: json!({ "displayName": format!("{name} leaves") }),
        };
        let made: Vec<_> = LEAVERS.iter().map(|(name, _)| add(name)).collect();
        lab.admin(&made).await?;
        let mut tickets = Vec::new();
        for (name, _) in LEAVERS {
            tickets.push(
                lab.kinit_with(&format!("{name}@{}", lab.dns_domain), LEAVER_PASSWORD).await?,
            );
        }
        // The clients use blocking I/O.
        tokio::task::spawn_blocking(move || {
            let ca = TestCa::new()?;
            let cluster = start(&lab, &ca)?;
            let mut all = Vec::new();
            for ((name, _), ccache) in LEAVERS.iter().zip(tickets) {
                let certificate = ca.issue(&format!("{name}@example.test"))?;
                all.push(Credentials { name, ccache, certificate });
            }
            let done =
                check_revocation(&lab, &cluster, &all).and_then(|()| check_leaver_mail(&cluster));
            done.with_context(|| cluster.logs())
        })
        .await?
    });
}
