//! The digest: a message that tells a mailbox which mail was newly held for it.

use std::fmt::Write;

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Rights, key};
use posthouse_mime::privacy;
use posthouse_store::{DeliveryId, HeldMessage, HoldReason, MailboxId};

use super::{Quarantine, Result, explain_hold, unavailable};
use crate::{
    message::date_time,
    notices::{Catalogue, Text},
};

/// Maximum number of messages that one digest lists.
pub(super) const MAX_LISTED: usize = 100;
/// Maximum length of a text that the sender chose, in characters.
const MAX_FIELD: usize = 150;
const HOUR_MILLIS: u64 = 3_600_000;

impl Quarantine {
    /// Returns the start of the current digest period, or `None` if digests are disabled. Periods
    /// are aligned to UTC, so all nodes agree on them without any stored schedule.
    pub fn digest_cutoff(&self, now: Timestamp) -> Option<Timestamp> {
        let period = self.0.directory.integer(key::QUARANTINE_DIGEST_HOURS) * HOUR_MILLIS;
        Some(Timestamp(now.0 - now.0.checked_rem(period)?))
    }

    /// Sends the digests of these mailboxes, and their summary for the administrator. Returns how
    /// many were sent and how many failed. A failed digest is sent by a later call.
    pub async fn send_digests(
        &self,
        mailboxes: &[MailboxId],
        cutoff: Timestamp,
        public_url: &str,
    ) -> (usize, usize) {
        let (mut sent, mut failed) = (0, 0);
        for mailbox in mailboxes {
            match self.send_digest(*mailbox, cutoff, public_url).await {
                Ok(was_due) => sent += usize::from(was_due),
                Err(error) => {
                    failed += 1;
                    tracing::warn!(target: "warning", mailbox = %mailbox.0, %error,
                        "cannot deliver the quarantine digest");
                }
            }
        }
        match self.send_summary(mailboxes, cutoff, public_url).await {
            Ok(was_due) => sent += usize::from(was_due),
            Err(error) => {
                failed += 1;
                tracing::warn!(target: "warning", %error, "cannot deliver the quarantine summary");
            }
        }
        (sent, failed)
    }

    /// Sends a digest of the messages that were held before `cutoff` and that no digest has listed.
    /// Returns whether there were any. `public_url` is the origin of the links.
    ///
    /// The digest bypasses the filter, forwarding and Sieve scripts. Its delivery id derives from
    /// the messages, so the mailbox receives it once even if two nodes send it or one crashes.
    pub(super) async fn send_digest(
        &self,
        mailbox: MailboxId,
        cutoff: Timestamp,
        public_url: &str,
    ) -> Result<bool> {
        let owner = self.0.directory.account(AccountId(mailbox.0));
        let owner = owner
            .filter(|owner| owner.state.is_in_use() && !owner.has_left(self.0.env.clock.now()));
        let Some(owner) = owner.filter(|owner| self.0.directory.address_of(owner).is_some()) else {
            return Ok(false);
        };
        let mut new = self.list(mailbox).await?;
        // Nobody else learns of the copies for external addresses, except a list's moderators.
        let is_administrator = self.0.directory.rights(owner.id) == Rights::Full;
        let is_listed = |held: &HeldMessage| {
            Self::is_visible_to_owner(held)
                || is_administrator && !matches!(held.record.reason, HoldReason::Moderation(_))
        };
        new.retain(|held| !held.is_announced && held.received < cutoff && is_listed(held));
        new.retain(|held| !self.is_removed(held));
        if new.is_empty() {
            return Ok(false);
        }
        let texts = Catalogue::for_account(&self.0.directory, &self.0.stores, owner.id).await;
        let subject = match new.len() {
            1 => texts.get(Text::DigestSubjectOne).to_owned(),
            count => texts.format(Text::DigestSubject, &[("count", &count.to_string())]),
        };
        let key = crate::ensure_srs_key(&self.0.directory, &self.0.auth).await;
        key.map_err(|error| unavailable(&error.to_string()))?;
        let text = self.digest_text(&texts, &new, public_url)?;
        let is_private = self.lists_private_message(&new).await;
        let sent = self
            .0
            .deliver_notification(&owner, digest_id(&[], &new), &subject, &text, is_private)
            .await;
        sent.map_err(|error| unavailable(&error))?;
        let uids = new.iter().map(|held| held.uid).collect();
        self.0.stores.mailbox(mailbox).mark_announced(uids).await?;
        Ok(true)
    }

    /// A digest shows the subject of each message and links to its text. A message that cannot be
    /// read counts as private.
    pub(super) async fn lists_private_message(&self, new: &[HeldMessage]) -> bool {
        for held in new.iter().rev().take(MAX_LISTED) {
            let Ok(message) = self.body(held).await else { return true };
            if self.0.env.blocking(move || privacy::is_private(&message)).await.unwrap_or(true) {
                return true;
            }
        }
        false
    }

