//! Records acceptances and rejections in message tracking and in the metrics.

use std::{collections::HashSet, net::IpAddr};

use parking_lot::Mutex;
use posthouse_directory::DeliveryTarget;
use posthouse_smtp_proto::{Rejection, Reply};

use super::{Mta, mail::InboundMail};
use crate::{
    folder_selector::FolderSelector,
    message::log_id,
    tracking::{DiscardReason, EventKind, TrackingEvent, subject_of},
    transaction::{AuthenticatedUser, EarlyRejection, Recipient},
};

/// Maximum number of refused client addresses recorded per minute, so that a flood cannot push
/// messages out of the tracking log.
const MAX_REFUSED_PER_MINUTE: usize = 20;

/// Maximum number of recipients in a log line.
const MAX_LOGGED_RECIPIENTS: usize = 10;

/// The current minute and the client addresses recorded in it.
#[derive(Default)]
pub(super) struct RefusedClients(Mutex<(u64, HashSet<IpAddr>)>);

/// Returns the tracking event type for a reply.
fn event_kind(reply: Reply) -> EventKind {
    match reply.code() {
        ..400 => EventKind::Accepted,
        400..500 => EventKind::Postponed,
        _ => EventKind::Refused,
    }
}

/// Returns the statistics category for a rejection that has no filter verdict.
fn cause(reply: Reply) -> String {
    use Reply::*;
    let cause = match reply {
        _ if !reply.is_error() => "",
        NoSuchMailbox | EmptyGroup | RecipientHasLeft => "recipient",
        RelayDenied => "relaying",
        TooLarge | TooLargeForAccount | HeaderTooLarge => "size",
        MailboxFull | RecoverableItemsFull => "full",
        Greylisted => "greylist",
        ScannerUnavailable | FilterTimeout => "unchecked",
        OutboundLimitExceeded
        | TooManyHeld
        | SendingLocked
        | TooManyRecipients
        | TooManyUnknownRecipients
        | ClientRateExceeded
        | TooManyConnections => "limit",
        EarlyTalker | NoReverseDns | ReverseDnsMismatch | ReverseDnsUnavailable => "client",
        UnknownSenderDomain | SenderHasNullMx | SenderDomainUnavailable | LocalSenderNeedsAuth => {
            "sender"
        }
        SenderNotOwned | FromNotOwned | OwnDomainOnly | RecipientRestricted
        | ExternalSenderDenied | AuthRequired | TlsRequired => "rights",
        SenderNotVerified | SenderVerificationUnavailable => "sender",
        ListPostDenied | ListClosed => "rights",
        ListModerationLimit => "limit",
        StoreUnavailable | ConfigurationError | DiskFull | NoMemory => "storage",
        _ => "other",
    };
    cause.to_owned()
}

impl Mta {
    /// Records the result of a transaction in the log, in message tracking and in the metrics.
    pub(super) async fn log_transaction(&self, mail: &InboundMail<'_>, outcome: &Rejection) {
        let subject = subject_of(&self.env, &mail.transaction.message).await;
        let InboundMail { peer, user, size, ref transaction, .. } = *mail;
        let (id, verdict, reply) = (&*log_id(mail.delivery), mail.verdict.as_ref(), outcome.reply);
        let sender = transaction.sender().map(ToString::to_string).unwrap_or_default();
        let all = transaction.recipients.iter().map(|to| to.address.to_string());
        let recipients: Vec<_> = all.clone().take(MAX_LOGGED_RECIPIENTS).collect();
        let count = transaction.recipients.len();
        let name = user.map(|user| &user.name);
        let label = event_kind(reply).as_str();
        metrics::counter!("posthouse_smtp_messages_total", "outcome" => label).increment(1);
        let selector = verdict.map(|_| FolderSelector::new(&transaction.message));
        let (code, _, text) = reply.parts();
        let detail =
            outcome.detail.as_ref().map(|detail| format!(": {detail}")).unwrap_or_default();
        let event = TrackingEvent {
            id: id.to_owned(),
            at: self.env.clock.now().0,
            what: event_kind(reply),
            cause: cause(reply),
            author: selector
                .as_ref()
                .and_then(FolderSelector::authenticated_author)
                .unwrap_or_default()
                .to_owned(),
            from: sender.clone(),
            to: all.collect(),
            host: match mail.collected {
                Some(collected) => collected.origin.host.to_owned(),
                None if user.is_some() => String::new(),
                None => peer.address.to_string(),
            },
            user: name.cloned().unwrap_or_default(),
            subject,
            size: size as u64,
            text: format!("{code} {text}{detail}"),
            ..TrackingEvent::default()
        };
        let held = verdict.and_then(|verdict| event.held(verdict));
        let held = held.or_else(|| mail.held_forwards_event(&event));
        let discards = self.discards_at_acceptance(&transaction.recipients, &event);
        let mut event = event.with_verdict(verdict);
        let rejected = reply.is_error().then_some(&event);
        tracing::info!(target: "mail", id, ?sender, ?recipients, count, size, from = %peer.address, user = ?name,
            helo = ?peer.helo, code = reply.code(), cause = rejected.map(|event| event.cause.as_str()),
            reason = rejected.map(|event| event.text.as_str()), "message {label}");
        if event.what == EventKind::Accepted {
            event.submitted = self.has_local_origin(mail);
            let targets = transaction.recipients.iter().flat_map(|to| &to.targets);
            event.add_mailboxes(&self.directory, targets);
            if let Some(tracker) = &self.tracker {
                let groups =
                    event.to.iter().flat_map(|to| self.directory.resolve(to).via).collect();
                tracker.track_groups(&self.directory, groups, &mut event);
            }
        }
        self.record(event);
        discards.into_iter().chain(held).for_each(|event| self.record(event));
    }

