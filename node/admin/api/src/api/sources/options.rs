//! Converts between the mapping in the API and the stored options of a source.

use posthouse_api_types::{MappingInput, SourcePasswordChangeMethod, SourceSelectionMode};
use posthouse_directory::SourceKind;
use posthouse_sources::{PasswordChange, SelectionMode, SourceOptions, options::FIELDS};

use crate::Problem;

/// Validates the mapping for the given kind of directory.
pub(crate) fn from_mapping(
    mapping: &MappingInput,
    kind: SourceKind,
) -> Result<SourceOptions, Problem> {
    let trimmed = |text: &String| text.trim().to_owned();
    let list = |list: &Vec<String>| -> Vec<String> {
        list.iter().map(trimmed).filter(|text| !text.is_empty()).collect()
    };
    let options = SourceOptions {
        attributes: mapping.attributes.iter().map(|(name, a)| (name.clone(), list(a))).collect(),
        filters: mapping.filters.iter().map(|(name, f)| (name.clone(), trimmed(f))).collect(),
        bases: list(&mapping.bases),
        realm: trimmed(&mapping.realm),
        mode: match mapping.mode {
            SourceSelectionMode::All => SelectionMode::All,
            SourceSelectionMode::Chosen => SelectionMode::Chosen,
        },
        chosen: list(&mapping.chosen),
        password_change: match mapping.password_change {
            SourcePasswordChangeMethod::Auto => PasswordChange::Auto,
            SourcePasswordChangeMethod::Ldap => PasswordChange::Ldap,
            SourcePasswordChangeMethod::Kerberos => PasswordChange::Kerberos,
            SourcePasswordChangeMethod::Never => PasswordChange::Never,
        },
        cached_passwords_hours: mapping.cached_passwords_hours,
    };
    options.validate(kind).map_err(|bad| Problem::invalid("mapping", bad.to_string()))?;
    let fixed = |name: &&String| {
        FIELDS.iter().any(|row| row.name == name.as_str() && !row.is_editable(kind))
    };
    let unused = match kind == SourceKind::ActiveDirectory {
        true if !options.bases.is_empty() => Some("bases"),
        true if !options.filters.is_empty() => Some("filters"),
        _ => options.attributes.keys().find(fixed).map(String::as_str),
    };
    match unused {
        Some(name) => {
            let text = format!("{name} cannot be set for this type of directory");
            Err(Problem::invalid("mapping", text))
        }
        None => Ok(options),
    }
}

/// Returns the mapping that describes the options.
pub(crate) fn to_mapping(options: &SourceOptions) -> MappingInput {
    MappingInput {
        attributes: options.attributes.clone(),
        filters: options.filters.clone(),
        bases: options.bases.clone(),
        realm: options.realm.clone(),
        mode: match options.mode {
            SelectionMode::All => SourceSelectionMode::All,
            SelectionMode::Chosen => SourceSelectionMode::Chosen,
        },
        chosen: options.chosen.clone(),
        password_change: match options.password_change {
            PasswordChange::Auto => SourcePasswordChangeMethod::Auto,
            PasswordChange::Ldap => SourcePasswordChangeMethod::Ldap,
            PasswordChange::Kerberos => SourcePasswordChangeMethod::Kerberos,
            PasswordChange::Never => SourcePasswordChangeMethod::Never,
        },
        cached_passwords_hours: options.cached_passwords_hours,
    }
}
