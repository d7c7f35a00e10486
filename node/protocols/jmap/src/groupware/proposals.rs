//! `CalendarEvent/proposeTime` and `CalendarEvent/declineProposal`, which are extensions.

use posthouse_calendar::ProposalRequest;
use posthouse_groupware::{TimeZones, filter::TimeRange, itip::ProposalAction};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    kind::{RecordId, RecordKind},
    lookup::find_object,
};
use crate::{
    codec::{MethodError, Object, SetError, parse_arguments, parse_date},
    server::{MethodCall, MethodResult},
};

/// The maximum length of a comment in bytes.
pub(super) const MAX_COMMENT_LEN: usize = 10_000;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ProposeRequest {
    id: String,
    utc_start: String,
    utc_end: String,
    comment: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct DeclineRequest {
    id: String,
    calendar_address: String,
}

pub(super) async fn propose(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let request = parse_arguments::<ProposeRequest>(&arguments)?;
    let time = parse_date(&request.utc_start).zip(parse_date(&request.utc_end));
    let (from, to) = time.filter(|(from, to)| from < to).ok_or_else(|| {
        MethodError::invalid_arguments(
            "utcStart and utcEnd must be dates, and utcStart must come first",
        )
    })?;
    let comment = request.comment.unwrap_or_default();
    if comment.len() > MAX_COMMENT_LEN {
        return Err(MethodError::invalid_arguments("the comment is too long"));
    }
    let action = ProposalAction::Propose { time: TimeRange { from, to }, comment };
    let zones = call.requested_time_zone(&arguments)?;
    Ok(response(send(call, &request.id, action, zones).await))
}

pub(super) async fn decline(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let request = parse_arguments::<DeclineRequest>(&arguments)?;
    let attendee = request.calendar_address.to_lowercase().trim_start_matches("mailto:").to_owned();
    Ok(response(send(call, &request.id, ProposalAction::Decline { attendee }, None).await))
}

pub(super) fn response(result: Result<(), SetError>) -> Value {
    json!({ "notSent": result.err().map(|error| error.0) })
}

async fn send(
    call: &MethodCall,
    id: &str,
    action: ProposalAction,
    zones: Option<TimeZones>,
) -> Result<(), SetError> {
    let (service, viewer) = (&call.context.calendar_service, &call.viewer.identity.account);
    let id = RecordId::parse(call.resolve_id(id)).ok_or_else(SetError::not_found)?;
    let views = call.folder_views(RecordKind::Event).await?;
    let found = find_object(service, &views, RecordKind::Event, id.object).await?;
    let (view, object) = found.ok_or_else(SetError::not_found)?;
    let request = ProposalRequest {
        object,
        recurrence_id: id.recurrence_id,
        action,
        zones: zones.unwrap_or_else(|| service.time_zones(view)),
    };
    Ok(service.send_proposal(viewer, view, request).await?)
}
