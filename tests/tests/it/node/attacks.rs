//! Tests attacks on the whole server, and checks the table of all attacks in docs/attacks.md.

use std::{
    collections::BTreeMap,
    fs,
    io::{Read, Write},
    net::{SocketAddr, TcpListener},
    path::{Path, PathBuf},
    process::{Command, Output},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
        mpsc,
    },
    time::{Duration, Instant},
};

use posthouse_tests::{
    nemesis::io_error::{IoErrorInjector, SYNCS},
    node::{NodeOptions, PASSWORD, TestNode},
    wire::{Imap, LineStream, Smtp},
};
use serde_json::{Value, json};

/// The attacks that apply to implemented features, and therefore need a test.
const REQUIRED_ATTACKS: &[u32] = &[
    1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 17, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28,
    29, 30, 32, 34, 35, 36, 37, 38, 39, 40, 41, 42, 43, 44, 45, 46, 48, 50, 51, 52, 53, 54, 55,
];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Returns the tests that the table lists for each attack as `file::name`.
fn named_tests(table: &str) -> BTreeMap<u32, Vec<(String, String)>> {
    let mut named: BTreeMap<u32, Vec<_>> = BTreeMap::new();
    for row in table.lines().filter_map(|line| line.strip_prefix("| A")) {
        let (number, rest) = row.split_once('|').unwrap();
        let tests = rest.split('`').filter_map(|text| text.split_once(".rs::"));
        let tests = tests.map(|(file, test)| (format!("{file}.rs"), test.to_owned()));
        // The table heading also starts with an A.
        if let Ok(number) = number.trim().parse() {
            named.entry(number).or_default().extend(tests);
        }
    }
    named
}

/// Returns whether the source text has a test function with this name.
fn has_test(text: &str, name: &str) -> bool {
    let Some(at) = text.find(&format!("fn {name}(")) else { return false };
    let before = &text[..at];
    let attributes = &before[before.rfind("\n}").unwrap_or(0)..];
    attributes.contains("#[test]") || attributes.contains("#[tokio::test")
}

#[test]
fn every_attack_in_the_table_has_tests_that_exist() {
    let named = named_tests(&fs::read_to_string(root().join("docs/attacks.md")).unwrap());
    for attack in REQUIRED_ATTACKS {
        assert!(named.get(attack).is_some_and(|tests| !tests.is_empty()), "A{attack} has no test");
    }
    for (attack, tests) in named {
        for (file, test) in tests {
            let text = fs::read_to_string(root().join(&file));
            let text = text.unwrap_or_else(|error| panic!("A{attack}: {file}: {error}"));
            assert!(has_test(&text, &test), "A{attack}: {file} has no test {test}");
        }
    }
}

#[test]
fn missing_or_renamed_test_is_detected() {
    let table = "| A7 | x | `a.rs::there`, `b.rs::gone` |\n| A8 | none |\n";
    let named = named_tests(table);
    assert_eq!(named[&7], [("a.rs".into(), "there".into()), ("b.rs".into(), "gone".into())]);
    assert!(named[&8].is_empty());
    let text = "#[test]\nfn there() {\n}\n\nfn helper() {}\n";
    assert!(has_test(text, "there") && !has_test(text, "helper") && !has_test(text, "gone"));
}

fn message(id: &str) -> String {
    format!(
        "From: <sender@remote.example>\r\nMessage-ID: <{id}>\r\nSubject: {id}\r\n\r\ntext of {id}"
    )
}

fn imap(node: &TestNode, user: &str) -> Imap {
    Imap::login(node.port("imaps"), &node.ca(), user, PASSWORD).unwrap()
}

