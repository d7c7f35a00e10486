//! Free/busy requests and reports (RFC 4791 §7.10, RFC 6638 §5).

use std::sync::Arc;

use axum::{
    http::header,
    response::{IntoResponse, Response},
};
use futures_util::{StreamExt, stream};
use posthouse_calendar::{LONGEST, is_light};
use posthouse_directory::{AccountId, Kind};
use posthouse_groupware::{
    Calendar, address,
    busy::{self, Busy},
    filter::Span,
};

use super::{Call, Context, fault::Fault, mounts::AT_ONCE};
use crate::codec::{Condition, moment, name::cal, schedule_response};

/// The maximum number of attendees in one free/busy request.
const MAX_ASKED: usize = 200;
/// The status for an address that is not local or is hidden from the address list (RFC 5546 §3.6).
const UNKNOWN: &str = "3.7;Invalid calendar user";
/// The status for an attendee whose store does not respond.
const AWAY: &str = "5.1;Service unavailable";

/// A VFREEBUSY request.
struct Question {
    span: Span,
    uid: String,
    organizer: String,
    /// Each ATTENDEE value as written, with its email address.
    guests: Vec<(String, String)>,
}

impl Question {
    fn read(text: &[u8]) -> Option<Self> {
        let request = Calendar::parse(text).ok()?;
        let asked = request.components().find(|one| one.is("VFREEBUSY"))?;
        let at = |name: &str| moment(asked.text(name)?.trim());
        let (from, to) = at("DTSTART").zip(at("DTEND"))?;
        let guests = asked.all("ATTENDEE").take(MAX_ASKED);
        let guests = guests.map(|one| (one.value().into_owned(), address(one).unwrap_or_default()));
        Some(Self {
            span: Span { from, to: to.min(from.saturating_add(LONGEST)) },
            uid: asked.text("UID").unwrap_or_default().chars().take(255).collect(),
            organizer: asked.first("ORGANIZER").and_then(address).unwrap_or_default(),
            guests: guests.collect(),
        })
    }
}

impl Context {
    /// Handles a VFREEBUSY request. Local users and resources get their busy time, and all other
    /// attendees are reported as invalid.
    pub(super) async fn tell_times(self: &Arc<Self>, call: &Call) -> Result<Response, Fault> {
        let body = call.body.clone();
        let question = self.work(is_light(&body), move |_| Ok(Question::read(&body))).await?;
        let question = question.ok_or(Condition::Named(cal::VALID_SCHEDULING_MESSAGE))?;
        let span = question.span;
        let known = |(_, address): &(String, String)| {
            let found = self.directory.holder_of(address)?;
            let has_time = matches!(found.kind, Kind::User(_) | Kind::Resource(_));
            (has_time && self.somebody(&call.viewer, found.id.0).is_some()).then_some(found.id)
        };
        let accounts: Vec<Option<AccountId>> = question.guests.iter().map(known).collect();
        let of = |account: Option<AccountId>| async move {
            self.busy_of(account.ok_or(UNKNOWN)?, span).await.map_err(|_| AWAY)
        };
        let found: Vec<_> = stream::iter(accounts).map(of).buffered(AT_ONCE).collect().await;
        let is_light = found.iter().flatten().map(Vec::len).sum::<usize>() < 1_000;
        let write = move |context: &Self| {
            let Question { uid, organizer, guests, .. } = &question;
            let (method, now) = (Some("REPLY"), context.now());
            let written = guests.iter().zip(found).map(|((_, attendee), times)| {
                let answer = busy::Answer { method, uid, organizer, attendee, now };
                times.map(|times| busy::written(&times, span, &answer))
            });
            let written: Vec<_> = written.collect();
            Ok(schedule_response(guests.iter().zip(&written).map(|((who, _), text)| {
                let status = text.as_ref().err().copied().unwrap_or("2.0;Success");
                (who.as_str(), status, text.as_deref().ok())
            })))
        };
        let kind = [(header::CONTENT_TYPE, "application/xml; charset=utf-8")];
        Ok((kind, self.work(is_light, write).await?).into_response())
    }

    /// Renders the response to a `free-busy-query` report.
    pub(super) fn written(&self, times: &[Busy], span: Span) -> String {
        let uid = posthouse_directory::fresh_id().to_string();
        busy::written(
            times,
            span,
            &busy::Answer { uid: &uid, now: self.now(), ..Default::default() },
        )
    }
}
