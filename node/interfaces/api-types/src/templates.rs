//! Templates for users.

use std::collections::BTreeMap;

use posthouse_directory::{Document, DocumentSpace};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::accounts::AdminRole;

/// The initial settings of new local users, or the settings that account rules give synchronised
/// users.
// The directory reads some members by their names, as `RuleTemplate`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Template {
    /// The template name.
    pub name: String,
    /// The description, which is copied to the users.
    pub description: String,
    /// Restricts the template to this domain.
    pub domain: Option<Uuid>,
    /// The users' administrative rights.
    pub rights: AdminRole,
    /// The storage quota in bytes; 0 means unlimited. If omitted, the setting `mailbox.quota_bytes`
    /// applies.
    pub quota_bytes: Option<u64>,
    /// The maximum number of items; unlimited if omitted or 0.
    pub quota_items: Option<u64>,
    /// Whether the users can exchange mail only within their own domain.
    pub own_domain_only: bool,
    /// The maximum size in bytes of a message that the users send. If omitted or 0, the global
    /// limit applies.
    pub max_message_bytes: Option<u64>,
    /// Local groups that the users become members of.
    pub groups: Vec<Uuid>,
    /// Patterns for additional addresses, which can contain `{name}`, `{given}`, `{surname}` and
    /// the initials `{g}` and `{s}`. A pattern is skipped if the user lacks one of its parts.
    pub addresses: Vec<String>,
    /// Whether the users may sign in, by protocol, such as `{"pop3": false}`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub protocols: BTreeMap<String, bool>,
    /// The users' site.
    // The directory updates this member by its name when a site is renamed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
}

impl Document for Template {
    const SPACE: DocumentSpace = DocumentSpace::Template;
    type Key = Uuid;
}

/// A template with its id.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct TemplateView {
    pub id: Uuid,
    #[serde(flatten)]
    pub template: Template,
    /// The names of the groups in the same order; an empty string for a removed group.
    pub group_names: Vec<String>,
}
