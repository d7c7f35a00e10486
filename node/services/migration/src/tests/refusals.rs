//! Tests that a refusal by the local store is not mistaken for an empty result.

use posthouse_store::{MoveId, MoveStep, Refusal};

use super::*;
use crate::{
    export::{ExportFormat, ExportPacking, MailboxExport},
    target::{RunError, empty_if_folder_is_gone},
};

#[tokio::test(flavor = "multi_thread")]
async fn only_a_deleted_folder_counts_as_empty() {
    let site = TestNode::new().await;
    let folder = FolderId(999);
    let uids = UidSet::from_uids([1]);
    assert!(site.target.uids(folder).await.unwrap().is_empty());
    assert!(site.target.items(folder, &uids).await.unwrap().is_empty());

    let missing = TargetMailbox {
        mailbox: MailboxId::migration_state(b"missing"),
        store: Some(GroupId(1)),
        ..site.target.clone()
    };
    let removed = missing.client().remove_items(folder, uids.clone()).await.map(drop);
    for result in [
        missing.uids(folder).await.map(drop),
        missing.items(folder, &uids).await.map(drop),
        empty_if_folder_is_gone(removed),
    ] {
        assert!(matches!(result, Err(RunError::Refused(Refusal::NoSuchMailbox(_)))), "{result:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn export_does_not_start_while_the_store_refuses_to_list_the_mailbox() {
    let site = TestNode::new().await;
    let TargetMailbox { stores, mailbox, .. } = site.target.clone();
    let mut export = MailboxExport {
        stores: stores.clone(),
        mailboxes: vec![(mailbox, "anna@example.test".into())],
        format: ExportFormat::Maildir,
        packing: ExportPacking::Zip,
        includes_held_items: false,
        now: 0,
    };
    assert!(!export.is_too_large().await.unwrap());

    // The move leads back to the same store, so the client cannot follow the redirection.
    let id = MoveId(1);
    for step in [
        MoveStep::BeginExport { mailbox, id, to: GroupId(1) },
        MoveStep::Freeze { id, since: 0, items: 100, bytes: 100_000 },
        MoveStep::Detach { id },
    ] {
        let response = stores.request_in(GroupId(1), Request::Moving(step)).await.unwrap();
        assert!(matches!(response, Response::Departure(_)), "{response:?}");
    }
    export.stores = stores.with_timeout(Duration::from_millis(200));
    assert!(export.is_too_large().await.is_err());
}
