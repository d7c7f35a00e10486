//! The properties of contacts.

use std::collections::BTreeMap;

use posthouse_exchange::contact::{AddressKind, AddressPart, ContactPatch, Field, PhoneKind};

use crate::{
    dates::ClientZone,
    edit::{Edit, FieldChange, changed, parse_strings},
    error::{ParseError, Result},
    xml::{Element, ElementExt},
};

/// Names fields by their elements or keys.
pub type Table<T = Field> = &'static [(&'static str, T)];

pub const TEXTS: Table = &[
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
pub const COMPLETE_NAME: Table = &[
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
pub const DICTIONARIES: Table<Table> =
    &[("EmailAddresses", EMAILS), ("ImAddresses", MESSENGERS), ("PhoneNumbers", PHONES)];
pub const ADDRESSES: Table<AddressKind> = &[
    ("Business", AddressKind::Business),
    ("Home", AddressKind::Home),
    ("Other", AddressKind::Other),
];
/// The children of an address in schema order.
pub const ADDRESS_PARTS: Table<AddressPart> = &[
    ("Street", AddressPart::Street),
    ("City", AddressPart::City),
    ("State", AddressPart::State),
    ("CountryOrRegion", AddressPart::Country),
    ("PostalCode", AddressPart::PostalCode),
];

/// Reads the text fields and the dates into a patch.
pub fn parse_fields(edit: &Edit<'_>, zone: &ClientZone, patch: &mut ContactPatch) -> Result<()> {
    let date = |name| changed(edit, name, |value| Ok(zone.parse_date(value)?.into()));
    patch.birthday = date("Birthday")?;
    patch.anniversary = date("WeddingAnniversary")?;
    patch.fields = parse_texts(edit)?;
    Ok(())
}

/// Reads the property `Photo`, which some clients set in place of an attachment.
pub fn parse_photo(edit: &Edit<'_>) -> Result<Option<Option<Vec<u8>>>> {
    changed(edit, "Photo", Element::base64_value)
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
        return Err(ParseError::new("ErrorInvalidPropertySet", text));
    }
    let named =
        keys.iter().filter(|(key, _)| change.index.as_ref().is_none_or(|index| index == key));
    Ok(named.map(|(key, slot)| (*slot, sent().find(|entry| has_key(entry, key)))).collect())
}
