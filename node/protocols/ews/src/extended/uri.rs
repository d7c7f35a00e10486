//! The names and types of MAPI properties.

use std::{collections::HashMap, sync::LazyLock};

use posthouse_exchange::mapi::{ItemClass, ItemField, PropertyName, PropertyType};
use uuid::Uuid;

use crate::{
    error::{Error, Result},
    xml::{Element, ElementExt, Xml, format_time, t},
};

const MAX_NAME_BYTES: usize = 512;
const TYPES: &str = "ApplicationTime Binary Boolean CLSID Currency Double Float Integer Long \
    Short String SystemTime";
/// The distinguished property sets (MS-OXPROPS §1.3.2). Stored keys name these sets and give the
/// GUID of all others, so the list must not change.
const SETS: [(&str, u128); 10] = [
    ("Address", 0x00062004_0000_0000_c000_000000000046),
    ("Appointment", 0x00062002_0000_0000_c000_000000000046),
    ("CalendarAssistant", 0x11000e07_b51b_40d6_af21_caa85edab1d0),
    ("Common", 0x00062008_0000_0000_c000_000000000046),
    ("InternetHeaders", 0x00020386_0000_0000_c000_000000000046),
    ("Meeting", 0x6ed8da90_450b_101b_98da_00aa003f1305),
    ("PublicStrings", 0x00020329_0000_0000_c000_000000000046),
    ("Sharing", 0x00062040_0000_0000_c000_000000000046),
    ("Task", 0x00062003_0000_0000_c000_000000000046),
    ("UnifiedMessaging", 0x4442858e_a9e3_4e80_b900_317a210cc15b),
];

/// The fields that each key names.
static FIELDS: LazyLock<HashMap<String, Vec<(ItemClass, ItemField)>>> = LazyLock::new(|| {
    let mut all = HashMap::<_, Vec<_>>::new();
    for class in ItemClass::ALL {
        for (name, kind, field) in class.properties() {
            all.entry(key_of(name, kind)).or_default().push((class, field));
        }
    }
    all
});

/// Identifies a MAPI property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ExtendedUri {
    /// The same text for each spelling, such as `0x0037 String`, `Common 0x8503 Boolean` or
    /// `PublicStrings 'Keywords' StringArray`.
    pub(super) key: String,
    tag: Option<u16>,
    /// The type of one value, which is one of [`TYPES`].
    pub(crate) value_type: &'static str,
    is_array: bool,
    /// Clients recognise a property only if its set is named as in their request.
    pub(crate) attributes: Vec<(&'static str, String)>,
}

impl ExtendedUri {
    /// Reads an `ExtendedFieldURI`.
    pub(crate) fn parse(element: &Element) -> Option<Self> {
        let attribute = |name| element.attribute_named(name);
        let full_type = attribute("PropertyType").filter(|name| *name != "BooleanArray")?;
        let single = full_type.strip_suffix("Array");
        let value_type =
            TYPES.split_whitespace().find(|known| *known == single.unwrap_or(full_type))?;
        let (tag, mut attributes, key) = match attribute("PropertyTag") {
            Some(tag) => {
                let tag = u16::try_from(parse_number(tag)?).ok()?;
                // Apple Mail ignores a tag in decimal.
                (Some(tag), vec![("PropertyTag", format!("{tag:#x}"))], format!("{tag:#06X}"))
            }
            None => {
                let (set_attribute, set) = parse_set(element)?;
                let (name_attribute, name) = parse_name(element)?;
                (None, vec![set_attribute, name_attribute], format!("{set} {name}"))
            }
        };
        attributes.push(("PropertyType", full_type.to_owned()));
        let (key, is_array) = (format!("{key} {full_type}"), single.is_some());
        Some(Self { key, tag, value_type, is_array, attributes })
    }

    /// Returns the tag, unless the property is a named one.
    pub(crate) fn tag(&self) -> Option<u16> {
        self.tag
    }