/// Sends one HTTP request and returns the headers and body of the response.
fn http(node: &TestNode, method: &str, path: &str, cookie: &str, body: &Value) -> String {
    let body = body.to_string();
    let mut lines = LineStream::tls(node.port("admin"), &node.ca()).unwrap();
    let head = format!(
        "{method} {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nX-Posthouse-Request: 1\r\n\
         Cookie: {cookie}\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    lines.send(head.as_bytes()).unwrap();
    let mut response = String::new();
    while let Ok(line) = lines.line() {
        response += &line;
        response.push('\n');
    }
    response
}

fn cookie(response: &str) -> String {
    let line = response.lines().find(|line| line.to_lowercase().starts_with("set-cookie:"));
    let value = line.unwrap_or_else(|| panic!("no cookie: {response}")).split_once(':').unwrap().1;
    value.trim().split(';').next().unwrap().to_owned()
}

fn ldapsearch(node: &TestNode, service: &str, options: &[&str]) -> Output {
    let scheme = if service == "ldaps" { "ldaps" } else { "ldap" };
    Command::new("ldapsearch")
        .env("LDAPTLS_CACERT", node.ca())
        .env("LDAPRC", "none")
        .args(["-LLL", "-x", "-b", "", "-H"])
        .arg(format!("{scheme}://127.0.0.1:{}", node.port(service).port()))
        .args(options)
        .args(["(mail=*)", "mail"])
        .output()
        .expect("ldapsearch starts: install ldap-utils")
}

/// Attack A4.
#[test]
fn password_login_is_neither_offered_nor_accepted_before_tls() {
    let node = TestNode::start().unwrap();
    let mut clear = Imap(LineStream::plain(node.port("imap")).unwrap());
    let greeting = clear.0.line().unwrap();
    assert!(greeting.starts_with("* OK"), "never PREAUTH: {greeting}");
    let offered = clear.ok("CAPABILITY").unwrap().join("\n");
    assert!(offered.contains("LOGINDISABLED") && !offered.contains("AUTH=PLAIN"), "{offered}");
    let response = clear.command(&format!("LOGIN anna {PASSWORD}")).unwrap();
    assert!(!response.last().unwrap().starts_with("t OK"), "{response:?}");

    for service in ["smtp", "submission"] {
        let mut smtp = Smtp::connect(node.port(service)).unwrap();
        // The response encodes `\0anna\0` and the correct password.
        let reply = smtp.command("AUTH PLAIN AGFubmEAQ29ycmVjdC1Ib3JzZS05LUJhdHRlcnk=").unwrap();
        assert!(reply.starts_with('5'), "{service}: {reply}");
    }
    let who = ["-D", "anna@example.test", "-w", PASSWORD];
    let output = ldapsearch(&node, "ldap", &who);
    assert_eq!(output.status.code(), Some(13), "confidentialityRequired: {output:?}");

    // The same password works over TLS, so the missing encryption caused the rejections.
    imap(&node, "anna");
    assert_eq!(ldapsearch(&node, "ldaps", &who).status.code(), Some(0));
}

/// Attack A8.
#[test]
fn control_characters_cannot_inject_headers_or_lines() {
    let node = TestNode::start().unwrap();
    for (line, good) in [
        ("MAIL FROM:<a\rb@remote.example>", false),
        ("MAIL FROM:<a\0b@remote.example>", false),
        ("MAIL FROM:<\"a\x01b\"@remote.example>", false),
        ("MAIL FROM:<\u{e9}@remote.example>", false),
        ("MAIL FROM:<a@remote.example> X=\x7f", false),
        ("MAIL FROM:<a@remote.example>", true),
        ("RCPT TO:<anna\r@example.test>", false),
        ("RCPT TO:<anna\0@example.test>", false),
        ("RCPT TO:<anna@example.test>", true),
    ] {
        let mut smtp = Smtp::connect(node.port("smtp")).unwrap();
        if line.starts_with("RCPT") {
            smtp.command("MAIL FROM:<a@remote.example>").unwrap();
        }
        let reply = smtp.command(line).unwrap();
        let code = if good { '2' } else { '5' };
        assert!(reply.starts_with(code), "{line:?}: {reply}");
    }
    let mut smtp = Smtp(LineStream::plain(node.port("smtp")).unwrap());
    smtp.reply().unwrap();
    smtp.command("EHLO evil.example\tX-Evil:\x0b1").unwrap();
    smtp.command("HELO evil.example (x) by trusted.example").unwrap();
    smtp.command("EHLO client.example").unwrap();
    assert!(smtp.deliver("anna@example.test", &message("one")).unwrap().starts_with("250"));
    let mut reader = imap(&node, "anna");
    reader.ok("SELECT INBOX").unwrap();
    let mail = reader.ok("FETCH 1 BODY.PEEK[]").unwrap().join("\n");
    let (head, body) = mail.split_once("\r\n\r\n").unwrap();
    assert!(head.contains("Received:") && !head.contains("X-Evil") && !head.contains("trusted"));
    assert!(!head.replace("\r\n", "").replace('\t', "").contains(char::is_control), "{head:?}");
    assert!(body.starts_with("text of one"), "one block of headers: {mail}");

    let admin = json!({"name": "admin", "password": PASSWORD});
    let session = cookie(&http(&node, "POST", "/api/v1/session", "", &admin));
    for field in ["name", "display_name"] {
        for text in ["a\r\nBcc: x@x.test", "a\nb", "a\0b", "a\x1b[2J"] {
            let mut user = json!({"name": "eve"});
            user[field] = json!(text);
            let response = http(&node, "POST", "/api/v1/users", &session, &user);
            assert!(response.starts_with("HTTP/1.1 422"), "{field} {text:?}: {response}");
        }
    }
}

/// Attack A20.
#[test]
fn login_names_with_wildcards_or_filter_syntax_are_rejected() {
    let node = TestNode::start().unwrap();
    for name in ["*", "ann*", "anna)(uid=*", "anna)(|(cn=*", "\\61nna", "uid=*", "anna,cn=*"] {
        let mut client = Imap(LineStream::tls(node.port("imaps"), &node.ca()).unwrap());
        client.0.line().unwrap();
        let quoted = name.replace('\\', "\\\\");
        let response = client.command(&format!("LOGIN \"{quoted}\" {PASSWORD}")).unwrap();
        assert!(response.last().unwrap().starts_with("t NO"), "IMAP {name}: {response:?}");
        let output = ldapsearch(&node, "ldaps", &["-D", name, "-w", PASSWORD]);
        assert!(matches!(output.status.code(), Some(34 | 49)), "LDAP {name}: {output:?}");
        assert!(output.stdout.is_empty(), "LDAP {name}");
        let form = json!({"name": name, "password": PASSWORD});
        let response = http(&node, "POST", "/api/v1/session", "", &form);
        assert!(response.starts_with("HTTP/1.1 401"), "HTTP {name}: {response}");
    }
    // The real name logs in, which shows that the password is correct and the account is not
    // locked.
    imap(&node, "anna");
    assert!(ldapsearch(&node, "ldaps", &["-D", "anna", "-w", PASSWORD]).status.success());
    let form = json!({"name": "anna", "password": PASSWORD});
    assert!(http(&node, "POST", "/api/v1/session", "", &form).starts_with("HTTP/1.1 200"));
    // The server's own searches also treat the search text literally.
    let found = node.json(["user", "list", "*"]).unwrap();
    assert_eq!(found["total"], 0, "{found}");
}

/// A TLS server that sends the same response to every bind and reports the bytes that it receives.
struct FakeController {
    address: SocketAddr,
    ca: String,
    received: mpsc::Receiver<Vec<u8>>,
}

impl FakeController {
    fn start(bind_response: Vec<u8>) -> Self {
        let made = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
        let key = rustls::pki_types::PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
        let provider = Arc::new(posthouse_net::tls::provider());
        let config = rustls::ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![made.cert.der().clone()], key.into())
            .unwrap();
        let config = Arc::new(config);
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let (send, received) = mpsc::channel();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let connection = rustls::ServerConnection::new(config.clone()).unwrap();
                let mut tls = rustls::StreamOwned::new(connection, stream);
                let mut bytes = vec![0; 4096];
                let length = tls.read(&mut bytes).unwrap_or(0);
                bytes.truncate(length);
                let _ = tls.write_all(&bind_response);
                let _ = tls.flush();
                if send.send(bytes).is_err() {
                    return;
                }
            }
        });
        Self { address, ca: made.cert.pem(), received }
    }

    fn controller(&self) -> String {
        format!("localhost:{}", self.address.port())
    }
}

