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
    Fit, Unfit, about,
    parts::{Pairs, edit, entries, read_word, say, set, text, uri, write_word},
};
use crate::{
    lines::{Component, Edit, Property, put_parameter},
    people::address,
};

pub(super) const ORGANIZER: &str = "organizerCalendarAddress";
const ROLES: Pairs = &[
    ("chair", "CHAIR"),
    ("optional", "OPT-PARTICIPANT"),
    ("informational", "NON-PARTICIPANT"),
    ("required", "REQ-PARTICIPANT"),
];
const ANSWERS: Pairs = &[
    ("needs-action", "NEEDS-ACTION"),
    ("accepted", "ACCEPTED"),
    ("declined", "DECLINED"),
    ("tentative", "TENTATIVE"),
    ("delegated", "DELEGATED"),
];
const KINDS: Pairs = &[
    ("individual", "INDIVIDUAL"),
    ("group", "GROUP"),
    ("location", "ROOM"),
    ("resource", "RESOURCE"),
];
const AGENTS: Pairs = &[("server", "SERVER"), ("client", "CLIENT"), ("none", "NONE")];
const WORDS: [(&str, &str, Pairs); 3] = [
    ("participationStatus", "PARTSTAT", ANSWERS),
    ("kind", "CUTYPE", KINDS),
    ("scheduleAgent", "SCHEDULE-AGENT", AGENTS),
];

fn named(line: Property<'_>) -> String {
    address(line).map_or_else(|| line.value().trim().to_owned(), |to| format!("mailto:{to}"))
}

/// Returns an address in the form in which it will be read back.
fn wanted(value: &Value) -> Fit<String> {
    let line = IcalLine::text("", uri(value)?);
    let is_mail = Property(&line).value().to_ascii_lowercase().starts_with("mailto:");
    match address(Property(&line)) {
        None if is_mail => Err("names somebody by what is no mail address"),
        _ => Ok(named(Property(&line))),
    }
}

fn key(address: &str) -> String {
    let address = address.strip_prefix("mailto:").unwrap_or(address);
    let mut key = format!("p{}", URL_SAFE_NO_PAD.encode(address));
    key.truncate(255);
    key
}

fn participant(line: Property<'_>) -> Value {
    let mut one = json!({ "@type": "Participant", "calendarAddress": named(line) });
    say(&mut one, "name", line.parameter("CN"));
    one
}

pub(super) fn read(item: Component<'_>, record: &mut Value) {
    let (organizer, mut all) = (item.first("ORGANIZER"), Map::new());
    let owner = organizer.map(named);
    for line in item.all("ATTENDEE") {
        let (address, mut one) = (named(line), participant(line));
        let word = |name, pairs| read_word(pairs, &line.parameter(name)?);
        WORDS
            .iter()
            .for_each(|(property, name, pairs)| say(&mut one, property, word(*name, *pairs)));
        say(&mut one, "expectReply", line.has("RSVP", "TRUE").then_some(true));
        if one["participationStatus"].is_null() {
            one["participationStatus"] = json!("needs-action");
        }
        let is_owner = owner.as_ref() == Some(&address);
        let role = word("ROLE", ROLES).or((!is_owner).then_some("required"));
        role.into_iter()
            .chain(is_owner.then_some("owner"))
            .for_each(|role| one["roles"][role] = json!(true));
        all.entry(key(&address)).or_insert(one);
    }
    if let Some((line, address)) = organizer.zip(owner) {
        let one = all.entry(key(&address)).or_insert_with(|| participant(line));
        one["roles"]["owner"] = json!(true);
        say(record, ORGANIZER, address);
    }
    say(record, "participants", all);
}

pub(super) fn differ(old: &Value, new: &Value) -> bool {
    old["participants"] != new["participants"] || old[ORGANIZER] != new[ORGANIZER]
}

fn by_address(record: &Value) -> Fit<BTreeMap<String, &Value>> {
    let all = entries(&record["participants"])?.into_iter().filter(|(_, one)| !one.is_null());
    let address = |one: &Value| match (&one["calendarAddress"], one["email"].as_str()) {
        (Value::Null, Some(email)) => json!(format!("mailto:{email}")),
        (address, _) => address.clone(),
    };
    // A stored address is preserved even if it is malformed.
    let is_stored = |id: &str, to: &&str| key(to) == id && !to.contains(char::is_control);
    all.map(|(id, one)| match one["calendarAddress"].as_str().filter(|to| is_stored(id, to)) {
        Some(stored) => Ok((stored.to_owned(), one)),
        None => Ok((wanted(&address(one))?, one)),
    })
    .collect()
}

pub(super) fn write(part: &mut IcalCst<'_>, old: &Value, new: &Value) -> Result<(), Unfit> {
    let (before, after) = (by_address(old).unwrap_or_default(), by_address(new));
    let after = about("participants", after)?;
    match &new[ORGANIZER] {
        same if *same == old[ORGANIZER] => {}
        Value::Null => part.drop("ORGANIZER"),
        other => {
            let address = about(ORGANIZER, wanted(other))?;
            let name = after.get(&address).and_then(|one| one["name"].as_str());
            edit(part, "ORGANIZER", |line| {
                set(line, address.as_str());
                put_parameter(line, "CN", name.unwrap_or_default());
            });
        }
    }
    let (mut there, mut outcome) = (HashSet::new(), Ok(()));
    part.items.retain_mut(|item| match item {
        IcalItem::Prop(line) if Property(line).is("ATTENDEE") => {
            let address = named(Property(line));
            let Some(new) = after.get(&address) else { return false };
            outcome = outcome.and(change(line, before.get(&address).unwrap_or(&&Value::Null), new));
            there.insert(address);
            true
        }
        _ => true,
    });
    let organizer = Component(part).first("ORGANIZER").map(named);
    for (address, new) in after.iter().filter(|(address, _)| !there.contains(*address)) {
        // The organizer need not be an attendee.
        if organizer.as_ref() != Some(address) || !new["participationStatus"].is_null() {
            let mut line = IcalLine::text("ATTENDEE", address.clone());
            outcome = outcome.and(change(&mut line, &Value::Null, new));
            part.push_line(line);
        }
    }
    about("participants", outcome)
}

fn change(line: &mut IcalLine<'_>, old: &Value, new: &Value) -> Fit {
    let differs = |name: &str| old[name] != new[name];
    if differs("name") {
        put_parameter(line, "CN", text(&new["name"])?);
    }
    for (property, name, pairs) in WORDS.into_iter().filter(|(property, ..)| differs(property)) {
        put_parameter(line, name, write_word(pairs, &new[property])?);
    }
    if differs("roles") {
        let role = ROLES.iter().find(|(role, _)| new["roles"][*role] == true);
        put_parameter(line, "ROLE", role.map_or("", |(_, role)| role));
    }
    if differs("expectReply") {
        put_parameter(line, "RSVP", if new["expectReply"] == true { "TRUE" } else { "" });
    }
    Ok(())
}
