//! Converts ORGANIZER and ATTENDEE to and from JSCalendar participants. Participants are identified
//! by address, whatever keys the client assigns.

use std::collections::{BTreeMap, HashSet};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use ical::tree::{
    cst::{IcalCst, IcalItem},
    line::IcalLine,
};
use serde_json::{Map, Value, json};

use super::{
    PropertyError, ValueResult,
    convert::{
        EnumMapping, edit_property, entries, read_enum, set_non_empty, set_value, text, uri,
        write_enum,
    },
    in_property,
};
use crate::{
    calendar_user::email_address,
    content_line::{Component, EditProperties, Property, set_parameter},
    itip::object::RESPONSE_COMMENT,
};

pub(super) const ORGANIZER: &str = "organizerCalendarAddress";
const ROLES: EnumMapping = &[
    ("chair", "CHAIR"),
    ("optional", "OPT-PARTICIPANT"),
    ("informational", "NON-PARTICIPANT"),
    ("required", "REQ-PARTICIPANT"),
];
const STATUSES: EnumMapping = &[
    ("needs-action", "NEEDS-ACTION"),
    ("accepted", "ACCEPTED"),
    ("declined", "DECLINED"),
    ("tentative", "TENTATIVE"),
    ("delegated", "DELEGATED"),
];
const KINDS: EnumMapping = &[
    ("individual", "INDIVIDUAL"),
    ("group", "GROUP"),
    ("location", "ROOM"),
    ("resource", "RESOURCE"),
];
const AGENTS: EnumMapping = &[("server", "SERVER"), ("client", "CLIENT"), ("none", "NONE")];
const ENUM_PARAMETERS: [(&str, &str, EnumMapping); 3] = [
    ("participationStatus", "PARTSTAT", STATUSES),
    ("kind", "CUTYPE", KINDS),
    ("scheduleAgent", "SCHEDULE-AGENT", AGENTS),
];

fn calendar_address(line: Property<'_>) -> String {
    email_address(line).map_or_else(|| line.value().trim().to_owned(), |to| format!("mailto:{to}"))
}

/// Returns an address in the form in which it will be read back.
fn normalise_address(value: &Value) -> ValueResult<String> {
    let line = IcalLine::text("", uri(value)?);
    let is_mail = Property(&line).value().to_ascii_lowercase().starts_with("mailto:");
    match email_address(Property(&line)) {
        None if is_mail => Err("has a participant without a valid email address"),
        _ => Ok(calendar_address(Property(&line))),
    }
}

fn participant_id(address: &str) -> String {
    let address = address.strip_prefix("mailto:").unwrap_or(address);
    let mut key = format!("p{}", URL_SAFE_NO_PAD.encode(address));
    key.truncate(255);
    key
}

fn participant(line: Property<'_>) -> Value {
    let mut one = json!({ "@type": "Participant", "calendarAddress": calendar_address(line) });
    set_non_empty(&mut one, "name", line.parameter("CN"));
    one
}

pub(super) fn read(item: Component<'_>, record: &mut Value) {
    let (organizer, mut all) = (item.property("ORGANIZER"), Map::new());
    let owner = organizer.map(calendar_address);
    for line in item.properties_named("ATTENDEE") {
        let (address, mut one) = (calendar_address(line), participant(line));
        let word = |name, pairs| read_enum(pairs, &line.parameter(name)?);
        ENUM_PARAMETERS.iter().for_each(|(property, name, pairs)| {
            set_non_empty(&mut one, property, word(*name, *pairs))
        });
        set_non_empty(&mut one, "expectReply", line.has_parameter("RSVP", "TRUE").then_some(true));
        set_non_empty(&mut one, "participationComment", line.parameter(RESPONSE_COMMENT));
        if one["participationStatus"].is_null() {
            one["participationStatus"] = json!("needs-action");
        }
        let is_owner = owner.as_ref() == Some(&address);
        let role = word("ROLE", ROLES).or((!is_owner).then_some("required"));
        role.into_iter()
            .chain(is_owner.then_some("owner"))
            .for_each(|role| one["roles"][role] = json!(true));
        all.entry(participant_id(&address)).or_insert(one);
    }
    if let Some((line, address)) = organizer.zip(owner) {
        let one = all.entry(participant_id(&address)).or_insert_with(|| participant(line));
        one["roles"]["owner"] = json!(true);
        set_non_empty(record, ORGANIZER, address);
    }
    set_non_empty(record, "participants", all);
}