    /// Returns the fields that the property names in the classes that have it.
    pub(super) fn fields(&self) -> &'static [(ItemClass, ItemField)] {
        FIELDS.get(&self.key).map(Vec::as_slice).unwrap_or_default()
    }

    pub(crate) fn field(&self, class: ItemClass) -> Option<ItemField> {
        self.fields().iter().find(|(own, _)| *own == class).map(|(_, field)| *field)
    }

    /// Returns the `ExtendedProperty` element, unless there is no value.
    pub(super) fn property(&self, values: &[String]) -> Option<Xml> {
        let mut values = values.iter().map(|value| t("Value").text(value));
        let value = if self.is_array { t("Values").list(values) } else { values.next() }?;
        let mut uri = t("ExtendedFieldURI");
        uri.attributes.clone_from(&self.attributes);
        Some(t("ExtendedProperty").with(uri).with(value))
    }

    /// Returns the values of an `ExtendedProperty` element in their canonical form.
    pub(super) fn values(&self, property: &Element) -> Result<Vec<String>> {
        let all = property.children_named("Value").chain(property.list("Values"));
        let all: Option<Vec<_>> = all.map(|value| canonical(self.value_type, value)).collect();
        all.filter(|all| self.is_array || all.len() == 1).ok_or_else(|| {
            let text = format!("An extended property has no valid {} value.", self.value_type);
            Error::new("ErrorInvalidExtendedPropertyValue", text)
        })
    }
}

/// Returns the [key](ExtendedUri::key) of a property.
pub(super) fn key_of(name: PropertyName, kind: PropertyType) -> String {
    let array = if kind == PropertyType::MultipleString { "Array" } else { "" };
    let kind = type_name(kind);
    match name {
        PropertyName::Tag(tag) => format!("{tag:#06X} {kind}{array}"),
        PropertyName::Id(set, id) => format!("{set:?} {id:#06X} {kind}{array}"),
        PropertyName::Named(set, name) => format!("{set:?} '{name}' {kind}{array}"),
    }
}

/// Returns the name of the type of one value.
pub(super) fn type_name(kind: PropertyType) -> &'static str {
    match kind {
        PropertyType::Binary => "Binary",
        PropertyType::Boolean => "Boolean",
        PropertyType::Floating64 => "Double",
        PropertyType::Integer32 => "Integer",
        PropertyType::Integer64 => "Long",
        PropertyType::MultipleString | PropertyType::String => "String",
        PropertyType::Time => "SystemTime",
    }
}

/// An attribute for the response, and the part of the key that stands for it.
type Spelling = ((&'static str, String), String);

fn parse_set(element: &Element) -> Option<Spelling> {
    if let Some(name) = element.attribute_named("DistinguishedPropertySetId") {
        SETS.iter().find(|(known, _)| *known == name)?;
        return Some((("DistinguishedPropertySetId", name.into()), name.into()));
    }
    let text = element.attribute_named("PropertySetId")?;
    let id = Uuid::try_parse(text.trim()).ok()?;
    let known = SETS.iter().find(|(_, known)| *known == id.as_u128());
    let key = known.map_or_else(|| id.to_string(), |(name, _)| (*name).to_owned());
    let hyphenated = id.to_string();
    let spelling = if hyphenated.eq_ignore_ascii_case(text) { text.into() } else { hyphenated };
    Some((("PropertySetId", spelling), key))
}

fn parse_name(element: &Element) -> Option<Spelling> {
    if let Some(id) = element.attribute_named("PropertyId") {
        let id = i32::try_from(parse_number(id)?).ok()?;
        return Some((("PropertyId", id.to_string()), format!("{id:#06X}")));
    }
    let name = element.attribute_named("PropertyName");
    let name = name.filter(|name| (1..=MAX_NAME_BYTES).contains(&name.len()))?;
    Some((("PropertyName", name.into()), format!("'{name}'")))
}

/// Parses an integer in decimal, or in hexadecimal with the prefix `0x`.
pub(crate) fn parse_number(text: &str) -> Option<i64> {
    let text = text.trim();
    match text.strip_prefix("0x").or(text.strip_prefix("0X")) {
        Some(digits) => i64::from_str_radix(digits, 16).ok(),
        None => text.parse().ok(),
    }
}

/// Returns a value in a form that clients with strict parsers accept, or `None` if it is not valid.
pub(super) fn canonical(value_type: &str, value: &Element) -> Option<String> {
    let text = value.text();
    Some(match value_type {
        "String" => text.into_owned(),
        "Binary" => t("Value").base64(&value.base64_value().ok()?).text,
        "Boolean" => value.bool_value().ok()?.to_string(),
        "CLSID" => value.value::<Uuid>().ok()?.to_string(),
        "SystemTime" => format_time(value.time_value().ok()?),
        "Short" => value.value::<i16>().ok()?.to_string(),
        // Clients write bit masks without a sign.
        "Integer" => value.value().or(value.value().map(u32::cast_signed)).ok()?.to_string(),
        "Long" | "Currency" => value.value::<i64>().ok()?.to_string(),
        _ => {
            // A client may format a number with the decimal comma of its locale.
            let text = text.trim().replace(',', ".");
            text.parse().is_ok_and(f64::is_finite).then_some(text)?
        }
    })
}
