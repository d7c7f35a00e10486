//! Hides private items from a delegate who may not see them. The store does not classify
//! recoverable items, so their bodies are read here.

use posthouse_cluster::Timestamp;
use posthouse_groupware::{Calendar, is_private_card, sharing};
use posthouse_mime::privacy;
use posthouse_store::{
    CallError, FolderUse, MailboxId, ObjectMetadata, ObjectSelector, RecoverableFilter,
    RecoverableItem, RecoverableItemId, RecoverablePage, Refusal,
};

use crate::{HttpContext, Problem};

const MAX_PAGE_SIZE: u32 = RecoverableFilter::MAX_ITEMS as u32;

/// Returns a page of the items that are not private. Its cursor is that of a visible item, because
/// any other could reveal that the search matches a private one.
pub(super) async fn visible_page(
    context: &HttpContext,
    mailbox: MailboxId,
    query: (RecoverableFilter, String),
    mut after: Option<(Timestamp, RecoverableItemId)>,
    limit: u32,
) -> Result<RecoverablePage, Problem> {
    let limit = limit.clamp(1, MAX_PAGE_SIZE);
    let mut items = Vec::new();
    loop {
        let page = context.stores.recoverable_items(mailbox, query.clone(), after, limit).await?;
        for item in page.items {
            if is_hidden(context, mailbox, &item).await? {
                continue;
            }
            let next = Some((item.deleted, item.id));
            items.push(item);
            if items.len() == limit as usize {
                return Ok(RecoverablePage { items, next });
            }
        }
        after = page.next;
        if after.is_none() {
            return Ok(RecoverablePage { items, next: None });
        }
    }
}

/// Returns the ids of the selected items that are not private. Only a selection by id is accepted,
/// because the store would apply any other one to the private items too.
pub(super) async fn visible_ids(
    context: &HttpContext,
    mailbox: MailboxId,
    filter: &RecoverableFilter,
) -> Result<Vec<RecoverableItemId>, Problem> {
    if filter.items.is_none() {
        return Err(Problem::invalid("items", "the selection could include private items")
            .remedy("Select the items individually."));
    }
    let query = (filter.clone(), String::new());
    let page = visible_page(context, mailbox, query, None, MAX_PAGE_SIZE).await?;
    Ok(page.items.iter().map(|item| item.id).collect())
}

async fn is_hidden(
    context: &HttpContext,
    mailbox: MailboxId,
    item: &RecoverableItem,
) -> Result<bool, Problem> {
    let purpose = item.from.purpose;
    let bytes = match context.stores.mailbox(mailbox).body(item.body).await {
        // The item has expired since it was listed.
        Err(CallError::Refused(Refusal::NotFound)) => return Ok(true),
        result => result?,
    };
    let classify = move || match purpose {
        FolderUse::Contacts => (is_private_card(&bytes), Vec::new()),
        _ if purpose.is_mail() => (privacy::is_private(&bytes), privacy::event_uids(&bytes)),
        _ => (Calendar::parse(&bytes).ok().is_none_or(|one| sharing::is_private(&one)), Vec::new()),
    };
    let (is_private, events) =
        context.env.blocking(classify).await.map_err(|error| Problem::internal(&error))?;
    Ok(is_private || has_private_event(context, mailbox, events).await?)
}

/// Returns whether a calendar of the mailbox has a private event with one of these UIDs.
async fn has_private_event(
    context: &HttpContext,
    mailbox: MailboxId,
    uids: Vec<String>,
) -> Result<bool, Problem> {
    let store = context.stores.mailbox(mailbox);
    for uid in uids {
        let mut calendars = store.object_folders(None).await?;
        calendars.retain(|folder| folder.purpose == FolderUse::Calendar);
        for calendar in calendars {
            let found = store.objects(calendar.id, ObjectSelector::Uid(uid.clone()), false).await?;
            if found.iter().any(|one| one.row.facts.flags & ObjectMetadata::PRIVATE != 0) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
