//! Tests the alerts of a three-node cluster against a mock webhook and a mock smart host.

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    process::{Command, Stdio},
    sync::Arc,
};

use anyhow::{Context, Result, ensure};
use parking_lot::Mutex;
use posthouse_tests::{
    cluster::{TIMEOUT, TestCluster, wait},
    node::{TestNode, server_binary},
};
use serde_json::Value;

/// The secret part of every URL.
const TOKEN: &str = "canary-token";

/// A server on loopback that records what `session` returns for each connection.
struct Mock<T> {
    address: SocketAddr,
    received: Arc<Mutex<Vec<T>>>,
}

impl<T: Send + 'static> Mock<T> {
    fn start(session: fn(BufReader<TcpStream>) -> Result<T>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mock = Self { address: listener.local_addr().unwrap(), received: Arc::default() };
        let received = mock.received.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let item = session(BufReader::new(stream));
                received.lock().extend(item);
            }
        });
        mock
    }
}

fn read_until(stream: &mut BufReader<TcpStream>, end: &str) -> Result<String> {
    let mut text = String::new();
    while !text.ends_with(end) {
        ensure!(stream.read_line(&mut text)? > 0, "the connection was closed");
    }
    Ok(text)
}

/// Returns the path and the JSON body of a request. The path `/moved/…` redirects to `/target`.
fn http_session(mut stream: BufReader<TcpStream>) -> Result<(String, Value)> {
    let head = read_until(&mut stream, "\r\n\r\n")?;
    let path = head.split(' ').nth(1).context("no path")?.to_owned();
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.unwrap_or("0").parse()?];
    stream.read_exact(&mut body)?;
    let status = match path.starts_with("/moved/") {
        true => "307 Temporary Redirect\r\nLocation: /target",
        false => "202 Accepted",
    };
    write!(stream.get_mut(), "HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n")?;
    Ok((path, serde_json::from_slice(&body).unwrap_or_default()))
}

/// Returns the commands and the message of one transaction.
fn smtp_session(mut stream: BufReader<TcpStream>) -> Result<String> {
    let mut transcript = String::new();
    stream.get_mut().write_all(b"220 mock\r\n")?;
    while !transcript.ends_with("DATA\r\n") {
        transcript += &read_until(&mut stream, "\r\n")?;
        let reply =
            if transcript.ends_with("DATA\r\n") { "354 go ahead\r\n" } else { "250 ok\r\n" };
        stream.get_mut().write_all(reply.as_bytes())?;
    }
    transcript += &read_until(&mut stream, "\r\n.\r\n")?;
    stream.get_mut().write_all(b"250 accepted\r\n")?;
    Ok(transcript)
}

impl Mock<(String, Value)> {
    fn add_channel(&self, node: &TestNode, name: &str, kind: &str) {
        self.save_channel(node, name, &["add", name, "--kind", kind]);
    }

    /// Runs an `alert channel` command with a URL whose path begins with `name`.
    fn save_channel(&self, node: &TestNode, name: &str, arguments: &[&str]) {
        let mut command = Command::new(server_binary());
        command.args(["alert", "channel"]).args(arguments).args(["--url-stdin", "--data"]);
        let mut child = command.arg(node.data()).stdin(Stdio::piped()).spawn().unwrap();
        writeln!(child.stdin.take().unwrap(), "http://{}/{name}/{TOKEN}", self.address).unwrap();
        assert!(child.wait().unwrap().success());
    }

    fn requests(&self, name: &str) -> Vec<Value> {
        let received = self.received.lock();
        let matching = received.iter().filter(|(path, _)| path.split('/').nth(1) == Some(name));
        matching.map(|(_, body)| body.clone()).collect()
    }

    /// Returns the alerts with this kind and subject that the channel `hook` has received.
    fn alerts(&self, (kind, subject): (&str, &str)) -> Vec<Value> {
        let requests = self.requests("hook");
        let all = requests.iter().flat_map(|body| body["alerts"].as_array().unwrap());
        all.filter(|alert| alert["kind"] == kind && alert["subject"] == subject).cloned().collect()
    }

