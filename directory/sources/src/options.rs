//! The mapping of a source: the attribute table, the filters and the selection of accounts.
//!
//! All defaults are declared in [`FIELDS`] and [`CLASSES`], from which the guide's tables are
//! generated. [`SourceOptions`] holds the administrator's overrides and is stored as a document in
//! [`posthouse_directory::DocumentSpace::SourceOptions`].

mod error;
mod fields;
mod rules;

use std::collections::{BTreeMap, BTreeSet, HashSet};

use data_encoding::HEXLOWER;
use posthouse_directory::{Directory, Document, DocumentSpace, Feature, SourceId, SourceKind};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

pub use fields::{CLASSES, ClassRow, EntryClass, FIELDS, Field, FieldRow, mapping_markdown};
pub(crate) use rules::{
    EntryRule, expiry, filetime_to_millis, format_generalized_time, parse_generalized_time,
    split_time_format,
};

use crate::SourceError;
pub use error::OptionsError;

/// The maximum number of attributes per field.
const MAX_ATTRIBUTES: usize = 16;
const MAX_FILTER_BYTES: usize = 8 * 1024;
/// The maximum number of search bases per source.
const MAX_BASES: usize = 64;
/// The maximum number of individually selected accounts and groups.
const MAX_SELECTED: usize = 5_000;
/// The maximum length of a key or a search base, in bytes.
const MAX_TEXT: usize = 1_024;
/// The maximum lifetime of a cached password, which equals the limit of the global setting.
const MAX_CACHED_HOURS: u64 = 8_760;

/// The administrator's settings for a source, other than its connection settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SourceOptions {
    /// The attributes for each field name ([`FIELDS`]). The first attribute with a value is used,
    /// and an empty list leaves the field empty. Fields that are not listed use the defaults for
    /// the kind of directory.
    pub attributes: BTreeMap<String, Vec<String>>,
    /// The LDAP filter (RFC 4515) for each class ([`CLASSES`]). An empty filter excludes the class.
    /// It does not apply to Active Directory.
    pub filters: BTreeMap<String, String>,
    /// The search bases. If the list is empty, the source's base is used. It does not apply to
    /// Active Directory.
    pub bases: Vec<String>,
    /// The Kerberos realm. If it is empty, the directory's domain in upper case is used.
    pub realm: String,
    pub mode: SelectionMode,
    /// The keys ([`format_key`]) of the entries that are mapped in [`SelectionMode::Chosen`].
    /// Selecting a group also selects its direct and nested members.
    pub chosen: Vec<String>,
    pub password_change: PasswordChange,
    /// For how many hours a user's last verified password is accepted while the source is
    /// unreachable. 0 disables caching, and `None` uses the global setting
    /// [`posthouse_directory::key::CACHED_PASSWORDS_HOURS`].
    pub cached_passwords_hours: Option<u64>,
}

impl Document for SourceOptions {
    const SPACE: DocumentSpace = DocumentSpace::SourceOptions;
    type Key = SourceId;
}

/// The method by which users of a source change their passwords through Posthouse.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PasswordChange {
    /// The method depends on the kind of directory. Active Directory prefers LDAP, Open Directory
    /// uses Kerberos, and other directories use the LDAP extended operation.
    #[default]
    Auto,
    Ldap,
    /// The Kerberos change password protocol (RFC 3244).
    Kerberos,
    /// Password changes are disabled.
    Never,
}

/// Which entries are mapped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SelectionMode {
    /// All entries that match the filters.
    #[default]
    All,
    /// Only the entries that an administrator selected.
    Chosen,
}

impl SourceOptions {
    /// Performs all validation that does not need the directory.
    pub fn validate(&self, kind: SourceKind) -> Result<(), OptionsError> {
        for (name, attributes) in &self.attributes {
            let row = fields::find_field(name).ok_or_else(|| {
                let names: Vec<_> = FIELDS.iter().map(|row| row.name).collect();
                OptionsError::UnknownField(name.clone(), names.join(", "))
            })?;
            validate_attributes(row, attributes)?;
        }
        for (name, filter) in &self.filters {
            if fields::find_class(name).is_none() {
                let names: Vec<_> = CLASSES.iter().map(|row| row.name).collect();
                return Err(OptionsError::UnknownClass(name.clone(), names.join(", ")));
            }
            validate_filter(filter)?;
        }
        if self.bases.len() > MAX_BASES {
            return Err(OptionsError::TooMany(format!("{MAX_BASES} search bases")));
        }
        for base in &self.bases {
            if base.len() > MAX_TEXT || crate::dn::normalize(base).is_none() {
                return Err(OptionsError::BadBase(base.clone()));
            }
        }
        if self.chosen.len() > MAX_SELECTED || self.chosen.iter().any(|key| key.len() > MAX_TEXT) {
            let text =
                format!("{MAX_SELECTED} selected accounts; select a group, or map all accounts");
            return Err(OptionsError::TooMany(text));
        }
        if self.cached_passwords_hours.is_some_and(|hours| hours > MAX_CACHED_HOURS) {
            return Err(OptionsError::CacheTimeTooLong(MAX_CACHED_HOURS));
        }
        let realm_fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
        if self.realm.len() > 255 || !self.realm.chars().all(realm_fits) {
            return Err(OptionsError::BadAttribute {
                field: "realm".into(),
                text: self.realm.clone(),
                expected: "a Kerberos realm",
            });
        }
        let options = EffectiveOptions::new(kind, self.clone());
        for needed in [Field::Key, Field::Login] {
            if kind != SourceKind::ActiveDirectory && options.attributes(needed).is_empty() {
                return Err(OptionsError::MissingField(fields::field_name(needed)));
            }
        }
        Ok(())
    }

