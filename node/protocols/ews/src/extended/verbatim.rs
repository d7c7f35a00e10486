//! The fields that have neither a place in the item model nor a MAPI property of the same form. They
//! are stored under their names, which no property has, because its key ends with a type.

use posthouse_exchange::mapi::ItemClass;

use super::{Changes, Values};
use crate::{
    edit::Edit,
    error::Result,
    fields,
    shape::Shape,
    xml::{ElementExt, Xml, parse_bool, t},
};

const MAX_BYTES: usize = 255;
const FILE_AS_MAPPINGS: &str = "None LastCommaFirst FirstSpaceLast Company LastCommaFirstCompany \
    CompanyLastFirst LastFirst LastFirstCompany CompanyLastCommaFirst LastFirstSuffix \
    LastSpaceFirstCompany CompanyLastSpaceFirst LastSpaceFirst DisplayName FirstName \
    LastFirstMiddleSuffix LastName Empty";

struct Field {
    name: &'static str,
    /// The class whose items have the field, unless all do.
    class: Option<ItemClass>,
    /// Another client would fail to read a value that the schema does not allow.
    is_valid: fn(&str) -> bool,
}

const FIELDS: [Field; 5] = [
    Field {
        name: "Culture",
        class: None,
        is_valid: |text| text.chars().all(|ch| ch.is_ascii_alphanumeric() || ch == '-'),
    },
    Field {
        name: "IsResponseRequested",
        class: Some(ItemClass::Message),
        is_valid: |text| parse_bool(text).is_some(),
    },
    Field { name: "When", class: Some(ItemClass::Appointment), is_valid: |_| true },
    Field {
        name: "FileAsMapping",
        class: Some(ItemClass::Contact),
        is_valid: |text| FILE_AS_MAPPINGS.split(' ').any(|known| known == text),
    },
    Field {
        name: "PostalAddressIndex",
        class: Some(ItemClass::Contact),
        is_valid: |text| matches!(text, "None" | "Business" | "Home" | "Other"),
    },
];

fn of_class(class: ItemClass) -> impl Iterator<Item = &'static Field> {
    FIELDS.iter().filter(move |field| field.class.is_none_or(|own| own == class))
}

pub(crate) fn is_verbatim(name: &str) -> bool {
    FIELDS.iter().any(|field| field.name == name)
}

/// Returns the values that an edit writes, or an error if one is not valid.
pub(super) fn changes(class: ItemClass, edit: &Edit<'_>) -> Result<Changes> {
    let mut all = Changes::new();
    for field in of_class(class) {
        let Some(change) = edit.field(field.name) else { continue };
        let mut values = Vec::new();
        if let Some(value) = change.value.filter(|value| !value.text().trim().is_empty()) {
            let mut text = value.text().trim().to_owned();
            // The values are only displayed, so a long one must not cost the item.
            text.truncate(text.floor_char_boundary(MAX_BYTES));
            let is_valid = (field.is_valid)(&text);
            values.push(is_valid.then_some(text).ok_or_else(|| value.invalid())?);
        }
        all.push((field.name.to_owned(), values));
    }
    Ok(all)
}

pub(super) fn is_wanted(class: ItemClass, shape: &Shape) -> bool {
    of_class(class).any(|field| shape.wants(field.name))
}

/// Adds the stored values that a rendered item lacks.
pub(super) fn restore(stored: &Values, item: &mut Xml) {
    for Field { name, .. } in FIELDS {
        if let Some(values) = stored.get(name)
            && fields::has(&item.name, name)
            && item.child(name).is_none()
        {
            item.children.push(t(name).text(values.concat()));
        }
    }
}
