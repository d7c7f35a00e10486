//! Assigns the repeatable properties of a card to Exchange's fixed slots.
//!
//! The assignment normally follows from the types and the order of the properties. A client's
//! change can make it shift: when the first of four addresses is removed, the others would move up.
//! The client does not learn of that, and its next change would overwrite the wrong lines. In such
//! a case the assignment is recorded in the card, until another client changes those properties.

use std::collections::BTreeMap;

use posthouse_groupware::{Card, escape_text, js::card_to_json};
use serde_json::Value;

use super::{AddressKind, PhoneKind};
use crate::merge::{MergeError, replace_lines, text};

/// The properties that share a JSContact map.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Family {
    Nicknames,
    Organizations,
    Titles,
    Links,
    Notes,
    Emails,
    Messengers,
    Phones,
    Addresses,
    Dates,
    Photos,
}

/// The telephone slots, with the TYPE parameter of a new number.
pub(super) const PHONES: [(PhoneKind, &str); 20] = [
    (PhoneKind::Business, "WORK,VOICE"),
    (PhoneKind::Business2, "WORK,VOICE"),
    (PhoneKind::Home, "HOME,VOICE"),
    (PhoneKind::Home2, "HOME,VOICE"),
    (PhoneKind::Mobile, "CELL"),
    (PhoneKind::BusinessFax, "WORK,FAX"),
    (PhoneKind::HomeFax, "HOME,FAX"),
    (PhoneKind::Pager, "PAGER"),
    (PhoneKind::Car, "CAR"),
    (PhoneKind::Radio, "X-RADIO"),
    (PhoneKind::Assistant, "X-ASSISTANT"),
    (PhoneKind::CompanyMain, "MAIN"),
    (PhoneKind::Mms, "X-MMS"),
    // ActiveSync lacks these slots, so numbers with a standard type must not be assigned to them.
    (PhoneKind::Other, "X-OTHER"),
    (PhoneKind::OtherFax, "FAX,X-OTHER"),
    (PhoneKind::Primary, "X-PRIMARY"),
    (PhoneKind::Callback, "X-CALLBACK"),
    (PhoneKind::Isdn, "X-ISDN"),
    (PhoneKind::Telex, "X-TELEX"),
    (PhoneKind::Textphone, "X-TEXTPHONE"),
];

/// The slots for an entry: those of its type, and those that it may take if they remain free.
type Candidates = [Vec<usize>; 2];

impl Family {
    #[rustfmt::skip]
    const ALL: [Self; 11] = [
        Self::Nicknames, Self::Organizations, Self::Titles, Self::Links, Self::Notes, Self::Emails,
        Self::Messengers, Self::Phones, Self::Addresses, Self::Dates, Self::Photos,
    ];

