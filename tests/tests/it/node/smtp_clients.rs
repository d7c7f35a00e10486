//! Tests SMTP with third-party clients, next hops and a DNS server: swaks, smtplib, msmtp,
//! smtp-source, smtp-sink and dnsmasq.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::{BufRead, BufReader, Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
    sync::mpsc,
    time::{Duration, Instant},
};

use posthouse_tests::{
    daemon::Daemon,
    node::{NodeOptions, PASSWORD, TestNode},
    wire::free_dns_address,
};

const TIMEOUT: Duration = Duration::from_secs(30);

fn spawn(command: &mut Command) -> Daemon {
    Daemon(
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap(),
    )
}

fn wait_until<T>(what: &str, mut probe: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(found) = probe() {
            return found;
        }
        assert!(Instant::now() < deadline, "waited in vain for {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Works like [`wait_until`], but prints the node's log on timeout. It periodically retries mail
/// that was deferred because the machine is busy, since these tests do not cover the retry
/// schedule.
fn wait_with_queue_retries<T>(
    node: &TestNode,
    what: &str,
    mut probe: impl FnMut() -> Option<T>,
) -> T {
    let deadline = Instant::now() + TIMEOUT;
    for round in 1.. {
        if let Some(found) = probe() {
            return found;
        }
        if round % 200 == 0 {
            assert!(node.command(["queue", "retry"]).unwrap().status.success());
        }
        assert!(Instant::now() < deadline, "waited in vain for {what}:\n{}", node.log());
        std::thread::sleep(Duration::from_millis(20));
    }
    unreachable!("the loop has no end")
}

/// Returns a port for next hops that is free on both 127.0.0.2 and 127.0.0.3.
fn remote_port() -> u16 {
    loop {
        let first = TcpListener::bind("127.0.0.2:0").unwrap();
        let port = first.local_addr().unwrap().port();
        if TcpListener::bind(("127.0.0.3", port)).is_ok() {
            return port;
        }
    }
}

/// Starts dnsmasq with only these records. All other names under `test` do not exist.
fn dns(records: &[&str]) -> (Daemon, SocketAddr) {
    let address = free_dns_address().unwrap();
    let mut command = Command::new("dnsmasq");
    command.args([
        "--keep-in-foreground",
        "--conf-file=/dev/null",
        "--no-resolv",
        "--no-hosts",
        "--bind-interfaces",
    ]);
    command.args(["--listen-address=127.0.0.1", "--local=/test/", "--pid-file="]);
    command.arg(format!("--port={}", address.port())).args(records);
    let daemon = spawn(&mut command);
    wait_until("dnsmasq", || TcpStream::connect(address).ok());
    (daemon, address)
}

/// Starts smtp-sink on `address`. It writes each accepted message to a file in `folder`.
fn sink(address: &str, port: u16, folder: &Path, options: &[&str]) -> Daemon {
    fs::create_dir_all(folder).unwrap();
    fs::set_permissions(folder, fs::Permissions::from_mode(0o777)).unwrap();
    let mut command = Command::new("smtp-sink");
    if nix::unistd::geteuid().is_root() {
        command.args(["-u", "nobody", "-R"]).arg(folder);
    } else {
        command.current_dir(folder);
    }
    let daemon =
        spawn(command.args(["-d", "m"]).args(options).arg(format!("{address}:{port}")).arg("100"));
    wait_until("smtp-sink", || TcpStream::connect((address, port)).ok());
    daemon
}

fn captured(folder: &Path) -> Vec<String> {
    let mut files: Vec<PathBuf> =
        fs::read_dir(folder).unwrap().map(|file| file.unwrap().path()).collect();
    files.sort();
    files
        .iter()
        .map(|file| String::from_utf8_lossy(&fs::read(file).unwrap()).into_owned())
        .collect()
}

fn run_ok(command: &mut Command) -> String {
    let output = run(command);
    let text = text(&output);
    assert!(output.status.success(), "{command:?}: {text}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn run(command: &mut Command) -> Output {
    command.stdin(Stdio::null()).output().unwrap()
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
}

fn client_script(node: &TestNode, what: &str, port: &str, user: &str) -> String {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/smtp_scenario.py");
    let port = node.port(port).port().to_string();
    let mut command = Command::new("python3");
    command.arg(script).args([
        what,
        "--port",
        &port,
        "--user",
        user,
        "--password",
        PASSWORD,
        "--ca",
    ]);
    run_ok(command.arg(node.ca()))
}

fn count(node: &TestNode, user: &str) -> usize {
    client_script(node, "count", "imaps", user).trim().parse().unwrap()
}

fn last(node: &TestNode, user: &str) -> String {
    client_script(node, "last", "imaps", user)
}

fn swaks(node: &TestNode, port: &str, options: &[&str]) -> Output {
    let mut command = Command::new("swaks");
    command.args([
        "--server",
        &node.port(port).to_string(),
        "--helo",
        "client.test",
        "--timeout",
        "20",
    ]);
    run(command.args(options))
}

/// Starts a node that resolves next hops from `records` and connects to them on `port`.
fn node_with_dns(records: &[&str], port: u16) -> (TestNode, Daemon) {
    let (daemon, address) = dns(records);
    let node_toml = Some(format!("dns = '{address}'\n"));
    let node = TestNode::with(NodeOptions { node_toml, ..NodeOptions::default() }).unwrap();
    node.json(["setting", "set", "smtp.remote_port", &port.to_string()]).unwrap();
    (node, daemon)
}

#[test]
fn swaks_is_accepted_and_rejected_as_expected() {
    let node = TestNode::start().unwrap();
    let auth = ["--auth-user", "anna", "--auth-password", PASSWORD];
    let mail = ["--from", "anna@example.test", "--to", "bob@example.test"];
    let wrong = ["--auth-user", "anna", "--auth-password", "wrong"];
    // Each case is the port, the options, an expected part of the swaks output, and whether the
    // message is delivered.
    for (port, options, part, delivered) in [
        (
            "smtp",
            vec![&["--from", "a@x.test", "--to", "bob@example.test"][..]],
            "message accepted",
            true,
        ),
        (
            "smtp",
            vec![&["--from", "a@x.test", "--to", "bob@example.test", "--tls"]],
            "TLS started with cipher TLSv1.3",
            true,
        ),
        (
            "smtp",
            vec![&["--from", "<>", "--to", "bob@example.test", "--pipeline"]],
            "message accepted",
            true,
        ),
        ("smtp", vec![&["--from", "a@x.test", "--to", "nobody@example.test"]], "550 5.1.1", false),
        ("smtp", vec![&["--from", "a@x.test", "--to", "x@elsewhere.test"]], "550 5.7.1", false),
        (
            "smtp",
            vec![&["--from", "a@x.test", "--to", "x%elsewhere.test@example.test"]],
            "550 5.1.1",
            false,
        ),
        ("submission", vec![&mail], "530 5.7.0", false),
        ("submission", vec![&mail, &auth], "Host did not advertise authentication", false),
        ("submission", vec![&mail, &auth, &["--tls", "--auth", "PLAIN"]], "message accepted", true),
        ("submission", vec![&mail, &auth, &["--tls", "--auth", "LOGIN"]], "message accepted", true),
        ("submission", vec![&mail, &wrong, &["--tls", "--auth", "PLAIN"]], "535 5.7.8", false),
        (
            "submissions",
            vec![&mail, &auth, &["--tlsc", "--auth", "PLAIN"]],
            "message accepted",
            true,
        ),
        (
            "submissions",
            vec![&auth, &["--tlsc", "--from", "chen@example.test", "--to", "bob@example.test"]],
            "553 5.7.1",
            false,
        ),
        (
            "submissions",
            vec![&mail, &auth, &["--tlsc", "--h-From", "Chen <chen@example.test>"]],
            "550 5.7.1",
            false,
        ),
    ] {
        let before = count(&node, "bob");
        let options = options.concat();
        let output = swaks(&node, port, &options);
        let printed = text(&output);
        assert!(printed.contains(part), "{port} {options:?}: {printed}");
        assert_eq!(output.status.success(), delivered, "{port} {options:?}: {printed}");
        assert_eq!(count(&node, "bob"), before + usize::from(delivered), "{port} {options:?}");
    }
    let mut stream = TcpStream::connect(node.port("smtp")).unwrap();
    let evil = "EHLO \x1b[31mevil\r\nEHLO x.test\r\nMAIL FROM:<a\x1b[31m@x.test>\r\nMAIL FROM:<\"a b\"@x.test>\r\nRCPT TO:<bob@example.test>\r\nDATA\r\n\r\nx\r\n.\r\nQUIT\r\n";
    stream.write_all(evil.as_bytes()).unwrap();
    let mut replies = String::new();
    stream.read_to_string(&mut replies).unwrap();
    let codes: Vec<&str> =
        replies.lines().filter(|line| line.get(3..4) == Some(" ")).map(|line| &line[..3]).collect();
    assert_eq!(codes, ["220", "501", "250", "501", "250", "250", "354", "250", "221"], "{replies}");
    let log = node.log();
    assert!(!log.contains("\x1b[31m"), "escape codes in the log");
    assert!(log.contains("anna") && !log.contains(PASSWORD), "no password in the log");
}

#[test]
fn smtplib_submits_and_reads_back() {
    let node = TestNode::start().unwrap();
    client_script(&node, "submit", "submission", "anna");
    assert_eq!((count(&node, "bob"), count(&node, "anna"), count(&node, "chen")), (2, 1, 0));
    let message = last(&node, "bob");
    assert!(message.contains("Grüße") && message.contains("Message-ID: <"), "{message}");
    assert!(
        message.contains("with UTF8SMTPSA (TLS1.3") && !message.contains("127.0.0.1"),
        "{message}"
    );
}

#[test]
fn msmtp_submission_survives_sigkill() {
    let mut node = TestNode::start().unwrap();
    let config = node.scratch().join("msmtprc");
    let (port, ca) = (node.port("submission").port(), node.ca());
    let text = format!(
        "account default\nhost 127.0.0.1\nport {port}\nfrom anna@example.test\nauth plain\nuser anna\npassword {PASSWORD}\n\
         tls on\ntls_starttls on\ntls_trust_file {}\ntls_host_override mail.example.test\n",
        ca.display()
    );
    fs::write(&config, text).unwrap();
    fs::set_permissions(&config, fs::Permissions::from_mode(0o600)).unwrap();
    let message_file = node.scratch().join("letter");
    fs::write(
        &message_file,
        "From: anna@example.test\nTo: team@example.test\nSubject: by msmtp\n\nhello\n",
    )
    .unwrap();
    let mut command = Command::new("msmtp");
    command
        .arg("-C")
        .arg(&config)
        .arg("team@example.test")
        .stdin(fs::File::open(&message_file).unwrap());
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    node.kill().unwrap();
    node.spawn().unwrap();
    for name in ["anna", "bob", "chen"] {
        assert_eq!(count(&node, name), 1, "{name}");
        assert!(last(&node, name).contains("Subject: by msmtp"));
    }
}

#[test]
fn smtp_source_load_loses_no_message() {
    let node = TestNode::start().unwrap();
    let start = Instant::now();
    let mut command = Command::new("smtp-source");
    command.args([
        "-s",
        "8",
        "-m",
        "400",
        "-l",
        "20000",
        "-f",
        "load@x.test",
        "-t",
        "bob@example.test",
    ]);
    run_ok(command.arg(node.port("smtp").to_string()));
    println!("400 messages of 20 kB in {:?}", start.elapsed());
    assert_eq!(count(&node, "bob"), 400);
}

#[test]
fn smtp_sink_receives_submissions_without_bare_line_endings() {
    let port = remote_port();
    let records = [
        "--mx-host=partner.test,dead.partner.test,5",
        "--mx-host=partner.test,mx.partner.test,10",
        "--host-record=dead.partner.test,127.0.0.3",
        "--host-record=mx.partner.test,127.0.0.2",
    ];
    let (node, _dns) = node_with_dns(&records, port);
    let folder = node.scratch().join("sink");
    let _sink = sink("127.0.0.2", port, &folder, &[]);
    let mail = [
        "--tlsc",
        "--auth",
        "PLAIN",
        "--auth-user",
        "anna",
        "--auth-password",
        PASSWORD,
        "--from",
        "anna@example.test",
        "--to",
        "friend@partner.test,bob@example.test",
    ];
    let good = [&mail[..], &["--body", "first\\n.\\n..dots\\n"]].concat();
    let output = swaks(&node, "submissions", &good);
    assert!(output.status.success(), "{}", text(&output));
    // With --no-data-fixup, swaks sends the file unchanged: a bare LF, followed by an SMTP
    // smuggling attempt.
    let raw = node.scratch().join("raw");
    let smuggled = "From: anna@example.test\r\nSubject: a\r\n\r\nx\n.\nMAIL FROM:<admin@example.test>\r\nRCPT TO:<victim@partner.test>\r\nDATA\r\nSubject: smuggled\r\n\r\nx\r\n.\r\n";
    fs::write(&raw, smuggled).unwrap();
    let file = format!("@{}", raw.display());
    let raw = [&mail[..], &["--no-data-fixup", "--data", &file]].concat();
    let output = swaks(&node, "submissions", &raw);
    assert!(output.status.success(), "{}", text(&output));
    wait_until("the messages", || Some(captured(&folder)).filter(|files| files.len() > 1));
    wait_until("an empty queue", || {
        node.json(["queue", "list"])
            .unwrap()
            .to_string()
            .find("partner.test")
            .is_none()
            .then_some(())
    });
    // The files are read again, because smtp-sink creates each one before it has written it.
    let mut files = captured(&folder);
    files.sort_by_key(|file| file.contains("smuggled"));
    assert_eq!((files.len(), count(&node, "bob")), (2, 2));
    assert!(
        files[0].contains("X-Rcpt-Args: <friend@partner.test>")
            && files[0].contains("first\n.\n..dots\n"),
        "{}",
        files[0]
    );
    assert!(files.iter().all(|file| !file.contains('\r') && !file.contains("Return-Path")));
    // The smuggled commands stay in the body of one message, which goes only to Anna's recipients.
    assert!(
        files[1].contains("X-Rcpt-Args: <friend@partner.test>")
            && files[1].contains(
                "\nx\n.\nMAIL FROM:<admin@example.test>\nRCPT TO:<victim@partner.test>\n"
            ),
        "{}",
        files[1]
    );
}

#[test]
fn permanent_failures_bounce_and_greylisting_is_retried() {
    let port = remote_port();
    let records = [
        "--mx-host=hard.test,mx.hard.test,10",
        "--host-record=mx.hard.test,127.0.0.2",
        "--mx-host=grey.test,mx.grey.test,10",
        "--host-record=mx.grey.test,127.0.0.3",
        "--dns-rr=null.test,15,000000",
    ];
    let (mut node, _dns) = node_with_dns(&records, port);
    let (hard, grey) = (node.scratch().join("hard"), node.scratch().join("grey"));
    let _hard = sink("127.0.0.2", port, &hard, &["-f", "RCPT"]);
    let grey_now = sink("127.0.0.3", port, &grey, &["-r", "RCPT"]);
    let send = |node: &TestNode, to: &str| {
        let output = swaks(
            node,
            "submissions",
            &[
                "--tlsc",
                "--auth",
                "PLAIN",
                "--auth-user",
                "anna",
                "--auth-password",
                PASSWORD,
                "--from",
                "anna@example.test",
                "--to",
                to,
            ],
        );
        assert!(output.status.success(), "{}", text(&output));
    };
    for (number, (recipient, status)) in [
        ("gone@hard.test", "Status: 5."),
        ("a@null.test", "Status: 5.1.10"),
        ("a@nowhere.test", "Status: 5.1.2"),
    ]
    .into_iter()
    .enumerate()
    {
        send(&node, recipient);
        wait_with_queue_retries(&node, "a report", || {
            (count(&node, "anna") > number).then_some(())
        });
        let report = last(&node, "anna");
        assert!(
            report.contains("Action: failed")
                && report.contains(status)
                && report.contains(recipient),
            "{report}"
        );
    }
    send(&node, "friend@grey.test");
    node.wait_for_log(&["deferred", "friend@grey.test"]).unwrap();
    drop(grey_now);
    node.kill().unwrap();
    node.spawn().unwrap();
    let _grey = sink("127.0.0.3", port, &grey, &[]);
    wait_with_queue_retries(&node, "the message in the queue", || {
        let queue = node.json(["queue", "list"]).ok()?.to_string();
        (queue.contains("friend@grey.test") || captured(&grey).len() == 1).then_some(())
    });
    assert!(node.command(["queue", "retry"]).unwrap().status.success());
    wait_with_queue_retries(&node, "the message", || (captured(&grey).len() == 1).then_some(()));
    assert_eq!(count(&node, "anna"), 3, "no report about what arrived");
}

/// Sends numbered messages over one connection until it breaks, and reports the number of each acknowledged message.
fn send_until_disconnected(
    address: SocketAddr,
    client: usize,
    round: usize,
    acknowledged: &mpsc::Sender<String>,
) {
    let Ok(stream) = TcpStream::connect(address) else { return };
    let mut replies = BufReader::new(stream.try_clone().unwrap()).lines();
    let mut stream = stream;
    let mut send_command = |text: String| -> Option<String> {
        stream.write_all(text.as_bytes()).ok()?;
        replies.by_ref().map_while(Result::ok).find(|line| line.get(3..4) == Some(" "))
    };
    if send_command(String::new()).is_none() || send_command("EHLO x.test\r\n".into()).is_none() {
        return;
    }
    for number in 0.. {
        let name = format!("{round}-{client}-{number}");
        let body = "x".repeat(if number % 3 == 0 { 30_000 } else { 300 });
        let body = body
            .as_bytes()
            .chunks(70)
            .map(|line| String::from_utf8_lossy(line).into_owned())
            .collect::<Vec<_>>()
            .join("\r\n");
        let steps = [
            "MAIL FROM:<load@x.test>\r\n".into(),
            "RCPT TO:<team@example.test>\r\n".into(),
            "DATA\r\n".into(),
            format!("Subject: n{name}\r\n\r\n{body}\r\n.\r\n"),
        ];
        let mut last = String::new();
        for step in steps {
            match send_command(step) {
                Some(reply) => last = reply,
                None => return,
            }
        }
        if last.starts_with("250 ") {
            acknowledged.send(name).unwrap();
        }
    }
}

#[test]
fn kills_under_load_neither_lose_nor_duplicate_acknowledged_mail() {
    let mut node = TestNode::start().unwrap();
    let mut acknowledged = BTreeSet::new();
    for round in 0..4 {
        let address = node.port("smtp");
        let (sender, receiver) = mpsc::channel();
        let clients = [0, 1, 2, 3].map(|client| {
            let sender = sender.clone();
            std::thread::spawn(move || send_until_disconnected(address, client, round, &sender))
        });
        // The delay before the kill starts once the node accepts messages.
        for _ in 0..6 {
            acknowledged.insert(receiver.recv_timeout(TIMEOUT).unwrap());
        }
        std::thread::sleep(Duration::from_millis(300 + 170 * round as u64));
        node.kill().unwrap();
        for client in clients {
            client.join().unwrap();
        }
        acknowledged.extend(receiver.try_iter());
        node.spawn().unwrap();
    }
    println!("{} messages to 3 mailboxes acknowledged, 4 kills", acknowledged.len());
    for name in ["anna", "bob", "chen"] {
        let mut seen: BTreeMap<String, usize> = BTreeMap::new();
        for subject in client_script(&node, "subjects", "imaps", name).lines() {
            *seen.entry(subject.trim_start_matches('n').to_owned()).or_default() += 1;
        }
        assert!(seen.values().all(|count| *count == 1), "{name}: {seen:?}");
        let lost: Vec<_> =
            acknowledged.iter().filter(|number| !seen.contains_key(*number)).collect();
        assert!(lost.is_empty(), "{name} lost {lost:?}");
    }
}

/// Returns the recipients for whom the old server received messages with this subject.
fn old_server_recipients(folder: &Path, subject: &str) -> Vec<String> {
    let all =
        captured(folder).into_iter().filter(|text| text.contains(&format!("Subject: {subject}\n")));
    let names = |text: String| -> Vec<String> {
        let given = text.lines().filter_map(|line| line.strip_prefix("X-Rcpt-Args: <"));
        given.map(|rest| rest.split('@').next().unwrap().to_owned()).collect()
    };
    let mut names: Vec<_> = all.flat_map(names).collect();
    names.sort();
    names
}

#[test]
fn split_domain_routing_lasts_until_last_user_is_switched() {
    let port = remote_port();
    let (node, _dns) = node_with_dns(&["--host-record=old.test,127.0.0.2"], port);
    let folder = node.scratch().join("old");
    let _old = sink("127.0.0.2", port, &folder, &[]);
    let migration = |args: &str| node.json(format!("migration {args}").split(' ')).unwrap();
    // No user has a password for the old server, so no migration run connects to it. Mail routing
    // does not depend on the runs.
    migration(&format!("add old --imap 127.0.0.2:{port} --tls none"));
    migration("users old anna bob");
    let send = |port: &str, to: &str, extra_args: &[&str]| {
        let output =
            swaks(&node, port, &[&["--to", &format!("{to}@example.test")], extra_args].concat());
        assert!(output.status.success(), "{}", text(&output));
    };
    let send_inbound = |to: &str, subject: &str| {
        send("smtp", to, &["--from", "pal@old.test", "--h-Subject", subject])
    };
    // Once the queue is empty, no further mail can arrive.
    let expect_delivered = |subject: &str, at_old_server: &[&str], local_counts: [usize; 3]| {
        let is_empty = |queue: serde_json::Value| {
            queue.get("items").unwrap_or(&queue).as_array().unwrap().is_empty()
        };
        wait_with_queue_retries(&node, "an empty queue", || {
            is_empty(node.json(["queue", "list"]).unwrap()).then_some(())
        });
        assert_eq!(old_server_recipients(&folder, subject), at_old_server, "{subject}");
        assert_eq!(
            ["anna", "bob", "chen"].map(|user| count(&node, user)),
            local_counts,
            "{subject}"
        );
    };
    send_inbound("anna", "unshared");
    expect_delivered("unshared", &[], [1, 0, 0]);

    migration(&format!("share old example.test old.test:{port} --tls none"));
    send_inbound("anna", "own");
    send_inbound("info-desk", "alias");
    send_inbound("stays-there", "unknown");
    let colleague =
        ["--tlsc", "--auth", "PLAIN", "--auth-user", "admin", "--auth-password", PASSWORD];
    send(
        "submissions",
        "team",
        &[&colleague[..], &["--from", "admin@example.test", "--h-Subject", "group"]].concat(),
    );
    expect_delivered("group", &["anna", "bob"], [1, 0, 1]);
    assert_eq!(old_server_recipients(&folder, "own"), ["anna"]);
    assert_eq!(old_server_recipients(&folder, "alias"), ["anna", "bob"]);
    assert_eq!(old_server_recipients(&folder, "unknown"), ["stays-there"]);

    // The old server starts forwarding too early, and sends back a message that it received.
    let got = captured(&folder).into_iter().find(|text| text.contains("Subject: own\n")).unwrap();
    let back = node.scratch().join("back");
    fs::write(&back, got).unwrap();
    send("smtp", "anna", &["--from", "pal@old.test", "--data", &format!("@{}", back.display())]);
    expect_delivered("own", &["anna"], [2, 0, 1]);

    migration("cutover old anna --no-wait");
    send_inbound("team", "one is here");
    expect_delivered("one is here", &["bob"], [3, 0, 2]);
    migration("cutover old anna --back");
    send_inbound("anna", "back");
    expect_delivered("back", &["anna"], [3, 0, 2]);
    migration("cutover old --domain example.test --no-wait");
    send_inbound("team", "all are here");
    expect_delivered("all are here", &[], [4, 1, 3]);
    // When the migration is removed, no user's mail is still routed to the old server.
    migration("cutover old bob --back");
    migration("remove old");
    send_inbound("bob", "over");
    expect_delivered("over", &[], [4, 2, 3]);
}
