//! Groups.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::accounts::{AccountInput, AccountView, RightsName};

/// The senders who may send mail to a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Senders {
    /// Anyone, including external senders.
    Anyone,
    /// Authenticated users.
    Inside,
    /// Members of the group.
    Members,
    /// Specific senders that the external directory lists. This value is accepted only if it is
    /// already in effect.
    Some,
    /// Reverts to the restriction from the group's external directory. This value is only used in
    /// requests.
    Directory,
}

/// A group.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct GroupView {
    #[serde(flatten)]
    pub account: AccountView,
    /// Number of direct members.
    pub member_count: usize,
    /// The rights that members receive.
    pub rights: RightsName,
    /// Whether members can exchange mail only within their own domain.
    pub own_domain_only: bool,
    /// Whether members may send mail from the group's addresses.
    pub members_may_send_as: bool,
    /// The senders who may send mail to the group.
    pub senders: Senders,
    /// Whether `senders` was set locally. Otherwise it comes from the group's external directory,
    /// or allows anyone.
    pub senders_decided_here: bool,
}

/// A page of groups.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct GroupPage {
    /// The groups on this page.
    pub items: Vec<GroupView>,
    /// The total number of groups.
    pub total: usize,
}

/// A group to create or update.
#[derive(Default, Serialize, Deserialize, ToSchema)]
pub struct GroupInput {
    #[serde(flatten)]
    pub account: AccountInput,
    /// Direct members: users, groups, contacts.
    #[serde(default)]
    pub members: Vec<Uuid>,
    /// The rights that members receive.
    #[serde(default)]
    pub rights: RightsName,
    /// Whether members can exchange mail only within their own domain.
    #[serde(default)]
    pub own_domain_only: bool,
    /// Whether members may send mail from the group's addresses. If omitted, the value is
    /// unchanged; a new group starts with false.
    #[serde(default)]
    pub members_may_send_as: Option<bool>,
    /// The senders who may send mail to the group. If omitted, the value is unchanged; a new group
    /// accepts mail from anyone.
    #[serde(default)]
    pub senders: Option<Senders>,
}

/// The members to add to and remove from a group.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MemberChange {
    /// The users, groups and contacts to add.
    #[serde(default)]
    pub add: Vec<Uuid>,
    /// The accounts to remove.
    #[serde(default)]
    pub remove: Vec<Uuid>,
}