pub(super) fn differ(old: &Value, new: &Value) -> bool {
    old["participants"] != new["participants"] || old[ORGANIZER] != new[ORGANIZER]
}

fn by_address(record: &Value) -> ValueResult<BTreeMap<String, &Value>> {
    let all = entries(&record["participants"])?.into_iter().filter(|(_, one)| !one.is_null());
    let address = |one: &Value| match (&one["calendarAddress"], one["email"].as_str()) {
        (Value::Null, Some(email)) => json!(format!("mailto:{email}")),
        (address, _) => address.clone(),
    };
    // A stored address is preserved even if it is malformed.
    let is_stored =
        |id: &str, to: &&str| participant_id(to) == id && !to.contains(char::is_control);
    all.map(|(id, one)| match one["calendarAddress"].as_str().filter(|to| is_stored(id, to)) {
        Some(stored) => Ok((stored.to_owned(), one)),
        None => Ok((normalise_address(&address(one))?, one)),
    })
    .collect()
}

pub(super) fn write(part: &mut IcalCst<'_>, old: &Value, new: &Value) -> Result<(), PropertyError> {
    let (before, after) = (by_address(old).unwrap_or_default(), by_address(new));
    let after = in_property("participants", after)?;
    match &new[ORGANIZER] {
        same if *same == old[ORGANIZER] => {}
        Value::Null => part.remove_property("ORGANIZER"),
        other => {
            let address = in_property(ORGANIZER, normalise_address(other))?;
            let name = after.get(&address).and_then(|one| one["name"].as_str());
            edit_property(part, "ORGANIZER", |line| {
                set_value(line, address.as_str());
                set_parameter(line, "CN", name.unwrap_or_default());
            });
        }
    }
    let (mut present, mut outcome) = (HashSet::new(), Ok(()));
    part.items.retain_mut(|item| match item {
        IcalItem::Prop(line) if Property(line).is("ATTENDEE") => {
            let address = calendar_address(Property(line));
            let Some(new) = after.get(&address) else { return false };
            outcome = outcome.and(update_attendee(
                line,
                before.get(&address).unwrap_or(&&Value::Null),
                new,
            ));
            present.insert(address);
            true
        }
        _ => true,
    });
    let organizer = Component(part).property("ORGANIZER").map(calendar_address);
    for (address, new) in after.iter().filter(|(address, _)| !present.contains(*address)) {
        // The organizer need not be an attendee.
        if organizer.as_ref() != Some(address) || !new["participationStatus"].is_null() {
            let mut line = IcalLine::text("ATTENDEE", address.clone());
            outcome = outcome.and(update_attendee(&mut line, &Value::Null, new));
            part.push_line(line);
        }
    }
    in_property("participants", outcome)
}

fn update_attendee(line: &mut IcalLine<'_>, old: &Value, new: &Value) -> ValueResult {
    let differs = |name: &str| old[name] != new[name];
    if differs("name") {
        set_parameter(line, "CN", text(&new["name"])?);
    }
    for (property, name, pairs) in
        ENUM_PARAMETERS.into_iter().filter(|(property, ..)| differs(property))
    {
        set_parameter(line, name, write_enum(pairs, &new[property])?);
    }
    if differs("participationComment") {
        set_parameter(line, RESPONSE_COMMENT, text(&new["participationComment"])?);
    }
    if differs("roles") {
        let role = ROLES.iter().find(|(role, _)| new["roles"][*role] == true);
        set_parameter(line, "ROLE", role.map_or("", |(_, role)| role));
    }
    if differs("expectReply") {
        // Exchange clients take a missing parameter for a request, so a refusal is written out.
        let rsvp = new["expectReply"].as_bool().map(|is_set| if is_set { "TRUE" } else { "FALSE" });
        set_parameter(line, "RSVP", rsvp.unwrap_or_default());
    }
    Ok(())
}
