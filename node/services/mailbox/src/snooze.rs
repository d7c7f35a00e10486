//! Snoozed messages, which the server moves back to the INBOX at a time that the user has chosen.
//!
//! A message is snoozed while it is in the folder [`FOLDER`] and has a keyword that contains the
//! time. Only this module knows the keyword. Because the state is part of the message, it changes
//! atomically with the folder, and mailbox moves and backups preserve it.

mod schedule;

use posthouse_cluster::Timestamp;
use posthouse_store::{
    CallError, Email, EmailEdit, EmailFilter, EmailId, EmailQuery, EmailRights, FlagChange, Flags,
    Folder, FolderId, FolderScope, MailboxId, QueryStart, Refusal, Stores,
};

pub use schedule::SnoozeSchedule;

/// The name of the top-level folder that holds snoozed messages.
pub const FOLDER: &str = "Snoozed";
/// The prefix of the keyword, which the return time follows in seconds since the Unix epoch.
const KEYWORD_PREFIX: &str = "$snoozed-until-";
/// The keyword of a message that has returned, which asks clients to display it prominently.
const RETURNED_KEYWORD: &str = "$new";

/// Returns the time that the flags record. It has no effect on a message outside [`FOLDER`].
pub fn until(flags: &Flags) -> Option<Timestamp> {
    let seconds = |keyword: &String| keyword.strip_prefix(KEYWORD_PREFIX)?.parse::<u64>().ok();
    flags.keywords.iter().filter_map(seconds).min().map(|at| Timestamp(at.saturating_mul(1000)))
}

/// Returns the flag changes that replace or remove the time of a message with the `current` flags.
pub fn set_until(current: &Flags, until: Option<Timestamp>) -> Vec<(FlagChange, Flags)> {
    let old = current.keywords.iter().filter(|keyword| keyword.starts_with(KEYWORD_PREFIX));
    let new = until.map(|at| format!("{KEYWORD_PREFIX}{}", at.seconds()));
    vec![
        (FlagChange::Remove, Flags { system: 0, keywords: old.cloned().collect() }),
        (FlagChange::Add, Flags { system: 0, keywords: new.into_iter().collect() }),
    ]
}

/// Returns the folder [`FOLDER`] of a mailbox, if it exists.
pub async fn folder(stores: &Stores, mailbox: MailboxId) -> Result<Option<Folder>, CallError> {
    find_folder(stores, mailbox, FOLDER).await
}

async fn find_folder(
    stores: &Stores,
    mailbox: MailboxId,
    name: &str,
) -> Result<Option<Folder>, CallError> {
    match stores.mailbox(mailbox).folder(name).await {
        Err(CallError::Refused(Refusal::NoSuchFolder | Refusal::NoSuchMailbox(_))) => Ok(None),
        found => found.map(Some),
    }
}

/// Moves the messages of `folder` that are due at `now` to the INBOX, and returns the earliest time
/// among the others.
async fn return_due(
    stores: &Stores,
    mailbox: MailboxId,
    folder: &Folder,
    now: Timestamp,
) -> Result<Option<Timestamp>, CallError> {
    let emails = stores.emails(mailbox, FolderScope::Only(vec![folder.id]));
    let mut next: Option<Timestamp> = None;
    // The last page comes first, so that moving its messages does not shift the other pages.
    for position in (0..folder.exists).step_by(Email::MAX_PER_REQUEST).rev() {
        let query = EmailQuery {
            filter: EmailFilter::In(folder.id),
            sort: Vec::new(),
            collapse: false,
            start: QueryStart::Position(position.into()),
            limit: Email::MAX_PER_REQUEST as u32,
            total: false,
        };
        let ids = emails.query(query).await?.value.ids.into_iter().map(|(id, _)| id).collect();
        let mut page = emails.get(ids, false).await?;
        let times = page.value.iter().filter_map(|email| until(&email.flags));
        next = times.filter(|at| *at > now).chain(next).min();
        page.value.retain(|email| until(&email.flags).is_some_and(|at| at <= now));
        if page.value.is_empty() {
            continue;
        }
        let inbox = find_folder(stores, mailbox, "INBOX").await?.ok_or(Refusal::NoSuchFolder)?;
        let edits = page.value.iter().map(|email| return_edit(email, inbox.id)).collect();
        // The precondition fails if the user or another node has changed a message in the meantime.
        emails.edit(edits, Some(page.state), EmailRights::default()).await?;
    }
    Ok(next)
}

fn return_edit(email: &Email, inbox: FolderId) -> (EmailId, EmailEdit) {
    let mut flags = set_until(&email.flags, None);
    flags.push((FlagChange::Remove, Flags { system: Flags::SEEN, keywords: Vec::new() }));
    flags.push((FlagChange::Add, Flags { system: 0, keywords: vec![RETURNED_KEYWORD.to_owned()] }));
    (email.id, EmailEdit::Update { flags, to: Some(inbox) })
}