    /// Waits until the alerts about a problem have exactly these statuses, and returns the last.
    fn expect(&self, problem: (&str, &str), statuses: &[&str]) -> Value {
        wait(TIMEOUT, || {
            let mut alerts = self.alerts(problem);
            ensure!(alerts.iter().map(|it| &it["status"]).eq(statuses), "{problem:?}: {alerts:?}");
            alerts.pop().context("no alert")
        })
        .unwrap()
    }
}

fn run(node: &TestNode, command: &str) -> Value {
    wait(TIMEOUT, || node.json(command.split(' '))).unwrap()
}

/// Waits until the list that `command` prints has an entry that `wanted` accepts.
fn expect_entry(node: &TestNode, command: &str, wanted: impl Fn(&Value) -> bool) {
    wait(TIMEOUT, || {
        let list = node.json(command.split(' '))?;
        ensure!(list.as_array().into_iter().flatten().any(&wanted), "{list}");
        Ok(())
    })
    .unwrap();
}

/// Adds a backup job that fails because its destination no longer exists.
fn fail_a_backup(node: &TestNode) {
    let (target, passphrase) = (node.scratch().join("target"), node.scratch().join("passphrase"));
    std::fs::create_dir(&target).unwrap();
    std::fs::write(&passphrase, "a long passphrase\n").unwrap();
    let (to, file) = (target.display(), passphrase.display());
    run(node, &format!("backup plan add nightly --to {to} --passphrase-file {file}"));
    std::fs::remove_dir_all(&target).unwrap();
    assert!(node.json(["backup", "run"]).is_err());
}

#[test]
fn lost_node_and_lost_quorum_are_reported_once_and_resolved() {
    let (web, smtp) = (Mock::start(http_session), Mock::start(smtp_session));
    let mut cluster = TestCluster::start(3).unwrap();
    let first_host = TestCluster::host(1);
    let (lost_node, no_quorum) = (("node_unreachable", first_host.as_str()), ("no_quorum", ""));
    let node = cluster.node(3);
    run(node, "setting set alerts.node_down_seconds 5");
    run(node, "setting set http.public_url https://mail.example.test");
    run(node, &format!("relay set {} --tls none", smtp.address));
    run(node, "alert channel add outside --kind mail --to oncall@outside.test");
    for (name, kind) in [("hook", "json"), ("moved", "slack"), ("beat", "heartbeat")] {
        web.add_channel(node, name, kind);
    }

    assert_eq!(run(node, "alert channel test hook")["accepted"], true);
    let refused = node.json(["alert", "channel", "test", "moved"]).unwrap_err().to_string();
    assert!(refused.contains("307") && refused.contains("redirects are refused"), "{refused}");
    node.wait_for_log(&["moved", "redirects are refused"]).unwrap();

    // The backup fails later and has the same delay, so its alert shows that the silence has held.
    let silence =
        run(node, &format!("alert silence add node_unreachable --subject {first_host} --for 1h"));
    cluster.kill(1).unwrap();
    for node in [2, 3].map(|number| cluster.node(number)) {
        expect_entry(node, "alert list", |it| it["node"] == 1 && it["silenced"] == true);
    }
    let node = cluster.node(3);
    let gauge = "posthouse_alert{kind=\"node_unreachable\",severity=\"critical\"} 1\n";
    assert!(node.get("/metrics").unwrap().contains(gauge));
    fail_a_backup(node);
    web.expect(("backup_failed", "nightly"), &["firing"]);
    assert_eq!(web.alerts(lost_node), [Value::Null; 0]);

    run(node, &format!("alert silence remove {}", silence["id"].as_str().unwrap()));
    let alert = web.expect(lost_node, &["firing"]);
    assert_eq!(alert["url"], "https://mail.example.test/admin/cluster");
    // The sender is killed next, and must have replicated its record by then.
    for name in ["hook", "outside"] {
        expect_entry(node, "alert channel list", |it| {
            it["name"] == name
                && it["last_result"]["at"].as_u64() >= alert["at"].as_u64().map(|at| at - 1000)
        });
    }
    wait(TIMEOUT, || web.requests("beat").pop().context("no heartbeat")).unwrap();

    cluster.kill(2).unwrap();
    web.expect(no_quorum, &["firing"]);
    let mail_with = |text: &str| -> Vec<String> {
        smtp.received.lock().iter().filter(|mail| mail.contains(text)).cloned().collect()
    };
    let mail =
        wait(TIMEOUT, || mail_with("Critical: Cluster has no quorum").pop().context("no mail"));
    let mail = mail.unwrap();
    for part in ["RCPT TO:<oncall@outside.test>", "\r\nAuto-Submitted: auto-generated\r\n"] {
        assert!(mail.contains(part), "{mail}");
    }

    cluster.restart(1).unwrap();
    cluster.restart(2).unwrap();
    web.expect(no_quorum, &["firing", "resolved"]);
    web.expect(lost_node, &["firing", "resolved"]);
    web.expect(("backup_failed", "nightly"), &["firing"]);
    assert_eq!(mail_with(&format!("Problem: node 1 ({first_host}) is unreachable")).len(), 1);
    assert_eq!(web.requests("target"), [Value::Null; 0]);
    for number in 1..=3 {
        assert!(!cluster.node(number).log().contains(TOKEN));
    }
}

