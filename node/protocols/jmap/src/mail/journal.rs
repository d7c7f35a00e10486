//! Records the actions of a shared mailbox's members in its journal folder, where the other members
//! can see them.

use std::collections::BTreeMap;

use posthouse_store::{
    EditResult, Email, EmailEdit, EmailId, FlagChange, Flags, SharedMailboxAuditEntry,
};

use super::{MailAccount, message::headers};

/// Tests whether a set of flags contains a particular flag or keyword.
type FlagPredicate = fn(&Flags) -> bool;

const JOURNALED_FLAGS: [(&str, FlagPredicate); 2] = [
    ("Answered", |flags| flags.system & Flags::ANSWERED != 0),
    ("Forwarded", |flags| {
        flags.keywords.iter().any(|word| word.eq_ignore_ascii_case("$Forwarded"))
    }),
];

/// Writes a journal entry in the viewer's name if the mailbox is a shared mailbox.
pub(super) async fn record(mail: &MailAccount, entry: SharedMailboxAuditEntry) {
    let (context, user) = (&mail.context, &mail.viewer.identity.account);
    if mail.account.owner.is_shared_mailbox() {
        let address = context.directory.address_of(user).unwrap_or_default();
        let entry = SharedMailboxAuditEntry {
            name: user.display_name_or_login().to_owned(),
            address,
            ..entry
        };
        context
            .stores
            .record_audit_entry(mail.account.mailbox(), &entry, context.env.clock.now())
            .await;
    }
}

/// Writes the journal entries for a batch of edits. Marking as read is not recorded. Changes to
/// drafts are not recorded either, because every save replaces a draft.
pub(super) async fn record_edits(
    mail: &MailAccount,
    before: &[Email],
    edits: &[(EmailId, EmailEdit)],
    edited: &EditResult,
) {
    let mut entries: BTreeMap<String, SharedMailboxAuditEntry> = BTreeMap::new();
    for ((id, edit), outcome) in edits.iter().zip(&edited.outcomes) {
        let email =
            before.iter().find(|email| email.id == *id && email.flags.system & Flags::DRAFT == 0);
        let (Some(email), Ok(now)) = (email, outcome) else { continue };
        let mut actions = Vec::new();
        match (edit, now) {
            (EmailEdit::Update { flags, .. }, Some(now)) => {
                let is_new = |has: FlagPredicate| {
                    !has(&email.flags)
                        && flags.iter().any(|(how, flags)| *how != FlagChange::Remove && has(flags))
                };
                actions.extend(
                    JOURNALED_FLAGS
                        .iter()
                        .filter(|(_, has)| is_new(*has))
                        .map(|(what, _)| (*what).to_owned()),
                );
                let target = edited
                    .targets
                    .iter()
                    .find(|(id, _)| *id == now.folder && now.from != now.folder);
                actions.extend(target.map(|(_, name)| format!("Moved to {name}")));
            }
            _ => actions.push("Deleted".to_owned()),
        }
        let subject =
            email.structure.as_ref().and_then(|structure| structure.envelope.subject.as_deref());
        for what in actions {
            let entry = entries.entry(what.clone()).or_insert_with(|| SharedMailboxAuditEntry {
                what,
                ..SharedMailboxAuditEntry::default()
            });
            entry.count += 1;
            if entry.subjects.len() < SharedMailboxAuditEntry::MAX_SUBJECTS {
                entry
                    .subjects
                    .push(subject.map_or_else(|| "(no subject)".to_owned(), headers::decode_text));
            }
        }
    }
    for entry in entries.into_values() {
        record(mail, entry).await;
    }
}
