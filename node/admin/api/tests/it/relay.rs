//! Relay host settings.

use posthouse_directory::Rights;
use serde_json::json;

use crate::support::TestNode;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_dkim_setting_defaults_to_rsa_and_is_kept_when_omitted() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let mut admin = node.login("admin").await;
    let domain = format!("/api/v1/domains/{}", node.domain.0);
    for path in ["/api/v1/relay".into(), format!("{domain}/relay"), format!("{domain}/elsewhere")] {
        for (body, dkim) in [
            (json!({"host": "a.test"}), "rsa"),
            (json!({"host": "a.test", "dkim": "none"}), "none"),
            (json!({"host": "a.test", "port": 2525}), "none"),
            (json!({"host": "a.test", "dkim": "both"}), "both"),
            (json!({"host": "b.test"}), "both"),
        ] {
            let response = admin.send("PUT", &path, Some(body.clone())).await;
            assert!(response.status.is_success(), "{}", response.text());
            assert_eq!(admin.get(&path).await.json()["dkim"], dkim, "{path} {body}");
        }
    }
}
