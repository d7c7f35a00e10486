//! Tests a single node as administrators and unauthenticated clients see it.

use std::{
    collections::{BTreeSet, HashMap},
    fs,
    net::{TcpListener, TcpStream},
    path::Path,
    process::Command,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use posthouse_tests::{
    cluster::wait,
    load::ApiClient,
    node::{NodeOptions, PASSWORD, TestNode, was_killed},
    wire::{Imap, LineStream, Smtp, tls_config},
};

fn message(id: &str) -> String {
    format!(
        "From: <sender@remote.example>\r\nMessage-ID: <{id}>\r\nSubject: {id}\r\n\r\ntext of {id}"
    )
}

fn imap(node: &TestNode, user: &str) -> Imap {
    Imap::login(node.port("imaps"), &node.ca(), user, PASSWORD).unwrap()
}

#[test]
fn the_self_check_passes_and_leaves_nothing_behind() {
    let node = TestNode::start().unwrap();
    let output = node.command(["check"]).unwrap();
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{text}{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(text.matches("[ok  ]").count(), 4, "{text}");
    let users = node.json(["user", "list"]).unwrap();
    assert_eq!(users["total"], 4, "{users}");
}

#[test]
fn restarted_node_keeps_its_mail() {
    let mut node = TestNode::start().unwrap();
    let reply = Smtp::connect(node.port("smtp"))
        .unwrap()
        .deliver("team@example.test", &message("one"))
        .unwrap();
    assert!(reply.starts_with("250"), "{reply}");
    assert!(node.stop().unwrap().success());
    node.spawn().unwrap();
    for user in ["anna", "bob", "chen"] {
        assert_eq!(imap(&node, user).message_ids("INBOX").unwrap(), ["one"], "{user}");
    }
}

#[test]
fn data_directory_in_use_is_rejected_with_the_cause() {
    let node = TestNode::start().unwrap();
    let output = Command::new(posthouse_tests::node::server_binary())
        .args(["run", "--listen", "free", "--data"])
        .arg(node.data())
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(!output.status.success());
    assert!(text.contains("in use"), "{text}");
}

#[test]
fn setting_up_twice_is_refused_and_changes_nothing() {
    let mut node = TestNode::start().unwrap();
    node.stop().unwrap();
    let output = Command::new(posthouse_tests::node::server_binary())
        .args(["setup", "--answers"])
        .arg(node.scratch().join("answers.toml"))
        .arg("--data")
        .arg(node.data())
        .output()
        .unwrap();
    assert!(!output.status.success());
    assert!(String::from_utf8_lossy(&output.stderr).contains("already set up"));
    node.spawn().unwrap();
    assert_eq!(node.json(["user", "list"]).unwrap()["total"], 4);
}

/// Returns the response of `/readyz` to a local client.
fn readiness(node: &TestNode) -> String {
    node.get("/readyz").unwrap()
}

#[test]
fn busy_ports_do_not_block_other_services_and_are_bound_later() {
    let taken = ["pop3", "nodes"].map(|name| (name, TcpListener::bind("127.0.0.1:0").unwrap()));
    let address = |name: &str| {
        let found = taken.iter().find(|(taken, _)| *taken == name);
        found.unwrap().1.local_addr().unwrap()
    };
    let wanted = ["pop3", "nodes"].map(|name| (name, address(name)));
    let node_toml: String =
        wanted.iter().map(|(name, address)| format!("{name} = ['{address}']\n")).collect();
    let node_toml = Some(format!("[listen]\n{node_toml}"));
    let node = TestNode::with(NodeOptions { node_toml, ..NodeOptions::default() }).unwrap();
    assert_eq!(imap(&node, "anna").message_ids("INBOX").unwrap(), [""; 0]);
    let status = node.json(["status"]).unwrap();
    assert_eq!(status["ready"], false);
    let readiness_text = readiness(&node);
    assert!(readiness_text.starts_with("not ready\n"), "{readiness_text}");
    for (name, address) in wanted {
        let holder = format!("(process {})", std::process::id());
        let line = format!("{name} is not listening on {address}: ");
        assert!(
            readiness_text.lines().any(|readiness_text| readiness_text.starts_with(&line)
                && readiness_text.ends_with(&holder))
        );
        assert!(status["problems"].to_string().contains(&line), "{status}");
        node.wait_for_log(&[&line]).unwrap();
    }
    drop(taken);
    let timeout = Duration::from_secs(20);
    let ready = || {
        let readiness_text = readiness(&node);
        anyhow::ensure!(readiness_text == "ready\n", "{readiness_text}");
        Ok(())
    };
    wait(timeout, ready).unwrap();
    for (_, address) in wanted {
        wait(timeout, || Ok(TcpStream::connect(address)?)).unwrap();
    }
}

/// Starts several clients that deliver mail until `stop` is set. Each thread returns the ids that
/// were acknowledged.
fn deliver_until(
    node: &TestNode,
    stop: &Arc<AtomicBool>,
    round: usize,
) -> Vec<std::thread::JoinHandle<Vec<String>>> {
    let address = node.port("smtp");
    (0..4)
        .map(|client| {
            let stop = stop.clone();
            std::thread::spawn(move || {
                let mut acknowledged = Vec::new();
                let Ok(mut smtp) = Smtp::connect(address) else { return acknowledged };
                for number in 0.. {
                    if stop.load(Ordering::SeqCst) {
                        break;
                    }
                    let id = format!("{round}-{client}-{number}");
                    match smtp.deliver("anna@example.test", &message(&id)) {
                        Ok(reply) if reply.starts_with("250") => acknowledged.push(id),
                        _ => break,
                    }
                }
                acknowledged
            })
        })
        .collect()
}

#[test]
fn sigkill_neither_loses_nor_duplicates_acknowledged_mail() {
    let mut node = TestNode::start().unwrap();
    let mut acknowledged = Vec::new();
    for round in 0..32 {
        // A busy machine needs more rounds to acknowledge enough messages.
        if round >= 8 && acknowledged.len() > 50 {
            break;
        }
        let stop = Arc::new(AtomicBool::new(false));
        let clients = deliver_until(&node, &stop, round);
        std::thread::sleep(Duration::from_millis(40 + 35 * round as u64));
        assert!(was_killed(node.kill().unwrap()));
        stop.store(true, Ordering::SeqCst);
        for client in clients {
            acknowledged.extend(client.join().unwrap());
        }
        node.spawn().unwrap();
    }
    let mut times: HashMap<String, usize> = HashMap::new();
    for id in imap(&node, "anna").message_ids("INBOX").unwrap() {
        *times.entry(id).or_default() += 1;
    }
    assert!(acknowledged.len() > 50, "only {} messages were acknowledged", acknowledged.len());
    for id in &acknowledged {
        assert_eq!(times.get(id), Some(&1), "{id}");
    }
    let duplicated: Vec<_> = times.iter().filter(|(_, times)| **times > 1).collect();
    assert!(duplicated.is_empty(), "{duplicated:?}");
}

/// Returns the ports that a process listens on, according to /proc.
fn listening(pid: u32) -> BTreeSet<u16> {
    let sockets: BTreeSet<String> = fs::read_dir(format!("/proc/{pid}/fd"))
        .unwrap()
        .filter_map(|entry| fs::read_link(entry.ok()?.path()).ok()?.to_str().map(str::to_owned))
        .filter_map(|link| link.strip_prefix("socket:[")?.strip_suffix(']').map(str::to_owned))
        .collect();
    let mut ports = BTreeSet::new();
    for table in ["tcp", "tcp6", "udp", "udp6"] {
        for line in fs::read_to_string(format!("/proc/{pid}/net/{table}")).unwrap().lines().skip(1)
        {
            let fields: Vec<_> = line.split_whitespace().collect();
            // 0A is LISTEN. A UDP socket that is only used as a client is connected (01).
            let open = if table.starts_with("tcp") { fields[3] == "0A" } else { fields[3] == "07" };
            if open && sockets.contains(fields[9]) {
                ports.insert(
                    u16::from_str_radix(fields[1].rsplit(':').next().unwrap(), 16).unwrap(),
                );
            }
        }
    }
    ports
}

#[test]
fn only_the_documented_ports_are_open_before_and_after_set_up() {
    let waiting =
        TestNode::with(NodeOptions { no_answers: true, ..NodeOptions::default() }).unwrap();
    assert_eq!(listening(waiting.pid()), [waiting.port("admin").port()].into());
    let node = TestNode::start().unwrap();
    let documented: BTreeSet<u16> = node.ports.values().map(|address| address.port()).collect();
    assert_eq!(documented.len(), 14);
    assert_eq!(listening(node.pid()), documented);
}

/// Returns whether the node's end of a connection has TCP keepalive enabled (tcp(7),
/// `SO_KEEPALIVE`), according to /proc.
fn has_keepalive(node: &TestNode, connection: &TcpStream) -> bool {
    let port = |address: &str| u16::from_str_radix(address.rsplit(':').next().unwrap(), 16).ok();
    let ours = connection.local_addr().unwrap().port();
    let theirs = connection.peer_addr().unwrap().port();
    ["tcp", "tcp6"].iter().any(|table| {
        let table = fs::read_to_string(format!("/proc/{}/net/{table}", node.pid())).unwrap();
        table.lines().skip(1).any(|line| {
            let fields: Vec<_> = line.split_whitespace().collect();
            // 02 is the keepalive timer.
            (port(fields[1]), port(fields[2])) == (Some(theirs), Some(ours))
                && fields[5].starts_with("02:")
        })
    })
}

#[test]
fn all_services_enable_tcp_keepalive() {
    let node = TestNode::start().unwrap();
    for (name, address) in &node.ports {
        let connection = TcpStream::connect(address).unwrap();
        wait(Duration::from_secs(30), || {
            anyhow::ensure!(has_keepalive(&node, &connection), "{name} forgets silent connections");
            Ok(())
        })
        .unwrap();
    }
}

#[test]
fn new_node_has_a_unique_setup_code() {
    let waiting =
        TestNode::with(NodeOptions { no_answers: true, ..NodeOptions::default() }).unwrap();
    let log = waiting.wait_for_log(&["enter this code"]).unwrap();
    let code = log.rsplit(' ').next().unwrap();
    assert_eq!(code.len(), 14, "{log}");
    let other = TestNode::with(NodeOptions { no_answers: true, ..NodeOptions::default() }).unwrap();
    let other = other.wait_for_log(&["enter this code"]).unwrap();
    assert_ne!(other.rsplit(' ').next().unwrap(), code, "every node has a code of its own");
}

const CANARY: &str = "canary-Secret-7351";

#[test]
fn passwords_and_control_characters_do_not_reach_the_log() {
    let options = NodeOptions {
        environment: vec![("POSTHOUSE_LOG".into(), "trace".into())],
        ..NodeOptions::default()
    };
    let node = TestNode::with(options).unwrap();
    let mut imap = Imap(LineStream::tls(node.port("imaps"), &node.ca()).unwrap());
    imap.0.line().unwrap();
    for name in ["anna", "nobody", "\"an\x1b[2Jna\""] {
        let response = imap.command(&format!("LOGIN {name} {CANARY}")).unwrap();
        assert!(
            response.last().unwrap().starts_with("t NO")
                || response.last().unwrap().starts_with("t BAD")
        );
    }
    let mut smtp = Smtp::connect(node.port("smtp")).unwrap();
    for line in [
        "EHLO \x1b]0;evil\x07",
        "MAIL FROM:<a\x1b[31m@remote.example>",
        "RCPT TO:<\x00x@example.test>",
    ] {
        smtp.command(line).unwrap();
    }
    let output = node.command(["user", "add", "eve", "--generate-password", "--json"]).unwrap();
    let made: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let generated = made["password"].as_str().unwrap().to_owned();
    let log = node.log();
    assert!(
        log.contains("login failed") || log.contains("wrong"),
        "the failures are logged: {log}"
    );
    for secret in [CANARY, PASSWORD, &generated] {
        assert!(!log.contains(secret), "{secret} is in the log");
    }
    assert!(!log.contains('\x1b') && !log.contains('\x07') && !log.contains('\0'));
}

#[test]
fn stalled_clients_do_not_block_other_clients() {
    let node = TestNode::start().unwrap();
    let mut idle = Vec::new();
    for name in
        ["smtp", "submission", "imap", "imaps", "pop3", "pop3s", "ldap", "ldaps", "https", "admin"]
    {
        for _ in 0..40 {
            let mut stream = TcpStream::connect(node.port(name)).unwrap();
            std::io::Write::write_all(&mut stream, b"E").unwrap();
            idle.push(stream);
        }
    }
    let begin = Instant::now();
    let output = node.command(["check"]).unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert!(begin.elapsed() < Duration::from_secs(15), "{:?}", begin.elapsed());
    let memory = fs::read_to_string(format!("/proc/{}/status", node.pid())).unwrap();
    let resident = memory.lines().find(|line| line.starts_with("VmRSS")).unwrap();
    let kilobytes: u64 = resident.split_whitespace().nth(1).unwrap().parse().unwrap();
    assert!(kilobytes < 500_000, "{resident}");
}

/// A small tmpfs that a test can fill.
struct SmallDisk(tempfile::TempDir);

impl SmallDisk {
    fn new(megabytes: usize) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let size = format!("size={megabytes}m");
        let status = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &size, "tmpfs"])
            .arg(folder.path())
            .status()
            .unwrap();
        assert!(status.success(), "mounting a tmpfs needs root");
        Self(folder)
    }

    fn path(&self) -> &Path {
        self.0.path()
    }

    fn fill(&self) {
        // The copy is expected to fail when the disk is full.
        let _ = Command::new("cp").arg("/dev/zero").arg(self.path().join("ballast")).output();
    }

    /// Takes all free space away at once. The kernel refuses the new size if the contents have grown meanwhile.
    fn fill_suddenly(&self) {
        let shrink = || {
            let df = Command::new("df").args(["-B1", "--output=used"]).arg(self.path()).output()?;
            self.resize(String::from_utf8(df.stdout)?.lines().last().unwrap_or_default().trim())
        };
        wait(Duration::from_secs(10), shrink).unwrap();
        self.fill();
    }

    fn free(&self, megabytes: u32) {
        fs::remove_file(self.path().join("ballast")).unwrap();
        self.resize(&format!("{megabytes}m")).unwrap();
    }

    fn resize(&self, size: &str) -> anyhow::Result<()> {
        let options = format!("remount,size={size}");
        let status = Command::new("mount").args(["-o", &options]).arg(self.path()).status()?;
        anyhow::ensure!(status.success(), "the disk cannot be resized to {size}");
        Ok(())
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg(self.0.path()).status();
    }
}

