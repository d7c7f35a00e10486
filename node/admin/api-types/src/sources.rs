//! The API types for previewing and synchronising external directories.

use serde::Serialize;
use utoipa::ToSchema;

/// The accounts that a source would provide.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct SourcePreview {
    /// The domain controller that responded.
    pub controller: String,
    /// Users that would be mapped.
    pub users: usize,
    /// Groups.
    pub groups: usize,
    /// Contacts.
    pub contacts: usize,
    /// Rooms and equipment.
    pub resources: usize,
    /// Other features that were recognised: shared mailboxes, hidden users and lists with sender
    /// restrictions.
    pub understood: Vec<SourceFinding>,
    /// A sample of at most 50 accounts.
    pub sample: Vec<SourcePreviewEntry>,
    /// Warnings, one sentence each.
    pub warnings: Vec<String>,
}

/// A feature that was recognised in a directory.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct SourceFinding {
    /// A short description.
    pub what: String,
    /// The number of entries with this feature.
    pub count: usize,
}

impl SourcePreview {
    /// The maximum number of entries in the sample.
    pub const SAMPLE: usize = 50;
}

/// A field of an entry.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct SourceFieldPreview {
    /// Name of the field.
    pub field: String,
    /// The attributes or rules that are consulted.
    pub attributes: Vec<String>,
    /// The first few values in the entry.
    pub values: Vec<String>,
}

/// A directory entry and how it would be mapped.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct SourceEntryPreview {
    /// Distinguished name.
    pub dn: String,
    /// The key that identifies the entry; empty if it is not mapped.
    pub key: String,
    /// The resulting account; null if the entry is not mapped.
    pub account: Option<SourcePreviewEntry>,
    /// The fields with the entry's values.
    pub fields: Vec<SourceFieldPreview>,
    /// The login names.
    pub login_names: Vec<String>,
    /// Kerberos principals.
    pub principals: Vec<String>,
    /// Addresses besides the name.
    pub addresses: Vec<String>,
    /// Direct members that a group lists.
    pub members: usize,
    /// Warnings, one sentence each.
    pub warnings: Vec<String>,
}

/// An account that a source would provide.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct SourcePreviewEntry {
    /// `user`, `group`, `resource` or `contact`.
    pub kind: String,
    /// Login name or group name.
    pub name: String,
    /// The display name.
    pub display_name: String,
    /// The primary address.
    pub mail: String,
    /// The reason why the account would be disabled; empty if it would be enabled.
    pub state: String,
}

/// The result of synchronising a source.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct SourceReport {
    /// The number of accounts created or updated.
    pub changed: usize,
    /// The number of accounts disabled because they were deleted or disabled in the directory.
    pub disabled: usize,
    /// The number of removals that were withheld because they exceed the threshold. The accounts
    /// stay until the removals are confirmed.
    pub withheld: usize,
    /// Notes for the administrator, one sentence each.
    pub notes: Vec<String>,
}
