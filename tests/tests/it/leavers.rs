//! Tests leavers with three nodes, a real Active Directory, and open sessions of every kind on
//! different nodes. A user who is disabled, expired or deleted in the directory loses all access
//! within a minute, and the user's mail is handled according to the policy.
//!
//! Requires root; see `tests/lab/README.md`.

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
    load::Web,
    node::TestNode,
    sasl::{
        Authority, Certified, Channel, Client, External, Kerberos, Login, Plain, Tls, Token,
        attempt,
    },
    wire::{Imap, Lines, Smtp, tls_config},
};
use serde_json::{Value, json};

/// The documented maximum delay until a leaver's sessions end.
const PROMISE: Duration = Duration::from_secs(60);
/// The timeout of every wait. It exceeds `MAX_REVOCATION_DELAY`, so that a busy machine does not
/// fail the test before that limit.
const PATIENCE: Duration = Duration::from_secs(90);
const LEAVERS: &[(&str, &str)] =
    &[("dora", "disabled"), ("emil", "expired"), ("frieda", "removed")];
const SECRET: &str = "Leaving-Soon-2026-x";

/// The name of an open session, and a thread that returns its end time and the server's last
/// output.
type Open = (&'static str, JoinHandle<Result<(Instant, String)>>);

fn spawn(what: &'static str, mut wait: impl FnMut() -> Result<String> + Send + 'static) -> Open {
    (what, std::thread::spawn(move || wait().map(|said| (Instant::now(), said))))
}

/// Reads lines until the server closes the connection.
fn rest(lines: &mut Lines) -> Result<String> {
    let mut said = String::new();
    while let Ok(line) = lines.line() {
        said += &line;
        said.push('\n');
    }
    ensure!(lines.is_closed(), "still open after {PATIENCE:?}: {said}");
    Ok(said)
}

fn idle(node: &TestNode, name: &str, password: &str) -> Result<Lines> {
    let lines = Lines::tls_within(node.port("imaps"), &tls_config(&node.ca())?, PATIENCE)?;
    let mut imap = Imap::enter(lines, name, password)?;
    imap.ok("SELECT INBOX")?;
    imap.0.send(b"i IDLE\r\n")?;
    let answer = imap.0.line()?;
    ensure!(answer.starts_with('+'), "{answer}");
    Ok(imap.0)
}

/// Encodes a simple bind (RFC 4511 §4.2). The message is shorter than 128 bytes, so short-form
/// lengths suffice.
fn bind(name: &str, password: &str) -> Vec<u8> {
    let element = |tag: u8, content: &[u8]| [&[tag, content.len() as u8], content].concat();
    let who = [element(4, name.as_bytes()), element(0x80, password.as_bytes())].concat();
    let request = element(0x60, &[&[2, 1, 3][..], &who].concat());
    element(0x30, &[&[2, 1, 1][..], &request].concat())
}

/// Extracts the JSON object from a response body that may use chunked encoding.
fn between(text: &str) -> Result<&str> {
    let (begin, end) = (text.find('{'), text.rfind('}'));
    begin.zip(end).and_then(|(begin, end)| text.get(begin..=end)).with_context(|| text.to_owned())
}

/// Opens every kind of session that a leaver can have.
fn open(cluster: &TestCluster, name: &'static str) -> Result<Vec<Open>> {
    let [one, two, three] = [1, 2, 3].map(|number| cluster.node(number));
    let tls = |node: &TestNode| tls_config(&node.ca());

    let web = Web::sign_on_as(two.port("https"), tls(two)?, PATIENCE, name, SECRET)?;
    let wanted = json!({"name": "telephone", "password": SECRET});
    let (status, _, text) = web.request("POST", "/api/v1/session/app-passwords", Some(&wanted))?;
    ensure!(status == 201, "{status} {text}");
    let made: Value = serde_json::from_str(between(&text)?)?;
    let application = made["password"].as_str().context("no password")?.to_owned();

    let mut by_password = idle(one, name, SECRET)?;
    // The app password was created on another node and has to be replicated first.
    let mut by_application = wait(PATIENCE, || idle(three, name, &application))?;

    let mut submission =
        Smtp::greet(Lines::tls_within(two.port("submissions"), &tls(two)?, PATIENCE)?)?;
    let plain = STANDARD.encode(format!("\0{name}\0{SECRET}"));
    let reply = submission.command(&format!("AUTH PLAIN {plain}"))?;
    ensure!(reply.starts_with("235"), "{reply}");

    let mut pop = Lines::tls_within(three.port("pop3s"), &tls(three)?, PATIENCE)?;
    pop.line()?;
    for command in [format!("USER {name}\r\n"), format!("PASS {SECRET}\r\n")] {
        pop.send(command.as_bytes())?;
        let reply = pop.line()?;
        ensure!(reply.starts_with("+OK"), "{reply}");
    }

    let mut book = Lines::tls_within(three.port("ldaps"), &tls(three)?, PATIENCE)?;
    book.send(&bind(name, SECRET))?;
    // The BER tag of the result code equals a line feed, so a line ends at the tag and the next one
    // starts with the code.
    book.line()?;

    Ok(vec![
        spawn("IMAP in IDLE, node 1", move || rest(&mut by_password)),
        spawn("IMAP by an application password, node 3", move || rest(&mut by_application)),
        spawn("SMTP submission, node 2", move || rest(&mut submission.0)),
        spawn("POP3, node 3", move || rest(&mut pop)),
        spawn("address book, node 3", move || rest(&mut book)),
        spawn("web session, node 2", move || {
            wait(PATIENCE, || match web.request("GET", "/api/v1/session", None)? {
                (401, _, text) => Ok(text),
                (status, ..) => bail!("the web session goes on: {status}"),
            })
        }),
    ])
}

/// The credentials that a leaver obtained before leaving.
struct Keys {
    name: &'static str,
    ccache: String,
    certified: Certified,
}

/// The mechanisms that a mapped user can use while NTLM is disabled.
const ALL: &[&str] = &["PLAIN", "LOGIN", "EXTERNAL", "GSSAPI", "GSS-SPNEGO", "Negotiate"];

/// Tries each mechanism on every protocol that offers it. Returns the combinations that succeeded
/// and those that were rejected.
fn sign_on(node: &TestNode, lab: &AdLab, keys: &Keys) -> Result<[Vec<String>; 2]> {
    let plain = Tls::new(&node.ca(), None)?;
    let certified = Tls::new(&node.ca(), Some((&keys.certified.chain, &keys.certified.key)))?;
    let (mut worked, mut refused) = (Vec::new(), Vec::new());
    for spec in MECHANISMS.iter().filter(|spec| ALL.contains(&spec.name)) {
        let mechanism = spec.name;
        for service in spec.services {
            let client = |_: &Channel| -> Result<Box<dyn Client>> {
                let (name, password) = (keys.name.to_owned(), SECRET.to_owned());
                Ok(match mechanism {
                    "PLAIN" => Box::new(Plain { authzid: String::new(), name, password }),
                    "LOGIN" => Box::new(Login { name, password }),
                    "EXTERNAL" => Box::new(External { authzid: String::new() }),
                    _ => Box::new(Kerberos::new(&Token {
                        ccache: keys.ccache.clone(),
                        spnego: mechanism != "GSSAPI",
                        service: format!("{}@{}", service.kerberos_name(), lab.mail_host),
                        binding: None,
                        sasl: (mechanism == "GSSAPI").then(String::new),
                    })?),
                })
            };
            let tls = if mechanism == "EXTERNAL" { &certified } else { &plain };
            let name = format!("{mechanism} ({})", service.title());
            match attempt(node, *service, tls, mechanism, &client)? {
                Ok(()) => worked.push(name),
                Err(said) => refused.push(format!("{name}: {said}")),
            }
        }
    }
    Ok([worked, refused])
}

fn start(lab: &AdLab, authority: &Authority) -> Result<TestCluster> {
    let reader = lab.account("posthouse-read");
    let more_answers = format!(
        "[directory]\ndomain = '{}'\ncontrollers = ['{}']\nca_file = '{}'\nbind_name = '{}'\n\
         bind_password = '{}'\nkeytab_file = '{}'\n",
        lab.dns_domain,
        lab.dc_host,
        lab.ca.display(),
        reader.upn,
        reader.password,
        lab.keytab.display()
    );
    let cluster = TestCluster::with(ClusterOptions { more_answers, ..ClusterOptions::nodes(3) })?;
    for (name, value) in [
        ("auth.certificates.ask", "true"),
        // The PEM is passed as JSON, because its leading hyphen would be parsed as an option.
        ("auth.certificates.authorities", &Value::from(authority.pem.as_str()).to_string()),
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
type Table = BTreeMap<&'static str, Vec<f64>>;

fn print(table: &Table) {
    let ways: Vec<_> = LEAVERS.iter().map(|(_, way)| *way).collect();
    println!("| open session | {} |\n| --- |{}", ways.join(" | "), " ---: |".repeat(ways.len()));
    for (what, seconds) in table {
        let cells: Vec<_> = seconds.iter().map(|s| format!("{s:.1} s")).collect();
        println!("| {what} | {} |", cells.join(" | "));
    }
}

/// Checks that the audit log names the cause for every node that had sessions.
fn audited(cluster: &TestCluster) -> Result<()> {
    for (name, cause) in [
        ("dora", "the account is disabled: disabled in the directory"),
        ("emil", "expired"),
        ("frieda", "the account is disabled: "),
    ] {
        for number in 1..=3 {
            let host = TestCluster::host(number);
            wait(PATIENCE, || {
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
fn recipient(cluster: &TestCluster, address: &str, wanted: &str) -> Result<()> {
    for number in 1..=3 {
        wait(PATIENCE, || {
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
fn mail(cluster: &TestCluster) -> Result<()> {
    recipient(cluster, "dora@example.test", "250")?;
    cluster.node(2).json(["domain", "leaver-mail", "example.test", "reject"])?;
    recipient(cluster, "dora@example.test", "550 5.1.6")?;
    let words = ["user", "leaver-mail", "emil", "forward", "--to", "anna"];
    let said = cluster.node(3).json(words)?;
    ensure!(said["holds"] == "forwarded to anna", "{said}");
    recipient(cluster, "emil@example.test", "250")?;
    for number in 1..=3 {
        let mut smtp = Smtp::connect(cluster.node(number).port("smtp"))?;
        let message = format!("Message-ID: <to-emil-{number}@x>\r\n\r\ntext");
        let reply = smtp.deliver("emil@example.test", &message)?;
        ensure!(reply.starts_with("250"), "{reply}");
    }
    cluster.wait_until_delivered()?;
    let node = cluster.node(1);
    let mut anna =
        Imap::sign_on(node.port("imaps"), &node.ca(), "anna", posthouse_tests::node::PASSWORD)?;
    let mut ids = anna.message_ids("INBOX")?;
    ids.sort();
    ensure!(ids == ["to-emil-1@x", "to-emil-2@x", "to-emil-3@x"], "{ids:?}");
    let outside =
        node.command(["user", "leaver-mail", "emil", "forward", "--to", "e@remote.example"])?;
    ensure!(!outside.status.success(), "mail may leave the house without the domain's word");
    Ok(())
}

fn leave(lab: &AdLab, cluster: &TestCluster, all: &[Keys]) -> Result<()> {
    let runtime = tokio::runtime::Handle::current();
    for keys in all {
        wait(PATIENCE, || {
            let [worked, refused] = sign_on(cluster.node(2), lab, keys)?;
            ensure!(refused.is_empty() && worked.len() >= ALL.len(), "{}: {refused:?}", keys.name);
            Ok(())
        })?;
    }
    let mut sessions = Vec::new();
    for keys in all {
        sessions.push(open(cluster, keys.name)?);
    }
    let expires = json!({ "accountExpires": file_time(SystemTime::now())? });
    let gone = [
        AdminOp::Disable { name: "dora".into() },
        AdminOp::Modify { name: "emil".into(), attributes: expires },
        AdminOp::Delete { name: "frieda".into() },
    ];
    let began = Instant::now();
    runtime.block_on(lab.admin(&gone))?;
    let mut table = Table::new();
    for ((name, _), sessions) in LEAVERS.iter().zip(sessions) {
        for (what, session) in sessions {
            let ended = session.join().map_err(|_| anyhow::anyhow!("{what} panicked"))?;
            let (at, said) = ended.with_context(|| format!("{name}, {what}"))?;
            let told =
                ["the account is no longer enabled", "the account has expired", "not_signed_on"];
            // POP3 has no unsolicited responses, so the server just closes the connection.
            let silent = what.starts_with("POP3") && said.is_empty();
            let good = silent || told.iter().any(|text| said.contains(text));
            ensure!(good, "{name}, {what}: {said:?}");
            table.entry(what).or_default().push(at.duration_since(began).as_secs_f64());
        }
    }
    print(&table);
    let slowest = table.values().flatten().copied().fold(0.0, f64::max);
    ensure!(slowest <= PROMISE.as_secs_f64(), "somebody was in for {slowest:.1} s");
    for keys in all {
        for number in 1..=3 {
            let [worked, _] = sign_on(cluster.node(number), lab, keys)?;
            ensure!(worked.is_empty(), "{} is in again on node {number}: {worked:?}", keys.name);
        }
    }
    audited(cluster)
}

#[test]
fn who_leaves_the_company_is_out_of_everything_on_all_nodes_within_a_minute() {
    lab::run(|lab| async move {
        let add = |name: &str| AdminOp::AddUser {
            name: name.into(),
            password: Some(SECRET.into()),
            attributes: json!({ "displayName": format!("{name} leaves") }),
        };
        let made: Vec<_> = LEAVERS.iter().map(|(name, _)| add(name)).collect();
        lab.admin(&made).await?;
        let mut tickets = Vec::new();
        for (name, _) in LEAVERS {
            tickets.push(lab.kinit_with(&format!("{name}@{}", lab.dns_domain), SECRET).await?);
        }
        // The clients use blocking I/O.
        tokio::task::spawn_blocking(move || {
            let authority = Authority::new()?;
            let cluster = start(&lab, &authority)?;
            let mut all = Vec::new();
            for ((name, _), ccache) in LEAVERS.iter().zip(tickets) {
                let certified = authority.certify(&format!("{name}@example.test"))?;
                all.push(Keys { name, ccache, certified });
            }
            let done = leave(&lab, &cluster, &all).and_then(|()| mail(&cluster));
            done.with_context(|| cluster.logs())
        })
        .await?
    });
}
