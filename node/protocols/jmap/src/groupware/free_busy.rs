//! Free/busy lookup with `Principal/getAvailability`.

use posthouse_calendar::{CalendarError, MAX_FREE_BUSY_RANGE};
use posthouse_directory::AccountKind;
use posthouse_groupware::{filter::TimeRange, free_busy};
use serde::Deserialize;
use serde_json::json;

use crate::{
    codec::{self, MethodError, Object, format_utc_date, parse_date},
    server::{JmapAccount, MethodCall, MethodResult},
};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AvailabilityRequest {
    id: String,
    utc_start: String,
    utc_end: String,
}

pub(super) async fn get_availability(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let (request, service) = (
        codec::parse_arguments::<AvailabilityRequest>(&arguments)?,
        &call.context.calendar_service,
    );
    let span = parse_date(&request.utc_start).zip(parse_date(&request.utc_end));
    let span = span.filter(|(from, to)| from <= to).map(|(from, to)| TimeRange { from, to });
    let span = span.ok_or_else(|| {
        MethodError::invalid_arguments(
            "utcStart and utcEnd must be dates, and utcStart must come first",
        )
    })?;
    let too_large = || MethodError::new("tooLarge", "request a shorter time range");
    if span.to - span.from > MAX_FREE_BUSY_RANGE {
        return Err(too_large());
    }
    let viewer = &call.viewer.identity.account;
    // An account that is hidden from the address book must not be discoverable through this method
    // either.
    let principal = JmapAccount::parse_id(&request.id)
        .filter(|id| *id == viewer.id || service.directory_card(viewer, *id).is_some());
    let principal = principal.and_then(|id| service.directory.account(id));
    let principal = principal.filter(|principal| {
        matches!(principal.kind, AccountKind::User(_) | AccountKind::Resource(_))
    });
    let principal = principal.ok_or_else(|| MethodError::new("notFound", ""))?;
    let times = match service.account_free_busy(principal.id, span).await {
        Err(CalendarError::LimitExceeded) => return Err(too_large()),
        times => times?,
    };
    let period = |time: free_busy::BusyPeriod| {
        let status = match time.kind {
            free_busy::BusyType::Tentative => "tentative",
            free_busy::BusyType::Busy => "confirmed",
            free_busy::BusyType::Unavailable => "unavailable",
        };
        json!({ "utcStart": format_utc_date(time.from), "utcEnd": format_utc_date(time.to), "busyStatus": status, "event": null })
    };
    let mut response = json!({ "list": times.into_iter().map(period).collect::<Vec<_>>() });
    if let Some(hours) = service.working_hours(principal.id).await? {
        response["workingHours"] = json!(hours);
    }
    Ok(response)
}