    /// Returns the lines that describe one message in a digest or a summary.
    pub(super) fn describe(&self, texts: &Catalogue, held: &HeldMessage) -> String {
        texts.format(
            Text::DigestMessage,
            &[
                ("sender", &defang(&held.summary.sender)),
                ("subject", &defang(&held.summary.subject)),
                ("received", &date_time(held.received)),
                ("reason", &explain_defanged(&held.record.reason)),
                ("expires", &date_time(self.expiry(held))),
            ],
        )
    }

    fn digest_text(
        &self,
        texts: &Catalogue,
        new: &[HeldMessage],
        public_url: &str,
    ) -> Result<String> {
        let mut text = format!("{}\n", texts.get(Text::DigestIntro));
        for held in new.iter().rev().take(MAX_LISTED) {
            // The token is in the fragment, which browsers do not send to servers and proxies.
            let action = match self.is_self_service(held) {
                true => {
                    let url = format!("{public_url}/quarantine-link#{}", self.link_token(held)?);
                    texts.format(Text::DigestRelease, &[("url", &url)])
                }
                false if !Self::is_visible_to_owner(held) => texts
                    .format(Text::DigestExternal, &[("address", &defang(&self.recipient(held)))]),
                false => texts.get(Text::DigestAskAdministrator).to_owned(),
            };
            let details = self.describe(texts, held);
            let _ = write!(text, "\n{details}\n{action}\n");
        }
        if new.len() > MAX_LISTED {
            let count = MAX_LISTED.to_string();
            let _ =
                writeln!(text, "\n{}", texts.format(Text::DigestTruncated, &[("count", &count)]));
        }
        let url = format!("{public_url}/settings/quarantine");
        let _ = writeln!(text, "\n{}", texts.format(Text::DigestAll, &[("url", &url)]));
        Ok(text)
    }
}

/// Explains why a message is held, and defangs the part that the sender chose.
fn explain_defanged(reason: &HoldReason) -> String {
    explain_hold(&match reason {
        HoldReason::DmarcPolicy(domain) => HoldReason::DmarcPolicy(defang(domain)),
        HoldReason::Spf(domain) => HoldReason::Spf(defang(domain)),
        HoldReason::Attachment(name) => HoldReason::Attachment(defang(name)),
        // Some scanners include the name of the file or a URL from the message.
        HoldReason::Virus(name) => HoldReason::Virus(defang(name)),
        HoldReason::SpamScore(_)
        | HoldReason::MailRule(_)
        | HoldReason::Moderation(_)
        | HoldReason::NotScanned => reason.clone(),
    })
}

/// Derives a delivery id from the listed messages. `context` distinguishes notifications that list
/// the same messages.
pub(super) fn digest_id(context: &[u8], messages: &[HeldMessage]) -> DeliveryId {
    let mut hash = blake3::Hasher::new();
    hash.update(context);
    for held in messages {
        hash.update(&held.record.release.0.to_be_bytes());
    }
    DeliveryId(hash.finalize().as_bytes().first_chunk().map_or(0, |id| u128::from_be_bytes(*id)))
}

/// Returns a sender's text as one line in which mail clients find no link.
pub(in crate::inbound) fn defang(text: &str) -> String {
    let mut safe = String::new();
    let mut rest = text.chars().take(MAX_FIELD).peekable();
    while let Some(c) = rest.next() {
        let next = rest.peek().copied().unwrap_or(' ');
        match c {
            '.' if next.is_alphanumeric() => safe.push_str("[.]"),
            ':' if !next.is_whitespace() => safe.push_str("[:]"),
            // Line and paragraph separators, and the bidirectional formatting characters.
            '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => safe.push(' '),
            c if c.is_control() => safe.push(' '),
            c => safe.push(c),
        }
    }
    safe
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_senders_part_of_a_reason_is_defanged() {
        for (reason, expected) in [
            (HoldReason::SpamScore(93), "is 9.3."),
            (HoldReason::MailRule("v1.2".into()), "\"v1.2\""),
            (HoldReason::DmarcPolicy("evil.test".into()), "of evil[.]test."),
            (HoldReason::Spf("evil.test".into()), "of evil[.]test."),
            (HoldReason::Attachment("evil.com".into()), "\"evil[.]com\""),
            (HoldReason::Virus("Phish.evil.test".into()), "Phish[.]evil[.]test."),
        ] {
            let text = explain_defanged(&reason);
            assert!(text.contains(expected), "{text}");
        }
    }

    #[test]
    fn sender_text_has_no_links_and_cannot_add_lines() {
        for (text, expected) in [
            ("Re: Grüße. Bye.", "Re: Grüße. Bye."),
            ("see https://www.evil.test/x", "see https[:]//www[.]evil[.]test/x"),
            ("a\r\nRelease\u{2028}b\u{202e}c", "a  Release b c"),
        ] {
            assert_eq!(defang(text), expected);
        }
    }
}
