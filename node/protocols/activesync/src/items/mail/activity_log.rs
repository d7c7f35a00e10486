//! Records the actions of a member of a shared mailbox in its activity log.

use posthouse_mailbox::activity_log::{self, ActivityLogAction};
use posthouse_mime::decode_words;
use posthouse_store::{MailEnvelope, SharedMailboxAuditEntry, Uid};

use super::envelopes;
use crate::{collection::MailFolder, error::Result, session::Session};

/// Builds the entry for an action on messages, before the action removes them. Returns `None` if
/// the mailbox has no activity log, or if the messages are gone because the request is a repetition.
pub(super) async fn prepare(
    session: &Session,
    folder: &MailFolder,
    uids: &[Uid],
    action: ActivityLogAction<'_>,
) -> Result<Option<SharedMailboxAuditEntry>> {
    if !activity_log::is_enabled(&folder.view.owner) {
        return Ok(None);
    }
    let (listed, others) = uids.split_at(uids.len().min(SharedMailboxAuditEntry::MAX_SUBJECTS));
    let subject = |(_, envelope): (_, MailEnvelope)| match envelope.subject {
        Some(text) => decode_words(&text).trim().to_owned(),
        None => activity_log::NO_SUBJECT.to_owned(),
    };
    let subjects: Vec<_> =
        envelopes(session, folder, listed).await?.into_iter().map(subject).collect();
    let count = (subjects.len() + others.len()) as u64;
    Ok((!subjects.is_empty()).then(|| SharedMailboxAuditEntry {
        subjects,
        count,
        ..action.entry()
    }))
}

/// Writes an entry in the user's name if the mailbox has an activity log.
pub(crate) async fn record(
    session: &Session,
    folder: &MailFolder,
    entry: Option<SharedMailboxAuditEntry>,
) {
    let Some(entry) = entry.filter(|_| activity_log::is_enabled(&folder.view.owner)) else {
        return;
    };
    let server = &session.server;
    let entry = activity_log::attribute_to(&server.directory, session.account(), entry);
    server.stores.record_audit_entry(folder.mailbox(), &entry, server.env.clock.now()).await;
}