/// Checks what a node does after `fill` has left no space on its disk, and that it recovers.
fn check_full_disk(fill: impl FnOnce(&TestNode, &SmallDisk)) {
    let disk = SmallDisk::new(700);
    let data = disk.path().join("data");
    let mut node =
        TestNode::with(NodeOptions { data: Some(data), ..NodeOptions::default() }).unwrap();
    let deliver = |node: &TestNode, id: &str| {
        Smtp::connect(node.port("smtp"))
            .unwrap()
            .deliver("anna@example.test", &message(id))
            .unwrap()
    };
    assert!(deliver(&node, "before").starts_with("250"));
    fill(&node, &disk);
    let deadline = Instant::now() + Duration::from_secs(30);
    let refused = loop {
        let reply = deliver(&node, "while full");
        if reply.starts_with('4') || Instant::now() > deadline {
            break reply;
        }
    };
    assert!(refused.starts_with("452") || refused.starts_with("451"), "{refused}");
    assert!(imap(&node, "anna").message_ids("INBOX").unwrap().contains(&"before".to_owned()));
    node.wait_for_log(&["full"]).unwrap();
    let problem = "the disk is full: new mail is being rejected";
    node.wait_for_health(problem, true, "posthouse_disk_full 1").unwrap();
    assert!(readiness(&node).starts_with(&format!("not ready\n{problem}\n")));
    assert_eq!(node.get("/readyz?exclude=disk").unwrap(), "ready\n");
    check_sign_in_on_a_full_disk(&node, problem);
    disk.free(700);
    // A node whose database stopped restarts, and then listens on other ports.
    let recovered = wait(Duration::from_secs(30), || {
        node.reload_ports()?;
        anyhow::ensure!(readiness(&node) == "ready\n", "it does not recover");
        Ok(())
    });
    recovered.unwrap_or_else(|error| panic!("{error}\n{}", node.log()));
    let reply = deliver(&node, "after");
    assert!(reply.starts_with("250"), "{reply}\n{}", node.log());
    let ids = imap(&node, "anna").message_ids("INBOX").unwrap();
    assert!(ids.contains(&"after".to_owned()), "{ids:?}");
    node.wait_for_health(problem, false, "posthouse_disk_full 0").unwrap();
    assert_eq!(readiness(&node), "ready\n");
}

