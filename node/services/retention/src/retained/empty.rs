//! Discards a retained mailbox that has nothing worth a transfer.

use posthouse_store::{
    CallError, MailboxId, Quota, RecoverableQuery, RecoverableResponse, Refusal, Request, Response,
    Stores,
};

/// Discards a mailbox that has no items, not even recoverable or quarantined ones. Returns whether
/// the mailbox is gone. The caller must check the holds.
pub async fn discard_if_empty(stores: &Stores, mailbox: MailboxId) -> Result<bool, CallError> {
    let quota = match stores.mailbox(mailbox).quota().await {
        Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => return Ok(true),
        Ok(found) if found.usage.items > 0 => return Ok(false),
        found => found?.quota,
    };
    // Mail from a node that still knows the user must wait, or it could arrive after the check.
    stores.mailbox(mailbox).create(Quota { bytes: Some(0), items: Some(0) }).await?;
    let is_empty = is_empty(stores, mailbox).await;
    match is_empty {
        Ok(true) => stores.mailbox(mailbox).remove_mailbox().await?,
        _ => stores.mailbox(mailbox).create(quota).await?,
    }
    is_empty
}

async fn is_empty(stores: &Stores, mailbox: MailboxId) -> Result<bool, CallError> {
    let request = Request::Recoverable { mailbox, query: RecoverableQuery::Folders };
    let deleted = stores.request(request).await.map_err(CallError::Failed)?;
    Ok(
        matches!(deleted, Response::Recoverable(RecoverableResponse::Folders(all)) if all.is_empty())
            && stores.mailbox(mailbox).quota().await?.usage.items == 0
            && stores.mailbox(mailbox).held_messages(None).await?.is_empty(),
    )
}
