//! Scans the mail that was held because no virus scanner responded, and delivers it if it is clean.

use bytes::Bytes;
use posthouse_directory::key;
use posthouse_filter::{rules::is_external, scan::ScanResult, verdict::is_junk};
use posthouse_smtp_proto::Reply;
use posthouse_store::{
    HeldMessage, HoldReason, HoldRecord, HoldTarget, MailboxId, Message, QuarantineHold,
};

use super::{Quarantine, QuarantineError, Result, explain_hold, unavailable};
use crate::{
    inbound::hold::{derive_id, recorded_reason},
    tracking::EventKind,
};

impl Quarantine {
    /// Returns whether a message is to be delivered as soon as a scanner finds it clean.
    pub fn awaits_scan(&self, held: &HeldMessage) -> bool {
        held.record.reason == HoldReason::NotScanned && !self.is_removed(held)
    }

    /// Scans the unscanned messages of a mailbox. It ends with
    /// [`QuarantineError::ScannerUnavailable`] if the outage lasts.
    pub async fn scan_pending(&self, mailbox: MailboxId) -> Result<()> {
        for held in self.list(mailbox).await? {
            if self.awaits_scan(&held) {
                self.scan_again(&held).await?;
            }
        }
        Ok(())
    }

    async fn scan_again(&self, held: &HeldMessage) -> Result<()> {
        let message = self.body(held).await?;
        let reason = match self.scan(held, &message).await {
            ScanResult::Clean if self.is_forwarded_spam(held, &message) => {
                recorded_reason(&message)
            }
            ScanResult::Clean => {
                return self.queue(held, message, "Released after a virus scan.").await;
            }
            ScanResult::Infected(name) => HoldReason::Virus(name),
            ScanResult::Unchecked(name) => HoldReason::Attachment(name),
            ScanResult::Deferred(_) | ScanResult::Overdue(_) => {
                return self.require_scanner(held).await;
            }
        };
        self.hold_for(held, message, reason).await
    }

    fn is_forwarded_spam(&self, held: &HeldMessage, message: &[u8]) -> bool {
        let directory = &self.0.directory;
        matches!(&held.record.target, HoldTarget::Remote(to) if is_external(directory, &to.address))
            && directory.flag(key::QUARANTINE_FORWARDED_SPAM)
            && is_junk(message)
    }

    /// Tells an outage from a message whose scan always times out, which must not keep the others
    /// waiting. The test message is unique, because results are cached.
    async fn require_scanner(&self, held: &HeldMessage) -> Result<()> {
        let test = format!("Subject: health check\r\n\r\n{}\r\n", self.0.env.random.u128());
        match self.scan(held, test.as_bytes()).await {
            ScanResult::Clean => Ok(()),
            _ => Err(QuarantineError::ScannerUnavailable),
        }
    }

    /// Replaces a held message with a copy that has another reason. A repeated call has no effect.
    async fn hold_for(&self, held: &HeldMessage, message: Bytes, reason: HoldReason) -> Result<()> {
        let note = explain_hold(&reason);
        let hold = QuarantineHold {
            delivery: derive_id(held.record.release, "scanned"),
            copies: vec![(held.mailbox, HoldRecord { reason, ..held.record.clone() })],
            message: Message(message),
        };
        match self.0.hold_in_store(hold).await {
            // The releases that follow make room.
            Err(Reply::MailboxFull) => return Ok(()),
            result => result.map_err(|reply| unavailable(reply.parts().2))?,
        }
        if self.remove(held).await? {
            self.track(held, EventKind::Held, &note);
        }
        Ok(())
    }
}
