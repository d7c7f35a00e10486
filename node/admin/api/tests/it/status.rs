//! Tests the findings and the go-live checklist of the status.

use posthouse_alerts::Channel;
use posthouse_directory::{
    Account, AccountId, AccountOrigin, Actor, Change, DocumentSpace, Rights, Share, ShareAccess,
    SourceId, SourceKind, SourceSpec, new_id,
};
use posthouse_documents::{ConditionalWrite, MailboxDocuments};
use posthouse_filter::rules::{StoredScript, UserRules, WEB_UI_SCRIPT};
use posthouse_health::findings::scan_mailboxes;
use posthouse_store::{
    DeliveryId, Envelope, HoldReason, HoldRecord, HoldTarget, MailboxId, Message, QuarantineHold,
};
use serde_json::{Value, json};

use crate::{calendars::send, support::TestNode};

async fn status(node: &TestNode) -> Value {
    node.command_line().get("/api/v1/status").await.json()
}

async fn task_state(node: &TestNode, name: &str) -> Value {
    let found = status(node).await;
    let item = found["checklist"].as_array().unwrap().iter().find(|item| item["name"] == name);
    item.unwrap()["state"].clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn checklist_marks_only_verified_tasks_as_done() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    assert_eq!(task_state(&node, "users").await, "open");
    assert_eq!(task_state(&node, "dns").await, "unchecked");
    assert_eq!(task_state(&node, "backup").await, "open");
    node.user("anna", Rights::Full, node.domain).await;
    assert_eq!(task_state(&node, "users").await, "done");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_node_reports_no_queued_message_and_no_backup() {
    let node = TestNode::start().await;
    let found = status(&node).await;
    assert!(found["oldest_queued"].is_null() && found["last_backup"].is_null(), "{found}");
    assert_eq!(found["queue_incomplete"], false);
    assert!(found["certificate_expires"].as_u64().unwrap() > found["now"].as_u64().unwrap());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_warning_is_a_finding_that_links_to_the_cluster_page() {
    let node = TestNode::start().await;
    let warning = "store 1 has only one complete replica";
    node.cluster.responses.lock().status.warnings = vec![warning.to_owned()];
    let found = status(&node).await;
    let problems = found["problems"].as_array().unwrap();
    let problem = problems.iter().find(|problem| problem["message"] == warning).unwrap();
    assert_eq!(problem["page"], "/cluster");
    assert_eq!([&problem["kind"], &problem["subject"]], ["replica_missing", "1"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn setting_that_would_have_no_effect_is_refused() {
    let node = TestNode::start().await;
    for (name, value, status) in [
        ("dns.resolver", "builtin", 422),
        ("dns.resolver", "unvalidated", 422),
        ("dns.resolver", "network", 200),
        ("log.syslog", "not a server", 422),
        ("log.syslog", "tls://logs.example.test", 200),
        ("tls.trusted_cas", "not a certificate", 422),
    ] {
        assert_eq!(set(&node, name, value).await, status, "{name} {value}");
    }
}

async fn set(node: &TestNode, name: &str, value: impl Into<Value>) -> u16 {
    let (path, body) = (format!("/api/v1/settings/{name}"), json!({ "value": value.into() }));
    node.command_line().send("PUT", &path, Some(body)).await.status.as_u16()
}

async fn has_finding(node: &TestNode, kind: &str) -> bool {
    status(node).await["problems"].as_array().unwrap().iter().any(|one| one["kind"] == kind)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_node_reports_what_is_missing_or_unchecked() {
    let node = TestNode::start().await;
    for kind in ["backup_missing", "alerts_local_only", "dns_unchecked", "updates_unchecked"] {
        assert!(has_finding(&node, kind).await, "{kind}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificate_needs_a_trusted_ca_and_a_name_of_the_server() {
    let node = TestNode::start().await;
    for (name, is_entered, is_trusted) in [
        ("mail.example.test", false, false),
        ("other.example.test", true, false),
        ("mail.example.test", true, true),
    ] {
        let made = rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
        let (pem, key) = (made.cert.pem(), made.signing_key.serialize_pem());
        node.context.tls.replace(pem.as_bytes(), key.as_bytes()).unwrap();
        assert_eq!(set(&node, "tls.trusted_cas", if is_entered { &pem } else { "" }).await, 200);
        assert_eq!(has_finding(&node, "certificate_untrusted").await, !is_trusted, "{name}");
        assert_eq!(task_state(&node, "certificate").await == "done", is_trusted, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_enabled_channel_to_the_outside_ends_the_finding_about_alerts() {
    let node = TestNode::start().await;
    for (address, disabled, is_reported) in
        [("a@example.test", false, true), ("a@out.test", true, true), ("a@out.test", false, false)]
    {
        let channel = Channel { disabled, ..Channel::mail("on call", address) };
        node.change(Change::put(Channel::BUILT_IN, &channel)).await;
        assert_eq!(has_finding(&node, "alerts_local_only").await, is_reported, "{address}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scan_reports_held_mail_that_awaits_a_virus_scan() {
    let node = TestNode::start().await;
    let anna = MailboxId(node.user("anna", Rights::None, node.domain).await.0);
    for (id, reason, is_reported) in
        [(1, HoldReason::SpamScore(150), false), (2, HoldReason::NotScanned, true)]
    {
        let envelope = Envelope {
            sender: String::new(),
            envelope_id: None,
            return_full: false,
            eight_bit: false,
            utf8: false,
        };
        let target = HoldTarget::Mailbox { delivered_to: None, notify: 0 };
        let record = HoldRecord { release: DeliveryId(id + 10), reason, envelope, target };
        let message = Message("Subject: x\r\n\r\ntext\r\n".into());
        let hold =
            QuarantineHold { delivery: DeliveryId(id), copies: vec![(anna, record)], message };
        node.context.stores.by_recipient().hold(hold).await.unwrap();
        scan_mailboxes(&node.context.health).await;
        assert_eq!(has_finding(&node, "unscanned_mail").await, is_reported);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scan_reports_unreadable_rules_and_failing_calendars() {
    let node = TestNode::start().await;
    let anna = node.user("anna", Rights::None, node.domain).await;
    let documents = MailboxDocuments::new(&node.context.directory, &node.context.stores, anna);
    let failing = json!({
        "url": "https://feeds.test/a.ics", "validators": {}, "modseq": 0, "attempted": 0,
        "is_claimed": false, "failures": 8, "error": "not_found", "skipped": 0,
    });
    for (space, value, kind) in [
        (DocumentSpace::SieveScript, json!(7), "mailbox_rules_unreadable"),
        (DocumentSpace::InternetCalendar, failing, "internet_calendar_failing"),
    ] {
        scan_mailboxes(&node.context.health).await;
        assert!(!has_finding(&node, kind).await, "{kind}");
        let (key, value) = (anna.0.as_bytes().repeat(2), Some(value.to_string()));
        let write = ConditionalWrite { space, key, version: 0, value, expires: None };
        assert!(documents.write_if(write).await.unwrap());
        scan_mailboxes(&node.context.health).await;
        assert!(has_finding(&node, kind).await, "{kind}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_forward_to_a_non_member_is_reported_until_it_is_turned_on_again() {
    let node = TestNode::start().await;
    node.user("ben", Rights::None, node.domain).await;
    let mut admin = node.command_line();
    let desk = send(&mut admin, "POST", "shared-mailboxes", json!({"name": "desk"}), 201).await;
    let desk = AccountId(desk["id"].as_str().unwrap().parse().unwrap());
    let rules = json!({"rules": [{"actions": [{"do": "forward", "with": "ben@example.test"}]}]});
    let text = serde_json::from_value::<UserRules>(rules.clone()).unwrap().to_script().unwrap();
    let script = StoredScript { name: WEB_UI_SCRIPT.into(), text, active: true };
    let documents = MailboxDocuments::new(&node.context.directory, &node.context.stores, desk);
    documents.change(Actor::Account(desk), script.put(desk.0)).await.unwrap();
    scan_mailboxes(&node.context.health).await;
    assert!(has_finding(&node, "forward_suspended").await);

    let shown = send(&mut admin, "PUT", "users/desk/rules", rules, 200).await;
    assert_eq!(shown["rules"]["rules"][0]["disabled"], false);
    scan_mailboxes(&node.context.health).await;
    assert!(!has_finding(&node, "forward_suspended").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn share_with_anyone_is_reported_where_the_domains_are_separate() {
    let node = TestNode::start().await;
    node.domain("other.test").await;
    let anna = node.user("anna", Rights::None, node.domain).await;
    for (are_separate, grantee, is_reported) in [
        (true, Share::domain(node.domain), false),
        (false, Share::EVERYBODY, false),
        (true, Share::EVERYBODY, true),
    ] {
        assert_eq!(set(&node, "ldap.own_domain_only", are_separate).await, 200);
        node.change(Share::set(anna, Share::ALL, grantee, Some(ShareAccess::Read))).await;
        assert_eq!(has_finding(&node, "share_crosses_domains").await, is_reported);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disabled_connection_is_reported_while_it_has_enabled_users() {
    let node = TestNode::start().await;
    let source = SourceId(new_id());
    let spec = SourceSpec {
        directory_domain: "ad.example.test".into(),
        bind_name: "reader".into(),
        ..SourceSpec::new(source, node.domain, "office", SourceKind::ActiveDirectory)
    };
    node.change(Change::PutSource(Box::new(SourceSpec { enabled: false, ..spec.clone() }))).await;
    assert!(!has_finding(&node, "directory_disabled").await);
    let id = node.user("carla", Rights::None, node.domain).await;
    let origin = AccountOrigin::Mapped { source, key: vec![1], dn: "CN=Carla".into() };
    let carla = Account { origin, ..Account::clone(&node.context.directory.account(id).unwrap()) };
    node.change(Change::PutAccount(Box::new(carla))).await;
    assert!(has_finding(&node, "directory_disabled").await);
    node.change(Change::PutSource(Box::new(spec))).await;
    assert!(!has_finding(&node, "directory_disabled").await);
}
