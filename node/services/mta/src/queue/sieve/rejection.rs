//! Tells the sender that a script has rejected a message (RFC 5429). The message has already been
//! accepted, so only a sender who cannot be forged gets the notice.

use posthouse_directory::AccountId;
use posthouse_filter::verdict::is_junk;
use posthouse_mime::{Header, is_same_organisation};
use posthouse_store::{NOTIFY_FAILURE, OutgoingMessage};

use super::{IncomingMessage, outgoing::recipient};
use crate::{
    directive::{MailOrigin, MailOriginKind},
    folder_selector::FolderSelector,
    mail_flow::may_answer,
    message::{DsnAction, DsnRecipient, DsnSpec, ReturnedContent, build_dsn},
    notices::Catalogue,
    queue::{QueueContext, dkim::is_locally_submitted},
};

impl IncomingMessage<'_> {
    /// Returns whether the envelope sender is authenticated and wants to hear of failures.
    fn may_bounce(&self) -> bool {
        let Some((_, host)) = self.entry.envelope.sender.rsplit_once('@') else { return false };
        let mut recipients = self.entry.recipients.iter().map(|state| &state.recipient);
        let selector = FolderSelector::new(&self.message.0);
        let author_host = selector.authenticated_author().and_then(|one| one.rsplit('@').next());
        recipients.any(|to| to.address == self.address && to.notify() & NOTIFY_FAILURE != 0)
            && !is_junk(&self.message.0)
            && (is_locally_submitted(&Header::parse(&self.message.0))
                || author_host.is_some_and(|author| is_same_organisation(author, host)))
    }
}

impl QueueContext {
    /// Queues a bounce with the script's reason. Returns `false` if the sender must not get one.
    pub(super) async fn report_rejection(
        &self,
        incoming: &IncomingMessage<'_>,
        reason: &str,
    ) -> Result<bool, String> {
        let (envelope, now) = (&incoming.entry.envelope, self.env.clock.now());
        let to = envelope.sender.as_str();
        // A delegate's script does not speak for the user to whom an invitation is addressed.
        let addressee = self.directory.address_owner(incoming.address);
        let is_copy = addressee
            .is_some_and(|one| one.user().is_some() && one.id != AccountId(incoming.mailbox.0));
        if is_copy
            || !incoming.may_bounce()
            || self.is_restricted(incoming, to)
            || !may_answer(&self.directory, to, &incoming.message.0)
            || !self.may_reply(incoming, to).await
        {
            return Ok(false);
        }
        let id = incoming.derive_id("reject id");
        let reason = reason.split_whitespace().collect::<Vec<_>>().join(" ");
        let failure = DsnRecipient {
            address: incoming.rcpt.to_owned(),
            original: None,
            action: DsnAction::Failed,
            status: "5.7.1".to_owned(),
            remote: None,
            diagnostic: format!("a recipient's mail rule rejected the message: {reason}"),
        };
        let texts = Catalogue::for_address(&self.directory, &self.stores, to).await;
        let dsn = build_dsn(&DsnSpec {
            host: &self.host,
            to,
            texts: &texts,
            envelope_id: envelope.envelope_id.as_deref(),
            arrival: incoming.entry.accepted,
            expires: now,
            at: now,
            id: &format!("{:032x}", id.0),
            returned: ReturnedContent::Header,
            original: &incoming.message.0,
            recipients: &[failure],
        });
        let OutgoingMessage { mut envelope, message, .. } =
            OutgoingMessage::new(id.0, "", &[], dsn);
        envelope.utf8 |= !to.is_ascii();
        let author = Some(incoming.mailbox);
        let origin = MailOrigin { kind: MailOriginKind::AutomaticReply, author, via: None };
        self.enqueue(incoming, ("reject", origin), envelope, vec![recipient(to)], message.0.into())
            .await?;
        Ok(true)
    }
}
