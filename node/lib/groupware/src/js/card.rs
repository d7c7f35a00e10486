//! Converts between vCard and JSContact. Cards are read and edited as vCard 4, and keep their
//! stored version.

use std::collections::{HashMap, HashSet};

use ical::tree::{
    cst::{IcalCst, IcalItem},
    line::IcalLine,
};
use serde_json::{Value, json};

use super::{
    PropertyError, ValueResult,
    card_properties::{MAP_PROPERTIES, NAME, join_components, read_components},
    component::PRIVACY,
    convert::{
        EnumMapping, list, read_enum, read_jsprops, read_keywords, set_keys, set_non_empty,
        set_or_remove, text, to_set, write_enum, write_jsprops, write_keywords,
    },
    in_property,
    times::{format_utc_time, utc_property},
};
use crate::{
    content_line::{Component, EditProperties, Property, escape_text},
    date_time::format_utc,
    vcard::Card,
    vcard_version::{VCardVersion, convert_to_v3, convert_to_v4},
};

/// The JSContact properties that map to vCard properties or are set by the server.
#[rustfmt::skip]
const MAPPED_PROPERTIES: &[&str] = &[
    "@type", "version", "id", "addressBookIds", "uid", "updated", "prodId", "kind", "name", "members", "keywords", "nicknames",
    "organizations", "titles", "emails", "phones", "addresses", "anniversaries", "links", "onlineServices", "notes", "media", "privacy",
];
/// Clients write a UID with or without this prefix, and both forms are equivalent.
const UUID_URN_PREFIX: &str = "urn:uuid:";
const KINDS: EnumMapping = &[
    ("individual", "individual"),
    ("group", "group"),
    ("org", "org"),
    ("location", "location"),
    ("device", "device"),
    ("application", "application"),
];

fn lines<'t, 'c>(tree: &'t mut IcalCst<'c>) -> impl Iterator<Item = &'t mut IcalLine<'c>> {
    tree.items.iter_mut().filter_map(|item| match item {
        IcalItem::Prop(line) => Some(line),
        _ => None,
    })
}

/// Returns the card's lines in vCard 3 or 4, converting an older version to vCard 3.
fn modern_tree<'c>(card: &'c Card<'_>) -> IcalCst<'c> {
    let converted = card.version().is_none().then(|| card.to_version(VCardVersion::V3));
    let converted = converted.and_then(|text| Some(IcalCst::parse(&text).ok()?.into_static()));
    converted.unwrap_or_else(|| card.root().to_editable())
}

fn bare_uid(uid: &str) -> &str {
    uid.trim().strip_prefix(UUID_URN_PREFIX).unwrap_or(uid.trim())
}

/// Converts a card to a JSContact record.
pub fn card_to_json(card: &Card<'_>) -> Value {
    let mut tree = modern_tree(card);
    if card.version() != Some(VCardVersion::V4) {
        lines(&mut tree).for_each(convert_to_v4);
    }
    let item = Component(&tree);
    let kind = item.text("KIND").and_then(|kind| read_enum(KINDS, &kind)).unwrap_or("individual");
    let uid = item.text("UID").unwrap_or_default();
    let mut record =
        json!({ "@type": "Card", "version": "1.0", "uid": bare_uid(&uid), "kind": kind });
    let mut name = json!({});
    set_non_empty(&mut name, "full", item.text("FN"));
    set_non_empty(
        &mut name,
        "components",
        item.property("N").map(|line| read_components(&line.value(), NAME)),
    );
    set_non_empty(&mut record, "name", name);
    let members = item.properties_named("MEMBER").map(|line| bare_uid(&line.text()).to_owned());
    set_non_empty(&mut record, "members", to_set(members));
    set_non_empty(&mut record, "keywords", read_keywords(item));
    // JSContact has no privacy, so the property of JSCalendar is used. The strictest class counts.
    let privacy = PRIVACY.iter().rev().find(|(_, class)| card.has_class(class));
    set_non_empty(&mut record, "privacy", privacy.map(|(name, _)| *name));
    set_non_empty(&mut record, "updated", utc_property(item, "REV").map(format_utc_time));
    MAP_PROPERTIES.iter().for_each(|keyed| keyed.read_into(item, &mut record));
    read_jsprops(item, MAPPED_PROPERTIES, &mut record);
    record
}

