//! The properties of contacts.

use posthouse_ews_types::{
    contact::{
        ADDRESS_PARTS, ADDRESSES, COMPLETE_NAME, DICTIONARIES, TEXTS, Table, parse_fields,
        parse_photo,
    },
    dates::ClientZone,
};
use posthouse_exchange::{
    contact::{AddressKind, AnnualDate, Contact, ContactPatch, Field},
    formatted_notes,
};
use posthouse_groupware::upgrade_vcard_21;

use super::{
    Change, Context,
    common::{self, BodyChange, Common, parse_strings, strings},
};
use crate::{
    attachments,
    edit::Edit,
    error::Result,
    extended::ValuePath,
    ids::ItemRef,
    lookup::ObjectItem,
    messages::mime_content,
    shape::Shape,
    xml::{ElementExt, Xml, t},
};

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
        sensitivity: contact.sensitivity,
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
        let patch = ContactPatch {
            display_name: edit.text("DisplayName"),
            categories: parse_strings(edit, "Categories"),
            sensitivity: common::parse_sensitivity(edit)?,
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
    parse_fields(edit, &context.client, &mut change.patch)?;
    let attached = edit.value("Attachments").and_then(|all| all.children().last());
    change.patch.picture = match attached.and_then(|photo| photo.child_named("Content")) {
        Some(content) => Some(Some(content.base64_value()?)),
        None => parse_photo(edit)?,
    };
    Ok(Box::new(move |context, target| {
        let empty = || ContactPatch::default().create(&target.new_uid, context.now);
        change.apply(&target.content.map_or_else(empty, Ok)?, context.now)
    }))
}