    fn property(self) -> &'static str {
        match self {
            Self::Nicknames => "nicknames",
            Self::Organizations => "organizations",
            Self::Titles => "titles",
            Self::Links => "links",
            Self::Notes => "notes",
            Self::Emails => "emails",
            Self::Messengers => "onlineServices",
            Self::Phones => "phones",
            Self::Addresses => "addresses",
            Self::Dates => "anniversaries",
            Self::Photos => "media",
        }
    }

    /// Returns the name of the vCard property that records the assignment. Its value is the
    /// fingerprint, followed by `slot=key` pairs.
    fn record_name(self) -> String {
        format!("X-POSTHOUSE-SLOTS-{}", self.property().to_ascii_uppercase())
    }

    fn fingerprint(self, record: &Value) -> String {
        let hash = blake3::hash(record[self.property()].to_string().as_bytes());
        hash.to_hex().chars().take(12).collect()
    }

    /// Returns the keys in the order of their lines. Stored entries have their position as the key,
    /// and new entries follow them.
    fn keys(self, record: &Value) -> Vec<String> {
        let entries = record[self.property()].as_object().into_iter().flatten();
        let mut keys: Vec<_> = entries.map(|(key, _)| key.clone()).collect();
        keys.sort_by_key(|key| key.parse().unwrap_or(usize::MAX));
        keys
    }

    fn candidates(self, entry: &Value, phone_types: &[String]) -> Candidates {
        let only = |slots: &[usize]| [slots.to_vec(), Vec::new()];
        let [business, home, other] =
            [AddressKind::Business, AddressKind::Home, AddressKind::Other]
                .map(|kind| kind as usize);
        match (self, text(&entry["kind"])) {
            (Self::Phones, _) => phone_candidates(phone_types),
            (Self::Emails | Self::Messengers, _) => only(&[0, 1, 2]),
            (Self::Addresses, _) if entry["contexts"]["work"] == true => {
                [vec![business], vec![other]]
            }
            (Self::Addresses, _) if entry["contexts"]["private"] == true => {
                [vec![home], vec![other]]
            }
            (Self::Addresses, _) => only(&[other]),
            (Self::Dates, "wedding") => only(&[1]),
            (Self::Titles, "role") | (Self::Photos, "logo") => only(&[]),
            _ => only(&[0]),
        }
    }

    /// Returns the key in each slot, as it follows from the types and the order of the entries.
    fn assign(self, card: &Card<'_>, record: &Value) -> BTreeMap<usize, String> {
        let (entries, mut keys) = (&record[self.property()], self.keys(record));
        keys.sort_by_key(|key| entries[key]["pref"].as_u64().unwrap_or(u64::MAX));
        // JSContact lacks some of the types of a number, so they are read from its line.
        let lines = card.root().properties_named("TEL").filter(|_| self == Self::Phones);
        let types = lines.map(|line| line.parameters("TYPE").unwrap_or_default().join(","));
        let types: BTreeMap<String, Vec<String>> = (1_usize..)
            .zip(types)
            .map(|(key, all)| (key.to_string(), all.split(',').map(str::to_uppercase).collect()))
            .collect();
        let mut assigned = BTreeMap::new();
        for pass in 0..2 {
            keys.retain(|key| {
                let types = types.get(key).map(Vec::as_slice).unwrap_or_default();
                let slots = self.candidates(&entries[key], types).into_iter().nth(pass);
                let free = slots.into_iter().flatten().find(|slot| !assigned.contains_key(slot));
                free.map(|slot| assigned.insert(slot, key.clone())).is_none()
            });
        }
        assigned
    }

    /// Returns the recorded assignment, unless the entries have changed since it was written.
    fn recorded(self, card: &Card<'_>, record: &Value) -> Option<BTreeMap<usize, String>> {
        let line = card.root().text(&self.record_name())?;
        let mut words = line.split_whitespace();
        words.next().filter(|first| *first == self.fingerprint(record))?;
        let pair = |word: &str| {
            let (slot, key) = word.split_once('=')?;
            record[self.property()].get(key)?;
            Some((slot.parse().ok()?, key.to_owned()))
        };
        words.map(pair).collect()
    }
}

fn phone_candidates(types: &[String]) -> Candidates {
    use PhoneKind::*;
    let has = |name: &str| types.iter().any(|one| one == name);
    let special = PHONES.iter().find(|(kind, name)| *kind != Mobile && has(name));
    let (work, home) = (vec![Business, Business2], vec![Home, Home2]);
    let voice = if has("WORK") { work.clone() } else { [home.clone(), work.clone()].concat() };
    let kinds = match special {
        Some((Other, _)) if has("FAX") => [vec![OtherFax], vec![]],
        Some((kind, _)) => [vec![*kind], vec![]],
        None if has("FAX") && has("HOME") => [vec![HomeFax], vec![]],
        None if has("FAX") => [vec![BusinessFax], vec![]],
        None if has("CELL") || has("IPHONE") => [vec![Mobile], voice],
        None if has("WORK") => [work, vec![]],
        None if has("HOME") => [home, vec![]],
        None => [vec![], voice],
    };
    kinds.map(|all| all.into_iter().map(|kind| kind as usize).collect())
}

