//! Turns the MAPI properties that a client writes into changes of the fields that they name.

use posthouse_exchange::mapi::{ItemClass, ItemField, PropertyType};

use super::{Source, ValuePath, kept, uri::key_of, verbatim};
use crate::{
    edit::{Edit, FieldChange},
    error::Result,
    xml::{Element, parse_time},
};

/// MAPI writes a time in the year 4501 for "none". This is the start of the year 4500.
pub(crate) const NO_TIME: i64 = 79_839_129_600;

/// The changes of fields that an edit does not state as such.
#[derive(Default)]
pub(crate) struct Implied(Vec<(ValuePath, Option<Element>)>);

impl Implied {
    /// Reads the extended properties of an edit. A field overrides its properties.
    pub(crate) fn of(class: ItemClass, edit: &Edit<'_>) -> Result<Self> {
        let mut implied = Self::default();
        for (field, values) in written(class, edit)? {
            let source = Source::of_field(field);
            let path = match field {
                ItemField::IsPrivate => {
                    implied.set_privacy(edit, values == ["true"]);
                    continue;
                }
                // The plain text must not replace the formatted content.
                ItemField::Body if edit.field("MimeContent").is_some() => continue,
                ItemField::Body => Some(ValuePath::of("Body")),
                _ => source.path(),
            };
            if let Some(path) = path.filter(|path| !is_stated(*path, edit)) {
                implied.push(path, &source.to_field(values)?);
            }
        }
        Ok(implied)
    }

    pub(super) fn push(&mut self, path: ValuePath, texts: &[String]) {
        self.0.push((path, path.to_element(texts)));
    }

    /// PidLidPrivate yields to a sensitivity, unless that would reveal a private item.
    fn set_privacy(&mut self, edit: &Edit<'_>, is_private: bool) {
        let path = ValuePath::of("Sensitivity");
        let implied = self.0.iter().find(|(own, _)| *own == path).and_then(|(_, one)| one.as_ref());
        let stated = edit.value(path.name).or(implied).map(|one| one.text().trim().to_owned());
        match (is_private, stated.as_deref()) {
            (true, None | Some("Normal")) => self.push(path, &["Private".to_owned()]),
            (false, None) => self.push(path, &["Normal".to_owned()]),
            _ => {}
        }
    }

    /// Returns an edit with these changes, after checking the fields that only EWS stores.
    pub(crate) fn add_to<'a>(&'a self, class: ItemClass, mut edit: Edit<'a>) -> Result<Edit<'a>> {
        edit.fields.extend(self.0.iter().map(|(path, value)| FieldChange {
            name: path.name.to_owned(),
            index: path.key.map(Into::into),
            part: path.part.map(Into::into),
            value: value.as_ref(),
            appends: false,
        }));
        verbatim::changes(class, &edit)?;
        kept::validate(class, &edit).map(|()| edit)
    }
}

/// A property that consists of entries or parts states only those that it contains.
fn is_stated(path: ValuePath, edit: &Edit<'_>) -> bool {
    let is_whole = path.key.or(path.part).is_none();
    path.written(edit).is_some_and(|values| is_whole || !values.is_empty())
}

/// Returns the values of each field that an edit writes by a property. Of several properties, the
/// first in the table that has a value counts, and only the principal one deletes the field.
fn written(class: ItemClass, edit: &Edit<'_>) -> Result<Vec<(ItemField, Vec<String>)>> {
    let mut all: Vec<(ItemField, Vec<String>)> = Vec::new();
    if edit.extended.is_empty() {
        return Ok(all);
    }
    for (name, kind, field) in class.properties() {
        let key = key_of(name, kind);
        let Some((uri, property)) = edit.extended.iter().rfind(|(uri, _)| uri.key == key) else {
            continue;
        };
        let mut values = property.map(|one| uri.values(one)).transpose()?.unwrap_or_default();
        if kind == PropertyType::Time {
            values.retain(|time| parse_time(time).is_some_and(|time| time < NO_TIME));
        }
        let is_principal =
            class.properties().find(|one| one.2 == field) == Some((name, kind, field));
        match all.iter_mut().find(|(earlier, _)| *earlier == field) {
            Some((_, earlier)) if earlier.is_empty() => *earlier = values,
            Some(_) => {}
            None if values.is_empty() && !is_principal => {}
            None => all.push((field, values)),
        }
    }
    Ok(all)
}