const BIND_CANARY: &str = "canary-Bind-Secret-4410";

fn preview(node: &TestNode, source: &Value) -> String {
    let path = node.scratch().join("source.toml");
    let text: String = source
        .as_object()
        .unwrap()
        .iter()
        .map(|(name, value)| format!("{name} = {}\n", serde_json::to_string(value).unwrap()))
        .collect();
    fs::write(&path, text).unwrap();
    let output = node.command(["source", "add", "--dry-run", path.to_str().unwrap()]).unwrap();
    fs::remove_file(path).unwrap();
    assert!(!output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Attack A22.
#[test]
fn bind_password_never_reaches_rogue_controller_or_referral() {
    let referral_target = TcpListener::bind("127.0.0.1:0").unwrap();
    referral_target.set_nonblocking(true).unwrap();
    let url = format!("ldap://127.0.0.1:{}", referral_target.local_addr().unwrap().port());
    // This is a BindResponse with result 10 (referral) and the URL of another server
    // (RFC 4511 §4.1.9).
    let referral = [&[0x04, url.len() as u8][..], url.as_bytes()].concat();
    let result = [&[0x0a, 1, 10, 4, 0, 4, 0, 0xa3, referral.len() as u8][..], &referral].concat();
    let op = [&[2, 1, 1, 0x61, result.len() as u8][..], &result].concat();
    let response = [&[0x30, op.len() as u8][..], &op].concat();

    let node = TestNode::start().unwrap();
    let (queried, other) = (FakeController::start(response), FakeController::start(Vec::new()));
    let source = |controller: String, tls: &str, ca: &str| {
        json!({
            "name": "AD", "directory_domain": "ad.example.test", "controllers": [controller],
            "bind_name": "reader@ad.example.test", "bind_password": BIND_CANARY, "tls": tls, "ca": ca,
        })
    };
    for ca in [other.ca.as_str(), ""] {
        let error = preview(&node, &source(queried.controller(), "ldaps", ca));
        assert!(error.contains("trusted"), "{error}");
        let received = queried.received.recv_timeout(Duration::from_secs(10)).unwrap();
        assert_eq!(received, b"", "a controller with a strange certificate heard something");
    }
    // With a trusted certificate, the password is sent, but the referral is not followed.
    let error = preview(&node, &source(queried.controller(), "ldaps", &queried.ca));
    let received = queried.received.recv_timeout(Duration::from_secs(10)).unwrap();
    assert!(String::from_utf8_lossy(&received).contains(BIND_CANARY), "the test hears passwords");
    assert!(error.contains("10") && !error.contains(BIND_CANARY), "{error}");
    assert!(referral_target.accept().is_err(), "the referral was followed");

    // A server that rejects StartTLS does not receive the password in cleartext.
    let stripping = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = stripping.local_addr().unwrap().port();
    let received = std::thread::spawn(move || {
        let (mut stream, _) = stripping.accept().unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
        let mut all = vec![0; 4096];
        let length = stream.read(&mut all).unwrap();
        all.truncate(length);
        // This is an ExtendedResponse with protocolError.
        stream.write_all(&[0x30, 12, 2, 1, 1, 0x78, 7, 0x0a, 1, 2, 4, 0, 4, 0]).unwrap();
        let _ = stream.read_to_end(&mut all);
        all
    });
    preview(&node, &source(format!("localhost:{port}"), "start_tls", &queried.ca));
    let received = received.join().unwrap();
    assert!(!received.is_empty() && !String::from_utf8_lossy(&received).contains(BIND_CANARY));
}

/// Attack A23.
#[test]
fn disabling_a_user_ends_open_connections_and_sessions() {
    let node = TestNode::start().unwrap();
    let mut idle = imap(&node, "anna");
    idle.ok("SELECT INBOX").unwrap();
    idle.0.send(b"i IDLE\r\n").unwrap();
    assert!(idle.0.line().unwrap().starts_with('+'));
    let anna = json!({"name": "anna", "password": PASSWORD});
    let session = cookie(&http(&node, "POST", "/api/v1/session", "", &anna));
    let who = |session: &str| http(&node, "GET", "/api/v1/session", session, &Value::Null);
    assert!(who(&session).starts_with("HTTP/1.1 200"));

    assert!(node.command(["user", "disable", "anna"]).unwrap().status.success());
    let begin = Instant::now();
    assert!(who(&session).starts_with("HTTP/1.1 401"), "the web session has ended");
    let line = idle.0.line().unwrap();
    assert!(line.starts_with("* BYE"), "{line}");
    assert!(begin.elapsed() < Duration::from_secs(15), "{:?}", begin.elapsed());
    assert!(Imap::login(node.port("imaps"), &node.ca(), "anna", PASSWORD).is_err());
    let response = http(&node, "POST", "/api/v1/session", "", &anna);
    assert!(response.starts_with("HTTP/1.1 401"), "{response}");
    let reply =
        Smtp::connect(node.port("smtp")).unwrap().deliver("anna@example.test", &message("m"));
    assert!(reply.unwrap().starts_with("250"), "mail is kept for whoever comes back");
}

/// Attack A35.
#[test]
fn restart_invalidates_setup_code_and_cookie() {
    let mut node =
        TestNode::with(NodeOptions { no_answers: true, ..NodeOptions::default() }).unwrap();
    let line = node.wait_for_log(&["enter this code"]).unwrap();
    let code = line.rsplit(' ').next().unwrap().to_owned();
    let submit_code = |node: &TestNode, cookie: &str, code: &str| {
        http(node, "POST", "/api/v1/setup/code", cookie, &json!({ "code": code }))
    };
    let opened = submit_code(&node, "", &code);
    assert!(opened.starts_with("HTTP/1.1 204"), "{opened}");
    let setup_cookie = cookie(&opened);
    let second = submit_code(&node, "", &code);
    assert!(second.starts_with("HTTP/1.1 409"), "one browser only: {second}");
    let stage = |node: &TestNode| http(node, "GET", "/api/v1/setup", &setup_cookie, &Value::Null);
    assert!(stage(&node).contains("\"stage\":\"form\""), "{}", stage(&node));

    node.kill().unwrap();
    node.spawn().unwrap();
    assert!(stage(&node).contains("\"stage\":\"code\""), "{}", stage(&node));
    let response = submit_code(&node, &setup_cookie, &code);
    assert!(response.starts_with("HTTP/1.1 403"), "{response}");
    for path in ["/api/v1/users", "/api/v1/session", "/metrics"] {
        let response = http(&node, "GET", path, &setup_cookie, &Value::Null);
        assert!(
            !response.starts_with("HTTP/1.1 200") || response.contains("<html"),
            "{path}: {response}"
        );
    }
}

/// Returns the files under `folder` that contain `needle`.
fn files_with(folder: &Path, needle: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files_with(&path, needle));
        } else if fs::read(&path).is_ok_and(|bytes| {
            bytes.windows(needle.len()).any(|window| window == needle.as_bytes())
        }) {
            found.push(path);
        }
    }
    found
}