/// Returns the keys of each family in the order in which an edited record is written.
pub(super) fn entry_order(record: &Value) -> BTreeMap<Family, Vec<String>> {
    Family::ALL.into_iter().map(|family| (family, family.keys(record))).collect()
}

/// The JSContact key of the entry in each occupied slot.
pub(super) struct Slots(BTreeMap<(Family, usize), String>);

impl Slots {
    pub(super) fn of(card: &Card<'_>, record: &Value) -> Self {
        let of_family = |family: Family| {
            let keys = family.recorded(card, record).unwrap_or_else(|| family.assign(card, record));
            keys.into_iter().map(move |(slot, key)| ((family, slot), key))
        };
        Self(Family::ALL.into_iter().flat_map(of_family).collect())
    }

    /// Returns the entry in a slot, or null.
    pub(super) fn entry<'v>(&self, record: &'v Value, slot: (Family, usize)) -> &'v Value {
        self.0.get(&slot).map_or(&Value::Null, |key| &record[slot.0.property()][key])
    }

    /// Returns the entry in a slot. A free slot gets an entry that is null.
    pub(super) fn entry_mut<'v>(
        &mut self,
        record: &'v mut Value,
        slot: (Family, usize),
    ) -> &'v mut Value {
        let key = self.0.entry(slot).or_insert_with(|| format!("new{:02}", slot.1));
        &mut record[slot.0.property()][key.as_str()]
    }

    pub(super) fn swap(&mut self, one: (Family, usize), other: (Family, usize)) {
        let moved = [(other, self.0.remove(&one)), (one, self.0.remove(&other))];
        self.0.extend(moved.into_iter().filter_map(|(slot, key)| Some((slot, key?))));
    }

    pub(super) fn remove(&mut self, record: &mut Value, slot: (Family, usize)) {
        let entries = record.get_mut(slot.0.property()).and_then(Value::as_object_mut);
        if let Some((entries, key)) = entries.zip(self.0.remove(&slot)) {
            entries.retain(|other, _| *other != key);
        }
    }

    /// Moves the new telephone numbers from the record into content lines, because JSContact cannot
    /// express all of their types.
    pub(super) fn take_new_phones(&self, record: &mut Value) -> Vec<String> {
        let entries = record.get_mut(Family::Phones.property()).and_then(Value::as_object_mut);
        let Some(entries) = entries else { return Vec::new() };
        let line = |(kind, types): &(PhoneKind, &str)| {
            let key = self.0.get(&(Family::Phones, *kind as usize))?;
            let entry = key.starts_with("new").then(|| entries.remove(key))??;
            Some(format!("TEL;TYPE={types}:{}", escape_text(text(&entry["number"]))))
        };
        PHONES.iter().filter_map(line).collect()
    }

    /// Makes an edited card keep this assignment. `order` is the [`entry_order`] of the record from
    /// which the card was written.
    pub(super) fn preserve(
        &self,
        written: Vec<u8>,
        order: &BTreeMap<Family, Vec<String>>,
    ) -> Result<Vec<u8>, MergeError> {
        let (card, mut content) = (Card::parse(&written)?, written.clone());
        let record = card_to_json(&card);
        for (&family, before) in order {
            let renamed: BTreeMap<_, _> = before.iter().zip(family.keys(&record)).collect();
            let own = self.0.iter().filter(|((other, _), _)| *other == family);
            let wanted: BTreeMap<usize, String> = own
                .filter_map(|((_, slot), key)| Some((*slot, renamed.get(key)?.clone())))
                .collect();
            let name = family.record_name();
            let line = (wanted != family.assign(&card, &record)).then(|| {
                let pairs: Vec<_> =
                    wanted.iter().map(|(slot, key)| format!(" {slot}={key}")).collect();
                format!("{name}:{}{}", family.fingerprint(&record), pairs.concat())
            });
            if line.is_some() || card.root().property(&name).is_some() {
                content = replace_lines(&content, "VCARD", Some(&name), line.as_slice());
            }
        }
        Ok(content)
    }
}
