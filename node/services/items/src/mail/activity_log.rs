//! Records the actions of a member of a shared mailbox in its activity log.

use posthouse_mailbox::activity_log::{self, ActivityLogAction};
use posthouse_mime::decode_words;
use posthouse_store::{MessageStructure, SharedMailboxAuditEntry, Uid};

use super::with_structure;
use crate::{ItemSession, MailFolder, Result};

/// Builds the entry for an action on messages, before the action removes them. Returns `None` if
/// the mailbox has no activity log, or if the messages are gone because the request is a repetition.
pub(super) async fn prepare(
    session: &ItemSession,
    folder: &MailFolder,
    uids: &[Uid],
    action: ActivityLogAction<'_>,
) -> Result<Option<SharedMailboxAuditEntry>> {
    if !activity_log::is_enabled(&folder.view.owner) {
        return Ok(None);
    }
    let (listed, others) = uids.split_at(uids.len().min(SharedMailboxAuditEntry::MAX_SUBJECTS));
    let subject = |(_, structure): (_, MessageStructure)| match structure.envelope.subject {
        Some(text) => decode_words(&text).trim().to_owned(),
        None => activity_log::NO_SUBJECT.to_owned(),
    };
    let subjects: Vec<_> =
        with_structure(session, folder, listed).await?.into_iter().map(subject).collect();
    let count = (subjects.len() + others.len()) as u64;
    Ok((!subjects.is_empty()).then(|| SharedMailboxAuditEntry {
        subjects,
        count,
        ..action.entry()
    }))
}

/// Writes an entry in the user's name if the mailbox has an activity log.
pub async fn record(
    session: &ItemSession,
    folder: &MailFolder,
    entry: Option<SharedMailboxAuditEntry>,
) {
    let Some(entry) = entry.filter(|_| activity_log::is_enabled(&folder.view.owner)) else {
        return;
    };
    let service = &session.service;
    let entry = activity_log::attribute_to(&service.directory, session.account(), entry);
    service.stores.record_audit_entry(folder.mailbox(), &entry, service.env.clock.now()).await;
}