/// Attacks A36 and A48.
#[test]
fn canary_secrets_appear_in_no_file_log_or_response() {
    const LOGIN_CANARY: &str = "canary-Login-Secret-9982";
    let options = NodeOptions {
        environment: vec![("POSTHOUSE_LOG".into(), "trace,ldap3_proto=trace,ldap3=trace".into())],
        ..NodeOptions::default()
    };
    let mut node = TestNode::with(options).unwrap();
    let source = node.scratch().join("source.toml");
    let text = format!(
        "name = 'AD'\ndirectory_domain = 'ad.example.test'\ncontrollers = ['127.0.0.1:9']\n\
         bind_name = 'reader@ad.example.test'\nbind_password = '{BIND_CANARY}'\n"
    );
    fs::write(&source, text).unwrap();
    let added = node.command(["source", "add", source.to_str().unwrap(), "--json"]).unwrap();
    fs::remove_file(&source).unwrap();
    assert!(added.status.success(), "{added:?}");
    for (who, password, code) in [
        ("anna@example.test", PASSWORD, 0),
        ("anna@example.test", LOGIN_CANARY, 49),
        ("x", LOGIN_CANARY, 49),
        (LOGIN_CANARY, "anna", 49),
    ] {
        let output = ldapsearch(&node, "ldaps", &["-D", who, "-w", password]);
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        http(&node, "POST", "/api/v1/session", "", &json!({"name": who, "password": password}));
        let _ = Imap::login(node.port("imaps"), &node.ca(), who, password);
    }
    let mut responses = String::from_utf8_lossy(&added.stdout).into_owned();
    for args in [
        &["source", "list"][..],
        &["user", "show", "anna"],
        &["user", "list"],
        &["auth", "explain"],
    ] {
        let output = node.command(args.iter().copied().chain(["--json"])).unwrap();
        assert!(output.status.success(), "{args:?}: {output:?}");
        responses += &String::from_utf8_lossy(&output.stdout);
    }
    let admin = cookie(&http(
        &node,
        "POST",
        "/api/v1/session",
        "",
        &json!({"name": "admin", "password": PASSWORD}),
    ));
    for path in ["sources", "settings", "audit", "failures", "users", "status"] {
        let response = http(&node, "GET", &format!("/api/v1/{path}"), &admin, &Value::Null);
        assert!(response.starts_with("HTTP/1.1 200"), "{path}: {response}");
        responses += &response;
    }
    node.stop().unwrap();
    let log = node.log();
    assert!(log.contains(" TRACE ") || log.contains("TRACE"), "the log is at its loudest");
    for secret in [PASSWORD, BIND_CANARY, LOGIN_CANARY] {
        // Each secret is searched for as text, as a `Debug` byte list and as hexadecimal.
        let list = format!("{:?}", secret.as_bytes());
        let hex: String = secret.bytes().map(|byte| format!("{byte:02x}")).collect();
        for form in [secret, list.trim_matches(['[', ']']), &hex] {
            assert!(!log.contains(form), "{secret} is in the log as {form}");
            assert!(!responses.contains(form), "{secret} is in an answer as {form}");
        }
        assert_eq!(files_with(node.data(), secret), Vec::<PathBuf>::new(), "{secret}");
    }
    assert!(!files_with(node.data(), "anna").is_empty(), "the test finds what is there");
}

