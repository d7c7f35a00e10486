//! Meeting mail from PST files that an earlier release has imported without normalising it.

use posthouse_import::files::pst_meetings;

use super::*;

fn earlier_form(subject: &str) -> String {
    format!(
        "Subject: {subject}\r\n\r\nBEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:LibPST v0.6.76\r\n\
         BEGIN:VEVENT\r\nUID:0x48\r\nDTSTAMP:20261224T100000Z\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
    )
}

fn current_source(subjects: &[&str]) -> MockSource {
    let source = MockSource::default();
    // The key of a PST item changes with its content.
    source.0.lock().keys = 100;
    for subject in subjects {
        let message = pst_meetings::normalize(earlier_form(subject).into());
        source.put("Work", str::from_utf8(&message).unwrap());
    }
    source
}

async fn node_with_earlier_import(subjects: &[&str]) -> TestNode {
    let node = TestNode::new().await;
    let source = MockSource::default();
    for subject in subjects {
        source.put("Work", &earlier_form(subject));
    }
    node.copy(&source).await;
    node
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn migration_under_way_keeps_its_copies_wherever_the_user_has_moved_them() {
    let node = node_with_earlier_import(&["kept", "moved"]).await;
    let (folder, uids) = node.locate("Work: moved").await;
    node.request(|mailbox| Request::Move { mailbox, folder, uids, to: "INBOX".into() }).await;
    let before = node.messages_with_uids().await;
    let source = current_source(&["kept", "moved"]);
    for fetched in [2, 0] {
        node.copy(&source).await;
        assert_eq!(node.messages_with_uids().await, before);
        assert_eq!(source.take_fetch_count(), fetched);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_migration_imports_only_the_meetings_that_are_not_in_the_folder() {
    let node = node_with_earlier_import(&["kept"]).await;
    let ledger_store = LedgerStore::new(node.target.stores.clone(), GroupId(1), &[7; 16]);
    let run = MigrationRun { ledger_store, ..node.run(MigrationJob::Copy, true) };
    node.execute(run, &current_source(&["kept", "new"])).await;
    assert_eq!(node.mail().await, ["Work: kept", "Work: new"]);
}
