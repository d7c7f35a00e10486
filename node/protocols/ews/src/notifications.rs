//! Pull and streaming notifications (MS-OXWSNTIF).
//!
//! A subscription holds one position for each folder and no events, so it does not grow while its
//! client is absent. It exists only in the memory of the node that created it. Any other node reports
//! it as unknown, and the client then subscribes again and synchronises.

mod events;
mod stream;
mod subscriptions;

use std::time::Duration;

use events::{Filter, Round};
pub(crate) use stream::get_streaming_events;
use subscriptions::{Delivery, NOT_FOUND};
pub(crate) use subscriptions::{SubscriptionId, Subscriptions, Watermark};

use crate::{
    error::{Error, Result},
    ids::Opaque,
    response,
    session::Session,
    xml::{Element, ElementExt, Xml, m, t},
};

const INVALID_WATERMARK: Error =
    Error::of("ErrorInvalidWatermark", "The watermark is not valid. Subscribe without one.");
const MAX_PULL_MINUTES: u64 = 1440;
/// The longest duration of a stream, and the time for which its subscriptions outlive it.
const MAX_STREAM_MINUTES: u64 = 30;

/// Reads a timeout in minutes, and reduces it to the range that the schema allows.
fn timeout(parent: &Element, name: &str, max_minutes: u64) -> Duration {
    let minutes = parent.text_of(name).and_then(|minutes| minutes.parse().ok());
    Duration::from_secs(60 * minutes.unwrap_or(max_minutes).clamp(1, max_minutes))
}

pub(crate) async fn subscribe(session: &Session, request: &Element) -> Result<Xml> {
    let options = request.children().next().ok_or_else(|| request.invalid())?;
    let (delivery, max_minutes) = match options.local_name() {
        "PullSubscriptionRequest" => (Delivery::Pull, MAX_PULL_MINUTES),
        "StreamingSubscriptionRequest" => (Delivery::Streaming, MAX_STREAM_MINUTES),
        _ => {
            let text = "The server supports only pull and streaming subscriptions.";
            return Err(Error::of("ErrorInvalidSubscriptionRequest", text));
        }
    };
    // The events since the watermark of an earlier subscription are not known.
    if options.text_of("Watermark").is_some_and(|watermark| !watermark.is_empty()) {
        return Err(INVALID_WATERMARK);
    }
    let filter = Filter::parse(session, options).await?;
    let positions = filter.current_positions(session).await?;
    let timeout = timeout(options, "Timeout", max_minutes);
    let added = session.server.subscriptions.add(session, delivery, timeout, filter, positions)?;
    let mut content = vec![m("SubscriptionId").text(added.id.encode())];
    if delivery == Delivery::Pull {
        content.push(m("Watermark").text(added.watermark().encode()));
    }
    Ok(response::single("Subscribe", Ok(content)))
}

pub(crate) async fn get_events(session: &Session, request: &Element) -> Result<Xml> {
    let id = request.required("SubscriptionId")?.text();
    let subscription = session.server.subscriptions.get(session, &id, Delivery::Pull);
    let subscription = subscription.ok_or(NOT_FOUND)?;
    let previous = Watermark::decode(&request.required("Watermark")?.text());
    let previous =
        previous.filter(|one| subscription.acknowledge(*one)).ok_or(INVALID_WATERMARK)?;
    let next = Watermark::new(session);
    let mut round =
        Round::run(session, &subscription.filter, subscription.positions(), Some(next)).await;
    let has_more = round.is_full();
    if round.events.is_empty() {
        round.error.map_or(Ok(()), Err)?;
        round.events.push(t("StatusEvent").with(t("Watermark").text(next.encode())));
    }
    subscription.offer(next, round.positions);
    let notification = m("Notification")
        .with(t("SubscriptionId").text(subscription.id.encode()))
        .with(t("PreviousWatermark").text(previous.encode()))
        .with(t("MoreEvents").text(has_more))
        .with_all(round.events);
    Ok(response::single("GetEvents", Ok(vec![notification])))
}

pub(crate) async fn unsubscribe(session: &Session, request: &Element) -> Result<Xml> {
    session.server.subscriptions.remove(session, &request.required("SubscriptionId")?.text())?;
    Ok(response::single("Unsubscribe", Ok(Vec::new())))
}
