//! GetStreamingEvents, whose response is a sequence of envelopes.
//!
//! `Notification` and the ids in `ErrorSubscriptionIds` are in the namespace of messages, although
//! the schema puts them into that of types. Exchange sends them so, and the EWS Managed API accepts
//! nothing else. That library also refuses a watermark in a streamed event.

use std::{collections::BTreeSet, convert::Infallible, sync::Arc, time::Duration};

use axum::body::Body;
use futures_util::{StreamExt, stream};
use posthouse_auth::{LoginOrigin, Service};
use posthouse_items::wait::MailboxWatch;
use posthouse_store::MailboxId;
use tokio::sync::Notify;

use super::{
    MAX_STREAM_MINUTES,
    events::Round,
    subscriptions::{Delivery, NOT_FOUND, Subscription},
    timeout,
};
use crate::{
    endpoint,
    error::Result,
    ids::Opaque,
    response::{self, batch},
    session::Session,
    soap, trace,
    xml::{Element, ElementExt, Xml, m, t},
};

const MESSAGE: &str = "GetStreamingEventsResponseMessage";
/// The longest silence. The EWS Managed API gives up after 90 seconds.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(60);
/// The delay before each round, which combines a burst of changes. It also keeps envelopes apart,
/// because ews-javascript-api reads only one from each chunk that it receives.
const COALESCE_DELAY: Duration = Duration::from_millis(250);

/// Opens a stream. An error has the form of a stream too, because its client reads no other.
pub(crate) fn get_streaming_events(session: &Session, request: &Element) -> Result<Body> {
    let subscriptions = match requested_subscriptions(session, request) {
        Ok(subscriptions) => subscriptions,
        Err(message) => return Ok(envelope(session, message.with(status("Closed"))).into()),
    };
    let timeout = timeout(request, "ConnectionTimeout", MAX_STREAM_MINUTES);
    let first = envelope(session, success(status("OK")));
    let others =
        stream::unfold(Connection::new(session, subscriptions, timeout), |mut one| async {
            Some((one.next_envelope().await?, one))
        });
    Ok(Body::from_stream(stream::iter([first]).chain(others).map(Ok::<_, Infallible>)))
}

/// Returns the subscriptions of a request, or else the response message that refuses it.
fn requested_subscriptions(
    session: &Session,
    request: &Element,
) -> Result<Vec<Arc<Subscription>>, Box<Xml>> {
    let ids = batch(request.list("SubscriptionIds"));
    let ids = ids.map_err(|error| response::message(MESSAGE, Err(error)))?;
    let (mut found, mut unknown) = (Vec::new(), Vec::new());
    for id in ids.iter().map(|id| id.text().trim().to_owned()).collect::<BTreeSet<_>>() {
        match session.server.subscriptions.get(session, &id, Delivery::Streaming) {
            Some(subscription) => found.push(subscription),
            None => unknown.push(m("SubscriptionId").text(id)),
        }
    }
    match m("ErrorSubscriptionIds").list(unknown) {
        Some(ids) => Err(response::message(MESSAGE, Err(NOT_FOUND)).with(ids).into()),
        None => Ok(found),
    }
}

fn status(status: &str) -> Xml {
    m("ConnectionStatus").text(status)
}

fn success(content: Xml) -> Xml {
    response::message(MESSAGE, Ok(vec![content]))
}

fn envelope(session: &Session, message: Xml) -> Vec<u8> {
    let response = response::wrap("GetStreamingEvents", [message]);
    trace::record_streamed(session, &response);
    soap::stream_envelope(response)
}

/// An open stream.
struct Connection {
    session: Session,
    subscriptions: Vec<Arc<Subscription>>,
    mailboxes: MailboxWatch,
    /// Signals that a subscription has been removed, or taken by a newer stream.
    replaced: Arc<Notify>,
    /// The monotonic times of the last envelope and of the end of the stream.
    sent_at: Duration,
    deadline: Duration,
    /// Whether a round must run even if no mailbox changes.
    is_round_due: bool,
    is_closed: bool,
    gauge: metrics::Gauge,
}

impl Connection {
    fn new(session: &Session, subscriptions: Vec<Arc<Subscription>>, timeout: Duration) -> Self {
        let replaced = Arc::new(Notify::new());
        subscriptions.iter().for_each(|one| one.replace_stream(Arc::downgrade(&replaced)));
        let owners = subscriptions.iter().flat_map(|one| one.filter.owners());
        let mailboxes = MailboxWatch::new(&session.service, owners.map(|one| MailboxId(one.0)));
        let now = session.service.env.clock.monotonic();
        let gauge = metrics::gauge!("posthouse_ews_open_streams");
        gauge.increment(1);
        Self {
            session: Session::new(session.server.clone(), session.identity.clone(), session.client),
            subscriptions,
            mailboxes,
            replaced,
            sent_at: now,
            deadline: now + timeout,
            is_round_due: true,
            is_closed: false,
            gauge,
        }
    }

    async fn next_envelope(&mut self) -> Option<Vec<u8>> {
        if self.is_closed {
            return None;
        }
        let (service, replaced) = (self.session.service.clone(), self.replaced.clone());
        let clock = &service.env.clock;
        let sleep_until = |time: Duration| clock.sleep(time.saturating_sub(clock.monotonic()));
        let content = tokio::select! {
            biased;
            () = service.shutdown.cancelled() => None,
            () = replaced.notified() => None,
            () = sleep_until(self.deadline) => None,
            () = sleep_until(self.sent_at + HEARTBEAT_INTERVAL) => {
                // No mailbox signals a change of rights, or that its store is reachable again.
                self.is_round_due = true;
                Some(status("OK"))
            }
            notifications = self.wait_for_events() => Some(notifications),
        };
        let content = content.filter(|_| self.has_access());
        (self.is_closed, self.sent_at) = (content.is_none(), clock.monotonic());
        self.subscriptions.iter().for_each(|one| one.mark_used(self.sent_at));
        Some(envelope(&self.session, success(content.unwrap_or_else(|| status("Closed")))))
    }

    fn has_access(&self) -> bool {
        let session = &self.session;
        let origin = LoginOrigin::new(Service::Ews, session.client);
        endpoint::is_enabled(&session.service.directory)
            && session.server.auth.revalidate(session.identity.clone(), &origin).is_ok()
    }

    async fn wait_for_events(&mut self) -> Xml {
        loop {
            if !self.is_round_due {
                self.mailboxes.changed().await;
            }
            self.session.service.env.clock.sleep(COALESCE_DELAY).await;
            if let Some(notifications) = self.collect_events().await {
                return notifications;
            }
        }
    }

    /// Runs a round for each subscription. No position advances if the future is dropped.
    async fn collect_events(&mut self) -> Option<Xml> {
        self.session.forget_folders();
        let mut rounds = Vec::new();
        for one in &self.subscriptions {
            rounds.push((one, Round::run(&self.session, &one.filter, one.positions(), None).await));
        }
        self.is_round_due = rounds.iter().any(|(_, round)| round.is_full());
        m("Notifications").list(rounds.into_iter().filter_map(|(subscription, round)| {
            subscription.advance(round.positions);
            let id = t("SubscriptionId").text(subscription.id.encode());
            (!round.events.is_empty()).then(|| m("Notification").with(id).with_all(round.events))
        }))
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.gauge.decrement(1);
    }
}
