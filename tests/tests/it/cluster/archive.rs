//! Tests the archive on real nodes: mail is delivered by SMTP to two stores, and must remain
//! archived after a node leaves and after a restore.

use std::{fs, process::Command, time::Duration};

use anyhow::ensure;
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_tests::{
    cluster::{TestCluster, wait},
    load::ApiClient,
    node::{PASSWORD, TestNode},
    wire::{LineStream, Smtp, tls_config},
};
use serde_json::json;

const TIMEOUT: Duration = Duration::from_secs(90);

/// Runs a CLI command, and returns whether it succeeded and its output.
fn run(node: &TestNode, args: &[&str]) -> (bool, String) {
    let output = node.command(args).unwrap();
    (
        output.status.success(),
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into(),
    )
}

fn run_ok(node: &TestNode, args: &[&str]) -> String {
    let (succeeded, text) = run(node, args);
    assert!(succeeded, "{args:?}: {text}\n{}", node.log());
    text
}

fn sign_in(node: &TestNode, name: &str) -> ApiClient {
    let tls = tls_config(&node.ca()).unwrap();
    ApiClient::login_as(node.port("admin"), tls, TIMEOUT, name, PASSWORD).unwrap()
}

/// Returns the sender, authenticated users, recipients and directions of all archived messages,
/// oldest first.
fn archived_messages(node: &TestNode) -> Vec<String> {
    let found = wait(TIMEOUT, || node.json(["archive", "search", "--by", "chen"]));
    let status = || run(node, &["cluster", "status"]).1;
    let found = found.unwrap_or_else(|error| panic!("{error:#}\n{}\n{}", status(), node.log()));
    let line = |one: &serde_json::Value| {
        let to =
            one["recipients"].as_array().unwrap().iter().map(|to| [&to["address"], &to["reached"]]);
        let all =
            json!([one["sender"], one["signed_on"], to.collect::<Vec<_>>(), one["directions"]]);
        all.to_string().replace('"', "").replace("example.test", "")
    };
    found["items"].as_array().unwrap().iter().rev().map(line).collect()
}

#[test]
fn domain_administrator_cannot_gain_archive_access_by_a_password_reset() {
    let node = &TestNode::start().unwrap();
    run_ok(node, &["archive", "on"]);
    run_ok(node, &["archive", "grant", "anna"]);
    let clerk = json!({"name": "clerk", "rights": "own_domain", "password": PASSWORD});
    let created = sign_in(node, "admin").request("POST", "/api/v1/users", Some(&clerk));
    assert_eq!(created.unwrap().0, 201);
    let id = node.json(["user", "show", "anna"]).unwrap()["id"].clone();
    let path = format!("/api/v1/users/{}/password", id.as_str().unwrap());
    let clerk = sign_in(node, "clerk");
    let reset = || clerk.request("PUT", &path, Some(&json!({"password": PASSWORD}))).unwrap().0;
    assert_eq!(reset(), 403);
    run_ok(node, &["archive", "revoke", "anna"]);
    assert_eq!(reset(), 204);
}

