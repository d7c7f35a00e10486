//! Recovers deleted messages and checks that none is lost.

use std::time::Duration;

use posthouse_store::{
    AuditAction, AuditLogQuery, BodyHash, ItemParts, RecoverableChange, RecoverableFilter, Request,
    Response, Stores, UidSet,
};

use super::{clients::read_inbox, cluster::DELETION_MAILBOX};

/// The folder into which items are recovered.
const RECOVERY_TARGET: &str = "Back";

fn deleted_from_inbox() -> RecoverableFilter {
    RecoverableFilter { folder: Some("INBOX".into()), ..RecoverableFilter::default() }
}

pub(crate) async fn recover(stores: &Stores) -> Option<()> {
    let change = RecoverableChange::Recover {
        filter: deleted_from_inbox(),
        to: Some(RECOVERY_TARGET.into()),
    };
    stores.recover_or_purge(DELETION_MAILBOX, change, Duration::MAX).await.ok().map(drop)
}

/// Returns all messages of [`DELETION_MAILBOX`], whether they are in INBOX, recoverable or
/// recovered. Returns `None` if a request fails or the audit log does not have exactly one entry
/// for each deletion.
pub(crate) async fn all_messages(stores: &Stores) -> Option<Vec<BodyHash>> {
    let recoverable = stores
        .recoverable_items(DELETION_MAILBOX, (deleted_from_inbox(), String::new()), None, 1000)
        .await
        .ok()?;
    let mut all: Vec<_> = recoverable.items.iter().map(|item| item.body).collect();
    let target = stores
        .request(Request::Folder { mailbox: DELETION_MAILBOX, name: RECOVERY_TARGET.into() })
        .await
        .ok()?;
    if let Response::Folder(target) = target {
        let (folder, uids, parts) = (target.id, UidSet(vec![(1, u32::MAX)]), ItemParts::default());
        let request =
            Request::Items { mailbox: DELETION_MAILBOX, folder, uids, parts, changed_since: 0 };
        let Ok(Response::Items { items, .. }) = stores.request(request).await else { return None };
        all.extend(items.iter().map(|item| item.body));
    }
    let question = AuditLogQuery { limit: 1000, ..AuditLogQuery::default() };
    let audit_log = stores.audit_log(DELETION_MAILBOX, question).await.ok()?.records;
    (audit_log.iter().filter(|entry| entry.action == AuditAction::Deleted).count() == all.len())
        .then_some(())?;
    all.extend(read_inbox(stores, DELETION_MAILBOX).await?.items.iter().map(|(_, body)| *body));
    Some(all)
}
