//! Contacts, mapped to vCard 3 and 4.
//!
//! Exchange has a fixed number of slots for addresses and telephone numbers. Properties that fit no
//! slot are not shown to the client, and no change affects them.

mod file_as;
mod group;
mod slots;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use base64::{Engine, engine::general_purpose::STANDARD};
use jiff::civil::Date;
use posthouse_groupware::{
    Card, escape_text,
    js::{card_to_json, new_card, update_card},
};
use serde_json::{Value, json};

pub use self::group::{GroupMember, group_members, new_group, set_group_members};
use self::slots::{Family, Slots};
use crate::{
    appointment::Sensitivity,
    merge::{
        MergeError, categories, clean, is_same_text, replace_lines, sensitivity, set_categories,
        set_sensitivity, text,
    },
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PhoneKind {
    Business,
    Business2,
    Home,
    Home2,
    Mobile,
    BusinessFax,
    HomeFax,
    Pager,
    Car,
    Radio,
    Assistant,
    CompanyMain,
    Mms,
    Other,
    OtherFax,
    Primary,
    Callback,
    Isdn,
    Telex,
    Textphone,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AddressKind {
    Business,
    Home,
    Other,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AddressPart {
    Street,
    City,
    State,
    PostalCode,
    Country,
}

/// A text field of a contact.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Field {
    /// The display name. A change applies only to a contact without name parts, because clients
    /// generate this field in formats of their own.
    FileAs,
    /// The name under which the user files the contact; see [`Contact::file_as`]. A change also
    /// applies to [`Self::FileAs`].
    FilingName,
    /// The honorific prefix.
    Title,
    FirstName,
    MiddleName,
    LastName,
    Suffix,
    Nickname,
    Company,
    Department,
    JobTitle,
    WebPage,
    Notes,
    /// An email address, numbered from 0 to 2.
    Email(usize),
    /// An instant messaging address, numbered from 0 to 2.
    InstantMessaging(usize),
    Phone(PhoneKind),
    Address(AddressKind, AddressPart),
    PhoneticFirstName,
    PhoneticLastName,
    PhoneticCompany,
    Office,
    Assistant,
    Manager,
    Spouse,
    /// The names of the children, one on each line.
    Children,
    AccountName,
    CustomerId,
    GovernmentId,
    Initials,
    Profession,
}

/// A birthday or an anniversary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AnnualDate {
    pub year: Option<i16>,
    pub month: i8,
    pub day: i8,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contact {
    /// Whether the card is a contact group, whose members [`group_members`] returns.
    pub is_group: bool,
    /// The fields that are not empty.
    pub fields: BTreeMap<Field, String>,
    pub birthday: Option<AnnualDate>,
    pub anniversary: Option<AnnualDate>,
    pub categories: Vec<String>,
    /// The image data of an embedded photo.
    pub picture: Option<Vec<u8>>,
    pub sensitivity: Sensitivity,
}

/// A change of a contact. Whatever it does not name is kept, and an empty value erases a field.
#[derive(Clone, Debug, Default)]
pub struct ContactPatch {
    /// The display name as the user has chosen it. Unlike [`Field::FileAs`], it always applies.
    pub display_name: Option<String>,
    pub fields: BTreeMap<Field, String>,
    pub birthday: Option<Option<AnnualDate>>,
    pub anniversary: Option<Option<AnnualDate>>,
    pub categories: Option<Vec<String>>,
    pub picture: Option<Option<Vec<u8>>>,
    pub sensitivity: Option<Sensitivity>,
}

/// The name parts in display order, with their JSContact kinds.
const NAME_PARTS: [(Field, &str); 5] = [
    (Field::Title, "title"),
    (Field::FirstName, "given"),
    (Field::MiddleName, "given2"),
    (Field::LastName, "surname"),
    (Field::Suffix, "credential"),
];
const ADDRESS_PARTS: [(AddressPart, &str); 5] = [
    (AddressPart::Street, "name"),
    (AddressPart::City, "locality"),
    (AddressPart::State, "region"),
    (AddressPart::PostalCode, "postcode"),
    (AddressPart::Country, "country"),
];
/// The address slots, with their JSContact contexts.
const ADDRESSES: [(AddressKind, &str); 3] =
    [(AddressKind::Business, "work"), (AddressKind::Home, "private"), (AddressKind::Other, "")];

/// The fields that vCard lacks, with the extension properties that Apple and Outlook write where
/// they have one.
const EXTENSIONS: [(Field, &str); 13] = [
    (Field::PhoneticFirstName, "X-PHONETIC-FIRST-NAME"),
    (Field::PhoneticLastName, "X-PHONETIC-LAST-NAME"),
    (Field::PhoneticCompany, "X-PHONETIC-ORG"),
    (Field::Assistant, "X-MS-ASSISTANT"),
    (Field::Manager, "X-MS-MANAGER"),
    (Field::Spouse, "X-MS-SPOUSE"),
    (Field::Children, "X-POSTHOUSE-CHILDREN"),
    (Field::Office, "X-POSTHOUSE-OFFICE"),
    (Field::AccountName, "X-POSTHOUSE-ACCOUNT-NAME"),
    (Field::CustomerId, "X-POSTHOUSE-CUSTOMER-ID"),
    (Field::GovernmentId, "X-POSTHOUSE-GOVERNMENT-ID"),
    (Field::Initials, "X-POSTHOUSE-INITIALS"),
    (Field::Profession, "X-POSTHOUSE-PROFESSION"),
];

/// Lists the fields that are one member of one entry: the field, its slot and the member's name.
fn entry_fields() -> impl Iterator<Item = (Field, (Family, usize), &'static str)> {
    let single = [
        (Field::Nickname, (Family::Nicknames, 0), "name"),
        (Field::Company, (Family::Organizations, 0), "name"),
        (Field::JobTitle, (Family::Titles, 0), "name"),
        (Field::WebPage, (Family::Links, 0), "uri"),
        (Field::Notes, (Family::Notes, 0), "note"),
    ];
    let emails = (0..3).map(|at| (Field::Email(at), (Family::Emails, at), "address"));
    let messengers =
        (0..3).map(|at| (Field::InstantMessaging(at), (Family::Messengers, at), "uri"));
    let phones = slots::PHONES
        .map(|(kind, _)| (Field::Phone(kind), (Family::Phones, kind as usize), "number"));
    single.into_iter().chain(emails).chain(messengers).chain(phones)
}

/// Returns the value of a component of a name or an address.
fn component<'v>(entry: &'v Value, kind: &str) -> &'v str {
    let mut all = entry["components"].as_array().into_iter().flatten();
    all.find(|one| one["kind"] == kind).map_or("", |one| text(&one["value"]))
}

