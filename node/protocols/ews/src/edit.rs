//! The properties that a client writes. A new item and an update are read into the same form.

use crate::{
    error::{Error, Result},
    extended::{self, ExtendedUri},
    fields,
    shape::PropertyPath,
    xml::{Element, ElementExt},
};

/// A change of one property.
pub(crate) struct FieldChange<'a> {
    /// The name of the property's element.
    pub(crate) name: String,
    /// The entry and its part that an `IndexedFieldURI` names. Without one, the change concerns all
    /// entries.
    pub(crate) index: Option<String>,
    pub(crate) part: Option<String>,
    /// The property's element, or `None` if the property is deleted.
    pub(crate) value: Option<&'a Element>,
    /// The value is added to the existing one.
    pub(crate) appends: bool,
}

#[derive(Default)]
pub(crate) struct Edit<'a> {
    pub(crate) fields: Vec<FieldChange<'a>>,
    /// The extended properties, each with its `ExtendedProperty` element unless it is deleted.
    pub(crate) extended: Vec<(ExtendedUri, Option<&'a Element>)>,
}

impl<'a> Edit<'a> {
    /// Reads the properties of a new item or folder.
    pub(crate) fn of_new(item: &'a Element) -> Result<Self> {
        let mut edit = Self::default();
        for property in item.children() {
            let path = match property.local_name() {
                "ExtendedProperty" => path_of(property.required("ExtendedFieldURI")?)?,
                name => PropertyPath::Field { name: name.to_owned(), index: None, part: None },
            };
            edit.push(path, Some(property), false);
        }
        extended::validate(&edit).map(|()| edit)
    }

    /// Reads the `Updates` of an `ItemChange` or a `FolderChange`.
    pub(crate) fn of_updates(change: &'a Element) -> Result<Self> {
        let mut edit = Self::default();
        for update in change.list("Updates") {
            let is_path = |child: &&Element| child.local_name().ends_with("FieldURI");
            let path = path_of(update.children().find(is_path).ok_or_else(|| update.invalid())?)?;
            let holder = update.children().find(|child| !is_path(child));
            let value = holder.and_then(|holder| holder.children().next());
            if value.is_none() && !update.local_name().starts_with("Delete") {
                return Err(update.invalid());
            }
            edit.push(path, value, update.local_name().starts_with("AppendTo"));
        }
        extended::validate(&edit).map(|()| edit)
    }

    fn push(&mut self, path: PropertyPath, value: Option<&'a Element>, appends: bool) {
        match path {
            PropertyPath::Field { name, index, part } => {
                self.fields.push(FieldChange { name, index, part, value, appends });
            }
            PropertyPath::Extended(uri) => self.extended.push((uri, value)),
        }
    }

    /// Returns the last change of a property.
    pub(crate) fn field(&self, name: &str) -> Option<&FieldChange<'a>> {
        self.fields.iter().rfind(|change| change.name == name)
    }

    /// Returns the element to which a property is set.
    pub(crate) fn value(&self, name: &str) -> Option<&'a Element> {
        self.field(name)?.value
    }

    /// Returns the new text of a property, which is empty if the property is deleted.
    pub(crate) fn text(&self, name: &str) -> Option<String> {
        Some(self.field(name)?.value.map(|value| value.text().into_owned()).unwrap_or_default())
    }

    /// Counts the changes of properties other than `stored`, which the caller ignores.
    pub(crate) fn count_unsupported(&self, stored: &[&str]) {
        let others = self.fields.iter().filter(|change| {
            !stored.contains(&change.name.as_str()) && !extended::is_verbatim(&change.name)
        });
        others.for_each(|change| fields::count_unsupported(&change.name));
    }
}

fn path_of(element: &Element) -> Result<PropertyPath> {
    PropertyPath::parse(element).ok_or_else(|| match element.local_name() {
        "ExtendedFieldURI" => {
            Error::of("ErrorInvalidExtendedProperty", "An extended property is not valid.")
        }
        _ => element.invalid(),
    })
}
