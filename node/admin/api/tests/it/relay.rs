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
    for path in
        ["/api/v1/relay".into(), format!("{domain}/relay"), format!("{domain}/split-domain")]
    {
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_oauth_client_secret_is_hidden_and_bound_to_its_endpoint() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let mut admin = node.login("admin").await;
    let client = |url: &str| json!({"token_url": url, "client_id": "app"});
    for (oauth, password, is_accepted) in [
        (client("http://login.test/token"), json!("canary"), false),
        (client("https://app:canary@login.test/token"), json!("canary"), false),
        (client("https://login.test/token"), json!(null), false),
        (client("https://login.test/token"), json!("canary"), true),
        (client("https://login.test/token"), json!(null), true),
        (client("https://other.test/token"), json!(null), false),
        (json!(null), json!(null), false),
    ] {
        let body = json!({"host": "a.test", "user": "u", "password": password, "oauth": oauth});
        let response = admin.send("PUT", "/api/v1/relay", Some(body.clone())).await;
        assert_eq!(response.status.is_success(), is_accepted, "{body}: {}", response.text());
        assert!(!response.text().contains("canary"), "{}", response.text());
    }
    let mut shown = client("https://login.test/token");
    shown["scope"] = json!("https://outlook.office365.com/.default");
    assert_eq!(admin.get("/api/v1/relay").await.json()["oauth"], shown);
    let stored = node.context.directory.configured_relay(None).unwrap().unwrap();
    assert!(stored.password.is_empty() && !stored.oauth.unwrap().client_secret.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_spf_include_is_validated_and_belongs_to_its_host() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let mut admin = node.login("admin").await;
    for (body, stored) in [
        (json!({"host": "a.test", "spf_include": "include:_SPF.a.test"}), "_spf.a.test"),
        (json!({"host": "a.test", "spf_include": "b.test +all"}), "_spf.a.test"),
        (json!({"host": "a.test"}), "_spf.a.test"),
        (json!({"host": "b.test"}), ""),
    ] {
        admin.send("PUT", "/api/v1/relay", Some(body.clone())).await;
        assert_eq!(admin.get("/api/v1/relay").await.json()["spf_include"], stored, "{body}");
    }
}
