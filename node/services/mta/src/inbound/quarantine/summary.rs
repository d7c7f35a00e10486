//! The summary: a message that tells an administrator which mail was newly held for any user.

use std::fmt::Write;

use posthouse_cluster::Timestamp;
use posthouse_directory::{
    Account, AccountId, Actor, Change, DeliveryTarget, Directory, QuarantineSummaryMark, key,
};
use posthouse_store::{HeldMessage, HoldReason, MailboxId};

use super::{
    Quarantine, Result, defang,
    digest::{MAX_LISTED, digest_id},
    unavailable,
};
use crate::notices::{Catalogue, Text};

/// The mail that no summary has covered.
#[derive(Default)]
struct NewMail {
    /// The messages, oldest first.
    messages: Vec<HeldMessage>,
    /// The marks to store once the summary has been delivered.
    marks: Vec<(AccountId, QuarantineSummaryMark)>,
}

impl Quarantine {
    /// Returns the users who receive a summary for `address`. External targets are left out,
    /// because the summary shows the subjects of other users' mail.
    pub fn summary_readers(directory: &Directory, address: &str) -> Vec<AccountId> {
        let mailbox = |target| match target {
            DeliveryTarget::Mailbox(id) => Some(id),
            DeliveryTarget::Remote(_) => None,
        };
        directory.resolve(address).targets.into_iter().filter_map(mailbox).collect()
    }

    /// Sends a summary of the messages that were held before `cutoff` and that no summary has
    /// covered. Returns whether one was sent. It is delivered in the same way as a digest.
    pub(super) async fn send_summary(
        &self,
        mailboxes: &[MailboxId],
        cutoff: Timestamp,
        public_url: &str,
    ) -> Result<bool> {
        let directory = &self.0.directory;
        let address = directory.text(key::QUARANTINE_SUMMARY_TO);
        if address.trim().is_empty() {
            return Ok(false);
        }
        let new = self.new_mail(mailboxes, cutoff).await;
        if new.messages.is_empty() {
            return Ok(false);
        }
        let readers = Self::summary_readers(directory, address.trim());
        let readers: Vec<_> = readers.into_iter().filter_map(|id| directory.account(id)).collect();
        if readers.is_empty() {
            let setting = key::QUARANTINE_SUMMARY_TO;
            return Err(unavailable(&format!("{address} has no mailbox; change {setting}")));
        }
        // One full mailbox must not keep the summary from the other readers.
        let mut result = Ok(());
        for reader in readers {
            result = result.and(self.deliver_summary(&reader, &new.messages, public_url).await);
        }
        result?;
        for (owner, mark) in new.marks {
            let actor = Actor::System("quarantine".into());
            let stored = directory.change(actor, Change::put(owner, &mark)).await;
            stored.map_err(|error| unavailable(&error.to_string()))?;
        }
        Ok(true)
    }

    /// A mailbox that cannot be read keeps its mark, so a later summary covers it. Posts that await
    /// moderation are left to the moderators.
    async fn new_mail(&self, mailboxes: &[MailboxId], cutoff: Timestamp) -> NewMail {
        let mut new = NewMail::default();
        for mailbox in mailboxes {
            let Some(owner) = self.0.directory.account(AccountId(mailbox.0)) else { continue };
            let Ok(mut held) = self.list(*mailbox).await else { continue };
            // An unreadable mark only causes messages to be listed again.
            let stored = self.0.directory.get::<QuarantineSummaryMark>(owner.id);
            let old = stored.ok().flatten().unwrap_or_default();
            held.retain(|held| {
                (held.uid > old.uid || held.received > old.received)
                    && held.received < cutoff
                    && !matches!(held.record.reason, HoldReason::Moderation(_))
            });
            let mark = held.iter().fold(old, |mark, held| QuarantineSummaryMark {
                uid: mark.uid.max(held.uid),
                received: mark.received.max(held.received),
            });
            new.marks.extend((mark != old).then_some((owner.id, mark)));
            new.messages.extend(held);
        }
        new.messages.sort_by_key(|held| held.received);
        new
    }

    async fn deliver_summary(
        &self,
        reader: &Account,
        new: &[HeldMessage],
        public_url: &str,
    ) -> Result<()> {
        let texts = Catalogue::for_account(&self.0.directory, &self.0.stores, reader.id).await;
        let subject = texts.format(Text::SummarySubject, &[("count", &new.len().to_string())]);
        let text = self.summary_text(&texts, new, public_url);
        let id = digest_id(reader.id.0.as_bytes(), new);
        let is_private = self.lists_private_message(new).await;
        let sent = self.0.deliver_notification(reader, id, &subject, &text, is_private).await;
        sent.map_err(|error| unavailable(&error))
    }

    /// The text has no release links, because an administrator's release needs a sign-in.
    fn summary_text(&self, texts: &Catalogue, new: &[HeldMessage], public_url: &str) -> String {
        let url = format!("{public_url}/admin/quarantine");
        let mut text = format!("{}\n", texts.format(Text::SummaryIntro, &[("url", &url)]));
        for held in new.iter().rev().take(MAX_LISTED) {
            let address = match Self::is_visible_to_owner(held) {
                true => self.recipient(held),
                false => defang(&self.recipient(held)),
            };
            let to = texts.format(Text::SummaryRecipient, &[("address", &address)]);
            let _ = write!(text, "\n{to}\n{}\n", self.describe(texts, held));
        }
        if new.len() > MAX_LISTED {
            let count = MAX_LISTED.to_string();
            let _ =
                writeln!(text, "\n{}", texts.format(Text::DigestTruncated, &[("count", &count)]));
        }
        text
    }
}