    /// Returns the events for the addresses that get no copy although `result` accepts the message.
    fn discards_at_acceptance(
        &self,
        recipients: &[Recipient],
        result: &TrackingEvent,
    ) -> Vec<TrackingEvent> {
        // A message without any target is a report, which has been processed.
        if result.what != EventKind::Accepted || recipients.iter().all(|to| to.targets.is_empty()) {
            return Vec::new();
        }
        let address = |target: &DeliveryTarget| match target {
            DeliveryTarget::Mailbox(id) => self.directory.addresses_of(*id).into_iter().next(),
            DeliveryTarget::Remote(address) => Some(address.clone()),
        };
        let event = |reason, to: Vec<String>| {
            (!to.is_empty()).then(|| {
                TrackingEvent { to, text: String::new(), ..result.clone() }.discarded(reason)
            })
        };
        let excluded = recipients.iter().flat_map(|to| &to.excluded).filter_map(address);
        let unassigned = recipients.iter().filter(|to| to.targets.is_empty());
        let events = [
            event(DiscardReason::Restricted, excluded.collect()),
            event(DiscardReason::NoMailbox, unassigned.map(|to| to.address.to_string()).collect()),
        ];
        events.into_iter().flatten().collect()
    }

    pub(super) fn record(&self, event: TrackingEvent) {
        if !event.cause.is_empty() {
            let outcome = if event.junk && event.what == EventKind::Accepted {
                "junk"
            } else {
                event.what.as_str()
            };
            metrics::counter!("posthouse_smtp_causes_total", "outcome" => outcome, "cause" => event.cause.clone())
                .increment(1);
        }
        if let Some(tracker) = &self.tracker {
            tracker.record(event);
        }
    }

    /// Logs and records a rejection that occurred before there was a message to filter.
    pub fn track_rejection(
        &self,
        from: IpAddr,
        user: Option<&AuthenticatedUser>,
        rejection: EarlyRejection,
    ) {
        let (code, _, text) = rejection.reply.parts();
        let event = TrackingEvent {
            id: format!("{:016x}", self.env.random.u64()),
            at: self.env.clock.now().0,
            what: event_kind(rejection.reply),
            cause: cause(rejection.reply),
            from: rejection.sender,
            to: rejection.recipients,
            host: from.to_string(),
            user: user.map(|user| user.name.clone()).unwrap_or_default(),
            text: format!("{code} {text}"),
            ..TrackingEvent::default()
        };
        let recipients: Vec<_> = event.to.iter().take(MAX_LOGGED_RECIPIENTS).collect();
        tracing::info!(target: "mail", id = event.id.as_str(), sender = ?event.from, ?recipients, %from, code,
            cause = event.cause.as_str(), reason = ?event.text, "{} before DATA", event.what.as_str());
        self.record(event);
    }

    /// Records a connection that was closed with `reply` instead of the greeting. Returns `false` if
    /// the rate limit suppressed the record.
    pub fn track_refused_connection(&self, address: IpAddr, reply: Reply) -> bool {
        let now = self.env.clock.now().seconds() / 60;
        let mut recorded = self.refused_clients.0.lock();
        if recorded.0 != now {
            *recorded = (now, HashSet::new());
        }
        let is_recorded = recorded.1.len() < MAX_REFUSED_PER_MINUTE && recorded.1.insert(address);
        if is_recorded {
            let (sender, recipients) = Default::default();
            let rejection = EarlyRejection { sender, recipients, reply };
            self.track_rejection(address, None, rejection);
        }
        is_recorded
    }
}