/// Creates a card from a record. New cards use vCard 3, which every client supports.
pub fn new_card(uid: &str, record: &Value, now: i64) -> Result<Vec<u8>, PropertyError> {
    let mut tree = IcalCst::empty("VCARD");
    for (name, value) in [("VERSION", "3.0"), ("UID", &escape_text(uid)), ("FN", ""), ("N", ";;;;")]
    {
        tree.set_property(name, value);
    }
    let text = tree.to_bytes();
    update_card(
        &in_property("uid", Card::parse(&text).map_err(|_| "cannot be serialised"))?,
        record,
        now,
    )
}

/// Returns the stored card, updated to match the record `new`.
pub fn update_card(stored: &Card<'_>, new: &Value, now: i64) -> Result<Vec<u8>, PropertyError> {
    let (old, mut tree) = (card_to_json(stored), modern_tree(stored));
    let is_v3 = stored.version() != Some(VCardVersion::V4);
    let mut originals: HashMap<String, Vec<IcalLine<'_>>> = HashMap::new();
    for line in lines(&mut tree).filter(|_| is_v3) {
        let original = line.clone();
        convert_to_v4(line);
        originals.entry(line.to_string()).or_default().push(original);
    }
    originals.values_mut().for_each(|all| all.reverse());
    let differs = |name: &str| old[name] != new[name];
    if differs("kind") && (old["kind"] != "individual" || !new["kind"].is_null()) {
        set_or_remove(&mut tree, "KIND", in_property("kind", write_enum(KINDS, &new["kind"]))?);
    }
    if differs("name") || old["name"]["full"].is_null() {
        in_property("name", write_name(&mut tree, &old, new))?;
    }
    if differs("members") {
        in_property("members", write_members(&mut tree, &old["members"], &new["members"]))?;
    }
    if differs("keywords") {
        in_property("keywords", write_keywords(&mut tree, &new["keywords"]))?;
    }
    if differs("privacy") {
        let class = in_property("privacy", write_enum(PRIVACY, &new["privacy"]))?;
        ["CLASS", "X-CLASS"].iter().for_each(|name| tree.remove_property(name));
        set_or_remove(&mut tree, "X-CLASS", class);
    }
    MAP_PROPERTIES.iter().try_for_each(|keyed| keyed.update(&mut tree, &old, new))?;
    write_jsprops(&mut tree, MAPPED_PROPERTIES, (&old, new))?;
    set_or_remove(&mut tree, "REV", &format_utc(now));
    for line in lines(&mut tree).filter(|_| is_v3) {
        match originals.get_mut(&line.to_string()).and_then(Vec::pop) {
            Some(original) => *line = original,
            None => convert_to_v3(line),
        }
    }
    Ok(tree.to_bytes().trim_ascii_start().to_vec())
}

fn write_name(tree: &mut IcalCst<'_>, old: &Value, new: &Value) -> ValueResult {
    let name = &new["name"];
    if old["name"]["components"] != name["components"] {
        set_or_remove(tree, "N", &join_components(&name["components"], NAME)?);
    }
    // FN is mandatory, so it falls back to other properties.
    let joined_name = list(&name["components"])?.iter().filter(|one| one["kind"] != "separator");
    let joined_name =
        joined_name.filter_map(|one| one["value"].as_str()).collect::<Vec<_>>().join(" ");
    let first =
        |map: &str, name: &str| new[map].as_object()?.values().find_map(|one| one[name].as_str());
    let all = [
        Some(text(&name["full"])?),
        Some(&*joined_name),
        first("organizations", "name"),
        first("emails", "address"),
    ];
    tree.set_property(
        "FN",
        &escape_text(all.into_iter().flatten().find(|name| !name.is_empty()).unwrap_or_default()),
    );
    Ok(())
}

fn write_members(tree: &mut IcalCst<'_>, old: &Value, new: &Value) -> ValueResult {
    let wanted: Vec<&str> = set_keys(new)?.into_iter().map(bare_uid).collect();
    let retained: HashSet<&str> = wanted.iter().copied().collect();
    tree.items.retain(|item| match item {
        IcalItem::Prop(line) if Property(line).is("MEMBER") => {
            retained.contains(bare_uid(&Property(line).text()))
        }
        _ => true,
    });
    for uid in wanted.into_iter().filter(|uid| old[*uid].is_null()) {
        let start = if uid.contains(':') { "" } else { UUID_URN_PREFIX };
        tree.push_line(IcalLine::text("MEMBER", format!("{start}{}", escape_text(uid))));
    }
    Ok(())
}
