//! The properties that a client writes. A new item and an update are read into the same form.

use std::ops::{Deref, DerefMut};

use posthouse_ews_types::edit::Edit as NamedEdit;
pub(crate) use posthouse_ews_types::edit::FieldChange;

use crate::{
    error::{Error, Result},
    extended::{self, ExtendedUri},
    fields,
    shape::PropertyPath,
    xml::{Element, ElementExt},
};

#[derive(Default)]
pub(crate) struct Edit<'a> {
    /// The properties that the schema names.
    pub(crate) named: NamedEdit<'a>,
    /// The extended properties, each with its `ExtendedProperty` element unless it is deleted.
    pub(crate) extended: Vec<(ExtendedUri, Option<&'a Element>)>,
}

impl<'a> Deref for Edit<'a> {
    type Target = NamedEdit<'a>;

    fn deref(&self) -> &NamedEdit<'a> {
        &self.named
    }
}

impl DerefMut for Edit<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.named
    }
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
                return Err(update.invalid().into());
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
        _ => element.invalid().into(),
    })
}
