//! Converts between vCard and JSContact. Cards are read and edited as vCard 4, and keep their
//! stored version.

use std::collections::{HashMap, HashSet};

use ical::tree::{
    cst::{IcalCst, IcalItem},
    line::IcalLine,
};
use serde_json::{Value, json};

use super::{
    Fit, Unfit, about,
    fields::{KEYED, NAME, components, joined},
    parts::{
        Pairs, list, members, put, read_keywords, read_others, read_word, say, set_of, text,
        write_keywords, write_others, write_word,
    },
    times::{stamp, written_moment},
};
use crate::{
    cards::Card,
    lines::{Component, Edit, Property, escaped},
    versions::{Version, to_four, to_three},
    when::utc,
};

/// The JSContact properties that map to vCard properties or are set by the server.
#[rustfmt::skip]
const KNOWN: &[&str] = &[
    "@type", "version", "id", "addressBookIds", "uid", "updated", "prodId", "kind", "name", "members", "keywords", "nicknames",
    "organizations", "titles", "emails", "phones", "addresses", "anniversaries", "links", "onlineServices", "notes", "media",
];
/// Clients write a UID with or without this prefix, and both forms are equivalent.
const URN: &str = "urn:uuid:";
const KINDS: Pairs = &[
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
fn modern<'c>(card: &'c Card<'_>) -> IcalCst<'c> {
    let converted = card.version().is_none().then(|| card.in_version(Version::Three));
    let converted = converted.and_then(|text| Some(IcalCst::parse(&text).ok()?.into_static()));
    converted.unwrap_or_else(|| card.whole().copy())
}

fn plain_uid(uid: &str) -> &str {
    uid.trim().strip_prefix(URN).unwrap_or(uid.trim())
}

/// Converts a card to a JSContact record.
pub fn card(card: &Card<'_>) -> Value {
    let mut tree = modern(card);
    if card.version() != Some(Version::Four) {
        lines(&mut tree).for_each(to_four);
    }
    let item = Component(&tree);
    let kind = item.text("KIND").and_then(|kind| read_word(KINDS, &kind)).unwrap_or("individual");
    let uid = item.text("UID").unwrap_or_default();
    let mut record =
        json!({ "@type": "Card", "version": "1.0", "uid": plain_uid(&uid), "kind": kind });
    let mut name = json!({});
    say(&mut name, "full", item.text("FN"));
    say(&mut name, "components", item.first("N").map(|line| components(&line.value(), NAME)));
    say(&mut record, "name", name);
    let members = item.all("MEMBER").map(|line| plain_uid(&line.text()).to_owned());
    say(&mut record, "members", set_of(members));
    say(&mut record, "keywords", read_keywords(item));
    say(&mut record, "updated", stamp(item, "REV").map(written_moment));
    KEYED.iter().for_each(|keyed| keyed.tell(item, &mut record));
    read_others(item, KNOWN, &mut record);
    record
}

/// Creates a card from a record. New cards use vCard 3, which every client supports.
pub fn new_card(uid: &str, wanted: &Value, now: i64) -> Result<Vec<u8>, Unfit> {
    let mut tree = IcalCst::empty("VCARD");
    for (name, value) in [("VERSION", "3.0"), ("UID", &escaped(uid)), ("FN", ""), ("N", ";;;;")] {
        tree.put(name, value);
    }
    let text = tree.to_bytes();
    changed_card(&about("uid", Card::parse(&text).map_err(|_| "cannot be written"))?, wanted, now)
}

/// Returns the stored card, updated to match the record `new`.
pub fn changed_card(stored: &Card<'_>, new: &Value, now: i64) -> Result<Vec<u8>, Unfit> {
    let (old, mut tree) = (card(stored), modern(stored));
    let is_three = stored.version() != Some(Version::Four);
    let mut were: HashMap<String, Vec<IcalLine<'_>>> = HashMap::new();
    for line in lines(&mut tree).filter(|_| is_three) {
        let was = line.clone();
        to_four(line);
        were.entry(line.to_string()).or_default().push(was);
    }
    were.values_mut().for_each(|all| all.reverse());
    let differs = |name: &str| old[name] != new[name];
    if differs("kind") && (old["kind"] != "individual" || !new["kind"].is_null()) {
        put(&mut tree, "KIND", about("kind", write_word(KINDS, &new["kind"]))?);
    }
    if differs("name") || old["name"]["full"].is_null() {
        about("name", write_name(&mut tree, &old, new))?;
    }
    if differs("members") {
        about("members", write_members(&mut tree, &old["members"], &new["members"]))?;
    }
    if differs("keywords") {
        about("keywords", write_keywords(&mut tree, &new["keywords"]))?;
    }
    KEYED.iter().try_for_each(|keyed| keyed.change(&mut tree, &old, new))?;
    write_others(&mut tree, KNOWN, (&old, new))?;
    put(&mut tree, "REV", &utc(now));
    for line in lines(&mut tree).filter(|_| is_three) {
        match were.get_mut(&line.to_string()).and_then(Vec::pop) {
            Some(was) => *line = was,
            None => to_three(line),
        }
    }
    Ok(tree.to_bytes().trim_ascii_start().to_vec())
}

fn write_name(tree: &mut IcalCst<'_>, old: &Value, new: &Value) -> Fit {
    let name = &new["name"];
    if old["name"]["components"] != name["components"] {
        put(tree, "N", &joined(&name["components"], NAME)?);
    }
    // FN is mandatory, so it falls back to other properties.
    let said = list(&name["components"])?.iter().filter(|one| one["kind"] != "separator");
    let said = said.filter_map(|one| one["value"].as_str()).collect::<Vec<_>>().join(" ");
    let first =
        |map: &str, name: &str| new[map].as_object()?.values().find_map(|one| one[name].as_str());
    let all = [
        Some(text(&name["full"])?),
        Some(&*said),
        first("organizations", "name"),
        first("emails", "address"),
    ];
    tree.put(
        "FN",
        &escaped(all.into_iter().flatten().find(|name| !name.is_empty()).unwrap_or_default()),
    );
    Ok(())
}

fn write_members(tree: &mut IcalCst<'_>, old: &Value, new: &Value) -> Fit {
    let wanted: Vec<&str> = members(new)?.into_iter().map(plain_uid).collect();
    let stay: HashSet<&str> = wanted.iter().copied().collect();
    tree.items.retain(|item| match item {
        IcalItem::Prop(line) if Property(line).is("MEMBER") => {
            stay.contains(plain_uid(&Property(line).text()))
        }
        _ => true,
    });
    for uid in wanted.into_iter().filter(|uid| old[*uid].is_null()) {
        let start = if uid.contains(':') { "" } else { URN };
        tree.push_line(IcalLine::text("MEMBER", format!("{start}{}", escaped(uid))));
    }
    Ok(())
}
