//! Tests the quarantine on real nodes, from SMTP to the digest link and the inbox.

use std::{
    io::{Read, Write},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex},
};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, TestCluster, wait},
    dav::DavClient,
    node::{PASSWORD, TestNode},
    wire::{Imap, Smtp},
};
use serde_json::{Value, json};

/// Answers one INSTREAM command of ClamAV. A message that contains `signature` is infected.
fn scan(mut stream: TcpStream, signature: &str) -> Result<()> {
    stream.read_exact(&mut [0; "zINSTREAM\0".len()])?;
    let (mut message, mut length) = (Vec::new(), [0; 4]);
    while stream.read_exact(&mut length).is_ok() && length != [0; 4] {
        (&stream).take(u32::from_be_bytes(length).into()).read_to_end(&mut message)?;
    }
    let is_infected = String::from_utf8_lossy(&message).contains(signature);
    Ok(stream.write_all(if is_infected {
        b"stream: Test.Worm FOUND\0"
    } else {
        b"stream: OK\0"
    })?)
}

/// Configures a mock virus scanner and returns its signature, which the test can update.
pub(crate) fn start_scanner(node: &TestNode) -> Result<Arc<Mutex<&'static str>>> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = format!("clamd://{}", listener.local_addr()?);
    let signature = Arc::new(Mutex::new("known-virus"));
    let current = signature.clone();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let _ = scan(stream, *current.lock().unwrap());
        }
    });
    node.json(["setting", "set", "filter.scanners", &address])?;
    Ok(signature)
}

fn message(name: &str) -> String {
    format!(
        "From: eve@remote.example\r\nSubject: {name} at https://evil.test\r\nMessage-ID: <{name}>\r\n\
         Date: Thu, 24 Dec 2026 10:00:00 +0000\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n\
         --b\r\nContent-Type: text/html; charset=utf-8\r\n\r\n<p>Grüße</p>\r\n\
         --b\r\nContent-Type: application/octet-stream; name=setup.exe\r\n\r\nMZ\r\n--b--"
    )
}

fn send(node: &TestNode, user: &str, name: &str) -> Result<()> {
    let to = format!("{user}@example.test");
    let reply = Smtp::connect(node.port("smtp"))?.deliver(&to, &message(name))?;
    ensure!(reply.starts_with("250"), "{name}: {reply}");
    Ok(())
}

fn id_of(node: &TestNode, name: &str) -> Result<String> {
    let found = node.json(["quarantine", "list", name])?;
    ensure!(found["total"] == 1, "{name}: {found}");
    Ok(found["items"][0]["id"].as_str().context("no id")?.to_owned())
}

fn call(client: &DavClient, method: &str, path: &str, body: &Value) -> Result<(u16, Value)> {
    let headers = ["Content-Type: application/json", "X-Posthouse-Request: 1"];
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let response = client.send(method, &format!("/api/v1/{path}"), &headers, &body)?;
    Ok((response.status, serde_json::from_str(&response.text).unwrap_or_default()))
}

/// Returns the messages in a user's view of a folder.
fn fetch(node: &TestNode, user: &str, folder: &str) -> Result<Vec<String>> {
    let mut imap = Imap::login(node.port("imaps"), &node.ca(), user, PASSWORD)?;
    imap.ok(&format!("EXAMINE {folder}"))?;
    let mut lines = imap.ok("UID FETCH 1:* BODY.PEEK[]")?;
    lines.retain(|line| line.contains(" FETCH ("));
    Ok(lines)
}

/// Releases a message of the shared mailbox with the link in its digest, without signing in.
fn release_by_digest_link(cluster: &TestCluster) -> Result<()> {
    let node = cluster.node(1);
    assert_eq!(node.json(["quarantine", "send-digests"])?["sent"], 2);
    assert_eq!(cluster.node(2).json(["quarantine", "send-digests"])?["sent"], 0);
    let audit = cluster.node(2).json(["audit", "digests"])?.to_string();
    assert!(
        audit.contains("sent: 2, failed: 0") && audit.contains("sent: 0, failed: 0"),
        "{audit}"
    );
    let [digest] = &fetch(node, "anna", "Shared/desk/INBOX")?[..] else { panic!("not one digest") };
    assert!(digest.contains("Subject: shared at https[:]//evil[.]test"), "{digest}");
    let (_, link) = digest.split_once("https://web.test:8443/").context("no link")?;
    let link = link.lines().next().context("no link")?;
    let token = json!({ "token": link.strip_prefix("quarantine-link#").context("no token")? });

    let mut visitor = DavClient::new(cluster.node(2), Vec::new(), "bob")?;
    visitor.user.clear();
    assert_eq!(visitor.send("GET", &format!("/{link}"), &[], "")?.status, 200);
    assert_eq!(call(&visitor, "GET", "quarantine-link/release", &token)?.0, 405);
    let (_, preview) = call(&visitor, "POST", "quarantine-link/preview", &token)?;
    assert_eq!(
        (&preview["text"], &preview["attachments"]),
        (&json!("Grüße"), &json!(["setup.exe"]))
    );
    let forged = json!({ "token": "A".repeat(102) });
    for (body, status) in [(&forged, 404), (&token, 204), (&token, 404)] {
        assert_eq!(call(&visitor, "POST", "quarantine-link/release", body)?.0, status);
    }
    cluster.wait_until_delivered()?;
    let delivered = fetch(node, "anna", "Shared/desk/INBOX")?;
    assert!(delivered.len() == 2 && delivered[1].contains(&message("shared")), "{delivered:?}");
    Ok(())
}

