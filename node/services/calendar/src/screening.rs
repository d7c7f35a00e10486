//! Subjects scheduling messages to delivery restrictions, the mail flow rules and journaling.

use posthouse_directory::{Directory, SenderIdentity};
use posthouse_store::{
    MailboxId, OutgoingMessage, RelayRecipient,
    directive::{Directive, MailOrigin, MailOriginKind},
};

/// Returns the messages in the form in which they are spooled.
pub(crate) fn screened(
    directory: &Directory,
    mut mail: Vec<OutgoingMessage>,
) -> Vec<OutgoingMessage> {
    for one in mail.iter_mut().filter(|one| !one.recipients.is_empty()) {
        let author = directory.address_owner(&one.envelope.sender);
        let author = author.map(|account| account.id);
        let is_open = |to: &RelayRecipient| {
            let restricted =
                |id| directory.restricted_targets(&to.address, SenderIdentity::User(id));
            author.is_none_or(|id| restricted(id) == Ok(None))
        };
        if !directory.screens_generated_mail() && one.recipients.iter().all(is_open) {
            continue;
        }
        let author = author.map(|id| MailboxId(id.0));
        let origin = MailOrigin { kind: MailOriginKind::Scheduling, author, via: None };
        let recipients = std::mem::take(&mut one.recipients);
        one.recipients = vec![Directive::Screen { origin, recipients }.into()];
    }
    mail
}
