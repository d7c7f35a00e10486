//! Finds the mail that deserves a notification.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_mailbox::{FolderRights, MailboxError, MailboxView};
use posthouse_store::{
    CallError, ChangeCursor, Email, EmailId, Emails, Flags, FolderUse, Refusal, Stores,
};

/// The maximum number of emails that one notification describes.
const MAX_LISTED: usize = 3;
/// Mail with an older arrival time was imported, copied or restored rather than delivered.
const MAX_AGE: Duration = Duration::from_secs(86_400);

/// Unread mail that has arrived in the Inbox.
#[derive(Default)]
pub struct NewMail {
    pub count: usize,
    /// The newest of the emails with their structures, oldest first.
    pub emails: Vec<Email>,
}

/// Returns the new mail that the viewer may read, as [`since`] does. Without a cursor, it only
/// returns the current position.
pub(crate) async fn read(
    view: &MailboxView,
    stores: &Stores,
    cursor: Option<ChangeCursor>,
    now: Timestamp,
) -> Result<(NewMail, ChangeCursor), MailboxError> {
    let rights = FolderRights::load(view, stores).await?;
    let emails = view.emails(stores, rights.read_scope().clone());
    Ok(match cursor {
        Some(cursor) => since(&emails, cursor, now).await?,
        None => (NewMail::default(), emails.state().await?.state.into()),
    })
}

/// Returns the new mail after `cursor`, and the cursor for the next call. A move keeps the id of an
/// email, so it does not count as an arrival.
async fn since(
    emails: &Emails,
    mut cursor: ChangeCursor,
    now: Timestamp,
) -> Result<(NewMail, ChangeCursor), CallError> {
    let (mut found, mut has_more) = (Vec::<Email>::new(), true);
    while has_more {
        let changes = match emails.changes(cursor, Email::MAX_PER_REQUEST as u32).await {
            Ok(changes) => changes.value,
            Err(CallError::Refused(Refusal::StateTooOld)) => {
                return Ok((NewMail::default(), emails.state().await?.state.into()));
            }
            Err(error) => return Err(error),
        };
        (cursor, has_more) = (changes.upto, changes.more);
        if !changes.created.is_empty() {
            let created = emails.get(changes.created, false).await?.value;
            found.extend(created.into_iter().filter(|email| is_new(email, now)));
        }
    }
    if found.is_empty() {
        return Ok((NewMail::default(), cursor));
    }
    let folders = emails.folders().await?.value;
    let inbox = folders.iter().find(|one| one.folder.purpose == FolderUse::Inbox);
    found.retain(|email| inbox.is_some_and(|inbox| inbox.folder.id == email.folder));
    found.sort_by_key(|email| email.uid);
    let newest = found.iter().skip(found.len().saturating_sub(MAX_LISTED));
    let newest: Vec<EmailId> = newest.map(|email| email.id).collect();
    let newest = emails.get(newest, true).await?.value;
    Ok((NewMail { count: found.len(), emails: newest }, cursor))
}

fn is_new(email: &Email, now: Timestamp) -> bool {
    email.flags.system & (Flags::SEEN | Flags::DRAFT) == 0 && now.since(email.received) < MAX_AGE
}
