//! The properties of contacts.

use std::collections::BTreeMap;

use posthouse_exchange::{
    appointment::Sensitivity,
    contact::{AddressKind, AddressPart, AnnualDate, Contact, ContactPatch, Field, PhoneKind},
    formatted_notes,
};
use posthouse_groupware::upgrade_vcard_21;

use super::{
    Change, Context,
    common::{self, BodyChange, Common, changed, parse_strings, strings},
    dates::ClientZone,
};
use crate::{
    attachments,
    edit::{Edit, FieldChange},
    error::{Error, Result},
    extended::ValuePath,
    ids::ItemRef,
    lookup::ObjectItem,
    messages::mime_content,
    shape::Shape,
    xml::{Element, ElementExt, Xml, t},
};

/// Names fields by their elements or keys.
type Table<T = Field> = &'static [(&'static str, T)];

const TEXTS: Table = &[
    ("FileAs", Field::FilingName),
    ("GivenName", Field::FirstName),
    ("Initials", Field::Initials),
    ("MiddleName", Field::MiddleName),
    ("Nickname", Field::Nickname),
    ("CompanyName", Field::Company),
    ("AssistantName", Field::Assistant),
    ("BusinessHomePage", Field::WebPage),
    ("Department", Field::Department),
    ("Generation", Field::Suffix),
    ("JobTitle", Field::JobTitle),
    ("Manager", Field::Manager),
    ("OfficeLocation", Field::Office),
    ("Profession", Field::Profession),
    ("SpouseName", Field::Spouse),
    ("Surname", Field::LastName),
    ("PhoneticFirstName", Field::PhoneticFirstName),
    ("PhoneticLastName", Field::PhoneticLastName),
];
/// The children of `CompleteName` in schema order.
const COMPLETE_NAME: Table = &[
    ("Title", Field::Title),
    ("FirstName", Field::FirstName),
    ("MiddleName", Field::MiddleName),
    ("LastName", Field::LastName),
    ("Suffix", Field::Suffix),
    ("Initials", Field::Initials),
    ("FullName", Field::FileAs),
    ("Nickname", Field::Nickname),
    ("YomiFirstName", Field::PhoneticFirstName),
    ("YomiLastName", Field::PhoneticLastName),
];
const EMAILS: Table = &[
    ("EmailAddress1", Field::Email(0)),
    ("EmailAddress2", Field::Email(1)),
    ("EmailAddress3", Field::Email(2)),
];
const MESSENGERS: Table = &[
    ("ImAddress1", Field::InstantMessaging(0)),
    ("ImAddress2", Field::InstantMessaging(1)),
    ("ImAddress3", Field::InstantMessaging(2)),
];
/// Microsoft's client library does not know the four further keys of the schema.
const PHONES: Table = &[
    ("AssistantPhone", Field::Phone(PhoneKind::Assistant)),
    ("BusinessFax", Field::Phone(PhoneKind::BusinessFax)),
    ("BusinessPhone", Field::Phone(PhoneKind::Business)),
    ("BusinessPhone2", Field::Phone(PhoneKind::Business2)),
    ("Callback", Field::Phone(PhoneKind::Callback)),
    ("CarPhone", Field::Phone(PhoneKind::Car)),
    ("CompanyMainPhone", Field::Phone(PhoneKind::CompanyMain)),
    ("HomeFax", Field::Phone(PhoneKind::HomeFax)),
    ("HomePhone", Field::Phone(PhoneKind::Home)),
    ("HomePhone2", Field::Phone(PhoneKind::Home2)),
    ("Isdn", Field::Phone(PhoneKind::Isdn)),
    ("MobilePhone", Field::Phone(PhoneKind::Mobile)),
    ("OtherFax", Field::Phone(PhoneKind::OtherFax)),
    ("OtherTelephone", Field::Phone(PhoneKind::Other)),
    ("Pager", Field::Phone(PhoneKind::Pager)),
    ("PrimaryPhone", Field::Phone(PhoneKind::Primary)),
    ("RadioPhone", Field::Phone(PhoneKind::Radio)),
    ("Telex", Field::Phone(PhoneKind::Telex)),
    ("TtyTddPhone", Field::Phone(PhoneKind::Textphone)),
];
/// The properties whose entries have only text.
const DICTIONARIES: Table<Table> =
    &[("EmailAddresses", EMAILS), ("ImAddresses", MESSENGERS), ("PhoneNumbers", PHONES)];
const ADDRESSES: Table<AddressKind> = &[
    ("Business", AddressKind::Business),
    ("Home", AddressKind::Home),
    ("Other", AddressKind::Other),
];
/// The children of an address in schema order.
const ADDRESS_PARTS: Table<AddressPart> = &[
    ("Street", AddressPart::Street),
    ("City", AddressPart::City),
    ("State", AddressPart::State),
    ("CountryOrRegion", AddressPart::Country),
    ("PostalCode", AddressPart::PostalCode),
];
#[rustfmt::skip]
const OTHER_FIELDS: &[&str] = &[
    "DisplayName", "CompleteName", "EmailAddresses", "ImAddresses", "PhoneNumbers",
    "PhysicalAddresses", "Birthday", "WeddingAnniversary", "Children", "Photo", "Companies",
    "Mileage", "Importance",
];