#[test]
fn refused_event_keeps_its_id_and_place_through_a_failover() {
    let web = Mock::start(http_session);
    let mut cluster = TestCluster::start(3).unwrap();
    let leader = cluster.wait_for_leader(1, 0, |_| true).unwrap();
    let other = leader % 3 + 1;
    let add = ["add", "inventory", "--kind", "json", "--events", "account.created"];
    web.save_channel(cluster.node(other), "moved", &add);
    let events = |path: &str, count: usize| {
        wait(TIMEOUT, || {
            let mut all = web.requests(path);
            all.retain(|body| body["type"] == "account.created");
            ensure!(all.len() >= count, "{all:?}");
            Ok(all)
        })
        .unwrap()
    };
    run(cluster.node(other), "group add first");
    let refused = events("moved", 1).remove(0);

    cluster.kill(leader).unwrap();
    cluster.wait_for_leader(other, 0, |new| new != leader).unwrap();
    run(cluster.node(other), "group add second");
    web.save_channel(cluster.node(other), "repaired", &["set", "inventory"]);
    let accepted = events("repaired", 2);
    assert_eq!(accepted[0], refused);
    assert!(accepted[1]["data"]["account"]["name"].as_str().unwrap().starts_with("second@"));
    expect_entry(cluster.node(other), "alert channel list", |it| {
        it["name"] == "inventory" && it["waiting_events"] == 0
    });
}

#[test]
fn problem_of_one_node_is_listed_on_the_other() {
    let mut cluster = TestCluster::start(2).unwrap();
    cluster.kill(2).unwrap();
    let folder = cluster.node(2).data().join("history");
    std::fs::remove_dir_all(&folder).unwrap();
    std::fs::create_dir(&folder).unwrap();
    std::fs::write(folder.join("history.sqlite"), "not a database ".repeat(500)).unwrap();
    cluster.restart(2).unwrap();
    for number in [2, 1] {
        let is_wanted = |it: &Value| it["kind"] == "tracking_replaced" && it["node"] == 2;
        expect_entry(cluster.node(number), "alert list", is_wanted);
    }
}

#[test]
fn only_a_scheduled_backup_to_another_disk_ends_its_finding() {
    let node = TestNode::start().unwrap();
    let reason = || {
        let list = run(&node, "alert list");
        let found = list.as_array().unwrap().iter().find(|it| it["kind"] == "backup_missing");
        found.map(|it| it["message"].to_string()).unwrap_or_default()
    };
    let passphrase = node.scratch().join("passphrase");
    std::fs::write(&passphrase, "a long passphrase\n").unwrap();
    let add_job = |name: &str, target: &std::path::Path| {
        let (to, file) = (target.display(), passphrase.display());
        run(&node, &format!("backup plan add {name} --to {to} --passphrase-file {file}"));
    };
    assert!(reason().contains("no backup job"));
    let near = tempfile::tempdir_in(node.scratch()).unwrap();
    add_job("near", near.path());
    run(&node, "backup run near");
    assert!(reason().contains("writes to the data disk"));
    let far = tempfile::tempdir_in("/dev/shm").unwrap();
    add_job("far", far.path());
    assert!(reason().contains("no backup from the last week"));
    run(&node, "backup run far");
    assert_eq!(reason(), "");
    run(&node, "backup plan set far --paused true");
    assert!(reason().contains("is paused"));
}