/// Checks that web sign-in, sign-out and lockout work on a node whose disk is full, and that the start page shows `problem`.
fn check_sign_in_on_a_full_disk(node: &TestNode, problem: &str) {
    let tls = tls_config(&node.ca()).unwrap();
    let sign_in = |name: &str, password: &str| {
        ApiClient::login_as(
            node.port("admin"),
            tls.clone(),
            Duration::from_secs(30),
            name,
            password,
        )
    };
    let admin = sign_in("admin", PASSWORD).unwrap();
    let (status, _, body) = admin.request("GET", "/api/v1/status", None).unwrap();
    assert!(status == 200 && body.contains(problem), "{status} {body}");
    assert_eq!(admin.request("DELETE", "/api/v1/session", None).unwrap().0, 204);
    assert_eq!(admin.request("GET", "/api/v1/status", None).unwrap().0, 401);

    let user = sign_in("bob", PASSWORD).unwrap();
    assert_eq!(user.request("GET", "/jmap/session", None).unwrap().0, 200);
    for _ in 0..10 {
        assert!(sign_in("bob", "wrong").is_err());
    }
    assert!(sign_in("bob", PASSWORD).is_err(), "the account is not locked");
}

/// Flips a bit in the middle of the first occurrence of `needle` in a file under `folder`, and
/// returns the file's path.
fn flip_bit(folder: &Path, needle: &[u8]) -> Option<String> {
    for entry in fs::read_dir(folder).ok()? {
        let path = entry.ok()?.path();
        if path.is_dir() {
            if let Some(found) = flip_bit(&path, needle) {
                return Some(found);
            }
            continue;
        }
        let mut bytes = fs::read(&path).ok()?;
        if let Some(at) = bytes.windows(needle.len()).position(|window| window == needle) {
            bytes[at + needle.len() / 2] ^= 1;
            fs::write(&path, bytes).ok()?;
            return Some(path.display().to_string());
        }
    }
    None
}

