//! `CalendarEvent/parse`: extracts the events from an invitation or an iCalendar file.

use posthouse_calendar::{Fault, Planner};
use posthouse_groupware::{Calendar, MAX_SIZE, Zones, files, js::Entry};
use posthouse_store::ObjectKind;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    codec::{self, MethodError, Object, limits, utc_date},
    serve::{Answer, Call},
};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Asked {
    blob_ids: Vec<String>,
    properties: Option<Vec<String>>,
}

fn events(text: &[u8], zones: &Zones, properties: Option<&[String]>) -> Option<Vec<Value>> {
    let method =
        Calendar::parse(text).ok()?.whole().text("METHOD").map(|is| is.trim().to_lowercase());
    let objects = files::split(text, zones, || posthouse_directory::fresh_id().to_string()).ok()?;
    let event = |text: &Vec<u8>| {
        let calendar = Calendar::parse(text).ok()?;
        let entry =
            Entry::new(&calendar, zones).filter(|entry| entry.kind() == ObjectKind::Event)?;
        let mut record = entry.record();
        if let Some(method) = &method {
            record["method"] = json!(method);
        }
        if let Some((properties, span)) = properties.zip(entry.span()) {
            (record["utcStart"], record["utcEnd"]) =
                (json!(utc_date(span.from)), json!(utc_date(span.to)));
            record.as_object_mut()?.retain(|name, _| properties.contains(name));
        }
        Some(record)
    };
    (objects.len() <= limits::IDS).then(|| objects.iter().filter_map(event).collect())
}

pub(super) async fn parse(call: &mut Call, arguments: Object) -> Answer {
    let (asked, zones) = (codec::arguments::<Asked>(&arguments)?, call.asked_zones(&arguments)?);
    let too_large = || MethodError::new("requestTooLarge", "too many files, or too large ones");
    if asked.blob_ids.len() > limits::GET
        || asked.properties.as_ref().is_some_and(|all| all.len() > limits::PROPERTIES)
    {
        return Err(too_large());
    }
    let (mut parsed, mut missing, mut other, mut bytes) =
        (Object::new(), Vec::new(), Vec::new(), 0);
    for id in asked.blob_ids {
        let Some(text) = super::setting::blob(call, &id).await? else {
            missing.push(id);
            continue;
        };
        bytes += text.len();
        if bytes > MAX_SIZE {
            return Err(too_large());
        }
        let (zones, properties) = (zones.clone(), asked.properties.clone());
        let read = move |planner: &Planner| {
            Ok::<_, Fault>(events(
                &text,
                zones.as_ref().unwrap_or(&planner.zones),
                properties.as_deref(),
            ))
        };
        match call.context.planner.work(false, read).await? {
            Some(events) => drop(parsed.insert(id, events.into())),
            None => other.push(id),
        }
    }
    let some = |ids: Vec<String>| Some(ids).filter(|ids| !ids.is_empty());
    let parsed = Some(parsed).filter(|all| !all.is_empty());
    Ok(json!({ "parsed": parsed, "notFound": some(missing), "notParsable": some(other) }))
}
