//! The sites of users and rooms, and the moves that bring their mailboxes there.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// The sites in which mailboxes can be placed.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MailboxSites {
    /// The sites that have a store that accepts mailboxes.
    pub sites: Vec<String>,
    /// The site that receives the mailboxes of new synchronised accounts that have no site.
    pub main_site: Option<String>,
}

/// The site of a user or room.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct AccountSiteView {
    /// The site assigned directly to the account; empty if there is none.
    pub site: String,
    /// The account's own site, or else the one from the rules of its directory connection, or else
    /// that of its mailbox.
    pub effective_site: String,
    /// The site that holds the mailbox. If it differs from `effective_site`, the mailbox is in the
    /// wrong site.
    pub mailbox_site: String,
}

/// What a rule tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SiteRuleKind {
    /// The organisational unit, including the units below it.
    Ou,
    /// Direct or nested membership in a group.
    Group,
    /// A user's office, or a room's location.
    Office,
    /// The department.
    Department,
    /// The company.
    Company,
    /// The postal address, as one line.
    PostalAddress,
    /// The attribute that the field `site_attribute` of the mapping names.
    SiteAttribute,
    /// The job title.
    Title,
    /// Nothing: every account matches.
    Everyone,
}

/// A rule that gives synchronised accounts a site.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SiteRuleView {
    /// What the rule tests.
    pub kind: SiteRuleKind,
    /// The distinguished name of a unit, the ID of a group, or a pattern with the wildcards `*` and
    /// `?`. Case is ignored. It is empty for `everyone`.
    pub value: String,
    /// The name of the group, unless it has been removed. It is ignored in a request.
    #[serde(default)]
    pub group_name: Option<String>,
    /// The site of the accounts that match.
    pub site: String,
}

/// The account rules of a directory connection that set a site.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SiteRulesView {
    /// The site of the accounts that match no rule. If it is empty, they have no site: new
    /// mailboxes are created in the main site, and existing ones may be in any site.
    #[serde(default)]
    pub default_site: String,
    /// The rules. The first one that matches applies.
    #[serde(default)]
    pub rules: Vec<SiteRuleView>,
}

/// Why an account has its site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SiteAssignmentReason {
    /// The site is assigned directly to the account.
    Account,
    /// A rule matches.
    Rule,
    /// It is the default site of the directory connection.
    Default,
    /// The account has no site, so it counts as being where its mailbox is.
    Mailbox,
}

/// Whether a mailbox is in the site of its account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MailboxPlacementState {
    /// The mailbox is in the right site.
    InSite,
    /// The mailbox is in the wrong site and can be moved.
    Misplaced,
    /// The mailbox is in the wrong site, and a move is queued or running.
    Moving,
    /// The mailbox cannot be moved, because the account's site has no store.
    NoStore,
}

/// Where the mailbox of a user or room belongs, and where it is.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MailboxPlacementView {
    /// The account ID.
    pub id: Uuid,
    /// The account name with its domain.
    pub name: String,
    /// The account's site.
    pub site: String,
    /// Why the account has this site.
    pub reason: SiteAssignmentReason,
    /// The number of the matching rule among those that set a site, counted from 1.
    pub rule: Option<usize>,
    /// The site that holds the mailbox.
    pub mailbox_site: String,
    /// Whether the mailbox is in the account's site.
    pub state: MailboxPlacementState,
}

/// A page of mailboxes. Those in the wrong site come first.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MailboxPlacementPage {
    /// The mailboxes on this page.
    pub items: Vec<MailboxPlacementView>,
    /// The total number of mailboxes.
    pub total: usize,
    /// The number of mailboxes that are in the wrong site.
    pub misplaced: usize,
    /// The number of those that are being moved.
    pub moving: usize,
    /// Sites without a store, and rules that cannot match.
    pub warnings: Vec<String>,
}

/// The mailboxes to move to the sites of their accounts. Exactly one field must be given.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SiteMovesInput {
    /// The IDs of users and rooms.
    #[serde(default)]
    pub accounts: Vec<Uuid>,
    /// Whether to move all mailboxes that are in the wrong site.
    #[serde(default)]
    pub all: bool,
}

/// The result of a request to move mailboxes to their sites.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SiteMovesView {
    /// The mailboxes whose moves were queued.
    pub queued: Vec<MailboxPlacementView>,
    /// The mailboxes that were not queued. Their state gives the reason.
    pub skipped: Vec<MailboxPlacementView>,
}