fn set_component(entry: &mut Value, kind: &str, value: &str) {
    let mut all = entry["components"].as_array().cloned().unwrap_or_default();
    all.retain(|one| one["kind"] != kind);
    all.extend((!value.is_empty()).then(|| json!({ "kind": kind, "value": value })));
    entry["components"] = all.into();
}

impl From<Date> for AnnualDate {
    fn from(date: Date) -> Self {
        let year = Some(date.year()).filter(|year| *year != Self::UNKNOWN_YEAR && *year > 0);
        Self { year, month: date.month(), day: date.day() }
    }
}

impl AnnualDate {
    /// The year that Apple's clients use for a date without a year.
    const UNKNOWN_YEAR: i16 = 1604;

    /// Returns `None` for the dates with which .NET, Windows and Outlook mean "no date".
    fn unless_unset(date: Option<Self>) -> Option<Self> {
        date.filter(|it| !matches!((it.year, it.month, it.day), (Some(1 | 1601 | 4501), 1, 1)))
    }

    /// Returns `None` for a day that does not exist.
    pub fn to_date(self) -> Option<Date> {
        Date::new(self.year.unwrap_or(Self::UNKNOWN_YEAR), self.month, self.day).ok()
    }

    fn read(entry: &Value) -> Option<Self> {
        let number = |name: &str| entry["date"][name].as_i64();
        Some(Self {
            year: number("year").and_then(|year| year.try_into().ok()),
            month: number("month")?.try_into().ok()?,
            day: number("day")?.try_into().ok()?,
        })
    }
}

