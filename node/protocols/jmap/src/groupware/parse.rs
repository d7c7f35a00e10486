//! `CalendarEvent/parse`: extracts the events from an invitation or an iCalendar file.

use posthouse_calendar::{CalendarError, CalendarService};
use posthouse_groupware::{Calendar, MAX_SIZE, TimeZones, ics_file, itip, js::CalendarEntry};
use posthouse_store::ObjectKind;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    codec::{self, MethodError, Object, format_utc_date, limits},
    mail::MailAccount,
    server::{JmapAccount, MethodCall, MethodResult},
};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ParseRequest {
    blob_ids: Vec<String>,
    properties: Option<Vec<String>>,
}

fn parse_events(
    (blob_id, text): (&str, &[u8]),
    zones: &TimeZones,
    properties: Option<&[String]>,
) -> Option<Vec<Value>> {
    let method =
        Calendar::parse(text).ok()?.root().text("METHOD").map(|is| is.trim().to_lowercase());
    let objects =
        ics_file::split(text, zones, || posthouse_directory::new_id().to_string()).ok()?;
    let event = |text: &Vec<u8>| {
        let calendar = Calendar::parse(text).ok()?;
        let entry = CalendarEntry::new(&calendar, zones)
            .filter(|entry| entry.kind() == ObjectKind::Event)?;
        let entry = entry.with_object_id(blob_id.to_owned());
        let mut record = entry.to_json();
        if let Some(method) = &method {
            record["method"] = json!(method);
        }
        if method.as_deref() == Some("counter") {
            record["comment"] = json!(entry.base_component().text("COMMENT"));
            record["originalUtcStart"] =
                json!(itip::original_start(&calendar, zones).map(format_utc_date));
        }
        if let Some((properties, span)) = properties.zip(entry.time_range()) {
            (record["utcStart"], record["utcEnd"]) =
                (json!(format_utc_date(span.from)), json!(format_utc_date(span.to)));
            record.as_object_mut()?.retain(|name, _| properties.contains(name));
        }
        Some(record)
    };
    (objects.len() <= limits::MAX_IDS).then(|| objects.iter().filter_map(event).collect())
}

/// Describes the account for which the viewer handles a scheduling message as a delegate, or as
/// the manager of a resource.
async fn represented_account(
    call: &MethodCall,
    text: &[u8],
) -> Result<Option<Value>, CalendarError> {
    let service = &call.context.calendar_service;
    let owner = service.received_for(call.viewer.id(), &call.account.owner, text).await?;
    let (owner, is_resource) = match owner {
        Some(owner) => (Some(owner), false),
        None => (service.received_for_resource(&call.account.owner, text).await?, true),
    };
    Ok(owner.map(|one| {
        let id = JmapAccount::format_id(one.id);
        json!({ "accountId": id, "name": one.display_name_or_login(), "isResource": is_resource })
    }))
}

pub(super) async fn parse(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let (request, zones) = (
        codec::parse_arguments::<ParseRequest>(&arguments)?,
        call.requested_time_zone(&arguments)?,
    );
    let too_large =
        || MethodError::new("requestTooLarge", "too many files, or the files are too large");
    if request.blob_ids.len() > limits::MAX_OBJECTS_IN_GET
        || request.properties.as_ref().is_some_and(|all| all.len() > limits::MAX_PROPERTIES)
    {
        return Err(too_large());
    }
    let (mut parsed, mut missing, mut not_parsable, mut bytes) =
        (Object::new(), Vec::new(), Vec::new(), 0);
    let mut received_for = Object::new();
    for id in request.blob_ids {
        let mail = MailAccount::from_call(call).await?;
        let Some(text) = super::attachments::read_calendar(&mail, &id).await? else {
            missing.push(id);
            continue;
        };
        bytes += text.len();
        if bytes > MAX_SIZE {
            return Err(too_large());
        }
        if let Some(owner) = represented_account(call, &text).await? {
            received_for.insert(id.clone(), owner);
        }
        let (zones, properties, blob_id) = (zones.clone(), request.properties.clone(), id.clone());
        let read = move |service: &CalendarService| {
            Ok::<_, CalendarError>(parse_events(
                (blob_id.as_str(), &text[..]),
                zones.as_ref().unwrap_or(&service.zones),
                properties.as_deref(),
            ))
        };
        match call.context.calendar_service.compute(false, read).await? {
            Some(events) => drop(parsed.insert(id, events.into())),
            None => not_parsable.push(id),
        }
    }
    let non_empty = |ids: Vec<String>| Some(ids).filter(|ids| !ids.is_empty());
    let parsed = Some(parsed).filter(|all| !all.is_empty());
    let mut response = json!({
        "parsed": parsed, "notFound": non_empty(missing), "notParsable": non_empty(not_parsable),
    });
    if !received_for.is_empty() {
        response["receivedFor"] = received_for.into();
    }
    Ok(response)
}