#[test]
fn a_flipped_bit_in_a_body_is_found_and_never_served() {
    let mut node = TestNode::start().unwrap();
    let large = format!(
        "{}\r\n{}NEEDLE-IN-THE-BODY\r\n",
        message("large"),
        "0123456789abcdef\r\n".repeat(4000)
    );
    let reply =
        Smtp::connect(node.port("smtp")).unwrap().deliver("anna@example.test", &large).unwrap();
    assert!(reply.starts_with("250"), "{reply}");
    node.stop().unwrap();
    let corrupted_file =
        flip_bit(&node.data().join("store-1"), b"NEEDLE-IN-THE-BODY").expect("the body is on disk");
    node.spawn().unwrap();
    let mut imap = imap(&node, "anna");
    imap.ok("SELECT INBOX").unwrap();
    let response = imap.command("FETCH 1 BODY.PEEK[]").unwrap();
    let text = response.join("\n");
    assert!(
        !text.contains("NEEDLE") && !text.contains("IN-THE-BODY"),
        "a damaged body was served from {corrupted_file}"
    );
    assert!(response.last().unwrap().starts_with("t NO"), "{:?}", response.last());
    node.wait_for_log(&["damaged"]).unwrap();
    let reply = Smtp::connect(node.port("smtp"))
        .unwrap()
        .deliver("anna@example.test", &message("next"))
        .unwrap();
    assert!(reply.starts_with("250"), "{reply}");
}

