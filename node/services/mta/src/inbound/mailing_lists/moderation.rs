//! Holds posts for moderation. They wait in postmaster's quarantine, which provides the preview,
//! the expiry and a release that takes effect once.

use posthouse_smtp_proto::Reply;
use posthouse_store::{
    DeliveryId, HeldMessage, HoldReason, HoldRecord, HoldTarget, MailboxId, Message,
    QuarantineHold, RelayRecipient,
};

use super::{
    List, ListAction, ListError, MailingLists, Result, Trigger,
    incoming::{Decision, Incoming},
    notices::{DAY, DailyLimit, Notice},
    subscriptions::MODERATION_DAYS,
    unavailable,
};
use crate::{
    inbound::{HeldPreview, Requester, quarantine::defang},
    notices::Text,
};

/// The daily limits on held posts, for one author and for one list.
const POSTS_PER_AUTHOR: usize = 10;
const POSTS_PER_LIST: usize = 50;
/// The number of lines of a post that the moderators' request quotes.
const QUOTED_LINES: usize = 40;

/// Forged mail has separate limits, so that it cannot use up those of authenticated authors.
fn limits(list: &List, mail: &Incoming<'_>) -> [DailyLimit; 2] {
    let scope = format!("held {} {}", list.id.0, mail.is_authenticated);
    let author = format!("{scope} {}", mail.author.as_deref().unwrap_or_default());
    [
        DailyLimit::new(list, &author, POSTS_PER_AUTHOR),
        DailyLimit::new(list, &scope, POSTS_PER_LIST),
    ]
}

pub(super) fn is_at_limit(list: &List, mail: &Incoming<'_>) -> bool {
    limits(list, mail).iter().any(DailyLimit::is_reached)
}

impl MailingLists {
    /// Holds a post. It has been accepted, so the daily limits apply only to the moderators' request.
    /// If the quarantine cannot take the post, the moderators receive it as ordinary mail.
    pub(super) async fn hold(
        &self,
        list: &List,
        trigger: Trigger,
        mail: &Incoming<'_>,
        reason: &str,
    ) -> Result<String> {
        let Some(mailbox) = self.mta.custodian(&Default::default()) else {
            return self.forward_to_moderators(list, trigger, mail).await;
        };
        let release = trigger.derive("release").delivery;
        let address = mail.recipient.to_owned();
        let record = HoldRecord {
            release,
            reason: HoldReason::Moderation(list.id.0),
            envelope: mail.envelope.clone(),
            target: HoldTarget::Remote(RelayRecipient::new(address, None, 0)),
        };
        let hold = QuarantineHold {
            delivery: trigger.derive("hold").delivery,
            copies: vec![(mailbox, record)],
            message: mail.for_approval(list.id, trigger.delivery),
        };
        let held = self.mta.hold_in_store(hold).await;
        if held == Err(Reply::MailboxFull) {
            return self.forward_to_moderators(list, trigger, mail).await;
        }
        held.map_err(|reply| unavailable(format!("cannot hold the post: {}", reply.parts().2)))?;
        if mail.is_spam(list) && matches!(mail.decide(list), Decision::Deny(_)) {
            return Ok(format!("held it as spam without asking the moderators, because {reason}"));
        }
        if self.count(trigger, || limits(list, mail)).await? {
            self.announce(list, trigger, mail, ListAction::Moderate(mailbox, release)).await?;
        } else {
            self.announce_limit(list, trigger).await?;
        }
        Ok(format!("held it for moderation, because {reason}"))
    }

    /// Tells the moderators once a day that posts are held without a request.
    async fn announce_limit(&self, list: &List, trigger: Trigger) -> Result<()> {
        let scope = format!("more held {}", list.id.0);
        if self.count(trigger, || [DailyLimit::new(list, &scope, 1)]).await? {
            let notice = Notice::new(Text::ListApprovalSubject, Text::ListMoreHeld, &[]);
            self.send(list, trigger, &list.moderators(), notice).await?;
        }
        Ok(())
    }

    async fn announce(
        &self,
        list: &List,
        trigger: Trigger,
        mail: &Incoming<'_>,
        action: ListAction,
    ) -> Result<()> {
        let token = self.store_request(list, trigger, action, DAY * MODERATION_DAYS).await?;
        let message = mail.message.clone();
        let preview = self.mta.env.blocking(move || HeldPreview::new(&message.0)).await;
        let HeldPreview { text, attachments } = preview.map_err(unavailable)?;
        let lines = text.lines().take(QUOTED_LINES);
        // Clients fold lines that start with ">", but the moderator has to read these.
        let mut quote: String =
            lines.flat_map(|line| ["| ".into(), defang(line), "\n".into()]).collect();
        let texts = list.texts();
        for name in attachments {
            quote.push('\n');
            quote += &texts.format(Text::ListAttachment, &[("name", &defang(&name))]);
        }
        let subject = defang(&mail.header().subject().unwrap_or_default());
        let mut author = defang(mail.author.as_deref().unwrap_or_default());
        if !mail.is_authenticated {
            author = texts.format(Text::ListUnverified, &[("address", &author)]);
        }
        let values = [("address", &*author), ("subject", &subject), ("text", &quote)];
        let notice = Notice::new(Text::ListApprovalSubject, Text::ListModerate, &values)
            .about(&subject)
            .quoting(&mail.message.0);
        self.send(list, trigger, &list.moderators(), notice.confirming(&token)).await?;
        if let Some(author) = mail.notified_author().filter(|_| list.options.notify_pending) {
            let notice = Notice::new(Text::ListRequestSubject, Text::ListPostPending, &values)
                .quoting(&mail.message.0);
            self.send(list, trigger, &[author.to_owned()], notice).await?;
        }
        Ok(())
    }

    /// Returns the posts that await the moderators of a list, oldest first.
    pub async fn held_posts(&self, list: &List) -> Result<Vec<HeldMessage>> {
        let quarantine = self.quarantine();
        let (mailboxes, is_complete) = quarantine.mailboxes().await;
        if !is_complete {
            return Err(unavailable("a store did not respond"));
        }
        let mut posts = Vec::new();
        for mailbox in mailboxes {
            posts.extend(quarantine.list(mailbox).await?);
        }
        posts.retain(|held| list.holds(held));
        Ok(posts)
    }

    pub async fn held_post(&self, mailbox: MailboxId, release: DeliveryId) -> Result<HeldMessage> {
        let all = self.quarantine().list(mailbox).await?;
        all.into_iter().find(|held| held.record.release == release).ok_or(ListError::NoRequest)
    }

    /// Distributes or deletes a held post. `by` names the moderator in message tracking.
    pub async fn moderate(
        &self,
        list: &List,
        held: &HeldMessage,
        accept: bool,
        by: &str,
    ) -> Result<()> {
        let (quarantine, by) = (self.quarantine(), Requester::Administrator(by.to_owned()));
        if accept {
            return Ok(quarantine.release(held, &by, false).await?);
        }
        let message = Message(quarantine.body(held).await?);
        quarantine.delete(held, &by).await?;
        let mail = Incoming::new(&held.record.envelope, &list.address, &message);
        let Some(author) = mail.notified_author() else { return Ok(()) };
        let store = self.mta.stores.store_of(held.mailbox);
        let values = [("subject", &*defang(&held.summary.subject))];
        let notice = Notice::new(Text::ListRequestSubject, Text::ListPostRejected, &values)
            .quoting(&mail.message.0);
        let trigger = Trigger { store, delivery: held.record.release };
        self.send(list, trigger, &[author.to_owned()], notice).await
    }
}