fn read_picture(entry: &Value) -> Option<Vec<u8>> {
    let (_, data) = entry["uri"].as_str()?.strip_prefix("data:")?.split_once(";base64,")?;
    STANDARD.decode(data.split_whitespace().collect::<String>()).ok()
}

impl Contact {
    /// Converts a stored vCard.
    pub fn read(content: &[u8]) -> Result<Self, MergeError> {
        let card = Card::parse(content)?;
        let record = card_to_json(&card);
        Ok(Self::from_record(&card, &record, &Slots::of(&card, &record)))
    }

    /// Returns the text of a field, which may be empty.
    pub fn get(&self, field: Field) -> &str {
        self.fields.get(&field).map_or("", String::as_str)
    }

    fn set(&mut self, field: Field, value: &str) {
        match value.trim().is_empty() {
            true => self.fields.remove(&field),
            false => self.fields.insert(field, value.to_owned()),
        };
    }

    fn from_record(card: &Card<'_>, record: &Value, slots: &Slots) -> Self {
        let entry = |slot| slots.entry(record, slot);
        let mut contact = Self {
            is_group: record["kind"] == "group",
            fields: BTreeMap::new(),
            birthday: AnnualDate::read(entry((Family::Dates, 0))),
            anniversary: AnnualDate::read(entry((Family::Dates, 1))),
            categories: categories(record),
            picture: read_picture(entry((Family::Photos, 0))),
            sensitivity: sensitivity(record),
        };
        for (field, slot, member) in entry_fields() {
            let value = text(&entry(slot)[member]);
            let number = value.strip_prefix("tel:").filter(|_| matches!(field, Field::Phone(_)));
            contact.set(field, number.unwrap_or(value));
        }
        let units = entry((Family::Organizations, 0))["units"].as_array().into_iter().flatten();
        let units: Vec<_> = units.map(|unit| text(&unit["name"])).collect();
        contact.set(Field::Department, &units.join(", "));
        for (kind, _) in ADDRESSES {
            for (part, name) in ADDRESS_PARTS {
                let value = component(entry((Family::Addresses, kind as usize)), name);
                contact.set(Field::Address(kind, part), value);
            }
        }
        for (field, name) in EXTENSIONS {
            contact.set(field, &card.root().text(name).unwrap_or_default());
        }
        contact.read_name(&record["name"]);
        contact.read_filing_name(card);
        contact
    }

    fn read_name(&mut self, name: &Value) {
        let full = text(&name["full"]);
        self.set(Field::FileAs, full);
        NAME_PARTS.iter().for_each(|(field, kind)| self.set(*field, component(name, kind)));
        // Phones do not display FileAs, so a card that has only FN would appear without a name.
        let is_substitute =
            [Field::Company, Field::Email(0)].iter().any(|one| self.get(*one) == full);
        if name["components"].is_null() && !is_substitute {
            self.set(Field::FirstName, full);
        }
    }

    fn patched(&self, patch: &ContactPatch) -> Self {
        let mut new = Self {
            is_group: self.is_group,
            fields: self.fields.clone(),
            birthday: patch.birthday.map_or(self.birthday, AnnualDate::unless_unset),
            anniversary: patch.anniversary.map_or(self.anniversary, AnnualDate::unless_unset),
            categories: self.categories.clone(),
            picture: patch.picture.as_ref().unwrap_or(&self.picture).clone(),
            sensitivity: self.sensitivity,
        };
        for (&field, value) in &patch.fields {
            let old = if field == Field::FilingName { self.file_as() } else { self.get(field) };
            if is_same_text(old, value) {
                continue;
            }
            let value = clean(value);
            match field {
                // Outlook sends an address as `"Name" <address>`.
                Field::Email(_) => {
                    let inner = value.strip_suffix('>').and_then(|rest| rest.rsplit_once('<'));
                    new.set(
                        field,
                        &inner.map_or(&*value, |(_, address)| address).replace(['\n', '\t'], ""),
                    );
                }
                Field::WebPage | Field::InstantMessaging(_) => {
                    new.set(field, &value.replace(['\n', '\t'], " "));
                }
                Field::FilingName => {
                    new.set(field, &value);
                    new.set(Field::FileAs, &value);
                }
                _ => new.set(field, &value),
            }
        }
        new
    }
}

