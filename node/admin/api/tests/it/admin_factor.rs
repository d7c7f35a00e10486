//! Tests the second factor without which administrators cannot use their rights.

use std::sync::{Arc, Mutex};

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_alerts::{AlertMail, Alerts, AlertsContext, Channel};
use posthouse_archive::SearchRight;
use posthouse_auth::{TwoFactorPolicy, TwoFactorScope};
use posthouse_cluster::Timestamp;
use posthouse_directory::{Change, DocumentSpace, Rights, key, new_id};
use posthouse_store::MailboxId;
use posthouse_testkit::eventually;
use ring::hmac;
use serde_json::{Value, json};

use crate::{
    activesync_login::set,
    calendars::send,
    support::{PASSWORD, TestNode},
};

const REQUIRED: &str = "second_factor_required";

async fn node_without_admin_networks() -> TestNode {
    let node = TestNode::start().await;
    set(&node, key::ADMIN_NETWORKS, r#""""#).await;
    node
}

/// Returns the present code of an authenticator app (RFC 6238).
fn code(node: &TestNode, enrolment: &Value) -> String {
    let secret = enrolment["secret"].as_str().unwrap().as_bytes();
    let secret = data_encoding::BASE32_NOPAD.decode(secret).unwrap();
    let step = node.context.env.clock.now().0 / 30_000;
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, &secret);
    let tag = hmac::sign(&key, &step.to_be_bytes());
    let cut = &tag.as_ref()[usize::from(tag.as_ref()[19] & 0xf)..][..4];
    format!("{:06}", (u32::from_be_bytes(cut.try_into().unwrap()) & 0x7fff_ffff) % 1_000_000)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn password_alone_administers_only_from_loopback_and_listed_networks() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let session = node.login("admin").await;
    let basic = format!("Basic {}", STANDARD.encode(format!("admin:{PASSWORD}")));
    for (listed, address, proxy, is_admitted) in [
        ("", "203.0.113.9", None, false),
        ("", "10.0.0.9", None, false),
        ("", "172.17.0.1", None, false),
        // The node's own address, which a rootless container engine gives to all clients.
        ("", "192.0.2.1", None, false),
        ("", "127.0.0.1", None, true),
        ("", "127.0.0.1", Some(("x-forwarded-for", "203.0.113.9")), false),
        ("10.0.0.0/8", "10.0.0.9", None, true),
        ("10.0.0.0/8", "10.0.0.9", Some(("via", "1.1 proxy")), false),
        ("0.0.0.0/0, 10.0.0.0/8", "10.0.0.9", None, true),
        ("0.0.0.0/0, 10.0.0.0/8", "203.0.113.9", None, false),
    ] {
        set(&node, key::ADMIN_NETWORKS, &json!(listed).to_string()).await;
        let with_password = (node.client(), Some(("authorization", basic.as_str())));
        for (mut client, credentials) in [(session.clone(), None), with_password] {
            client.address.set_ip(address.parse().unwrap());
            let headers: Vec<_> = proxy.into_iter().chain(credentials).collect();
            let users = client.send_with("GET", "/api/v1/users", None, &headers).await;
            assert_eq!(users.status == 200, is_admitted, "{listed} {address}: {}", users.text());
            assert_eq!(users.json()["code"] == REQUIRED, !is_admitted, "{listed} {address}");
            assert_eq!(client.send_with("GET", "/metrics", None, &headers).await.status, 200);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_role_returns_with_an_authenticator_app_and_the_others_are_told() {
    let node = node_without_admin_networks().await;
    let colleague = node.user("colleague", Rights::Full, node.domain).await;
    let roles = [Rights::Full, Rights::ReadOnly, Rights::HelpDesk, Rights::OwnDomain, Rights::None];
    for (count, rights) in (1..).zip(roles) {
        let name = format!("user{count}");
        let id = node.user(&name, rights, node.domain).await;
        if rights == Rights::None {
            node.change(SearchRight::set(id, Some(&SearchRight { domains: None }))).await;
        }
        let mut client = node.login(&name).await;
        client.address.set_ip([10, 0, 0, 9].into());
        let privileges = |session: Value| {
            let has_any = session["rights"] != "none" || session["searches_archive"] == true;
            (has_any, session["admin_needs_second_factor"] == true)
        };
        assert_eq!(privileges(client.get("/api/v1/session").await.json()), (false, true));
        let proof = json!({"password": PASSWORD});
        let enrolment = send(&mut client, "POST", "session/totp", proof, 201).await;
        send(&mut client, "PUT", "session/totp", json!({"code": code(&node, &enrolment)}), 200)
            .await;
        assert_eq!(privileges(client.get("/api/v1/session").await.json()), (true, false));
        let mailbox = node.context.stores.mailbox(MailboxId(colleague.0)).quota().await.unwrap();
        assert_eq!(mailbox.usage.items, count);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn password_sets_up_a_factor_from_a_public_address_only_if_nobody_could_help() {
    let (proof, login) =
        (json!({"password": PASSWORD}), json!({"name": "dormant", "password": PASSWORD}));
    for has_factor in [true, false] {
        let node = node_without_admin_networks().await;
        let admin = node.user("admin", Rights::Full, node.domain).await;
        node.user("dormant", Rights::HelpDesk, node.domain).await;
        let mut first = node.login("admin").await;
        let enrolment = send(&mut first, "POST", "session/totp", proof.clone(), 201).await;
        if has_factor {
            let code = json!({"code": code(&node, &enrolment)});
            send(&mut first, "PUT", "session/totp", code, 200).await;
        } else {
            let mut office = node.client();
            office.address.set_ip([10, 0, 0, 9].into());
            let login = json!({"name": "admin", "password": PASSWORD});
            send(&mut office, "POST", "session", login, 200).await;
            let known = async || node.context.auth.known_addresses(admin);
            eventually("the office is known", known, |all| all.contains(&office.address.ip()))
                .await;
        }
        let mut thief = node.login("dormant").await;
        for path in ["session/totp", "session/passkeys/challenge"] {
            let refused = send(&mut thief, "POST", path, proof.clone(), 403).await;
            assert_eq!(refused["code"], REQUIRED, "{path}");
        }
        let policy =
            TwoFactorPolicy::default().with_scopes(&[TwoFactorScope::Everyone], Timestamp(1));
        node.change(Change::put(TwoFactorPolicy::KEY, &policy)).await;
        for (address, status) in [([192, 0, 2, 7], 403), ([10, 0, 0, 8], 201)] {
            let mut client = node.client();
            client.address.set_ip(address.into());
            send(&mut client, "POST", "session", login.clone(), 401).await;
            send(&mut client, "POST", "session/second-step/enrolment", Value::Null, status).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sole_administrator_is_told_of_a_factor_that_was_set_up_while_signing_in() {
    let node = node_without_admin_networks().await;
    let id = node.user("admin", Rights::Full, node.domain).await;
    let policy =
        TwoFactorPolicy::default().with_scopes(&[TwoFactorScope::Administrators], Timestamp(1));
    node.change(Change::put(TwoFactorPolicy::KEY, &policy)).await;
    let (mut client, path) = (node.client(), "session/second-step/enrolment");
    send(&mut client, "POST", "session", json!({"name": "admin", "password": PASSWORD}), 401).await;
    let enrolment = send(&mut client, "POST", path, Value::Null, 201).await;
    send(&mut client, "PUT", path, json!({"code": code(&node, &enrolment)}), 200).await;
    let mailbox = node.context.stores.mailbox(MailboxId(id.0)).quota().await.unwrap();
    assert_eq!(mailbox.usage.items, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn notice_for_alert_addresses_skips_the_administrators() {
    let (node, folder) = (TestNode::start().await, tempfile::tempdir().unwrap());
    node.change(Change::put(new_id(), &Channel::mail("Outside", "it@partner.test"))).await;
    let recipients = Arc::new(Mutex::new(Vec::new()));
    let recorded = recipients.clone();
    let alerts = Alerts::new(AlertsContext {
        directory: node.context.directory.clone(),
        auth: node.context.auth.clone(),
        node: 1,
        host: "mail.example.test".to_owned(),
        data_dir: folder.path().to_owned(),
        mailer: Arc::new(move |mail: AlertMail| {
            recorded.lock().unwrap().push(mail.to);
            Box::pin(async { Ok(()) })
        }),
    });
    alerts.send_to_addresses("subject", "text").await;
    assert_eq!(*recipients.lock().unwrap(), [Some("it@partner.test".to_owned())]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn password_cannot_replace_a_passkey_that_still_works() {
    let node = node_without_admin_networks().await;
    let id = node.user("admin", Rights::Full, node.domain).await;
    let mut client = node.login("admin").await;
    let passkey_id = "02020202-0202-0202-0202-020202020202";
    for (host, is_refused) in [("mail.example.test", true), ("former.example.test", false)] {
        let passkey = json!({"name": "Key", "host": host, "credential_id": [1], "created": 1,
            "algorithm": -7, "public_key": [1]});
        let (key, value) = ([id.0.into_bytes(), [2; 16]].concat(), Some(passkey.to_string()));
        node.change(Change::PutDocument { space: DocumentSpace::Passkey, key, value }).await;
        for (method, path) in [
            ("POST", "totp".to_owned()),
            ("POST", "passkeys/challenge".to_owned()),
            ("DELETE", format!("passkeys/{passkey_id}")),
        ] {
            let proof = (method == "POST").then(|| json!({"password": PASSWORD}));
            let response = client.send(method, &format!("/api/v1/session/{path}"), proof).await;
            assert_eq!(response.status.is_success(), !is_refused, "{path}: {}", response.text());
            assert_eq!(response.text().contains(REQUIRED), is_refused, "{path}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn outage_permits_only_repairs_without_a_second_factor() {
    let node = node_without_admin_networks().await;
    let id = node.user("admin", Rights::Full, node.domain).await.0;
    let mut client = node.login("admin").await;
    let order = |order: Value| Some(json!({"order": order, "dry_run": true}));
    for outage in [Some("the disk of this node is full"), None] {
        node.cluster.read_only(outage);
        for (path, body, is_repair) in [
            ("cluster", None, true),
            ("cluster/orders", order(json!({"kind": "promote", "store": 1, "node": 1})), true),
            ("cluster/orders", order(json!({"kind": "replace", "node": 1})), false),
            ("users", None, false),
            ("support-bundle", None, false),
            (format!("users/{id}/sign-out").as_str(), Some(json!({})), false),
        ] {
            let method = if body.is_some() { "POST" } else { "GET" };
            let response = client.send(method, &format!("/api/v1/{path}"), body).await;
            let (text, is_admitted) = (response.text(), is_repair && outage.is_some());
            assert_eq!(response.status.is_success(), is_admitted, "{path} {outage:?}: {text}");
            assert_eq!(text.contains(REQUIRED), !is_admitted, "{path} {outage:?}: {text}");
        }
    }
}
