//! Records acceptances and rejections in message tracking and in the metrics.

use std::{collections::HashSet, net::IpAddr};

use parking_lot::Mutex;

use super::Context;
use crate::{
    codec::Reply,
    history::{Event, What},
    session::{NotTaken, User},
};

/// Maximum number of refused client addresses recorded per minute, so that a flood cannot push
/// messages out of the tracking log.
const MAX_TURNED_AWAY: usize = 20;

/// The current minute and the client addresses recorded in it.
#[derive(Default)]
pub(super) struct TurnedAway(Mutex<(u64, HashSet<IpAddr>)>);

/// Returns the tracking event type for a reply.
pub(super) fn what(reply: Reply) -> What {
    match reply.code() {
        ..400 => What::Accepted,
        400..500 => What::Postponed,
        _ => What::Refused,
    }
}

/// Returns the statistics category for a rejection that has no filter verdict.
pub(super) fn cause(reply: Reply) -> String {
    use Reply::*;
    let cause = match reply {
        _ if !reply.is_error() => "",
        NoSuchMailbox | HasLeft => "recipient",
        RelayDenied => "relaying",
        TooLarge | TooLargeForAccount | HeaderTooLarge => "size",
        MailboxFull => "full",
        ScannerAway | NotJudged => "unchecked",
        TooManyOutside | TooManyHeld | SendingLocked | TooManyRecipients | TooManyUnknown
        | TooManyConnections => "limit",
        SenderNotYours | FromNotYours | OwnDomainOnly | MayNotWrite | NotFromOutside
        | SignOnRequired | TlsRequired => "rights",
        StoreUnavailable | DiskFull | NoMemory => "storage",
        _ => "other",
    };
    cause.to_owned()
}

impl Context {
    pub(super) fn record(&self, event: Event) {
        if !event.cause.is_empty() {
            let outcome =
                if event.junk && event.what == What::Accepted { "junk" } else { event.what.word() };
            metrics::counter!("posthouse_smtp_causes_total", "outcome" => outcome, "cause" => event.cause.clone())
                .increment(1);
        }
        if let Some(history) = &self.history {
            history.note(event);
        }
    }

    /// Records a rejection that occurred before there was a message to filter.
    pub(super) fn note_not_taken(&self, from: IpAddr, user: Option<&User>, not: NotTaken) {
        let (code, _, text) = not.reply.parts();
        self.record(Event {
            id: format!("{:016x}", self.env.random.u64()),
            at: self.env.clock.now().0,
            what: what(not.reply),
            cause: cause(not.reply),
            from: not.sender,
            to: not.recipients,
            host: from.to_string(),
            user: user.map(|user| user.name.clone()).unwrap_or_default(),
            text: format!("{code} {text}"),
            ..Event::default()
        });
    }

    pub(super) fn note_turned_away(&self, address: IpAddr) {
        let now = self.env.clock.now().seconds() / 60;
        let mut noted = self.turned_away.0.lock();
        if noted.0 != now {
            *noted = (now, HashSet::new());
        }
        if noted.1.len() < MAX_TURNED_AWAY && noted.1.insert(address) {
            let (sender, recipients) = Default::default();
            let not = NotTaken { sender, recipients, reply: Reply::TooManyConnections };
            self.note_not_taken(address, None, not);
        }
    }
}