    /// Loads the options of a source, or returns the defaults if none are stored.
    pub fn load(directory: &Directory, source: SourceId) -> Result<Self, OptionsError> {
        let stored =
            directory.get(source).map_err(|error| OptionsError::Unreadable(error.to_string()))?;
        Ok(stored.unwrap_or_default())
    }

    /// Returns the configured Kerberos realm, or the default for the directory's domain.
    pub fn realm_for(&self, directory_domain: &str) -> String {
        match self.realm.trim() {
            "" => directory_domain.trim_end_matches('.').to_uppercase(),
            realm => realm.to_uppercase(),
        }
    }

    /// Serialises the options for storage.
    pub fn to_document(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

fn validate_attributes(row: &FieldRow, attributes: &[String]) -> Result<(), OptionsError> {
    if attributes.len() > MAX_ATTRIBUTES {
        return Err(OptionsError::TooMany(format!("{MAX_ATTRIBUTES} attributes for {}", row.name)));
    }
    for text in attributes {
        if row.field.is_disclosed() && crate::address_book::is_secret_attribute(text) {
            return Err(OptionsError::Secret { field: row.name, name: text.clone() });
        }
        let (is_valid, expected) = match row.field {
            field if field.is_rule() => (
                EntryRule::parse(text).is_some(),
                "a rule such as employeeType=Room, authAuthority~;DisabledUser; or userAccountControl&2",
            ),
            Field::Expires => (
                rules::split_time_format(text).is_some_and(|(name, _)| is_attribute_name(name)),
                "an attribute followed by a colon and its time format, such as shadowExpire:days \
                 or krbPrincipalExpiration:time",
            ),
            _ => (is_attribute_name(text), "an attribute name"),
        };
        if !is_valid {
            return Err(OptionsError::BadAttribute {
                field: row.name.to_owned(),
                text: text.clone(),
                expected,
            });
        }
    }
    Ok(())
}

/// Returns whether `text` is an attribute description without options (RFC 4512 §2.5) or an OID.
fn is_attribute_name(text: &str) -> bool {
    !text.is_empty()
        && text.len() <= 128
        && text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'.' | b'_'))
}

fn validate_filter(filter: &str) -> Result<(), OptionsError> {
    let filter = filter.trim();
    let bad = || OptionsError::BadFilter(filter.chars().take(200).collect());
    if filter.is_empty() {
        return Ok(());
    }
    if filter.len() > MAX_FILTER_BYTES || !(filter.starts_with('(') && filter.ends_with(')')) {
        return Err(bad());
    }
    ldap3::parse_filter(filter).map(|_| ()).map_err(|_| bad())
}

/// [`SourceOptions`] combined with the defaults for a kind of directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EffectiveOptions {
    kind: SourceKind,
    overrides: SourceOptions,
    /// The features of fields that some node lacks. Those fields are not mapped.
    missing: Vec<Feature>,
}

impl EffectiveOptions {
    /// Applies the administrator's overrides to the defaults for `kind`.
    pub fn new(kind: SourceKind, overrides: SourceOptions) -> Self {
        Self { kind, overrides, missing: Vec::new() }
    }

    /// Loads and validates the stored options of a source.
    pub(crate) fn load(
        directory: &Directory,
        source: SourceId,
        kind: SourceKind,
    ) -> Result<Self, SourceError> {
        let overrides = SourceOptions::load(directory, source).and_then(|overrides| {
            overrides.validate(kind)?;
            Ok(overrides)
        });
        let features = FIELDS.iter().filter_map(|row| row.field.feature());
        let missing = features.filter(|feature| !directory.supports(*feature)).collect();
        overrides
            .map(|overrides| Self { kind, overrides, missing })
            .map_err(SourceError::BadMapping)
    }

