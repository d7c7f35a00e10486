//! What a run makes of the age, the flags and the addresses of the provider's messages.

use std::sync::Arc;

use posthouse_collection::{
    CollectionAccount, CollectionResult, CollectionSettings, Collector, Protocol, Sorting,
    SortingRule, TlsMode,
};
use posthouse_directory::{Change, new_id};
use posthouse_filter::rules::StoredScript;
use posthouse_testkit::TestNode;

use crate::provider::{self, Stored};

const ANNA: &str = "anna@example.test";
const OLD: &str = "01-Mar-2019 10:00:00 +0000";
/// An arrival time that is never old.
const NEW: &str = "01-Mar-2099 10:00:00 +0000";

/// Returns a message whose author is a local user, so that a reply stays on the node.
fn message(author: &str, to: &str, internal_date: &'static str) -> Stored {
    let text = format!(
        "Return-Path: <{author}@example.test>\r\nDelivered-To: {to}\r\nFrom: {author}@far.test\r\n\
         To: {to}\r\nSubject: Hello\r\nMessage-ID: <{}@far.test>\r\n\
         Date: Fri, 1 Mar 2019 10:00:00 +0000\r\n\r\nHow are you?\r\n",
        new_id()
    );
    Stored { flags: "", internal_date, text }
}

/// A node on which Anna is out of office.
struct Site {
    node: TestNode,
    collector: Arc<Collector>,
}

impl Site {
    async fn start() -> Self {
        let node = TestNode::builder().users(&["anna", "ben", "cara"]).start().await;
        let collector = Collector::new(node.start_services().await.mta);
        let text = "require \"vacation\"; vacation \"Away\";".to_owned();
        let script = StoredScript { name: "away".into(), text, active: true };
        node.change(script.put(node.mailbox("anna").0)).await;
        Self { node, collector }
    }

    async fn account(&self, messages: Vec<Stored>) -> CollectionAccount {
        let settings = CollectionSettings {
            protocol: Protocol::Imap,
            host: "127.0.0.1".into(),
            port: provider::start(messages).await,
            tls: TlsMode::None,
            user: "web12p1".into(),
            deliver_to: ANNA.into(),
            ..CollectionSettings::default()
        };
        let sealed_password = self.node.auth.seal(CollectionAccount::SECRET_CONTEXT, b"secret");
        CollectionAccount { settings, sealed_password }
    }

    async fn run(&self, account: CollectionAccount) -> CollectionResult {
        let id = new_id();
        self.node.change(Change::put(id, &account)).await;
        let result = self.collector.collect_now(id, account).await.unwrap();
        assert_eq!((result.error.as_str(), result.skipped), ("", 0), "{result:?}");
        self.node.settle().await;
        result
    }

    /// Returns the numbers of messages in the inboxes of Anna, Ben and Cara.
    async fn counts(&self) -> Vec<usize> {
        let mut counts = Vec::new();
        for user in ["anna", "ben", "cara"] {
            counts.push(self.node.inbox(user).await.len());
        }
        counts
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_new_mail_is_answered_and_deleted_mail_is_left_alone() {
    let site = Site::start().await;
    let messages = vec![
        message("ben", ANNA, OLD),
        Stored { flags: "\\Seen \\Deleted", ..message("ben", ANNA, NEW) },
        message("cara", "a.berg@provider.test", NEW),
    ];
    let result = site.run(site.account(messages).await).await;
    assert_eq!((result.collected, result.deleted, result.remaining), (2, 2, 0));
    assert_eq!(site.counts().await, [2, 0, 1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn address_that_a_rule_maps_is_the_users_own_but_that_of_unsorted_mail_is_not() {
    let site = Site::start().await;
    let messages = vec![message("ben", "info@old.test", NEW), message("cara", "x@old.test", NEW)];
    let mut account = site.account(messages).await;
    let rule = SortingRule { address: "info@old.test".into(), deliver_to: ANNA.into() };
    account.settings.sorting = Some(Sorting { rules: vec![rule], ..Sorting::default() });
    site.run(account).await;
    assert_eq!(site.counts().await, [2, 1, 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connection_test_reports_old_mail() {
    let site = Site::start().await;
    let [old, new] = [OLD, NEW].map(|time| message("ben", ANNA, time));
    let deleted = Stored { flags: "\\Deleted", ..old.clone() };
    let text = format!("Received: by mx; Fri, 1 Mar 2019 10:00:00 +0000\r\n{}", new.text);
    let stamped = Stored { text, ..new.clone() };
    for (case, messages, expected) in [
        ("empty", vec![], false),
        ("new", vec![new.clone()], false),
        ("arrival time", vec![new.clone(), old], true),
        ("Received field", vec![stamped, new.clone()], true),
        ("deleted", vec![deleted, new], false),
    ] {
        let test = site.collector.test(&site.account(messages).await).await;
        assert_eq!((test.error.as_str(), test.has_old_mail), ("", expected), "{case}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_mail_keeps_its_arrival_time_and_is_not_delivered_again_by_a_new_account() {
    let site = Site::start().await;
    let messages = vec![message("ben", ANNA, OLD)];
    for (deliver_to, collected) in [(ANNA, 1), (ANNA, 0), ("cara@example.test", 1)] {
        let (id, mut account) = (new_id(), site.account(messages.clone()).await);
        (account.settings.leave_on_server, account.settings.deliver_to) = (true, deliver_to.into());
        site.node.change(Change::put(id, &account)).await;
        let result = site.collector.collect_now(id, account.clone()).await.unwrap();
        assert_eq!((result.error.as_str(), result.collected), ("", collected));
        site.node.change(Change::remove::<CollectionAccount>(id)).await;
        Collector::retire(&site.node.directory, id, Some(&account.settings)).await.unwrap();
    }
    site.node.settle().await;
    let mailbox = site.node.stores.mailbox(site.node.mailbox("anna"));
    let inbox = mailbox.folder("INBOX").await.unwrap().id;
    let items =
        mailbox.items(inbox, mailbox.uids(inbox).await.unwrap().uids, Default::default()).await;
    assert_eq!(
        Vec::from_iter(items.unwrap().iter().map(|item| item.received.0)),
        [1_551_434_400_000]
    );
}
