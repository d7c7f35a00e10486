//! Tests the validation of the update settings.

use posthouse_directory::{Rights, UpdateConfig};
use serde_json::json;

use crate::support::TestNode;

const PATH: &str = "/api/v1/updates/settings";
const URL: &str = "https://updates.example.test/releases.index";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_valid_update_settings_are_stored() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let mut admin = node.login("admin").await;
    let valid = json!({ "index_url": URL, "window": "Sun 02:00-04:00" });
    assert_eq!(admin.send("PUT", PATH, Some(valid.clone())).await.json(), valid);
    for (url, window) in [
        ("updates.example.test", ""),
        ("ftp://updates.example.test/releases.index", ""),
        ("https://updates.example.test", ""),
        ("https://updates.example.test/stable/", ""),
        ("https://user:secret@updates.example.test/releases.index", ""),
        ("https://updates.example.test/releases.index?token=secret", ""),
        (URL, "at night"),
        ("", "daily"),
    ] {
        let input = json!({ "index_url": url, "window": window });
        let response = admin.send("PUT", PATH, Some(input)).await;
        assert_eq!(response.status.as_u16(), 422, "{url} {window}: {}", response.text());
    }
    assert_eq!(admin.send("GET", PATH, None).await.json(), valid);
    admin.send("PUT", PATH, Some(json!({ "index_url": "", "window": "" }))).await;
    assert!(!node.context.directory.contains::<UpdateConfig>(UpdateConfig::KEY));
}
