//! The reasons for which an accepted message is neither delivered, held nor returned.

use super::{EventKind, TrackingEvent};

macro_rules! discard_reasons {
    ($($name:ident = $keyword:literal, $explanation:literal;)*) => {
        /// The reason why a recipient's copy was discarded. The SMTP reference lists all of them.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum DiscardReason {
            $(#[doc = $explanation] $name,)*
        }

        impl DiscardReason {
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// Returns the value of [`TrackingEvent::cause`].
            pub const fn keyword(self) -> &'static str {
                match self { $(Self::$name => $keyword,)* }
            }

            pub const fn explanation(self) -> &'static str {
                match self { $(Self::$name => $explanation,)* }
            }
        }
    };
}

discard_reasons! {
    MailRule = "mail-rule", "A mail rule or Sieve script kept no copy.";
    Cancelled = "cancelled", "A scheduled message was cancelled by its sender or an administrator, or because the sender may no longer send it.";
    Restricted = "restricted", "A delivery restriction excludes this target of a group, alias or forward.";
    NoMailbox = "no-mailbox", "The address is a spam trap or receives only DMARC and TLS reports.";
    MailingList = "mailing-list", "A mailing list ignored a looping post, an automatic reply, a list's own notice, an unsigned bounce, or a command that is automatic, spam, without effect or over the daily limit.";
    QueueDeleted = "queue-deleted", "An administrator deleted the message from the queue.";
    Removed = "removed", "The message was removed from all mailboxes before it left for another server.";
    QuarantineDeleted = "quarantine-deleted", "The message was deleted from the quarantine.";
    QuarantineExpired = "quarantine-expired", "The message expired in the quarantine.";
    BounceDeclined = "bounce-declined", "Delivery failed, and the sender requested no bounce.";
    NoReturnPath = "no-return-path", "Delivery failed, and the message has no sender address that can receive a bounce.";
}

impl TrackingEvent {
    /// Turns the event into the record of a discard. Without a text, it gets the general explanation.
    pub fn discarded(self, reason: DiscardReason) -> Self {
        let text = if self.text.is_empty() { reason.explanation().to_owned() } else { self.text };
        Self { what: EventKind::Discarded, cause: reason.keyword().to_owned(), text, ..self }
    }
}
