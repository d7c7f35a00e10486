//! Groups.

use serde::{Deserialize, Deserializer, Serialize};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use crate::accounts::{AccountInput, AccountView, AdminRole};

/// The senders who may send mail to a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = GroupSenderPolicy)]
pub enum Senders {
    /// Anyone, including external senders.
    Anyone,
    /// Authenticated users.
    Inside,
    /// Members of the group.
    Members,
    /// The senders in `named_senders`, or those that the external directory lists.
    Some,
    /// Reverts to the restriction from the group's external directory. This value is only used in
    /// requests.
    Directory,
}

/// The senders that a group accepts if `senders` is `some`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NamedSenders {
    /// Users, and groups whose direct and nested members may send.
    pub accounts: Vec<Uuid>,
    /// External addresses and domains. DKIM or SPF must authenticate their mail.
    pub external: Vec<String>,
}

/// How the members of a group are maintained.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum GroupKind {
    /// Administrators edit the members.
    Static,
    /// A condition selects the members.
    Dynamic,
    /// An external directory defines the members.
    Synchronised,
    /// The group is a mailing list.
    MailingList,
}

/// Selects the members of a dynamic group: the enabled users who match every field that is not
/// empty. Department, company, office and title ignore case and can contain `*` and `?`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct GroupCondition {
    /// The users' domain. The default is all domains, or a domain administrator's own.
    #[serde(default)]
    pub domain: Option<Uuid>,
    /// The users' site.
    #[serde(default)]
    pub site: String,
    /// The department.
    #[serde(default)]
    pub department: String,
    /// The company.
    #[serde(default)]
    pub company: String,
    /// The office.
    #[serde(default)]
    pub office: String,
    /// The job title.
    #[serde(default)]
    pub title: String,
}

/// A member of a group.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(as = GroupMemberView)]
pub struct Member {
    /// The account ID.
    pub id: Uuid,
    /// `user`, `group` or `contact`.
    pub kind: String,
    /// The account name.
    pub name: String,
    /// The display name.
    pub display_name: String,
    /// The primary address.
    pub mail: String,
}

/// The users who match a condition.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ConditionMatches {
    /// The first 200 users, by name.
    pub items: Vec<Member>,
    /// The number of users who match.
    pub total: usize,
}

/// A group.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct GroupView {
    #[serde(flatten)]
    pub account: AccountView,
    /// How the members are maintained.
    pub kind: GroupKind,
    /// The condition of a dynamic group.
    pub condition: Option<GroupCondition>,
    /// Number of direct members.
    pub member_count: usize,
    /// The rights that members receive.
    pub rights: AdminRole,
    /// Whether members can exchange mail only within their own domain.
    pub own_domain_only: bool,
    /// Whether members may send mail from the group's addresses.
    pub members_may_send_as: bool,
    /// The senders who may send mail to the group.
    pub senders: Senders,
    /// The named senders that are visible to the caller.
    pub named_senders: NamedSenders,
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
    pub rights: AdminRole,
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
    /// The senders for `senders: some`. If omitted, they are unchanged.
    #[serde(default)]
    pub named_senders: Option<NamedSenders>,
    /// Makes the group dynamic. Null makes it a static group with `members`. If omitted, the
    /// condition is unchanged.
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<GroupCondition>)]
    pub condition: Option<Option<GroupCondition>>,
}

/// Distinguishes a null from an omitted field.
fn present<'de, D, T>(deserializer: D) -> Result<Option<T>, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de>,
{
    T::deserialize(deserializer).map(Some)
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