impl ContactPatch {
    /// Returns a new vCard 3 with these values.
    pub fn create(&self, uid: &str, now: i64) -> Result<Vec<u8>, MergeError> {
        self.apply(&new_card(uid, &json!({}), now)?, now)
    }

    /// Returns the changed vCard. If no value differs, these are the same bytes.
    pub fn apply(&self, content: &[u8], now: i64) -> Result<Vec<u8>, MergeError> {
        let card = Card::parse(content)?;
        let stored = card_to_json(&card);
        let mut slots = Slots::of(&card, &stored);
        let mut old = Contact::from_record(&card, &stored, &slots);
        let new = old.patched(self);
        let has_moves = follow_moves(&mut old, &mut slots, &new);
        let mut edit = CardEdit { old: &old, new: &new, record: stored.clone(), slots };
        edit.write_name();
        self.display_name.iter().for_each(|name| edit.write_display_name(name));
        edit.write_entries();
        edit.write_addresses();
        edit.write_dates_and_picture();
        self.categories.iter().for_each(|all| set_categories(&mut edit.record, all));
        set_sensitivity(&mut edit.record, self.sensitivity);
        let extensions: Vec<_> =
            EXTENSIONS.iter().filter(|(field, _)| edit.differs(*field)).collect();
        let is_refiled = edit.differs(Field::FilingName);
        if edit.record == stored && extensions.is_empty() && !has_moves && !is_refiled {
            return Ok(content.to_vec());
        }
        let CardEdit { mut record, slots, .. } = edit;
        let order = slots::entry_order(&record);
        let phones = slots.take_new_phones(&mut record);
        let mut content = replace_lines(&update_card(&card, &record, now)?, "VCARD", None, &phones);
        for (field, name) in extensions {
            let line = new.fields.get(field).map(|value| format!("{name}:{}", escape_text(value)));
            content = replace_lines(&content, "VCARD", Some(name), line.as_slice());
        }
        if is_refiled {
            content = file_as::write(&content, new.get(Field::FilingName))?;
        }
        slots.preserve(content, &order)
    }
}

/// Moves each entry to the slot in which the client now has its value, so that it keeps its types
/// and its label. Returns whether any has moved.
fn follow_moves(old: &mut Contact, slots: &mut Slots, new: &Contact) -> bool {
    let mut has_moves = false;
    for (to, target, _) in entry_fields() {
        let value = new.get(to);
        let is_source = |from: Field| {
            are_interchangeable(from, to) && old.get(from) == value && new.get(from) != value
        };
        if !value.is_empty()
            && old.get(to) != value
            && let Some((from, source, _)) = entry_fields().find(|(from, ..)| is_source(*from))
        {
            let displaced = old.get(to).to_owned();
            old.set(from, &displaced);
            old.set(to, value);
            slots.swap(source, target);
            has_moves = true;
        }
    }
    has_moves
}

/// Returns whether two fields differ only in their position in a list.
fn are_interchangeable(one: Field, other: Field) -> bool {
    use {Field::*, PhoneKind::*};
    matches!(
        (one, other),
        (Email(_), Email(_))
            | (InstantMessaging(_), InstantMessaging(_))
            | (Phone(Business | Business2), Phone(Business | Business2))
            | (Phone(Home | Home2), Phone(Home | Home2))
    )
}

/// Writes the differences between two states of a contact into its JSContact record.
struct CardEdit<'a> {
    old: &'a Contact,
    new: &'a Contact,
    record: Value,
    slots: Slots,
}

