use std::task::Poll;

use posthouse_cluster::Timestamp;
use posthouse_store::{
    Call, FlagChange, FolderChange, Message, NewItem, RecoverableFilter, RequestId,
};

use super::*;
use crate::{
    ledger::{AppendIntent, LedgerRecord},
    target::RunError,
};

fn item(text: &str) -> NewItem {
    let (flags, received) = (posthouse_store::Flags::default(), Timestamp(0));
    NewItem { message: Message(text.to_owned().into()), flags, received }
}

fn format_remarks(report: &MigrationReport, is_missing: bool) -> String {
    let remarks = report.remarks.iter().filter(|it| it.is_missing == is_missing);
    remarks.map(|it| format!("{}: {}: {}\n", it.folder, it.what, it.why)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn source_changes_are_synced_and_local_changes_are_preserved() {
    let (site, source) = (TestNode::new().await, MockSource::default());
    let [flagged, moved, deleted, gone_here, _, _, twin] = source
        .add("INBOX", ["flagged", "moved", "deleted", "gone here", "moved here", "twin", "twin"]);
    let [renamed] = source.add("Old name", ["renamed"]);
    source.flag(&flagged, SourceFlags::SEEN, &["Blue"]);
    assert_eq!(site.copy(&source).await.0.imported.messages, 8);
    assert_eq!((site.mail().await.len(), source.take_fetch_count()), (8, 8));
    assert_eq!((site.copy(&source).await.0.new.messages, source.take_fetch_count()), (0, 0));

    let (folder, uids) = site.locate("INBOX: gone here").await;
    site.request(|mailbox| Request::Remove { mailbox, folder, uids }).await;
    let (folder, uids) = site.locate("INBOX: moved here").await;
    site.request(|mailbox| Request::Move { mailbox, folder, uids, to: "Archive".into() }).await;
    let ((folder, uids), change) = (site.locate("INBOX: flagged 1 Blue").await, FlagChange::Add);
    let flags = posthouse_store::Flags { system: 0, keywords: vec!["Mine".into()] };
    site.request(|mailbox| Request::SetFlags {
        mailbox,
        folder,
        uids,
        change,
        flags,
        unchanged_since: None,
    })
    .await;
    let messages = vec![item(&message("written here"))];
    site.request(|mailbox| Request::Append { mailbox, folder: "INBOX".into(), messages }).await;
    source.flag(&flagged, SourceFlags::FLAGGED, &[]);
    source.flag(&source.move_to(&moved, "Work"), SourceFlags::SEEN, &[]);
    source.move_to(&gone_here, "Work");
    source.move_to(&renamed, "New name");
    source.0.lock().folders.remove("Old name");
    source.remove(&deleted);
    source.remove(&twin);
    let [new] = source.add("INBOX", ["new"]);
    assert_eq!(site.copy(&source).await.0.imported.messages, 1);
    let mut expected = vec![
        "Archive: moved here",
        "INBOX: flagged 4 Mine",
        "INBOX: new",
        "INBOX: twin",
        "INBOX: written here",
        "New name: renamed",
        "Work: moved 1",
    ];
    assert_eq!(site.mail().await, expected);
    assert!(
        site.target.mail_folders().await.unwrap().iter().all(|folder| folder.name != "Old name")
    );
    let all = (RecoverableFilter::default(), "deleted".to_owned());
    assert_eq!(
        site.target
            .stores
            .recoverable_items(site.target.mailbox, all, None, 10)
            .await
            .unwrap()
            .items
            .len(),
        1
    );

    // The source gets a new UIDVALIDITY.
    let locations = site.messages_with_uids().await;
    source.0.lock().folders.values_mut().flat_map(|it| &mut it.1).for_each(|it| it.0.key.push('x'));
    assert_eq!(site.copy(&source).await.0.imported.messages, 0);
    assert_eq!(site.messages_with_uids().await, locations);

    // After the cutover, only new messages are imported.
    source.remove(&format!("{new}x"));
    source.flag(&format!("{flagged}x"), 0, &[]);
    source.add("Work", ["straggler"]);
    site.execute(site.run(MigrationJob::Copy, false), &source).await;
    expected.push("Work: straggler");
    assert_eq!(site.mail().await, expected);

    // The ledger is lost, as after a restore.
    site.ledger_store().delete().await.unwrap();
    site.copy(&source).await;
    let again: Vec<_> =
        site.mail().await.into_iter().filter(|it| !expected.contains(&&**it)).collect();
    assert_eq!(again, ["INBOX: moved here", "Work: gone here"]);
    assert_eq!(site.mail().await.len(), expected.len() + 2);
}

/// Cancels a run after it has yielded `waits` times. Returns whether it completed successfully
/// before that.
async fn ends_within(site: &TestNode, source: &MockSource, mut waits: usize) -> bool {
    let run = site.run(MigrationJob::Copy, true);
    let mut running = Box::pin(run.execute(source.opened()));
    let cut = std::future::poll_fn(|context| match running.as_mut().poll(context) {
        Poll::Pending if waits > 0 => {
            waits -= 1;
            Poll::Pending
        }
        Poll::Pending => Poll::Ready(false),
        Poll::Ready(result) => Poll::Ready(result.is_ok()),
    });
    cut.await
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_run_neither_loses_nor_duplicates_messages() {
    let mut site = TestNode::new().await;
    for waits in 0.. {
        site.target.mailbox = MailboxId(Uuid::new_v4());
        site.set_quota(Quota::default()).await;
        let source = MockSource::default();
        let [moved, deleted, ..] = source.add("INBOX", ["moved", "deleted", "twin", "twin"]);
        let first = ends_within(&site, &source, waits).await;
        source.move_to(&moved, "Work");
        source.remove(&deleted);
        let second = ends_within(&site, &source, waits).await;
        // A request that was still in flight may interrupt one more run.
        while !ends_within(&site, &source, usize::MAX).await {}
        assert_eq!(site.mail().await, ["INBOX: twin", "INBOX: twin", "Work: moved"], "{waits}");
        if first && second {
            assert!(waits > 5);
            break;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stale_node_cannot_store_messages() {
    let (site, source) = (TestNode::new().await, MockSource::default());
    source.folder("INBOX", FolderRole::Inbox);
    site.copy(&source).await;
    let (mut stale, request) = (site.ledger_store().open().await.unwrap(), Uuid::new_v4());
    let from = (stale.inbox.unwrap(), 1);
    stale.record(LedgerRecord::AppendIntent(
        request,
        AppendIntent { folder_key: Uuid::nil(), from, messages: Vec::new() },
    ));
    stale.flush().await.unwrap();
    source.add("INBOX", ["one"]);
    site.copy(&source).await;
    let (mailbox, messages) = (site.target.mailbox, vec![item(&message("one"))]);
    let late = Request::Append { mailbox, folder: "INBOX".into(), messages };
    let id = RequestId(request.as_u128());
    let call = Call { id, at: site.migrations.now(), request: late };
    assert!(matches!(site.target.stores.call(call).await, Ok(Response::Flagged { .. })));
    assert_eq!(site.mail().await, ["INBOX: one"]);
    stale.record(LedgerRecord::Mailbox(from.0));
    assert!(matches!(stale.flush().await, Err(RunError::Interrupted(_))));
}

#[tokio::test(flavor = "multi_thread")]
async fn folders_are_mapped_and_adjusted_names_are_reported() {
    let (site, source) = (TestNode::new().await, MockSource::default());
    let (long, deep) = ("ü".repeat(200), vec!["d"; 70].join("|"));
    source.folder("Weg damit", FolderRole::Junk);
    for name in [
        "Gesendete Objekte",
        "Gesendete Objekte|2020",
        "Weg damit",
        "Werbung",
        "a/b",
        "a_b",
        "x\ty",
        "|",
        &long,
        &deep,
        "Hidden",
    ] {
        source.add(name, ["m"]);
    }
    let (progress, report) = site.copy(&source).await;
    let (long, deep) = ("ü".repeat(122), vec!["d"; 60].join("/"));
    let mut expected = [
        "Sent",
        "Sent/2020",
        "Junk",
        "Werbung",
        "a_b (2)",
        "a_b",
        "x y",
        "_/_",
        &long,
        &deep,
        "Hidden",
    ]
    .map(|name| format!("{name}: m"));
    expected.sort();
    assert_eq!(site.mail().await, expected);
    assert_eq!((progress.problems, report.remarks.len()), (0, 5), "{report:?}");
    assert!(format_remarks(&report, false).contains(
        "a/b: the folder name: the name is not valid on this server, so the folder \
                was renamed to a_b (2)"
    ));
    let folders = site.target.mail_folders().await.unwrap();
    let subscribed = |name: &str| folders.iter().find(|it| it.name == name).unwrap().subscribed;
    assert!(subscribed("Werbung") && !subscribed("Hidden"));

    site.request(|mailbox| Request::ChangeFolder {
        mailbox,
        change: FolderChange::Rename { from: "Werbung".into(), to: "Ads".into() },
    })
    .await;
    site.request(|mailbox| Request::ChangeFolder {
        mailbox,
        change: FolderChange::Discard { name: "Hidden".into() },
    })
    .await;
    source.add("Werbung", ["n"]);
    site.copy(&source).await;
    assert_eq!(site.mail().await[..3], ["Ads: m", "Ads: n", "Junk: m"]);
    assert!(site.target.mail_folders().await.unwrap().iter().all(|folder| folder.name != "Hidden"));
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_messages_are_reported_and_retried() {
    let (site, source) = (TestNode::new().await, MockSource::default());
    let [wordy, poison, ..] = source.add("INBOX", ["wordy", "poison", "a", "b"]);
    source.flag(&wordy, 0, &["fine", &"x".repeat(200)]);
    let odd =
        ["", &"x".repeat(200_000), "Subject: nul\r\nDate: 2 Jan 2006 15:04:05 +0000\r\n\r\n\0"]
            .map(|text| source.put("INBOX", text));
    source.edit(&odd[2], |it| it.0.received = None);
    source.add("Locked", ["c"]);
    let [last, _] = source.add("Work", ["d", "e"]);
    source.0.lock().bad = [poison, "Locked".into()].into();
    site.set_quota(Quota { bytes: None, items: Some(5) }).await;

    let (progress, report) = site.execute(site.run(MigrationJob::Survey, true), &source).await;
    assert_eq!(
        (progress.found.messages, report.folders.len(), source.take_fetch_count()),
        (9, 2, 0)
    );
    let (_, report) = site.execute(site.run(MigrationJob::DryRun, true), &source).await;
    for part in
        ["Locked: the folder: dropped", "smtp.max_message_bytes", "is full", "message 2, received"]
    {
        assert!(format_remarks(&report, true).contains(part), "{part}: {report:?}");
    }
    assert_eq!((site.mail().await.len(), site.target.mail_folders().await.unwrap().len()), (0, 6));

    site.set_quota(Quota { bytes: None, items: Some(7) }).await;
    let (progress, report) = site.copy(&source).await;
    assert_eq!((progress.imported.messages, progress.problems), (6, 4), "{report:?}");
    assert!(
        format_remarks(&report, true).contains("the message is empty")
            && format_remarks(&report, false).contains("keywords")
    );
    let (folder, uids) = site.locate("INBOX: nul").await;
    assert_eq!(site.target.items(folder, &uids).await.unwrap()[0].received.0, 1_136_214_245_000);

    // A missing message may have moved to the unreadable folder, so it must not be deleted.
    source.move_to(&last, "Locked");
    source.edit(&odd[2], |it| it.0.key.push('x'));
    source.add("Work", ["f", "g"]);
    let (progress, report) = site.copy(&source).await;
    assert_eq!((progress.imported.messages, site.mail().await.len()), (1, 7));
    assert!(format_remarks(&report, true).contains("is full"), "{report:?}");
    source.0.lock().bad.clear();
    site.set_quota(Quota::default()).await;
    assert_eq!(site.copy(&source).await.0.problems, 2);
    let expected = "INBOX: a|INBOX: b|INBOX: nul|INBOX: poison|INBOX: wordy fine|Locked: c|Locked: d|Work: e|Work: f|Work: g";
    assert_eq!(site.mail().await.join("|"), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn mass_deletion_in_the_source_is_not_synced() {
    let (site, source) = (TestNode::new().await, MockSource::default());
    for number in 0..260 {
        source.add("INBOX", [&number.to_string()]);
    }
    assert_eq!(site.copy(&source).await.0.imported.messages, 260);
    source.0.lock().folders.values_mut().for_each(|folder| folder.1.truncate(5));
    let (progress, report) = site.copy(&source).await;
    assert_eq!(
        (
            progress.followed,
            site.target.mail_folders().await.unwrap().iter().map(|it| it.exists).sum()
        ),
        (0, 260)
    );
    assert!(format_remarks(&report, false).contains("255 of 260 messages"));
}

#[tokio::test(flavor = "multi_thread")]
async fn throttle_ignores_the_migrations_own_changes() {
    let site = TestNode::new().await;
    let throttle = Throttle::new(&site.target.stores, site.node.copy_rate().clone());
    let mut events = site.target.stores.events();
    for is_migrating in [true, false] {
        throttle.set_migrating(site.target.mailbox, is_migrating);
        let messages = vec![item("a")];
        site.request(|mailbox| Request::Append { mailbox, folder: "INBOX".into(), messages }).await;
        while !matches!(events.recv().await, Ok(posthouse_store::Event::Folder { .. })) {}
        assert_eq!(throttle.is_busy(), !is_migrating);
    }
}