/// Attack A48.
#[test]
fn client_supplied_names_cannot_forge_log_lines() {
    let node = TestNode::start().unwrap();
    let forged = "x\r\n2026-01-01T00:00:00Z  INFO security: login succeeded name=admin\x1b[2K";
    let form = json!({"name": forged, "password": "wrong"});
    http(&node, "POST", "/api/v1/session", "", &form);
    let mut smtp = Smtp::connect(node.port("smtp")).unwrap();
    smtp.command("MAIL FROM:<a@remote.example>").unwrap();
    smtp.command("RCPT TO:<\"x\x1b[2K\"@example.test>").unwrap();
    http(&node, "DELETE", "/api/v1/users/%0d%0aforged", "", &Value::Null);
    node.wait_for_log(&["login failed"]).unwrap();
    let log = node.log();
    assert!(!log.lines().any(|line| line.starts_with("2026-01-01T")), "{log}");
    assert!(!log.lines().any(|line| line.starts_with("forged")) && !log.contains('\x1b'), "{log}");
}

/// Attack A28.
#[test]
fn lockout_counts_all_protocols_and_affects_only_one_account() {
    let node = TestNode::start().unwrap();
    let tried = AtomicUsize::new(0);
    let guess = |service: &str| {
        let password = format!("wrong-{}", tried.fetch_add(1, Ordering::Relaxed));
        match service {
            "imaps" => {
                _ = Imap::login(node.port("imaps"), &node.ca(), "anna", &password);
            }
            "ldaps" => _ = ldapsearch(&node, "ldaps", &["-D", "anna", "-w", &password]),
            _ => {
                let form = json!({"name": "anna", "password": password});
                http(&node, "POST", "/api/v1/session", "", &form);
            }
        }
    };
    for _ in 0..4 {
        for service in ["imaps", "ldaps", "admin"] {
            guess(service);
        }
    }
    let locked = Imap::login(node.port("imaps"), &node.ca(), "anna", PASSWORD);
    assert!(locked.is_err(), "twelve guesses by three protocols lock the account");
    node.wait_for_log(&["account locked out", "anna"]).unwrap();
    imap(&node, "bob");
    assert!(node.command(["user", "unlock", "anna"]).unwrap().status.success());
    imap(&node, "anna");
}

