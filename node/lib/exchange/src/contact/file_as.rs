//! The name under which a contact is filed.
//!
//! Clients fill in this field even if the user has not chosen a value. The two forms that they
//! generate are not stored as text, so that they follow a later change of the name.

use posthouse_groupware::{Card, escape_text};

use super::{Contact, Field};
use crate::merge::{MergeError, is_same_text, replace_lines};

const PROPERTY: &str = "X-POSTHOUSE-FILE-AS";
/// The parameter that marks a value as generated from the name parts.
const ORDER: &str = "X-ORDER";
const SURNAME_FIRST: &str = "SURNAME-FIRST";

impl Contact {
    /// Returns [`Field::FilingName`], or else the display name.
    pub fn file_as(&self) -> &str {
        self.fields.get(&Field::FilingName).map_or(self.get(Field::FileAs), String::as_str)
    }

    fn surname_first(&self) -> String {
        let given = format!("{} {}", self.get(Field::FirstName), self.get(Field::MiddleName));
        let parts = [self.get(Field::LastName), given.trim()];
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(", ")
    }

    /// Reads the filing name. The name parts must have been read.
    pub(super) fn read_filing_name(&mut self, card: &Card<'_>) {
        let Some(line) = card.root().property(PROPERTY) else { return };
        let value = match line.has_parameter(ORDER, SURNAME_FIRST) {
            true => self.surname_first(),
            false => line.text().into_owned(),
        };
        self.set(Field::FilingName, &value);
    }
}

/// Returns the card with this filing name. An empty one restores the default.
pub(super) fn write(content: &[u8], name: &str) -> Result<Vec<u8>, MergeError> {
    let contact = Contact::read(content)?;
    let is_default = name.is_empty() || is_same_text(name, contact.get(Field::FileAs));
    let parameter = match is_same_text(name, &contact.surname_first()) {
        true => format!(";{ORDER}={SURNAME_FIRST}"),
        false => String::new(),
    };
    let line = (!is_default).then(|| format!("{PROPERTY}{parameter}:{}", escape_text(name)));
    Ok(replace_lines(content, "VCARD", Some(PROPERTY), line.as_slice()))
}
