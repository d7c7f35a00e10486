//! Translates between the names in a file and the ids of the API.

use serde_json::Value;
use unicode_normalization::UnicodeNormalization;

use crate::{
    Model, SecretReference,
    kind::{Naming, Target},
    kinds::adapters::{is_secret_setting, is_token},
    model::{Key, Section},
    state::State,
    values::{set_at, text},
};

/// Begins the stand-in for the id of an object that does not exist yet. The name follows.
pub(crate) const AWAITED: char = '\u{1}';

/// Returns a domain name as the server stores it.
pub(crate) fn fold_domain(name: &str) -> String {
    let lower = name.trim().to_lowercase();
    if lower.is_ascii() { lower } else { idna::domain_to_ascii(&lower).unwrap_or(lower) }
}

/// Removes differences in case and Unicode form, as the server does in the names of accounts.
fn fold_local_part(name: &str) -> String {
    match name.is_ascii() {
        true => name.to_ascii_lowercase(),
        false => name.nfkc().flat_map(char::to_lowercase).nfc().collect(),
    }
}

/// Returns an address, or a local part, as the server stores it.
pub(crate) fn fold_address(address: &str) -> String {
    match address.trim().rsplit_once('@') {
        Some((local, domain)) => format!("{}@{}", fold_local_part(local), fold_domain(domain)),
        None => fold_local_part(address.trim()),
    }
}

/// Returns a name without the number that tells it from an equal one.
pub(crate) fn without_number(name: &str) -> &str {
    let parts = name.strip_suffix(')').and_then(|rest| rest.rsplit_once(" ("));
    parts.filter(|(_, number)| number.parse::<u32>().is_ok()).map_or(name, |(name, _)| name)
}

impl Target {
    pub(crate) fn noun(self) -> &'static str {
        match self {
            Self::Domain => "domain",
            Self::Template => "template",
            Self::Account => "account",
            Self::Group | Self::GroupOfRule => "group",
        }
    }
}

impl Model {
    /// Returns the key for any spelling of a name.
    pub(crate) fn key(&self, section: usize, name: &str) -> Key {
        let named = self.sections[section].parent.unwrap_or(section);
        let name = match self.sections[named].kind.naming {
            Naming::None | Naming::Label(_) => name.trim().to_lowercase(),
            Naming::Address(_) if !name.contains('@') => fold_domain(name),
            _ => fold_address(name),
        };
        Key { section, name }
    }

    /// Returns the keys that a reference can mean. A prefix such as `groups:` selects a section.
    pub(crate) fn keys_for(&self, target: Target, name: &str) -> Vec<Key> {
        let all = self.sections.iter().enumerate();
        let all = all.filter(|(_, section)| section.kind.targets.contains(&target));
        let prefixed = name.split_once(':').and_then(|(prefix, name)| {
            let (position, _) = all.clone().find(|(_, section)| section.name() == prefix)?;
            Some(vec![self.key(position, name)])
        });
        prefixed.unwrap_or_else(|| all.map(|(position, _)| self.key(position, name)).collect())
    }
}

impl Section {
    /// Returns the variable that an export names for a secret. No two secrets get the same.
    pub(crate) fn variable(&self, name: &str, field: &str) -> SecretReference {
        let is_plain =
            name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '.');
        let hash = format!("{:.6}", blake3::hash(name.as_bytes()).to_hex());
        let hash = if is_plain || self.is_settings() { "" } else { &hash };
        let (parent, child) = self.kind.section.split_once('.').unwrap_or((self.name(), ""));
        let text = ["posthouse", parent, name, hash, child, field].join("_").to_ascii_uppercase();
        let words =
            text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
        SecretReference::Env(Vec::from_iter(words).join("_"))
    }
}

impl State<'_> {
    /// Returns the name for an id. The id of an object that is gone stays, because leaving it out
    /// could turn a restriction into none.
    fn reference_to(&self, target: Target, id: &str) -> String {
        let Some(key) = self.by_id.get(id) else {
            return id.trim_start_matches(AWAITED).to_owned();
        };
        let name = &self.objects[key].name;
        let candidates = self.model.keys_for(target, name);
        match candidates.iter().any(|other| other != key && self.objects.contains_key(other)) {
            true => format!("{}:{name}", self.model.of(key).name()),
            false => name.clone(),
        }
    }

    /// Returns fields as a file has them: with names, and without the secrets among their texts.
    pub(crate) fn presented(&self, section: &Section, name: &str, mut fields: Value) -> Value {
        section
            .shape
            .convert_references(&mut fields, &mut |target, id| self.reference_to(target, id));
        if section.is_settings() && is_secret_setting(name, &fields["value"]) {
            set_at(&mut fields, "value", section.variable(name, "").to_value());
        }
        for field in section.kind.sensitive {
            if is_token(text(&fields[field])) {
                set_at(&mut fields, field, section.variable(name, field).to_value());
            }
        }
        fields
    }
}
