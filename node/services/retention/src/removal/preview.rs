//! Shows who has a copy of a message, and who has read it.

use std::collections::BTreeSet;

use posthouse_directory::{Directory, RemovedMessage};
use posthouse_mime::Header;
use posthouse_store::{
    BodyHash, CallError, Flags, HeldMessage, MailboxId, Property, Refusal, Stores,
};

use super::{
    all_mailboxes,
    copies::{self, CopySearch, STORE_TIMEOUT},
};
use crate::RetentionError;

/// The number of different copies whose authors are read.
const MAX_AUTHOR_READS: usize = 20;

/// One copy of a message, or the event that it has created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopyPreview {
    pub mailbox: MailboxId,
    /// The name of the folder, or `None` for the quarantine.
    pub folder: Option<String>,
    pub flags: Flags,
    /// The message, or `None` for an event.
    body: Option<BodyHash>,
}

/// The copies of messages in all mailboxes.
#[derive(Clone, Debug, Default)]
pub struct RemovalPreview {
    pub copies: Vec<CopyPreview>,
    /// The mailboxes that could not be searched.
    pub unsearched: Vec<MailboxId>,
    /// The `From` addresses of the copies, in lower case.
    pub authors: BTreeSet<String>,
}

/// Searches all mailboxes for these messages.
pub async fn preview(
    directory: &Directory,
    stores: &Stores,
    messages: &[RemovedMessage],
) -> RemovalPreview {
    let stores = stores.with_timeout(STORE_TIMEOUT);
    let search = CopySearch::new(directory, &stores, messages);
    let search = |mailbox| copies_in(&search, mailbox);
    let mut preview = RemovalPreview::default();
    for (mailbox, result) in
        copies::for_each_mailbox(&stores, all_mailboxes(directory), search).await
    {
        match result {
            Ok(copies) => preview.copies.extend(copies),
            Err(_) => preview.unsearched.push(mailbox),
        }
    }
    preview.authors = authors(&stores, &preview.copies).await;
    preview
}

async fn copies_in(
    search: &CopySearch<'_>,
    mailbox: MailboxId,
) -> Result<Vec<CopyPreview>, RetentionError> {
    let mut found = Vec::new();
    for (folder, items) in search.in_folders(mailbox).await? {
        for item in items {
            let folder = Some(folder.name.clone());
            found.push(CopyPreview { mailbox, folder, flags: item.flags, body: Some(item.body) });
        }
    }
    let bodies = found.iter().filter_map(|copy| copy.body).collect();
    let mut events = BTreeSet::new();
    for invitation in search.invitations_among(mailbox, bodies).await? {
        for (calendar, event) in search.events_of(mailbox, &invitation).await?.unwrap_or_default() {
            if events.insert(event.row.id) {
                let title = calendar.property(Property::NAME).unwrap_or(&calendar.slug);
                let (folder, flags) = (Some(title.to_owned()), Flags::default());
                found.push(CopyPreview { mailbox, folder, flags, body: None });
            }
        }
    }
    for held in held_messages(search.stores, mailbox).await? {
        if search.seeks(&held.record.release.log_id()) {
            let flags = Flags::default();
            found.push(CopyPreview { mailbox, folder: None, flags, body: Some(held.body) });
        }
    }
    Ok(found)
}

async fn held_messages(
    stores: &Stores,
    mailbox: MailboxId,
) -> Result<Vec<HeldMessage>, RetentionError> {
    match stores.mailbox(mailbox).held_messages(None).await {
        Err(CallError::Refused(Refusal::NotFound)) => Ok(Vec::new()),
        result => Ok(result?),
    }
}

/// The authors are only suggestions for the block list, so a header that cannot be read is skipped.
async fn authors(stores: &Stores, copies: &[CopyPreview]) -> BTreeSet<String> {
    let mut bodies = Vec::new();
    let mut authors = BTreeSet::new();
    for copy in copies {
        let Some(body) = copy.body else { continue };
        if bodies.len() == MAX_AUTHOR_READS || bodies.contains(&body) {
            continue;
        }
        bodies.push(body);
        let Ok(bytes) = stores.mailbox(copy.mailbox).header(body).await else { continue };
        let header = Header::parse(&bytes);
        let mut from = header.addresses("From");
        let first = from.find_map(|one| Some(format!("{}@{}", one.mailbox?, one.host?)));
        authors.extend(first.map(|address| address.to_lowercase()));
    }
    authors
}
