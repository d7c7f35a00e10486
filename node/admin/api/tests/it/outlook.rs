//! Tests the set-up files and the free/busy URL for Outlook.

use posthouse_directory::{Rights, key};
use serde_json::Value;

use crate::{
    activesync_login::set,
    support::{TestNode, TestResponse},
};

fn utf_16(response: &TestResponse) -> String {
    assert_eq!(response.status.as_u16(), 200, "{}", response.text());
    let units = response.body.chunks(2).map(|unit| u16::from_le_bytes([unit[0], unit[1]]));
    String::from_utf16(&units.collect::<Vec<_>>()).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn free_busy_url_is_off_by_default_and_stable_until_its_secret_is_replaced() {
    let node = TestNode::start().await;
    node.user("anna", Rights::None, node.domain).await;
    node.domain("other.test").await;
    let (mut admin, mut anna) = (node.command_line(), node.login("anna").await);
    let (path, other) =
        ("/api/v1/outlook/free-busy", "/api/v1/outlook/free-busy?domain=other.test");
    assert_eq!(admin.get(path).await.json()["url"], Value::Null);
    assert!(!utf_16(&admin.get("/api/v1/outlook/registry-file").await).contains("Read URL"));

    set(&node, key::FREE_BUSY_PUBLISH, "true").await;
    let first = admin.get(path).await.json()["url"].as_str().unwrap().to_owned();
    assert!(first.starts_with("https://mail.example.test/freebusy/"), "{first}");
    assert_eq!(admin.get(other).await.json()["url"], first);
    assert_eq!(anna.get("/api/v1/session/client-setup").await.json()["free_busy_url"], first);
    let file = utf_16(&admin.get("/api/v1/outlook/registry-file?profile_path=P:%5Ca.prf").await);
    assert!(file.contains(&format!("\"Read URL\"=\"{first}\"\r\n")), "{file}");
    assert!(file.contains(r#""ImportPRF"="P:\\a.prf""#), "{file}");

    let secret = "/api/v1/outlook/free-busy/secret";
    assert_eq!(anna.send("POST", secret, None).await.status.as_u16(), 403);
    let second = admin.send("POST", secret, None).await.json()["url"].as_str().unwrap().to_owned();
    assert_ne!(second, first);
    assert_eq!(admin.get(path).await.json()["url"], second);

    set(&node, key::LDAP_OWN_DOMAIN_ONLY, "true").await;
    assert_ne!(admin.get(path).await.json()["url"], admin.get(other).await.json()["url"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn profile_file_is_for_a_domain_or_for_the_caller() {
    let node = TestNode::start().await;
    node.user("anna", Rights::None, node.domain).await;
    node.domain("other.test").await;
    let mut admin = node.command_line();
    let file = utf_16(&admin.get("/api/v1/outlook/profile-file?domain=other.test").await);
    for line in [
        "EmailAddress=%USERNAME%@other.test",
        "IMAPServer=mail.example.test",
        "SearchBase=dc=example,dc=test",
    ] {
        assert!(file.lines().any(|found| found == line), "{line}: {file}");
    }
    let unknown = admin.get("/api/v1/outlook/profile-file?domain=unknown.test").await;
    assert_eq!(unknown.status.as_u16(), 404);
    let file = utf_16(&node.login("anna").await.get("/api/v1/session/outlook-profile").await);
    assert!(file.contains("DisplayName=anna Example\r\nEmailAddress=anna@example.test\r\n"));
}
