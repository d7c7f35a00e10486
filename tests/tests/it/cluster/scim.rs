//! Tests SCIM provisioning on a cluster, from the creation of the source to the deletion of a user.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, TestCluster, wait},
    node::{PASSWORD, TestNode},
    wire::{Imap, Smtp},
};
use serde_json::{Value, json};

const MAIL_GROUP: &str = "urn:ietf:params:scim:schemas:extension:Posthouse:2.0:Group";
const LOGIN: &str = "dora@corp.onmicrosoft.test";

/// Sends a SCIM request, and returns the status and the body of the response.
pub(crate) fn send(
    node: &TestNode,
    token: &str,
    method: &str,
    path: &str,
    body: &Value,
) -> (u16, Value) {
    let output = Command::new("curl")
        .args(["--silent", "--insecure", "--max-time", "60", "--write-out", "\n%{http_code}"])
        .args(["--request", method, "--oauth2-bearer", token, "--data-raw", &body.to_string()])
        .args(["--header", "Content-Type: application/scim+json"])
        .arg(format!("https://{}/scim/v2/{path}", node.port("https")))
        .output()
        .expect("curl is installed");
    let output = String::from_utf8_lossy(&output.stdout);
    let (body, status) = output.rsplit_once('\n').unwrap_or_default();
    (status.parse().unwrap_or(0), serde_json::from_str(body).unwrap_or_default())
}

fn run(node: &TestNode, command: &str) -> Result<Value> {
    node.json(command.split(' '))
}

pub(crate) fn text(object: &Value, name: &str) -> Result<String> {
    object[name].as_str().map(str::to_owned).with_context(|| format!("no {name} in {object}"))
}

fn deliver(node: &TestNode, to: &str) -> Result<String> {
    let message = format!("Message-ID: <{to}>\r\nSubject: Test\r\n\r\nHello");
    Smtp::connect(node.port("smtp"))?.deliver(to, &message)
}

fn patch(op: &str, path: &str, value: Value) -> Value {
    json!({"Operations": [{"op": op, "path": path, "value": value}]})
}

/// Creates users on all nodes at once, and adds each one to the group on another node.
fn add_members_concurrently(nodes: [&TestNode; 3], token: &str, group: &str) {
    std::thread::scope(|scope| {
        for number in 0..12 {
            scope.spawn(move || {
                let user = json!({"userName": format!("user{number}@example.test")});
                let (status, user) = send(nodes[number % 3], token, "POST", "Users", &user);
                assert_eq!(status, 201, "{user}");
                let add = patch("Add", "members", json!([{"value": user["id"]}]));
                assert_eq!(send(nodes[(number + 1) % 3], token, "PATCH", group, &add).0, 200);
            });
        }
    });
}

#[test]
fn provisioned_user_receives_mail_and_loses_access_when_disabled() -> Result<()> {
    let cluster = TestCluster::start(3)?;
    cluster.wait_until_healthy()?;
    let nodes @ [node, second, _] = [1, 2, 3].map(|number| cluster.node(number));
    let old_token = text(&run(node, "source add-scim entra")?, "token")?;
    let token = text(&run(node, "source regenerate-token entra")?, "token")?;
    assert_eq!(send(node, &old_token, "GET", "Users", &Value::Null).0, 401);
    node.wait_for_log(&["SCIM: missing or wrong bearer token", "127.0.0.1"])?;

    let user = json!({"userName": LOGIN, "emails": [{"value": "d.lee@example.test"}]});
    let id = text(&send(node, &token, "POST", "Users", &user).1, "id")?;
    let group = json!({"displayName": "Sales", "members": [{"value": id}],
        MAIL_GROUP: {"mail": "sales@example.test"}});
    let group = format!("Groups/{}", text(&send(node, &token, "POST", "Groups", &group).1, "id")?);
    let user = format!("Users/{id}");

    let app_password = text(&run(node, "auth app-password add dora phone")?, "password")?;
    let login = |password: &str| Imap::login(node.port("imaps"), &node.ca(), LOGIN, password);
    let refusal = |password: &str| login(password).err().map(|error| error.to_string());
    assert!(refusal(PASSWORD).is_some_and(|text| text.contains("AUTHENTICATIONFAILED")));
    for address in ["d.lee@example.test", "sales@example.test"] {
        assert!(deliver(node, address)?.starts_with("250"));
    }
    let mut session = login(&app_password)?;
    wait(TIMEOUT, || {
        let count = session.message_ids("INBOX")?.len();
        ensure!(count == 2, "{count} messages");
        Ok(())
    })?;

    add_members_concurrently(nodes, &token, &group);
    let members =
        || send(second, &token, "GET", &group, &Value::Null).1["members"].as_array().map(Vec::len);
    assert_eq!(members(), Some(13));

    run(node, "domain leaver-mail example.test reject")?;
    let disable = patch("Replace", "active", json!("False"));
    assert_eq!(send(node, &token, "PATCH", &user, &disable).0, 200);
    wait(TIMEOUT, || session.ok("NOOP").err().context("the session is still open"))?;
    assert!(refusal(&app_password).is_some());
    assert!(deliver(node, "d.lee@example.test")?.starts_with('5'));

    assert_eq!(send(node, &token, "DELETE", &user, &Value::Null).0, 204);
    assert_eq!(send(second, &token, "GET", &user, &Value::Null).0, 404);
    assert_eq!(members(), Some(12));

    // The source is neither synchronised nor expected to have a keytab.
    let refused = run(node, "source sync entra").err().context("the source was synchronised")?;
    assert!(refused.to_string().contains("not available for a SCIM connection"), "{refused}");
    let source = run(node, "source list")?[0].take();
    assert_eq!((&source["kind"], &source["problem"]), (&json!("scim"), &json!("")));
    let status = run(node, "status")?["problems"].to_string();
    assert!(!status.contains("keytab") && !status.contains("directory connection"), "{status}");
    run(node, "source set entra enabled=false")?;
    assert_eq!(send(second, &token, "GET", "Users", &Value::Null).0, 403);
    assert!(!node.log().contains(&old_token) && !node.log().contains(&token));
    Ok(())
}
