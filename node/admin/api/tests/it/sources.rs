//! Tests changes to a joined source, and the reports of sync conflicts.

use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, Change, DocumentSpace, SourceId, SourceSpec,
    SourceState, SyncBatch, User, new_id,
};
use serde_json::{Value, json};

use crate::support::TestNode;

pub(crate) async fn add_source(node: &TestNode) -> (SourceSpec, String) {
    let body = json!({"directory_domain": "ad.example.test", "bind_name": "P$@ad.example.test",
        "bind_password": "secret", "controllers": ["dc1.ad.example.test", "dc2.ad.example.test"]});
    let created = node.command_line().send("POST", "/api/v1/sources", Some(body)).await;
    assert_eq!(created.status, 201, "{}", created.text());
    let spec = SourceSpec::clone(&node.context.directory.sources()[0]);
    let path = format!("/api/v1/sources/{}", spec.id.0);
    (spec, path)
}

fn certificate() -> String {
    let key = rcgen::KeyPair::generate().unwrap();
    rcgen::CertificateParams::default().self_signed(&key).unwrap().pem()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn joined_source_never_asks_for_the_machine_password() {
    let node = TestNode::start().await;
    let (spec, path) = add_source(&node).await;
    let [first, second, foreign] = [(); 3].map(|()| certificate());
    // The health check stores the CAs that it discovers with a final line feed.
    let spec = SourceSpec { ca: format!("{first}{second}"), ..spec };
    let (space, key) = (DocumentSpace::MachineAccount, spec.id.0.as_bytes().to_vec());
    node.change(Change::PutDocument { space, key, value: Some("{}".to_owned()) }).await;
    for (field, value, status) in [
        ("removal_threshold_percent", json!(11), 200),
        ("enabled", json!(false), 200),
        ("ca", json!(format!("# Company CAs\n{second}\n{first}").replace('\n', "\r\n")), 200),
        ("controllers", json!(["DC2.ad.example.test", "dc1.ad.example.test"]), 200),
        ("ca", json!(format!("{first}{second}{foreign}")), 422),
        ("ca", json!(""), 422),
        ("controllers", json!([]), 422),
        ("bind_name", json!("other"), 422),
    ] {
        node.change(Change::PutSource(Box::new(spec.clone()))).await;
        let mut body = node.command_line().get(&path).await.json();
        body[field] = value;
        let response = node.command_line().send("PUT", &path, Some(body)).await;
        assert_eq!(response.status, status, "{field}: {}", response.text());
        if status == 422 {
            assert_eq!(response.json()["field"], field);
            assert!(response.text().contains("join --replace"), "{}", response.text());
        }
    }
}

/// Synchronises a new user named `leaver`, and disables the user's predecessor.
pub(crate) async fn sync_leaver(
    node: &TestNode,
    source: SourceId,
    former: Option<AccountId>,
) -> AccountId {
    let (id, now) = (AccountId(new_id()), node.context.env.clock.now());
    let account = Account {
        addresses: vec!["leaver@example.test".to_owned()],
        origin: AccountOrigin::Mapped { source, key: id.0.into_bytes().into(), dn: "cn=x".into() },
        created: now,
        changed: now,
        ..Account::new(id, node.domain, "leaver", AccountKind::User(User::default()))
    };
    let removal = former.map(|former| (former, SourceState::Removed.reason().to_owned()));
    let (upserts, disables) = (vec![account], removal.into_iter().collect());
    let batch = SyncBatch { source, upserts, disables, watermark: None, problem: None };
    node.change(Change::Sync(Box::new(batch))).await;
    id
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recreated_user_is_reported_with_the_remedy() {
    const REMEDY: &str = "posthouse user remove leaver@example.test";
    let node = TestNode::start().await;
    let (spec, path) = add_source(&node).await;
    let former = sync_leaver(&node, spec.id, None).await;
    let new = sync_leaver(&node, spec.id, Some(former)).await;
    let login = json!({"name": "leaver", "password": "any password"});
    assert_eq!(node.client().send("POST", "/api/v1/session", Some(login)).await.status, 401);
    let failures = node.command_line().get("/api/v1/failures?name=leaver").await.text();
    assert!(failures.contains(REMEDY) && !failures.contains("Enable the account"), "{failures}");
    let reports = [
        ("GET", "/api/v1/status".to_owned(), "problems"),
        ("GET", format!("/api/v1/users/{}", new.0), "conflicts"),
        ("POST", format!("{path}/sync"), "notes"),
        ("GET", path, "conflicts"),
    ];
    for is_resolved in [false, true] {
        if is_resolved {
            node.change(Change::RemoveAccount(former)).await;
        }
        for (method, path, field) in &reports {
            let response = node.command_line().send(method, path, None).await;
            assert_eq!(response.status, 200, "{path}: {}", response.text());
            let report: Value = response.json();
            assert_eq!(report[*field].to_string().contains(REMEDY), !is_resolved, "{report}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reason_for_disabling_never_passes_for_a_result_of_the_sync() {
    let node = TestNode::start().await;
    let source = add_source(&node).await.0.id;
    let first = sync_leaver(&node, source, None).await;
    let namesake = sync_leaver(&node, source, None).await;
    let directory = &node.context.directory;
    let reason_of = |id: AccountId| {
        let account = directory.account(id).unwrap();
        account.state.reason().unwrap().to_owned()
    };
    let conflict = reason_of(namesake);
    for (id, because) in [(namesake, conflict.as_str()), (first, SourceState::Removed.reason())] {
        let path = format!("/api/v1/users/{}", id.0);
        let body = json!({"enabled": false, "because": because});
        let response = node.command_line().send("PATCH", &path, Some(body)).await;
        assert_eq!(response.status, 200, "{because}: {}", response.text());
        assert_eq!(reason_of(id), "disabled by an administrator", "{because}");
    }
}
