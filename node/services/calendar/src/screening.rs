//! Subjects scheduling messages to the mail flow rules and to journaling.

use posthouse_directory::Directory;
use posthouse_store::{
    MailboxId, OutgoingMessage,
    directive::{Directive, MailOrigin, MailOriginKind},
};

/// Returns the messages in the form in which they are spooled.
pub(crate) fn screened(
    directory: &Directory,
    mut mail: Vec<OutgoingMessage>,
) -> Vec<OutgoingMessage> {
    if !directory.screens_generated_mail() {
        return mail;
    }
    for one in mail.iter_mut().filter(|one| !one.recipients.is_empty()) {
        let author = directory.address_owner(&one.envelope.sender);
        let author = author.map(|account| MailboxId(account.id.0));
        let origin = MailOrigin { kind: MailOriginKind::Scheduling, author, via: None };
        let recipients = std::mem::take(&mut one.recipients);
        one.recipients = vec![Directive::Screen { origin, recipients }.into()];
    }
    mail
}