    /// Returns the attributes of a field, in order of precedence.
    pub fn attributes(&self, field: Field) -> Vec<&str> {
        let row = FIELDS.iter().find(|row| row.field == field);
        let is_missing = field.feature().is_some_and(|feature| self.missing.contains(&feature));
        let Some(row) = row.filter(|_| !is_missing) else { return Vec::new() };
        match self.overrides.attributes.get(row.name) {
            Some(overrides) => overrides.iter().map(String::as_str).collect(),
            None => row.defaults(self.kind).to_vec(),
        }
    }

    /// Returns whether all nodes can store [`posthouse_directory::PersonDetails`].
    pub(crate) fn supports_person_details(&self) -> bool {
        !self.missing.contains(&Feature::PersonDetails)
    }

    /// Returns all attributes in the mapping table, except photos.
    pub(crate) fn requested_attributes(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for row in FIELDS {
            for text in self.attributes(row.field) {
                let name = match row.field {
                    Field::Photo => continue,
                    field if field.is_rule() => EntryRule::parse(text).map(|rule| rule.attribute()),
                    Field::Expires => split_time_format(text).map(|(name, _)| name),
                    _ => Some(text),
                };
                names.extend(name.map(str::to_owned));
            }
        }
        names
    }

    /// Returns the filter of a class, or `None` if the class is not mapped.
    pub fn filter(&self, class: EntryClass) -> Option<&str> {
        let row = CLASSES.iter().find(|row| row.class == class)?;
        let filter = match self.overrides.filters.get(row.name) {
            Some(overrides) => overrides.trim(),
            None => row.default_filter(self.kind),
        };
        (!filter.is_empty()).then_some(filter)
    }

    /// Returns the search bases that override the source's base.
    pub(crate) fn bases(&self) -> &[String] {
        &self.overrides.bases
    }

    /// Returns the configured Kerberos realm, or the default for the directory's domain.
    pub(crate) fn realm(&self, directory_domain: &str) -> String {
        self.overrides.realm_for(directory_domain)
    }

    /// Returns the keys of the selected entries, or `None` if all entries are mapped.
    pub(crate) fn selected_keys(&self) -> Option<HashSet<Vec<u8>>> {
        (self.overrides.mode == SelectionMode::Chosen)
            .then(|| self.overrides.chosen.iter().map(|text| parse_key(self.kind, text)).collect())
    }

    pub(crate) fn validate_filter(&self, filter: &str) -> Result<(), SourceError> {
        validate_filter(filter).map_err(|_| SourceError::BadFilter(filter.to_owned()))
    }

    /// Returns whether accounts are selected individually. This needs full syncs, because a user's
    /// entry does not change when the user joins a selected group.
    pub(crate) fn is_selective(&self) -> bool {
        self.overrides.mode == SelectionMode::Chosen
    }

    /// Returns a string that changes whenever the selection or the mapping does, for comparison
    /// with an earlier sync.
    pub(crate) fn fingerprint(&self) -> String {
        let overrides = match self.overrides == SourceOptions::default() {
            true => String::new(),
            false => self.overrides.to_document(),
        };
        // The stored suffix forces a full sync once all nodes support more fields.
        let field_set = if self.missing.is_empty() { 68 } else { 8 };
        format!("{overrides} {field_set}")
    }
}

/// Formats a key as administrators see and enter it.
pub fn format_key(kind: SourceKind, key: &[u8]) -> String {
    match (<[u8; 16]>::try_from(key), kind) {
        (Ok(bytes), SourceKind::ActiveDirectory) => Uuid::from_bytes_le(bytes).to_string(),
        (Ok(bytes), _) => Uuid::from_bytes(bytes).to_string(),
        (Err(_), _) => match std::str::from_utf8(key) {
            Ok(text) => text.to_owned(),
            Err(_) => HEXLOWER.encode(key),
        },
    }
}

/// Returns whether a key is a UUID. All other keys are text. The two forms come from different
/// attributes, so one entry can have both a UUID and a text key, whereas two different text keys
/// identify different entries even if their lengths differ.
pub fn is_uuid(key: &[u8]) -> bool {
    key.len() == 16
}

/// Parses a key: a UUID into its bytes, and anything else into lower-case text.
pub fn parse_key(kind: SourceKind, text: &str) -> Vec<u8> {
    let text = text.trim();
    match (Uuid::try_parse(text), kind) {
        (Ok(uuid), SourceKind::ActiveDirectory) => uuid.to_bytes_le().to_vec(),
        (Ok(uuid), _) => uuid.as_bytes().to_vec(),
        (Err(_), _) => text.to_lowercase().into_bytes(),
    }
}

#[cfg(test)]
mod tests;
