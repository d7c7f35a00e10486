//! ParticipantIdentity methods, and free/busy lookup with `Principal/getAvailability`.

use posthouse_calendar::{Fault, LONGEST};
use posthouse_directory::Kind as Sort;
use posthouse_groupware::{busy, filter::Span};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{folders::state, places::digest};
use crate::{
    codec::{self, Changes, Get, MethodError, Object, read_date, utc_date},
    serve::{Account, Answer, Call},
};

fn all(call: &Call) -> Vec<Value> {
    let owner = &call.account.owner;
    let identity = |(at, address): (usize, String)| {
        json!({
            "id": format!("i{}", digest(&address)), "name": owner.shown_name(),
            "calendarAddress": format!("mailto:{address}"), "isDefault": at == 0,
        })
    };
    call.context.planner.addresses(owner.id).into_iter().enumerate().map(identity).collect()
}

pub(super) async fn identities(call: &mut Call, arguments: Object) -> Answer {
    let all = all(call);
    Ok(Get::read(&arguments)?.answer(&state(&all), all))
}

pub(super) async fn changes(call: &mut Call, arguments: Object) -> Answer {
    Changes::read(&arguments)?.none_but(&state(&all(call)))
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Question {
    id: String,
    utc_start: String,
    utc_end: String,
}

pub(super) async fn availability(call: &mut Call, arguments: Object) -> Answer {
    let (question, planner) = (codec::arguments::<Question>(&arguments)?, &call.context.planner);
    let span = read_date(&question.utc_start).zip(read_date(&question.utc_end));
    let span = span.filter(|(from, to)| from <= to).map(|(from, to)| Span { from, to });
    let span =
        span.ok_or_else(|| MethodError::invalid("utcStart and utcEnd are dates, in this order"))?;
    let too_large = || MethodError::new("tooLarge", "ask for a shorter time");
    if span.to - span.from > LONGEST {
        return Err(too_large());
    }
    let viewer = &call.viewer.identity.account;
    // An account that is hidden from the address book must not be discoverable through this method
    // either.
    let who = Account::owner_of(&question.id)
        .filter(|id| *id == viewer.id || planner.colleague(viewer, *id).is_some());
    let who = who.and_then(|id| planner.directory.account(id));
    let who = who.filter(|who| matches!(who.kind, Sort::User(_) | Sort::Resource(_)));
    let times = match planner
        .busy_of(who.ok_or_else(|| MethodError::new("notFound", ""))?.id, span)
        .await
    {
        Err(Fault::TooMuch) => return Err(too_large()),
        times => times?,
    };
    let period = |time: busy::Busy| {
        let status = match time.kind {
            busy::Kind::Tentative => "tentative",
            busy::Kind::Busy => "confirmed",
            busy::Kind::Away => "unavailable",
        };
        json!({ "utcStart": utc_date(time.from), "utcEnd": utc_date(time.to), "busyStatus": status, "event": null })
    };
    Ok(json!({ "list": times.into_iter().map(period).collect::<Vec<_>>() }))
}
