//! Tests the leaver policy through the API. The account service tests the periods.

use posthouse_accounts::leavers;
use posthouse_cluster::{GroupId, Timestamp};
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, Change, Departure, Rights, SourceId,
    SourceState, SyncBatch, User, new_id,
};
use posthouse_jobs::NodeState;
use posthouse_store::{MailboxId, Quota, Request, SpoolId};
use serde_json::{Value, json};

use crate::{calendars::send, sources::add_source, support::TestNode};

/// Synchronises the entry of Anna, and runs the job.
async fn sync(node: &TestNode, (source, id): (SourceId, AccountId), state: SourceState) {
    let account = Account {
        origin: AccountOrigin::Mapped { source, key: vec![1; 16], dn: "cn=anna".into() },
        state: state.encode(),
        ..Account::new(id, node.domain, "anna", AccountKind::User(User::default()))
    };
    let (upserts, disables) = (vec![account], Vec::new());
    let batch = SyncBatch { source, upserts, disables, watermark: None, problem: None };
    node.change(Change::Sync(Box::new(batch))).await;
    run_job(node).await;
}

async fn run_job(node: &TestNode) {
    let context = &node.context;
    let parts = NodeState {
        directory: context.directory.clone(),
        auth: context.auth.clone(),
        stores: context.stores.clone(),
        env: context.env.clone(),
        node: 1,
    };
    leavers::run_once(&parts, &context.calendar).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn policy_is_validated() {
    let node = TestNode::start().await;
    let (mut admin, path) =
        (node.command_line(), format!("domains/{}/leaver-policy", node.domain.0));
    let step = |step: &str, days: u32| json!({"step": step, "after_days": days});
    for (steps, text) in [
        (vec![step("remove", 0)], ""),
        (vec![step("reject", 4_000)], ""),
        (vec![step("reply", 0), step("reply", 1)], ""),
        (vec![step("reply", 0)], "Ask {boss}."),
    ] {
        send(&mut admin, "PUT", &path, json!({"steps": steps, "reply_text": text}), 422).await;
    }
    let steps = [step("wipe_devices", 7), step("remove", 30)];
    let saved = send(&mut admin, "PUT", &path, json!({"steps": steps}), 200).await;
    assert_eq!(saved["steps"], json!([step("cancel_meetings", 30), steps[0], steps[1]]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn meetings_are_cancelled_after_confirmation_and_restored_after_the_return() {
    let node = TestNode::start().await;
    let (mut admin, anna) = (node.command_line(), AccountId(new_id()));
    let entry = (add_source(&node).await.0.id, anna);
    sync(&node, entry, SourceState::Enabled).await;
    let request = Request::BeginMailbox { mailbox: MailboxId(anna.0), quota: Quota::default() };
    node.context.stores.request(request).await.unwrap();
    node.user("ben", Rights::None, node.domain).await;
    let calendars = format!("users/{}/calendars", anna.0);
    let all = send(&mut admin, "GET", &calendars, Value::Null, 200).await;
    let own = all["items"].as_array().unwrap().iter().find(|one| one["kind"] == "calendar");
    let calendar = format!("{calendars}/{}", own.unwrap()["id"].as_str().unwrap());
    let file = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:x\r\nBEGIN:VEVENT\r\nUID:1\r\n\
        DTSTAMP:20200101T000000Z\r\nDTSTART:20600105T100000Z\r\nDURATION:PT1H\r\n\
        ORGANIZER:mailto:anna@example.test\r\n\
        ATTENDEE;PARTSTAT=ACCEPTED:mailto:ben@example.test\r\nEND:VEVENT\r\n\
        BEGIN:VEVENT\r\nUID:2\r\nDTSTAMP:20200101T000000Z\r\nDTSTART:20200106T100000Z\r\n\
        DURATION:PT1H\r\nRRULE:FREQ=WEEKLY\r\nORGANIZER:mailto:anna@example.test\r\n\
        ATTENDEE;PARTSTAT=ACCEPTED:mailto:ben@example.test\r\nEND:VEVENT\r\n\
        END:VCALENDAR\r\n";
    crate::calendars::import(&mut admin, &calendar, file).await;
    sync(&node, entry, SourceState::Disabled).await;
    let departure = node.context.directory.get::<Departure>(anna).unwrap().unwrap();
    let since = Timestamp(departure.since.0 - 2 * 86_400_000);
    node.change(Change::put(anna, &Departure { since, ..departure })).await;

    let path = format!("domains/{}/leaver-policy", node.domain.0);
    let policy = json!({"steps": [{"step": "cancel_meetings", "after_days": 1}]});
    let preview = send(&mut admin, "POST", &format!("{path}/preview"), policy.clone(), 200).await;
    assert_eq!(preview["items"][0]["steps"][0]["state"], "unconfirmed");
    send(&mut admin, "PUT", &path, policy, 200).await;
    assert!(admin.get("/api/v1/status").await.text().contains("posthouse leavers confirm"));
    node.user("clerk", Rights::OwnDomain, node.domain("other.test").await).await;
    let mut clerk = node.login("clerk@other.test").await;
    assert_eq!(send(&mut clerk, "GET", "leavers", Value::Null, 200).await["total"], 0);
    send(&mut clerk, "POST", "leavers/confirm", json!({}), 403).await;

    let store = node.context.stores.in_store(GroupId(1));
    let export = format!("/api/v1/{calendar}/export");
    for (messages, dry_run) in [(0, true), (2, false)] {
        send(&mut admin, "POST", "leavers/confirm", json!({"dry_run": dry_run}), 200).await;
        run_job(&node).await;
        let queue = store.spool(SpoolId::base(GroupId(1)), 10, None).await.unwrap();
        assert_eq!(queue.len(), messages);
        let stored = admin.get(&export).await.text();
        let marks = ["STATUS:CANCELLED", "WEEKLY;UNTIL="].map(|mark| stored.matches(mark).count());
        assert_eq!(marks, [usize::from(!dry_run); 2]);
    }
    sync(&node, entry, SourceState::Enabled).await;
    assert_eq!(store.spool(SpoolId::base(GroupId(1)), 10, None).await.unwrap().len(), 4);
    let stored = admin.get(&export).await.text();
    assert!(!stored.contains("STATUS:CANCELLED") && !stored.contains("WEEKLY;UNTIL="));
}