#[test]
fn corruption_inside_raft_log_fails_startup_with_its_offset() {
    let mut node = TestNode::start().unwrap();
    let mut smtp = Smtp::connect(node.port("smtp")).unwrap();
    for number in 0..20 {
        let reply =
            smtp.deliver("anna@example.test", &message(&format!("NEEDLE-{number:04}"))).unwrap();
        assert!(reply.starts_with("250"), "{reply}");
    }
    // The node is killed, so that it has to replay its log at the next start.
    node.kill().unwrap();
    flip_bit(&node.data().join("log"), b"NEEDLE-0003").expect("the message is in the log");
    let error = node.spawn().unwrap_err().to_string();
    assert!(error.contains("damaged") && error.contains("offset"), "{error}");
}

#[test]
fn failed_login_response_is_the_same_for_known_and_unknown_names() {
    let node = TestNode::start().unwrap();
    let responses = Mutex::new(BTreeSet::new());
    for name in ["anna", "nobody"] {
        let mut imap = Imap(LineStream::tls(node.port("imaps"), &node.ca()).unwrap());
        imap.0.line().unwrap();
        let response = imap.command(&format!("LOGIN {name} wrong-password-1")).unwrap();
        responses.lock().unwrap().insert(response.join("\n"));
    }
    assert_eq!(responses.lock().unwrap().len(), 1, "{responses:?}");
}

