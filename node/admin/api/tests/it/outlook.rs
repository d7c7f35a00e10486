//! Tests the set-up files and the free/busy URL for Outlook.

use std::io::{Cursor, Read};

use posthouse_directory::{Rights, key};
use serde_json::{Value, json};
use zip::ZipArchive;

use crate::{
    activesync_login::set,
    support::{TestNode, TestResponse},
};

fn utf_16(response: &TestResponse) -> String {
    assert_eq!(response.status.as_u16(), 200, "{}", response.text());
    decode_utf_16(&response.body)
}

fn decode_utf_16(bytes: &[u8]) -> String {
    let units = bytes.chunks(2).map(|unit| u16::from_le_bytes([unit[0], unit[1]]));
    String::from_utf16(&units.collect::<Vec<_>>()).unwrap()
}

fn packaged_file(response: &TestResponse, extension: &str) -> Vec<u8> {
    assert_eq!(response.status.as_u16(), 200, "{}", response.text());
    let mut archive = ZipArchive::new(Cursor::new(&response.body[..])).unwrap();
    let mut file = archive.by_name(&format!("posthouse-outlook.{extension}")).unwrap();
    let mut content = Vec::new();
    file.read_to_end(&mut content).unwrap();
    content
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn package_has_the_script_its_settings_and_the_profile_of_the_domain() {
    let node = TestNode::start().await;
    node.user("anna", Rights::None, node.domain).await;
    node.domain("other.test").await;
    set(&node, key::FREE_BUSY_PUBLISH, "true").await;
    let mut admin = node.command_line();
    let package = admin.get("/api/v1/outlook/package?domain=other.test").await;

    // Windows PowerShell reads a script without a byte order mark in the system's code page.
    assert!(packaged_file(&package, "ps1").is_ascii());
    let profile = decode_utf_16(&packaged_file(&package, "prf"));
    assert!(profile.contains("EmailAddress=%USERNAME%@other.test\r\n"), "{profile}");
    let url = admin.get("/api/v1/outlook/free-busy?domain=other.test").await.json()["url"].clone();
    let settings: Value = serde_json::from_slice(&packaged_file(&package, "json")).unwrap();
    assert_eq!(settings, json!({ "server": "https://mail.example.test", "free_busy_url": url }));

    let refused = node.login("anna").await.get("/api/v1/outlook/package").await;
    assert_eq!(refused.status.as_u16(), 403);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn profile_uses_ntlm_only_on_request_and_only_if_it_is_enabled() {
    let node = TestNode::start().await;
    let mut admin = node.command_line();
    for route in ["profile-file", "package"] {
        let refused = admin.get(&format!("/api/v1/outlook/{route}?ntlm=true")).await;
        assert!(refused.status.is_client_error(), "{route}");
        assert!(refused.text().contains("auth.ntlm.networks"), "{}", refused.text());
    }

    set(&node, key::NTLM_NETWORKS, "\"10.0.0.0/8\"").await;
    for (query, spa) in [("", 0), ("?ntlm=false", 0), ("?ntlm=true", 1)] {
        let profile = utf_16(&admin.get(&format!("/api/v1/outlook/profile-file{query}")).await);
        for protocol in ["IMAP", "SMTP"] {
            assert!(profile.contains(&format!("{protocol}UseSPA={spa}\r\n")), "{query}: {profile}");
        }
        let package = admin.get(&format!("/api/v1/outlook/package{query}")).await;
        assert_eq!(decode_utf_16(&packaged_file(&package, "prf")), profile);
    }
}