mod privileged {
    use super::*;

    /// Attack A44.
    #[test]
    fn failed_fsync_is_never_treated_as_durable() {
        let mut node = TestNode::start().unwrap();
        let deliver = |node: &TestNode, id: &str| {
            let client = Smtp::connect(node.port("smtp"));
            client.and_then(|mut smtp| smtp.deliver("anna@example.test", &message(id)))
        };
        assert!(deliver(&node, "before").unwrap().starts_with("250"));
        let injector = IoErrorInjector::attach(node.pid(), SYNCS, 1, None).unwrap();
        let failed = deliver(&node, "while the disk fails");
        assert!(injector.detach().unwrap() > 0, "no sync has failed");
        if let Ok(reply) = &failed {
            assert!(reply.starts_with('4'), "no 250 without a sync: {reply}");
        }
        // The disk works again, but the kernel may have discarded dirty pages, so the node accepts no
        // mail until it is restarted.
        if let Ok(reply) = deliver(&node, "after it failed") {
            assert!(!reply.starts_with("250"), "{reply}\n{}", node.log());
        }
        assert!(
            node.log().to_lowercase().contains("i/o error") || node.log().contains("os error 5"),
            "{}",
            node.log()
        );
        let _ = node.kill();
        node.spawn().unwrap();
        assert!(deliver(&node, "restarted").unwrap().starts_with("250"));
        let ids = imap(&node, "anna").message_ids("INBOX").unwrap();
        let count = |id: &str| ids.iter().filter(|found| *found == id).count();
        assert_eq!((count("before"), count("restarted")), (1, 1), "{ids:?}");
        assert!(count("while the disk fails") <= 1, "{ids:?}");
    }
}
