//! Returns a message that the server has generated and that a mail flow rule has rejected.

use posthouse_directory::AccountId;
use posthouse_store::{
    LocalRecipient, MailboxId, Message, NewDelivery, OutgoingMessage, directive::RejectedRecipient,
};

use super::{active::ActiveEntry, local_delivery::STORE_TIMEOUT};
use crate::{
    mailboxes::{create_mailboxes, postmaster_account},
    message::{DsnAction, DsnRecipient, DsnSpec, ReturnedContent, build_dsn},
    notices::Catalogue,
    tracking::{EventKind, TrackingEvent},
};

impl ActiveEntry<'_> {
    /// Delivers a bounce with the whole message, which may be the only copy. It goes straight into
    /// the inbox, because a Sieve script could forward it to the rejected recipient again.
    pub(super) async fn return_rejected(
        &self,
        author: Option<MailboxId>,
        recipients: Vec<RejectedRecipient>,
        original: Message,
    ) -> Result<(), String> {
        let context = self.context;
        let to = self.bounce_recipient(author).ok_or("there is no postmaster mailbox")?;
        let failures: Vec<_> = recipients.into_iter().map(failure).collect();
        let delivery = self.derived_id("rejected");
        let now = context.env.clock.now();
        let reader = AccountId(to.mailbox.0);
        let texts = Catalogue::for_account(&context.directory, &context.stores, reader).await;
        let dsn = build_dsn(&DsnSpec {
            host: &context.host,
            to: &to.address,
            texts: &texts,
            envelope_id: None,
            arrival: self.entry.accepted,
            expires: now,
            at: now,
            id: &format!("{:032x}", delivery.0),
            returned: ReturnedContent::Message,
            original: &original.0,
            recipients: &failures,
        });
        let OutgoingMessage { envelope, message, .. } =
            OutgoingMessage::new(delivery.0, "", &[], dsn);
        let stores = context.stores.with_timeout(STORE_TIMEOUT);
        let created = create_mailboxes(&stores, &context.directory, [to.mailbox].into_iter()).await;
        created.map_err(|error| error.to_string())?;
        let journaling = context.journaling_for(&original.0)?;
        let relay = Vec::from_iter(journaling.directive(&context.directory, &to.address));
        let new = NewDelivery { delivery, envelope, local: vec![to], relay, message };
        stores.by_recipient().deliver_once(new).await.map_err(|error| error.to_string())?;
        let Some(tracker) = &context.tracker else { return Ok(()) };
        for DsnRecipient { address, status, diagnostic, .. } in failures {
            tracker.record(TrackingEvent {
                what: EventKind::Failed,
                to: vec![address],
                text: format!("{status} {diagnostic}"),
                ..TrackingEvent::for_entry(self.entry, now)
            });
        }
        Ok(())
    }

    /// Nobody reads the mailbox of a room or of a leaver, so the postmaster stands in for them.
    fn bounce_recipient(&self, author: Option<MailboxId>) -> Option<LocalRecipient> {
        let directory = &self.context.directory;
        let now = self.context.env.clock.now();
        let author = author.and_then(|author| directory.account(AccountId(author.0)));
        let user = author.filter(|account| account.user().is_some() && !account.has_left(now));
        let account = user.map(|user| user.id).or_else(|| postmaster_account(directory))?;
        let address = directory.addresses_of(account).into_iter().next();
        let address = address.unwrap_or_else(|| format!("postmaster@{}", directory.cluster_name()));
        Some(LocalRecipient { mailbox: MailboxId(account.0), address })
    }
}

fn failure(RejectedRecipient { address, rule }: RejectedRecipient) -> DsnRecipient {
    DsnRecipient {
        address,
        original: None,
        action: DsnAction::Failed,
        status: "5.7.1".to_owned(),
        remote: None,
        diagnostic: format!("the mail flow rule {rule:?} rejected the message"),
    }
}
