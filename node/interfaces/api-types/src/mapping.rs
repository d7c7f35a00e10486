//! The mapping of directory entries to accounts.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Which entries are mapped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SourceSelectionMode {
    /// All entries that match the filters.
    #[default]
    All,
    /// Only the selected entries.
    Chosen,
}

/// The customised parts of a source's mapping. Everything else uses the defaults for its kind of
/// directory.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MappingInput {
    /// The attributes for each field. The first one with a value is used, and an empty list leaves
    /// the field empty.
    #[serde(default)]
    pub attributes: BTreeMap<String, Vec<String>>,
    /// The LDAP filter for each class. An empty filter maps no entries of that class. Not supported
    /// for Active Directory.
    #[serde(default)]
    pub filters: BTreeMap<String, String>,
    /// The search bases. If the list is empty, the base of the source is used. Not supported for
    /// Active Directory.
    #[serde(default)]
    pub bases: Vec<String>,
    /// The Kerberos realm. If empty, the directory's domain in upper case is used.
    #[serde(default)]
    pub realm: String,
    /// Which entries are mapped.
    #[serde(default)]
    pub mode: SourceSelectionMode,
    /// The keys of the users, groups and other entries that are mapped in `chosen` mode. Selecting
    /// a group includes all its members.
    #[serde(default)]
    pub chosen: Vec<String>,
    /// How users' password changes are sent to the directory.
    #[serde(default)]
    pub password_change: SourcePasswordChangeMethod,
    /// The number of hours for which cached passwords are accepted while the directory is
    /// unreachable; 0 disables the cache. If omitted, the global setting applies.
    #[serde(default)]
    pub cached_passwords_hours: Option<u64>,
}

/// How the password changes of a source's users are sent to the directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SourcePasswordChangeMethod {
    /// The method depends on the kind of directory.
    #[default]
    Auto,
    /// Through LDAP.
    Ldap,
    /// Through the KDC (kpasswd).
    Kerberos,
    /// Password changes are disabled.
    Never,
}

/// The mapping of one field.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct FieldMappingView {
    /// The field name.
    pub name: String,
    /// A description of the field.
    pub description: String,
    /// The default attributes for this kind of directory.
    pub defaults: Vec<String>,
    /// The attributes in use.
    pub attributes: Vec<String>,
}

/// The mapping of one class of entries.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ClassMappingView {
    /// The class name.
    pub name: String,
    /// The default filter for this kind of directory; empty if no entries are mapped.
    pub default: String,
    /// The filter in use.
    pub filter: String,
}

/// The mapping of a source.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MappingView {
    /// The customised values.
    pub mapping: MappingInput,
    /// All fields that can be changed.
    pub fields: Vec<FieldMappingView>,
    /// All classes; empty for Active Directory, whose classes are fixed.
    pub classes: Vec<ClassMappingView>,
    /// The reason why the stored mapping is unusable; empty if it is valid.
    pub problem: String,
}

/// An entry on which to preview a mapping.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MappingPreviewInput {
    /// Login name, address, name, key or distinguished name.
    pub entry: String,
    /// The mapping to preview. The default is the stored mapping.
    #[serde(default)]
    pub mapping: Option<MappingInput>,
}

/// Accounts to select or deselect.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SourceSelectionInput {
    /// The entries, each given by login name, address, name, key or distinguished name.
    pub entries: Vec<String>,
    /// Whether to deselect the accounts instead of selecting them.
    #[serde(default)]
    pub remove: bool,
}