impl CardEdit<'_> {
    fn differs(&self, field: Field) -> bool {
        self.old.get(field) != self.new.get(field)
    }

    fn write_name(&mut self) {
        let parts = NAME_PARTS.iter().filter(|(field, _)| !self.new.get(*field).is_empty());
        let parts: Vec<_> = parts
            .map(|(field, kind)| json!({ "kind": kind, "value": self.new.get(*field) }))
            .collect();
        let is_renamed = NAME_PARTS.iter().any(|(field, _)| self.differs(*field));
        let file_as = self.new.get(Field::FileAs);
        // Without `full`, FN is derived from the name parts, the company or an email address.
        if !parts.is_empty() {
            if is_renamed {
                self.record["name"] = json!({ "components": parts });
            }
        } else if !file_as.is_empty() && (is_renamed || self.differs(Field::FileAs)) {
            self.record["name"] = json!({ "full": file_as });
        } else if is_renamed || self.differs(Field::Company) {
            self.record["name"] = Value::Null;
        }
    }

    fn write_display_name(&mut self, name: &str) {
        if name.trim().is_empty() || is_same_text(self.old.get(Field::FileAs), name) {
            return;
        }
        // Apple's clients repeat the name of a group in N, where it would become stale.
        if self.old.is_group {
            self.record["name"] = Value::Null;
        }
        self.record["name"]["full"] = clean(name).into();
    }

    fn write_entries(&mut self) {
        for (field, slot, member) in entry_fields() {
            if !self.differs(field) {
                continue;
            }
            // A URI is written without escaping but read with it, which would lose its backslashes.
            let value = self.new.get(field);
            let value = if member == "uri" { value.replace('\\', "\\\\") } else { value.into() };
            match value.is_empty() && field != Field::Company {
                true => self.slots.remove(&mut self.record, slot),
                false => self.slots.entry_mut(&mut self.record, slot)[member] = json!(value),
            }
        }
        let (slot, department) = ((Family::Organizations, 0), self.new.get(Field::Department));
        if self.differs(Field::Department) {
            let units = (!department.is_empty()).then(|| json!({ "name": department }));
            self.slots.entry_mut(&mut self.record, slot)["units"] = Vec::from_iter(units).into();
        }
        let is_changed = self.differs(Field::Company) || self.differs(Field::Department);
        if is_changed && department.is_empty() && self.new.get(Field::Company).is_empty() {
            self.slots.remove(&mut self.record, slot);
        }
    }

    fn write_addresses(&mut self) {
        for (kind, context) in ADDRESSES {
            let slot = (Family::Addresses, kind as usize);
            let parts = ADDRESS_PARTS.map(|(part, name)| (Field::Address(kind, part), name));
            if !parts.iter().any(|(field, _)| self.differs(*field)) {
                continue;
            }
            if parts.iter().all(|(field, _)| self.new.get(*field).is_empty()) {
                self.slots.remove(&mut self.record, slot);
                continue;
            }
            let entry = self.slots.entry_mut(&mut self.record, slot);
            if entry.is_null() && !context.is_empty() {
                entry["contexts"] = json!({ context: true });
            }
            parts.iter().for_each(|(field, name)| set_component(entry, name, self.new.get(*field)));
            // The formatted label would still show the previous address.
            entry["full"] = Value::Null;
        }
    }

    fn write_dates_and_picture(&mut self) {
        let (old, new) = (self.old, self.new);
        let date = |kind: &str, AnnualDate { year, month, day }| json!({ "kind": kind, "date": { "year": year, "month": month, "day": day } });
        if old.birthday != new.birthday {
            self.replace((Family::Dates, 0), new.birthday.map(|one| date("birth", one)));
        }
        if old.anniversary != new.anniversary {
            self.replace((Family::Dates, 1), new.anniversary.map(|one| date("wedding", one)));
        }
        if old.picture != new.picture {
            let photo = |data: &Vec<u8>| {
                let subtype = if data.starts_with(b"\x89PNG") { "png" } else { "jpeg" };
                let uri = format!("data:image/{subtype};base64,{}", STANDARD.encode(data));
                json!({ "kind": "photo", "uri": uri })
            };
            self.replace((Family::Photos, 0), new.picture.as_ref().map(photo));
        }
    }

    fn replace(&mut self, slot: (Family, usize), entry: Option<Value>) {
        match entry {
            Some(entry) => *self.slots.entry_mut(&mut self.record, slot) = entry,
            None => self.slots.remove(&mut self.record, slot),
        }
    }
}
