//! Address patterns such as `{given}.{surname}`.

use serde::{Deserialize, Serialize};

use crate::{DomainId, name};

/// A pattern of a rule. It refers to its domain by id, so that it follows a rename.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddressPattern {
    /// The pattern of the local part. See [`NameParts::expand`].
    pub local: String,
    /// `None` selects the user's domain.
    pub domain: Option<DomainId>,
}

impl AddressPattern {
    /// Parses `local` or `local@domain`. Returns `None` if the pattern is invalid or `find_domain`
    /// does not know the domain.
    pub fn parse(text: &str, find_domain: impl Fn(&str) -> Option<DomainId>) -> Option<Self> {
        let (local, domain) = match text.trim().rsplit_once('@') {
            Some((local, host)) => (local, Some(find_domain(&name::domain(host)?)?)),
            None => (text.trim(), None),
        };
        NameParts::SAMPLE.expand(local)?;
        Some(Self { local: local.to_owned(), domain })
    }
}

/// The parts of a user's name from which addresses are formed.
#[derive(Clone, Copy, Debug)]
pub struct NameParts<'a> {
    /// The username.
    pub name: &'a str,
    pub given: &'a str,
    pub surname: &'a str,
}

impl NameParts<'_> {
    /// A name with which every valid pattern can be expanded.
    pub const SAMPLE: NameParts<'static> = NameParts { name: "a", given: "b", surname: "c" };

    /// Expands `{name}`, `{given}`, `{surname}`, the initials `{g}` and `{s}`, and prefixes such as
    /// `{given:3}`. Returns `None` if a part is missing or the result is not a valid local part.
    pub fn expand(&self, pattern: &str) -> Option<String> {
        let mut pieces = pattern.split('{');
        let mut local = pieces.next()?.to_owned();
        for piece in pieces {
            let (placeholder, text) = piece.split_once('}')?;
            local.push_str(&self.part(placeholder)?);
            local.push_str(text);
        }
        name::local(&local.replace(' ', "-"))
    }

    fn part(&self, placeholder: &str) -> Option<String> {
        let (field, length) = match (placeholder, placeholder.split_once(':')) {
            ("g", _) => ("given", 1),
            ("s", _) => ("surname", 1),
            (_, Some((field, length))) => (field, length.parse().ok()?),
            (_, None) => (placeholder, usize::MAX),
        };
        let whole = match field {
            "name" => self.name.trim().to_owned(),
            "given" => transliterate(self.given),
            "surname" => transliterate(self.surname),
            _ => return None,
        };
        let prefix: String = whole.chars().take(length).collect();
        Some(prefix.trim_end_matches(['-', '.']).to_owned()).filter(|part| !part.is_empty())
    }
}

/// Spells a personal name with lower-case ASCII letters and digits, and joins its words with hyphens.
fn transliterate(text: &str) -> String {
    let mut ascii = String::with_capacity(text.len());
    for letter in name::fold(text).chars() {
        ascii.push_str(match letter {
            'ä' => "ae",
            'ö' => "oe",
            'ü' => "ue",
            'ß' => "ss",
            _ => deunicode::deunicode_char(letter).unwrap_or_default(),
        });
    }
    ascii.retain(|letter| !matches!(letter, '\'' | '`' | '"'));
    ascii.make_ascii_lowercase();
    let words = ascii.split(|letter: char| !letter.is_ascii_alphanumeric());
    words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-")
}
