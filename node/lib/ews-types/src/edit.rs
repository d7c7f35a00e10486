//! The properties of an item by name. A whole item and an update are read into the same form.

use crate::{
    error::Result,
    xml::{Element, ElementExt},
};

/// A change of one property.
pub struct FieldChange<'a> {
    /// The name of the property's element.
    pub name: String,
    /// The entry and its part that an `IndexedFieldURI` names. Without one, the change concerns all
    /// entries.
    pub index: Option<String>,
    pub part: Option<String>,
    /// The property's element, or `None` if the property is deleted.
    pub value: Option<&'a Element>,
    /// The value is added to the existing one.
    pub appends: bool,
}

/// The changes of the properties that the schema names.
#[derive(Default)]
pub struct Edit<'a> {
    pub fields: Vec<FieldChange<'a>>,
}

impl<'a> Edit<'a> {
    /// Returns an edit that sets each of these properties.
    pub fn setting(properties: impl IntoIterator<Item = &'a Element>) -> Self {
        let change = |property: &'a Element| FieldChange {
            name: property.local_name().to_owned(),
            index: None,
            part: None,
            value: Some(property),
            appends: false,
        };
        Self { fields: properties.into_iter().map(change).collect() }
    }

    /// Returns the last change of a property.
    pub fn field(&self, name: &str) -> Option<&FieldChange<'a>> {
        self.fields.iter().rfind(|change| change.name == name)
    }

    /// Returns the element to which a property is set.
    pub fn value(&self, name: &str) -> Option<&'a Element> {
        self.field(name)?.value
    }

    /// Returns the new text of a property, which is empty if the property is deleted.
    pub fn text(&self, name: &str) -> Option<String> {
        Some(self.field(name)?.value.map(|value| value.text().into_owned()).unwrap_or_default())
    }
}

/// Returns `None` if the edit does not name a property, and `Some(None)` if it deletes it.
pub fn changed<T>(
    edit: &Edit<'_>,
    name: &str,
    parse: impl FnOnce(&Element) -> Result<T>,
) -> Result<Option<Option<T>>> {
    edit.field(name).map(|change| change.value.map(parse).transpose()).transpose()
}

/// Reads an enumerated property. Its deletion selects the first value of the table.
pub fn parse_enumerated<T: Copy>(
    edit: &Edit<'_>,
    name: &str,
    table: &[(&str, T)],
) -> Result<Option<T>> {
    let found = changed(edit, name, |value| {
        let text = value.text();
        table.iter().find(|(known, _)| *known == text.trim()).ok_or_else(|| value.invalid())
    })?;
    Ok(found.and_then(|found| found.or(table.first())).map(|(_, value)| *value))
}

pub fn parse_strings(edit: &Edit<'_>, name: &str) -> Option<Vec<String>> {
    let all = edit.field(name)?.value.into_iter().flat_map(Element::children);
    Some(all.map(|one| one.text().into_owned()).collect())
}