#[test]
fn held_mail_is_released_once_and_only_by_those_who_may() -> Result<()> {
    let cluster = TestCluster::start(2)?;
    let node = cluster.node(1);
    cluster.move_mailbox("anna", 2)?;
    let signature = start_scanner(node)?;
    for command in [
        "shared-mailbox add desk anna",
        "alias add sales anna",
        "setting set smtp.trusted_networks 127.0.0.1",
        "setting set http.public_url https://web.test:8443",
        "setting set attachments.executables hold",
        "setting set quarantine.viruses true",
        "setting set quarantine.user_release all",
    ] {
        node.json(command.split(' '))?;
    }
    // The first message is sent twice, as by a client that did not get the reply.
    for name in ["invoice", "invoice", "known-virus", "new-virus", "unwanted"] {
        send(node, "sales", name)?;
    }
    send(node, "desk", "shared")?;
    cluster.wait_for_inbox(2, "anna", &[])?;

    let (anna, bob) = (DavClient::new(node, vec![], "anna")?, DavClient::new(node, vec![], "bob")?);
    let total =
        |user| anyhow::Ok(call(user, "GET", "session/quarantine", &Value::Null)?.1["total"].take());
    assert_eq!((total(&anna)?, total(&bob)?), (json!(5), json!(0)));
    *signature.lock().unwrap() = "new-virus";
    for (user, name, status) in [
        (&bob, "invoice", 404),
        (&anna, "known-virus", 403),
        (&anna, "new-virus", 409),
        (&anna, "invoice", 204),
    ] {
        let path = format!("session/quarantine/{}/release", id_of(node, name)?);
        assert_eq!(call(user, "POST", &path, &Value::Null)?.0, status, "{name}");
    }
    node.json(["quarantine", "remove", &id_of(node, "unwanted")?])?;
    node.json(["quarantine", "release", &id_of(node, "new-virus")?, "--skip-virus-scan"])?;
    cluster.wait_for_inbox(2, "anna", &["invoice", "new-virus"])?;
    let inbox = fetch(node, "anna", "INBOX")?.concat();
    for part in [&message("invoice"), "Delivered-To: sales@example.test", "Received: from"] {
        assert!(inbox.contains(part), "{part}: {inbox}");
    }

    let audit = node.json(["audit", "quarantine: "])?.to_string();
    assert!(audit.contains("deletion of") && audit.contains("without a virus scan"), "{audit}");

    release_by_digest_link(&cluster)?;
    wait(TIMEOUT, || {
        let events = node.json(["message", "invoice"])?.to_string();
        let expected = ["\"held\"", "Released by anna@example.test", "\"delivered\""];
        ensure!(expected.iter().all(|part| events.contains(part)), "{events}");
        Ok(())
    })
}

#[test]
fn domain_administrator_sees_only_the_own_domain_and_legal_holds_prevent_deletion() -> Result<()> {
    let node = TestNode::start()?;
    for command in [
        "domain add branch.test",
        "user add dora --domain branch.test --generate-password",
        "user set chen rights=own_domain",
        "setting set smtp.trusted_networks 127.0.0.1",
        "setting set attachments.executables hold",
    ] {
        node.json(command.split(' '))?;
    }
    send(&node, "anna", "local")?;
    let reply =
        Smtp::connect(node.port("smtp"))?.deliver("dora@branch.test", &message("foreign"))?;
    ensure!(reply.starts_with("250"), "{reply}");

    let chen = DavClient::new(&node, vec![], "chen")?;
    let (local, foreign) = (id_of(&node, "local")?, id_of(&node, "foreign")?);
    let (_, list) = call(&chen, "GET", "quarantine", &Value::Null)?;
    assert_eq!((&list["total"], &list["items"][0]["id"]), (&json!(1), &json!(local)), "{list}");
    for (method, action, body) in
        [("GET", "", Value::Null), ("POST", "/release", json!({})), ("DELETE", "", Value::Null)]
    {
        assert_eq!(call(&chen, method, &format!("quarantine/{foreign}{action}"), &body)?.0, 404);
    }

    let delete = || call(&chen, "DELETE", &format!("quarantine/{local}"), &Value::Null);
    let hold = node.json(["archive", "hold", "anna@example.test", "--reason", "audit"])?;
    assert_eq!(delete()?.0, 409);
    node.json(["archive", "release-hold", hold["id"].as_str().context("no id")?, "--yes"])?;
    assert_eq!(delete()?.0, 204);
    Ok(())
}
