//! When groups, mailing lists and aliases last received mail. Times are in milliseconds since the
//! Unix epoch.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// The kind of an account that passes mail on.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum GroupActivityKind {
    /// A group that is not a mailing list.
    Group,
    /// A mailing list.
    MailingList,
    /// An alias.
    Alias,
}

/// The last mail of a group, mailing list or alias.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct GroupActivity {
    /// The ID of the account.
    pub id: Uuid,
    /// The kind of the account.
    pub kind: GroupActivityKind,
    /// The name.
    pub name: String,
    /// The name of the domain.
    pub domain_name: String,
    /// The primary address; empty if there is none.
    pub mail: String,
    /// When the account was created.
    pub created: u64,
    /// When it last received mail, directly or through an alias, a forward or another group; null
    /// if no mail is recorded.
    pub last_received: Option<u64>,
}

/// The period that one node's record covers.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RecordingPeriod {
    /// The host name of the node.
    pub host: String,
    /// When recording began, or the time before which records have expired.
    pub since: u64,
}

/// The last mail of the groups, mailing lists and aliases.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct GroupActivityReport {
    /// The accounts, beginning with those that have been idle longest.
    pub items: Vec<GroupActivity>,
    /// The time since which all nodes in `nodes` have recorded; null if there are none.
    pub since: Option<u64>,
    /// The nodes whose records are included.
    pub nodes: Vec<RecordingPeriod>,
    /// The nodes that did not respond or cannot read their record. Their mail is missing.
    pub silent: Vec<String>,
}
