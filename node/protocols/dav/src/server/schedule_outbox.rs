//! Free/busy requests that are posted to the scheduling outbox (RFC 6638 §5).

use std::sync::Arc;

use axum::{
    http::header,
    response::{IntoResponse, Response},
};
use futures_util::{StreamExt, stream};
use posthouse_calendar::{MAX_FREE_BUSY_RANGE, is_cheap_data};
use posthouse_directory::{AccountId, AccountKind};
use posthouse_groupware::{Calendar, email_address, filter::TimeRange, free_busy};

use super::{
    DavContext, DavRequest, error::DavError, mounts::MAX_CONCURRENT_MAILBOXES, viewer::Viewer,
};
use crate::codec::{DavPath, FailedCondition, name::cal, parse_utc_time, schedule_response};

/// The maximum number of attendees in one free/busy request.
const MAX_RECIPIENTS: usize = 200;
/// The status for an address that is not local or is hidden from the address list (RFC 5546 §3.6).
const INVALID_USER: &str = "3.7;Invalid calendar user";
/// The status for an attendee whose store does not respond.
const SERVICE_UNAVAILABLE: &str = "5.1;Service unavailable";

/// A VFREEBUSY request.
struct FreeBusyRequest {
    span: TimeRange,
    uid: String,
    /// The email address of the ORGANIZER, which is empty if it has none.
    organizer: String,
    /// The ORGANIZER value as written.
    organizer_uri: Option<String>,
    /// Each ATTENDEE value as written, with its email address.
    attendees: Vec<(String, String)>,
}

impl FreeBusyRequest {
    fn parse(text: &[u8]) -> Option<Self> {
        let request = Calendar::parse(text).ok()?;
        let component = request.components().find(|one| one.is("VFREEBUSY"))?;
        let at = |name: &str| parse_utc_time(component.text(name)?.trim());
        let (from, to) = at("DTSTART").zip(at("DTEND"))?;
        let attendees = component.properties_named("ATTENDEE").take(MAX_RECIPIENTS);
        let attendees =
            attendees.map(|one| (one.value().into_owned(), email_address(one).unwrap_or_default()));
        Some(Self {
            span: TimeRange { from, to: to.min(from.saturating_add(MAX_FREE_BUSY_RANGE)) },
            uid: component.text("UID").unwrap_or_default().chars().take(255).collect(),
            organizer: component.property("ORGANIZER").and_then(email_address).unwrap_or_default(),
            organizer_uri: component.text("ORGANIZER").map(|uri| uri.trim().to_owned()),
            attendees: attendees.collect(),
        })
    }
}

impl DavContext {
    /// Returns whether the organizer is the viewer, or a user whose delegate the viewer is
    /// (RFC 6638 §5.2.2). A request without an organizer counts as the viewer's own.
    fn is_valid_organizer(&self, viewer: &Viewer, query: &FreeBusyRequest) -> bool {
        let Some(uri) = &query.organizer_uri else { return true };
        let id = match DavPath::parse(uri) {
            Ok(DavPath::Principal(id)) => Some(id),
            _ => uri.strip_prefix("urn:uuid:").and_then(|id| id.parse().ok()),
        };
        let (user, address) = (viewer.account.id, &query.organizer);
        match id.map(AccountId) {
            Some(id) => id == user || self.directory.acts_for(user, id),
            None => {
                let own = self.directory.own_addresses_among(user, [address.clone()].into_iter());
                own.contains(address) || self.directory.sends_for(user, address).is_some()
            }
        }
    }

    /// Handles a VFREEBUSY request. Local users and resources get their busy time, and all other
    /// attendees are reported as invalid.
    pub(super) async fn free_busy_request(
        self: &Arc<Self>,
        request: &DavRequest,
    ) -> Result<Response, DavError> {
        let body = request.body.clone();
        let query =
            self.compute(is_cheap_data(&body), move |_| Ok(FreeBusyRequest::parse(&body))).await?;
        let query = query.ok_or(FailedCondition::Named(cal::VALID_SCHEDULING_MESSAGE))?;
        if !self.is_valid_organizer(&request.viewer, &query) {
            return Err(FailedCondition::Named(cal::VALID_ORGANIZER).into());
        }
        let span = query.span;
        let resolve = |(_, address): &(String, String)| {
            let found = self.directory.address_owner(address)?;
            let has_calendar =
                matches!(found.kind, AccountKind::User(_) | AccountKind::Resource(_));
            (has_calendar && self.find_principal(&request.viewer, found.id.0).is_some())
                .then_some(found.id)
        };
        let accounts: Vec<Option<AccountId>> = query.attendees.iter().map(resolve).collect();
        let lookup = |account: Option<AccountId>| async move {
            self.unavailable_time(account.ok_or(INVALID_USER)?, span)
                .await
                .map_err(|_| SERVICE_UNAVAILABLE)
        };
        let found: Vec<_> =
            stream::iter(accounts).map(lookup).buffered(MAX_CONCURRENT_MAILBOXES).collect().await;
        let is_cheap = found.iter().flatten().map(Vec::len).sum::<usize>() < 1_000;
        let write = move |context: &Self| {
            let FreeBusyRequest { uid, organizer, attendees, .. } = &query;
            let (method, now) = (Some("REPLY"), context.now());
            let written = attendees.iter().zip(found).map(|((_, attendee), times)| {
                let header = free_busy::FreeBusyHeader { method, uid, organizer, attendee, now };
                times.map(|times| free_busy::render(&times, span, &header))
            });
            let written: Vec<_> = written.collect();
            Ok(schedule_response(attendees.iter().zip(&written).map(|((recipient, _), text)| {
                let status = text.as_ref().err().copied().unwrap_or("2.0;Success");
                (recipient.as_str(), status, text.as_deref().ok())
            })))
        };
        let kind = [(header::CONTENT_TYPE, "application/xml; charset=utf-8")];
        Ok((kind, self.compute(is_cheap, write).await?).into_response())
    }
}
