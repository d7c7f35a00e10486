//! Records acceptances and rejections in message tracking and in the metrics.

use std::{collections::HashSet, net::IpAddr};

use parking_lot::Mutex;
use posthouse_smtp_proto::Reply;

use super::Mta;
use crate::{
    tracking::{EventKind, TrackingEvent},
    transaction::{AuthenticatedUser, EarlyRejection},
};

/// Maximum number of refused client addresses recorded per minute, so that a flood cannot push
/// messages out of the tracking log.
const MAX_REFUSED_PER_MINUTE: usize = 20;

/// The current minute and the client addresses recorded in it.
#[derive(Default)]
pub(super) struct RefusedClients(Mutex<(u64, HashSet<IpAddr>)>);

/// Returns the tracking event type for a reply.
pub(super) fn event_kind(reply: Reply) -> EventKind {
    match reply.code() {
        ..400 => EventKind::Accepted,
        400..500 => EventKind::Postponed,
        _ => EventKind::Refused,
    }
}

/// Returns the statistics category for a rejection that has no filter verdict.
pub(super) fn cause(reply: Reply) -> String {
    use Reply::*;
    let cause = match reply {
        _ if !reply.is_error() => "",
        NoSuchMailbox | RecipientHasLeft => "recipient",
        RelayDenied => "relaying",
        TooLarge | TooLargeForAccount | HeaderTooLarge => "size",
        MailboxFull => "full",
        ScannerUnavailable | FilterTimeout => "unchecked",
        OutboundLimitExceeded
        | TooManyHeld
        | SendingLocked
        | TooManyRecipients
        | TooManyUnknownRecipients
        | TooManyConnections => "limit",
        SenderNotOwned | FromNotOwned | OwnDomainOnly | RecipientRestricted
        | ExternalSenderDenied | AuthRequired | TlsRequired => "rights",
        StoreUnavailable | DiskFull | NoMemory => "storage",
        _ => "other",
    };
    cause.to_owned()
}

impl Mta {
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

    /// Records a rejection that occurred before there was a message to filter.
    pub fn track_rejection(
        &self,
        from: IpAddr,
        user: Option<&AuthenticatedUser>,
        rejection: EarlyRejection,
    ) {
        let (code, _, text) = rejection.reply.parts();
        self.record(TrackingEvent {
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
        });
    }

    pub fn track_refused_connection(&self, address: IpAddr) {
        let now = self.env.clock.now().seconds() / 60;
        let mut recorded = self.refused_clients.0.lock();
        if recorded.0 != now {
            *recorded = (now, HashSet::new());
        }
        if recorded.1.len() < MAX_REFUSED_PER_MINUTE && recorded.1.insert(address) {
            let (sender, recipients) = Default::default();
            let rejection = EarlyRejection { sender, recipients, reply: Reply::TooManyConnections };
            self.track_rejection(address, None, rejection);
        }
    }
}