/// Returns the place of a field in a `Contact` element.
pub(crate) fn contact_path(field: Field) -> Option<ValuePath> {
    fn name_of<T: PartialEq>(table: Table<T>, value: T) -> Option<&'static str> {
        table.iter().find(|(_, own)| *own == value).map(|(name, _)| *name)
    }
    let entry = |&(name, keys): &(&'static str, Table)| {
        Some(ValuePath { key: Some(name_of(keys, field)?), ..ValuePath::of(name) })
    };
    match field {
        Field::FileAs => Some(ValuePath::of("DisplayName")),
        Field::Children => Some(ValuePath::of("Children")),
        Field::Title => Some(ValuePath { part: Some("Title"), ..ValuePath::of("CompleteName") }),
        Field::Address(kind, part) => Some(ValuePath {
            name: "PhysicalAddresses",
            key: name_of(ADDRESSES, kind),
            part: name_of(ADDRESS_PARTS, part),
        }),
        _ => {
            name_of(TEXTS, field).map(ValuePath::of).or_else(|| DICTIONARIES.iter().find_map(entry))
        }
    }
}

/// Returns the `Contact` element without the properties of an item, in any order.
pub(crate) fn contact_fields(contact: &Contact) -> Xml {
    t("Contact").with_all(fields(contact, &ClientZone::default()))
}

fn fields(contact: &Contact, zone: &ClientZone) -> Vec<Xml> {
    let text = |name: &'static str, field| match field {
        Field::FilingName => t(name).non_empty(contact.file_as()),
        _ => t(name).non_empty(contact.get(field)),
    };
    let texts = |table: Table| table.iter().filter_map(move |(name, field)| text(name, *field));
    let entry = |(key, field): &(&str, Field)| Some(text("Entry", *field)?.attribute("Key", key));
    let address = |&(key, kind): &(&str, AddressKind)| {
        let parts =
            ADDRESS_PARTS.iter().map(|&(name, part)| text(name, Field::Address(kind, part)));
        t("Entry").attribute("Key", key).list(parts.flatten())
    };
    let date = |name: &'static str, date: Option<AnnualDate>| {
        Some(t(name).time(zone.neutral_time(date?.to_date()?)))
    };
    let others = [
        text("DisplayName", Field::FileAs),
        t("CompleteName").list(texts(COMPLETE_NAME)),
        t("PhysicalAddresses").list(ADDRESSES.iter().filter_map(address)),
        date("Birthday", contact.birthday),
        date("WeddingAnniversary", contact.anniversary),
        strings("Children", contact.get(Field::Children).lines()),
        Some(t("HasPicture").text(contact.picture.is_some())),
    ];
    let dictionaries =
        DICTIONARIES.iter().map(|(name, keys)| t(*name).list(keys.iter().filter_map(entry)));
    dictionaries.chain(others).flatten().chain(texts(TEXTS)).collect()
}

/// Returns the properties of a contact, or those of a group other than its members.
pub(super) fn render(
    context: &Context,
    item: &ObjectItem,
    content: &[u8],
    shape: &Shape,
) -> Result<Vec<Xml>> {
    let contact = Contact::read(content)?;
    let photo = contact.picture.as_ref().filter(|_| !contact.is_group);
    let html = formatted_notes::read(content, contact.get(Field::Notes));
    let common = Common {
        subject: contact.get(Field::FileAs),
        text: contact.get(Field::Notes),
        html: html.as_deref(),
        categories: &contact.categories,
        sensitivity: Sensitivity::Normal,
        has_attachments: photo.is_some(),
    };
    let mut all = fields(&contact, &context.client);
    all.retain(|one| !contact.is_group || matches!(&*one.name, "DisplayName" | "FileAs"));
    all.extend(common.render(shape));
    all.push(t("ContactSource").text("Store"));
    all.extend(shape.wants("MimeContent").then(|| mime_content(content)));
    all.extend(photo.filter(|_| shape.wants("Photo")).map(|photo| t("Photo").base64(photo)));
    let id = ItemRef::object(&item.folder, &item.object.row.name, None);
    all.extend(photo.map(|photo| t("Attachments").with(attachments::photo::describe(id, photo))));
    Ok(all)
}

/// A change of a card that may depend on its stored notes.
pub(super) struct CardChange {
    patch: ContactPatch,
    body: Option<BodyChange>,
    /// The vCard that replaces the stored one.
    replacement: Option<Vec<u8>>,
}

impl CardChange {
    /// Reads the properties that both contacts and groups have.
    pub(super) fn parse(edit: &Edit<'_>) -> Result<Self> {
        if common::parse_sensitivity(edit)?.is_some_and(|one| one != Sensitivity::Normal) {
            return Err(Error::of(
                "ErrorInvalidPropertySet",
                "A contact cannot be private. Store it in an address book that is not shared.",
            ));
        }
        let patch = ContactPatch {
            display_name: edit.text("DisplayName"),
            categories: parse_strings(edit, "Categories"),
            ..ContactPatch::default()
        };
        let card = common::parse_mime_content(edit)?;
        Ok(Self { patch, body: BodyChange::parse(edit), replacement: card })
    }