#[test]
fn set_explains_fixed_fields_and_needs_password_for_new_controller() {
    let node = TestNode::start().unwrap();
    let run_cli = |args: &[&str]| {
        let output = node.command(args).unwrap();
        (output.status.success(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let (done, text) = run_cli(&["user", "set", "anna", "enabled=false"]);
    assert!(!done && text.contains("posthouse user disable anna"), "{text}");
    let (done, text) = run_cli(&["user", "set", "anna", "display_name=Anna Berg"]);
    assert!(done, "{text}");

    let (source, password) = (node.scratch().join("ad.toml"), node.scratch().join("password"));
    let fields = "name = 'office'\ndirectory_domain = 'ad.example.test'\ncontrollers = ['127.0.0.1:9']\n\
                  bind_name = 'reader@ad.example.test'\nbind_password = 'Secret-Of-Reader-1'\nenabled = false\n";
    std::fs::write(&source, fields).unwrap();
    std::fs::write(&password, "Secret-Of-Reader-2\n").unwrap();
    let (source, password) = (source.to_str().unwrap(), password.to_str().unwrap());
    let (done, text) = run_cli(&["source", "add", source]);
    assert!(done, "{text}");
    let other_controllers = r#"controllers=["127.0.0.1:10"]"#;
    for (args, taken) in [
        (&["removal_threshold_percent=7"][..], true),
        (&[other_controllers], false),
        (&["bind_password=x"], false),
        (&[other_controllers, "--password-file", password], true),
        (&["--password-file", password], true),
    ] {
        let (done, text) = run_cli(&[&["source", "set", "office"], args].concat());
        assert_eq!(done, taken, "{args:?}: {text}");
        assert!(done || text.contains("--password-file"), "{args:?}: {text}");
    }
    let sources = node.json(["source", "list"]).unwrap();
    assert_eq!(sources[0]["controllers"][0], "127.0.0.1:10");
}

#[test]
fn cli_changes_appearance_fields_individually() {
    let node = TestNode::start().unwrap();
    let logo = node.scratch().join("logo.svg");
    fs::write(&logo, "<svg xmlns='http://www.w3.org/2000/svg'/>").unwrap();
    let run =
        |args: &[&str]| node.json([&["appearance"], args, &["--domain", "example.test"]].concat());
    run(&["set", "--name", "Example", "--colour", "#0b6b3a", "--link", "Help=https://a.test/?b=c"])
        .unwrap();
    run(&["logo", logo.to_str().unwrap()]).unwrap();
    run(&["set", "--idle-minutes", "30", "--rules", "false", "--unset", "colour"]).unwrap();
    assert!(run(&["set", "--colour", "#ffff00"]).unwrap_err().to_string().contains("4.5:1"));
    let look = run(&["show"]).unwrap();
    assert_eq!(look["name"], "Example");
    assert_eq!(look["links"][0]["url"], "https://a.test/?b=c");
    assert_eq!(look["idle_seconds"], 1_800);
    assert_eq!(look["rules"], false);
    assert!(look["colour"].is_null() && look["logo"].is_string(), "{look}");
}

mod privileged {
    use super::*;

    #[test]
    fn a_full_disk_defers_mail_keeps_existing_mail_and_recovers() {
        check_full_disk(|node, disk| {
            // The disk is small enough to be nearly full from the start.
            let alerted = wait(Duration::from_secs(60), || {
                let mut admin = imap(node, "admin");
                admin.ok("EXAMINE INBOX")?;
                let mail = admin.ok("FETCH 1:* BODY.PEEK[]")?.concat();
                anyhow::ensure!(mail.contains("Subject: Mail server disk nearly full"), "{mail}");
                Ok(())
            });
            alerted.unwrap();
            disk.fill();
        });
    }

    /// The Raft log checks the free space once a second. A change that it accepts in between stops the directory's database.
    #[test]
    fn a_full_disk_that_stops_the_directory_is_survived_in_the_same_way() {
        check_full_disk(|node, disk| {
            disk.fill_suddenly();
            let add = |number: u32| node.json(["alias", "add", &format!("alias{number}"), "anna"]);
            let first = (0..100).find_map(|number| add(number).err()).expect("no change failed");
            let later = add(100).unwrap_err();
            for error in [first, later].map(|error| format!("{error:#}")) {
                assert!(error.contains("full") && error.contains("Free up space"), "{error}");
            }
        });
    }

    /// The change stops the mail store's database, unless the Raft log has checked the free space in the meantime.
    #[test]
    fn a_full_disk_is_ignored_by_the_readiness_check_only_if_mail_can_be_read() {
        let disk = SmallDisk::new(700);
        let data = Some(disk.path().join("data"));
        let node = TestNode::with(NodeOptions { data, ..NodeOptions::default() }).unwrap();
        let mut session = imap(&node, "anna");
        disk.fill_suddenly();
        assert!((0..2_000).any(|number| session.ok(&format!("CREATE folder{number}")).is_err()));
        let read = Imap::login(node.port("imaps"), &node.ca(), "anna", PASSWORD)
            .and_then(|mut session| session.message_ids("INBOX"));
        let ready = node.get("/readyz?exclude=disk").unwrap();
        assert_eq!(ready == "ready\n", read.is_ok(), "{ready}{read:?}");
    }
}
