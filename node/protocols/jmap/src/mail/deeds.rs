//! Records the actions of a shared mailbox's members in its journal folder, where the other members
//! can see them.

use std::collections::BTreeMap;

use posthouse_store::{Deed, Edit, Edited, Email, EmailId, FlagChange, Flags};

use super::{Mail, message::fields};

/// Tests whether a set of flags contains a particular flag or keyword.
type Mark = fn(&Flags) -> bool;

const MARKS: [(&str, Mark); 2] = [
    ("Answered", |flags| flags.system & Flags::ANSWERED != 0),
    ("Forwarded", |flags| {
        flags.keywords.iter().any(|word| word.eq_ignore_ascii_case("$Forwarded"))
    }),
];

/// Writes a journal entry in the viewer's name if the mailbox is a shared mailbox.
pub(super) async fn note(mail: &Mail, deed: Deed) {
    let (context, who) = (&mail.context, &mail.viewer.identity.account);
    if mail.account.owner.is_shared_mailbox() {
        let address = context.directory.address_of(who).unwrap_or_default();
        let deed = Deed { name: who.shown_name().to_owned(), address, ..deed };
        context.stores.note_deed(mail.account.mailbox(), &deed, context.env.clock.now()).await;
    }
}

/// Writes the journal entries for a batch of edits. Marking as read is not recorded. Changes to
/// drafts are not recorded either, because every save replaces a draft.
pub(super) async fn note_edits(
    mail: &Mail,
    before: &[Email],
    edits: &[(EmailId, Edit)],
    edited: &Edited,
) {
    let mut deeds: BTreeMap<String, Deed> = BTreeMap::new();
    for ((id, edit), outcome) in edits.iter().zip(&edited.outcomes) {
        let email =
            before.iter().find(|email| email.id == *id && email.flags.system & Flags::DRAFT == 0);
        let (Some(email), Ok(now)) = (email, outcome) else { continue };
        let mut done = Vec::new();
        match (edit, now) {
            (Edit::Update { flags, .. }, Some(now)) => {
                let is_new = |has: Mark| {
                    !has(&email.flags)
                        && flags.iter().any(|(how, flags)| *how != FlagChange::Remove && has(flags))
                };
                done.extend(
                    MARKS
                        .iter()
                        .filter(|(_, has)| is_new(*has))
                        .map(|(what, _)| (*what).to_owned()),
                );
                let target = edited
                    .targets
                    .iter()
                    .find(|(id, _)| *id == now.folder && now.from != now.folder);
                done.extend(target.map(|(_, name)| format!("Moved to {name}")));
            }
            _ => done.push("Deleted".to_owned()),
        }
        let subject =
            email.structure.as_ref().and_then(|structure| structure.envelope.subject.as_deref());
        for what in done {
            let deed =
                deeds.entry(what.clone()).or_insert_with(|| Deed { what, ..Deed::default() });
            deed.count += 1;
            if deed.subjects.len() < Deed::NAMED {
                deed.subjects.push(subject.map_or_else(|| "(no subject)".to_owned(), fields::text));
            }
        }
    }
    for deed in deeds.into_values() {
        note(mail, deed).await;
    }
}