    /// Sets the display name, unless the edit has one.
    pub(super) fn or_named(mut self, name: Option<String>) -> Self {
        self.patch.display_name = self.patch.display_name.or(name);
        self
    }

    pub(super) fn apply(self, content: &[u8], now: i64) -> Result<Vec<u8>> {
        let Self { mut patch, body, replacement } = self;
        let replacement = replacement.map(|card| upgrade_vcard_21(&card).unwrap_or(card));
        let content = replacement.as_deref().unwrap_or(content);
        let Some(body) = body else { return Ok(patch.apply(content, now)?) };
        let notes = body.into_notes(content, Contact::read(content)?.get(Field::Notes));
        patch.fields.insert(Field::Notes, notes.text.clone());
        Ok(common::with_formatting(patch.apply(content, now)?, Some(notes)))
    }
}

pub(super) fn parse(context: &Context, edit: &Edit<'_>) -> Result<Change> {
    let texts: Vec<_> = TEXTS.iter().map(|(name, _)| *name).collect();
    edit.count_unsupported(&[common::FIELDS, OTHER_FIELDS, &texts].concat());
    let mut change = CardChange::parse(edit)?;
    let date = |name| changed(edit, name, |value| Ok(context.client.parse_date(value)?.into()));
    change.patch.birthday = date("Birthday")?;
    change.patch.anniversary = date("WeddingAnniversary")?;
    change.patch.fields = parse_texts(edit)?;
    let attached = edit.value("Attachments").and_then(|all| all.children().last());
    change.patch.picture = match attached.and_then(|photo| photo.child_named("Content")) {
        Some(content) => Some(Some(content.base64_value()?)),
        None => changed(edit, "Photo", Element::base64_value)?,
    };
    Ok(Box::new(move |context, target| {
        let empty = || ContactPatch::default().create(&target.new_uid, context.now);
        change.apply(&target.content.map_or_else(empty, Ok)?, context.now)
    }))
}

fn parse_texts(edit: &Edit<'_>) -> Result<BTreeMap<Field, String>> {
    // `CompleteName` is the only place for the title. Its other parts yield to their own properties.
    let complete = edit.fields.iter().filter(|change| change.name == "CompleteName");
    let parts = complete.filter_map(|change| change.value).flat_map(|complete| {
        COMPLETE_NAME.iter().filter_map(|(name, field)| Some((*field, complete.text_of(name)?)))
    });
    let texts = TEXTS.iter().filter_map(|(name, field)| Some((*field, edit.text(name)?)));
    let mut fields: BTreeMap<_, _> = parts.chain(texts).collect();
    fields.extend(parse_strings(edit, "Children").map(|all| (Field::Children, all.join("\n"))));
    for change in &edit.fields {
        if let Some((_, keys)) = DICTIONARIES.iter().find(|(name, _)| *name == change.name) {
            for (field, entry) in entries(change, keys)? {
                let text = entry.map(Element::text).unwrap_or_default();
                // Outlook puts the routing type before an address.
                let address = text.split_once(':').filter(|(kind, _)| {
                    matches!(field, Field::Email(_)) && kind.eq_ignore_ascii_case("smtp")
                });
                fields.insert(field, address.map_or(&*text, |(_, address)| address).to_owned());
            }
        } else if change.name == "PhysicalAddresses" {
            let is_named = |name: &str| change.part.as_ref().is_none_or(|part| part == name);
            for (kind, entry) in entries(change, ADDRESSES)? {
                for (name, part) in ADDRESS_PARTS.iter().filter(|(name, _)| is_named(name)) {
                    let text = entry.and_then(|entry| entry.text_of(name));
                    fields.insert(Field::Address(kind, *part), text.unwrap_or_default());
                }
            }
        }
    }
    Ok(fields)
}

/// Returns the entries of a dictionary that a change concerns, each with its element unless it is
/// deleted.
fn entries<'a, T: Copy>(
    change: &FieldChange<'a>,
    keys: Table<T>,
) -> Result<Vec<(T, Option<&'a Element>)>> {
    let sent = || change.value.into_iter().flat_map(Element::children);
    let has_key = |entry: &Element, key: &str| entry.attribute_named("Key") == Some(key);
    let is_empty =
        |entry: &Element| entry.text().trim().is_empty() && entry.children().count() == 0;
    let is_known = |entry: &Element| keys.iter().any(|(key, _)| has_key(entry, key));
    if let Some(entry) = sent().find(|entry| !is_empty(entry) && !is_known(entry)) {
        let key: String =
            entry.attribute_named("Key").unwrap_or_default().chars().take(64).collect();
        let text = format!("The key {key:?} of {} is not supported.", change.name);
        return Err(Error::new("ErrorInvalidPropertySet", text));
    }
    let named =
        keys.iter().filter(|(key, _)| change.index.as_ref().is_none_or(|index| index == key));
    Ok(named.map(|(key, slot)| (*slot, sent().find(|entry| has_key(entry, key)))).collect())
}
