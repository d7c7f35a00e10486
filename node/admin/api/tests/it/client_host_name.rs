//! Tests that clients are given the client host name and the public URL, and the related findings.

use posthouse_certificates::AcmeNames;
use posthouse_directory::{Change, NodeInfo, Rights, key};
use serde_json::{Value, json};

use crate::support::TestNode;

async fn set(node: &TestNode, name: &str, value: &str) {
    let (path, body) = (format!("/api/v1/settings/{name}"), json!({ "value": value }));
    let response = node.command_line().send("PUT", &path, Some(body)).await;
    assert_eq!(response.status, 200, "{}", response.text());
}

/// Returns the only finding about the client host name, if there is one.
async fn finding(node: &TestNode) -> Option<Value> {
    let status = node.command_line().get("/api/v1/status").await.json();
    let mut found = status["problems"].as_array().unwrap().clone();
    found.retain(|problem| problem["message"].to_string().contains("client host name"));
    assert!(found.len() < 2, "{found:?}");
    found.pop()
}

/// Returns the responses that contain server settings, requested under the node's own name.
async fn client_settings(node: &TestNode) -> String {
    let mut client = node.login("anna").await;
    let mut text = String::new();
    for path in [
        "/mail/config-v1.1.xml",
        "/autodiscover/autodiscover.xml",
        "/autodiscover/autodiscover.json?Protocol=AutodiscoverV1",
        "/api/v1/session/apple-profile",
        "/api/v1/session",
    ] {
        text += &client.get(path).await.text();
    }
    text.split_whitespace().collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_are_given_the_client_host_name_and_the_public_url() {
    let node = TestNode::start().await;
    node.user("anna", Rights::None, node.domain).await;
    for (setting, value, host, origin) in [
        (key::CLIENT_HOST_NAME, "", "mail.example.test", "mail.example.test"),
        (key::CLIENT_HOST_NAME, "Post.Example.test", "post.example.test", "post.example.test"),
        (key::PUBLIC_URL, "https://web.test:8443/", "post.example.test", "web.test:8443"),
    ] {
        set(&node, setting, value).await;
        let text = client_settings(&node).await;
        let (dav_host, dav_port) = origin.split_once(':').unwrap_or((origin, "443"));
        let public_url = (!value.is_empty()).then(|| format!("https://{origin}"));
        for part in [
            format!("<hostname>{host}</hostname>"),
            format!("<serverURL>https://{origin}/dav/</serverURL>"),
            format!("<Server>{host}</Server>"),
            format!("https://{origin}/autodiscover/autodiscover.xml"),
            format!("<key>IncomingMailServerHostName</key><string>{host}</string>"),
            format!("<key>CalDAVHostName</key><string>{dav_host}</string>"),
            format!("<key>CalDAVPort</key><integer>{dav_port}</integer>"),
            format!(r#""client_host":"{host}""#),
            format!(r#""public_url":{}"#, json!(public_url)),
        ] {
            assert!(text.contains(&part), "{part}: {text}");
        }
        assert!(!text.contains("GSSAPI"), "the node has no keytab: {text}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_name_and_certificate_without_it_are_reported() {
    let node = TestNode::start().await;
    assert_eq!(finding(&node).await, None, "one node needs no client host name");
    let second = NodeInfo {
        id: 2,
        host: "mail2.example.test".to_owned(),
        site: "main".to_owned(),
        key: vec![2; 32],
        level: posthouse_cluster::LEVEL,
        ..NodeInfo::default()
    };
    node.change(Change::PutNode(second)).await;
    let found = finding(&node).await.unwrap();
    assert_eq!((&found["page"], &found["grave"]), (&json!("/services"), &json!(false)));

    set(&node, key::CLIENT_HOST_NAME, "post.example.com").await;
    let found = finding(&node).await.unwrap();
    assert_eq!((&found["page"], &found["grave"]), (&json!("/certificate"), &json!(false)));
    assert_eq!(AcmeNames::from_settings(&node.context.directory).names, ["post.example.com"]);

    set(&node, key::CLIENT_HOST_NAME, "mail.example.test").await;
    assert_eq!(finding(&node).await, None, "the certificate covers this name");
}