#[test]
fn mail_is_archived_once_and_survives_node_removal_and_restore() {
    let mut cluster = TestCluster::start(2).unwrap();
    cluster.move_mailbox("bob", 2).unwrap();
    let (one, two) = (cluster.node(1), cluster.node(2));
    assert!(cluster.deliver(1, "anna", "before").unwrap().starts_with("250"));
    let web = |name| sign_in(one, name);
    run_ok(one, &["archive", "on"]);
    run_ok(one, &["archive", "grant", "chen"]);
    // This waits until the rules have reached the other node.
    wait(TIMEOUT, || two.json(["archive", "search", "--by", "chen"])).unwrap();

    assert!(cluster.deliver(2, "info1", "both").unwrap().starts_with("250"));
    cluster.wait_for_inbox(1, "anna", &["before", "both"]).unwrap();
    cluster.wait_for_inbox(1, "bob", &["both"]).unwrap();
    let forward = json!({"rules": [{"actions": [{"do": "forward", "with": "chen@example.test"}]}]});
    assert_eq!(
        web("admin").request("PUT", "/api/v1/session/rules", Some(&forward)).unwrap().0,
        200
    );
    let mut smtp =
        Smtp::greet(LineStream::tls(one.port("submissions"), &one.ca()).unwrap()).unwrap();
    for line in [
        &format!("AUTH PLAIN {}", STANDARD.encode(format!("\0anna\0{PASSWORD}"))),
        "MAIL FROM:<anna@example.test>",
        "RCPT TO:<bob@example.test>",
        "RCPT TO:<admin@example.test>",
        "DATA",
        "From: anna@example.test\r\nTo: bob@example.test\r\nSubject: pass on\r\nMessage-ID: <on>\r\n\r\nA pump.\r\n.",
    ] {
        let reply = smtp.command(line).unwrap();
        assert!(reply.starts_with(['2', '3']), "{reply}");
    }
    cluster.wait_for_inbox(1, "chen", &["on"]).unwrap();
    cluster.wait_until_delivered().unwrap();
    let all = [
        "[sender@remote.example,[],[[info1@,[anna@,bob@]]],[in]]",
        "[anna@,[anna@],[[bob@,[bob@]],[admin@,[admin@]]],[internal]]",
        "[admin@,[],[[chen@,[chen@]]],[internal]]",
    ];
    assert_eq!(archived_messages(two), all);

    let status = |web: &ApiClient, path| web.request("GET", path, None).unwrap().0;
    let (admin, chen) = (web("admin"), web("chen"));
    assert_eq!(status(&admin, "/api/v1/archive/messages?by=chen"), 403);
    assert_eq!(status(&chen, "/api/v1/archive/messages?words=pump"), 200);
    assert_eq!(status(&chen, "/api/v1/archive/rules"), 403);
    assert!(run(one, &["archive", "search", "--by", "admin"]).1.contains("permission to search"));
    assert_eq!(one.json(["audit", "for words \"pump\""]).unwrap()[0]["who"], "chen@example.test");

    run_ok(one, &["archive", "revoke", "chen"]);
    assert_eq!(status(&chen, "/api/v1/archive/messages"), 403);
    run_ok(one, &["archive", "grant", "chen", "--domain", "example.test"]);

    let refusal = run(one, &["archive", "keep", "10"]).1;
    assert!(refusal.contains("0 archived messages") && refusal.contains("add --yes"), "{refusal}");
    assert!(
        run_ok(one, &["archive", "keep", "2190", "--direction", "in", "--yes"]).contains("2190")
    );
    run_ok(one, &["archive", "keep", "2191", "--direction", "in"]);
    assert!(run(one, &["archive", "keep", "0"]).1.contains("between 1 and 36500 days"));
    let hold = ["archive", "hold", "Anna@example.test", "--until", "1970-01-01", "--reason", "why"];
    let hold = one.json(hold).unwrap();
    assert!(hold["mailbox"] == true && hold["before"] == 86_400_000, "{hold}");
    let id = hold["id"].as_str().unwrap();
    assert!(run(one, &["archive", "release-hold", id]).1.contains("add --yes"));
    run_ok(one, &["archive", "release-hold", id, "--yes"]);

    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    run_ok(one, &["archive", "export", &path("all.zip"), "--by", "chen"]);
    let text = run_ok(one, &["archive", "verify", &path("all.zip")]);
    assert!(
        text.contains("3 messages match") && text.contains("log contains this fingerprint"),
        "{text}"
    );
    let others = "python3 -m zipfile -e all.zip out && cd out && sha256sum --strict -c SHA256SUMS";
    let output =
        Command::new("sh").args(["-c", others]).current_dir(folder.path()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(String::from_utf8_lossy(&output.stdout).matches(".eml: OK").count(), 3);

    run_ok(two, &["cluster", "leave", "--yes"]);
    wait(TIMEOUT, || {
        let status = cluster.status(1)?;
        ensure!(status["nodes"][1]["state"] == "removed", "{status:#}");
        Ok(())
    })
    .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()));
    assert_eq!(archived_messages(one), all);

    fs::write(path("passphrase"), "a passphrase of the test\n").unwrap();
    let backup = [&path("backup")[..], "--passphrase-file", &path("passphrase")].map(str::to_owned);
    let with_backup = |verb| ["backup", verb, &backup[0], &backup[1], &backup[2]];
    run_ok(one, &with_backup("create"));
    cluster.kill(1).unwrap();
    cluster.node(1).wipe_data().unwrap();
    run_ok(cluster.node(1), &with_backup("restore"));
    cluster.restart(1).unwrap();
    assert!(cluster.deliver(1, "anna", "after").unwrap().starts_with("250"));
    let after = archived_messages(cluster.node(1));
    assert!(after.len() == 4 && after[..3] == all, "{after:?}");
    assert!(run_ok(cluster.node(1), &["archive", "verify"]).contains("The archive is unchanged."));
    let mut seals = cluster.node(1).json(["archive", "volumes"]).unwrap();
    seals[0]["seal"] = json!({"number": 9, "hash": "00"});
    fs::write(path("seals"), seals.to_string()).unwrap();
    let (holds, text) = run(cluster.node(1), &["archive", "verify", "--against", &path("seals")]);
    assert!(!holds && text.contains("the seal at record 9 is broken"), "{text}");
}
