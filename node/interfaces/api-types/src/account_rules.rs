//! The rules that give synchronised users their settings.

use std::collections::BTreeMap;

use posthouse_directory::{DevicePolicy, RetentionPolicy, RuleDisclaimer, RuleValue};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::sites::SiteRuleKind;

/// The account rules of a directory connection.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AccountRulesView {
    /// The site of the accounts to which no rule gives one; empty for none.
    #[serde(default)]
    pub default_site: String,
    /// The rules. For each value, the first matching rule that sets it applies.
    #[serde(default)]
    pub rules: Vec<AccountRuleView>,
}

/// A condition, and the values of the accounts that meet it. An empty or null value is not set.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AccountRuleView {
    /// An optional name.
    #[serde(default)]
    pub name: String,
    /// What the rule tests.
    pub kind: SiteRuleKind,
    /// The distinguished name of a unit, the ID of a group, or a pattern with the wildcards `*` and
    /// `?`. Case is ignored. It is empty for `everyone`.
    #[serde(default)]
    pub value: String,
    /// The name of the group, unless it has been removed. It is ignored in a request.
    #[serde(default)]
    pub group_name: Option<String>,
    /// The ID of a template without rights, groups or site.
    #[serde(default)]
    pub template: Option<Uuid>,
    /// The name of the template. It is ignored in a request.
    #[serde(default)]
    pub template_name: Option<String>,
    /// The ID of the users' mail domain.
    #[serde(default)]
    pub domain: Option<Uuid>,
    /// The name of the domain. It is ignored in a request.
    #[serde(default)]
    pub domain_name: Option<String>,
    /// Whether users belong to the domain of the primary address that their entry lists. It
    /// excludes `domain`.
    #[serde(default)]
    pub domain_from_address: bool,
    /// Address patterns with `{given}`, `{surname}`, `{name}`, the initials `{g}` and `{s}`, or a
    /// length as in `{given:3}`, optionally followed by `@domain`. The first one gives the primary
    /// address, unless the entry lists an address.
    #[serde(default)]
    pub addresses: Vec<String>,
    /// When the users' mail expires.
    #[serde(default)]
    pub retention: Option<RuleRetention>,
    /// The requirements for the users' devices.
    #[serde(default)]
    pub device_policy: Option<DevicePolicy>,
    /// The disclaimer of the users' mail.
    #[serde(default)]
    pub disclaimer: Option<RuleDisclaimer>,
    /// The site of users and rooms.
    #[serde(default)]
    pub site: String,
}

/// The ages in days at which mail is deleted. A null value is inherited from the domain, and 0
/// means never.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RuleRetention {
    /// Junk and its subfolders.
    pub junk: Option<u32>,
    /// Trash and its subfolders.
    pub trash: Option<u32>,
    /// Sent and its subfolders.
    pub sent: Option<u32>,
    /// All mail folders without their own period. The minimum is 30.
    pub all: Option<u32>,
    /// Individual folders, by full name.
    pub folders: BTreeMap<String, u32>,
}

impl From<RetentionPolicy> for RuleRetention {
    fn from(RetentionPolicy { junk, trash, sent, all, folders, .. }: RetentionPolicy) -> Self {
        Self { junk, trash, sent, all, folders }
    }
}

/// A value that applies to a user. `value` is a `RuleValue`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "value", content = "setting", rename_all = "snake_case")]
pub enum UserSetting {
    /// The name of the template; null for none.
    Template(Option<String>),
    /// The name of the mail domain.
    Domain(String),
    /// The addresses that patterns give the user.
    Addresses(Vec<String>),
    /// The storage quota; null means unlimited.
    QuotaBytes(Option<u64>),
    /// The maximum number of items; null means unlimited.
    QuotaItems(Option<u64>),
    /// Whether the user can exchange mail only within the own domain.
    OwnDomainOnly(bool),
    /// The maximum size of a sent message; null if only the global limit applies.
    MaxMessageBytes(Option<u64>),
    /// The protocols that are turned off.
    Protocols(Vec<String>),
    /// When mail expires, including inherited periods.
    Retention(RuleRetention),
    /// The requirements for devices.
    DevicePolicy(DevicePolicy),
    /// The disclaimer; null for none.
    Disclaimer(Option<RuleDisclaimer>),
    /// The site; null if the mailbox may be in any site.
    Site(Option<String>),
}

impl UserSetting {
    /// Returns which value this is.
    pub const fn value(&self) -> RuleValue {
        match self {
            Self::Template(_) => RuleValue::Template,
            Self::Domain(_) => RuleValue::Domain,
            Self::Addresses(_) => RuleValue::Addresses,
            Self::QuotaBytes(_) => RuleValue::QuotaBytes,
            Self::QuotaItems(_) => RuleValue::QuotaItems,
            Self::OwnDomainOnly(_) => RuleValue::OwnDomainOnly,
            Self::MaxMessageBytes(_) => RuleValue::MaxMessageBytes,
            Self::Protocols(_) => RuleValue::Protocols,
            Self::Retention(_) => RuleValue::Retention,
            Self::DevicePolicy(_) => RuleValue::DevicePolicy,
            Self::Disclaimer(_) => RuleValue::Disclaimer,
            Self::Site(_) => RuleValue::Site,
        }
    }
}

/// What has decided a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SettingOrigin {
    /// An account rule.
    Rule,
    /// The user's own setting, or an exemption from the rules.
    Exception,
    /// The directory connection, a group, the domain or a global setting.
    Default,
    /// Longer retention periods that applied before, and are still in force.
    FormerPeriods,
}

/// A value that applies to a user, and the reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ExplainedSetting {
    /// The value that applies.
    pub effective: UserSetting,
    /// What has decided it.
    pub origin: SettingOrigin,
    /// The number of the rule that sets the value, counted from 1. With the origin `exception`, it
    /// is the rule that would otherwise apply.
    pub rule: Option<usize>,
    /// The name of that rule; empty if it has none.
    pub rule_name: String,
}

/// The values that rules can set, as they apply to one user.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = AppliedRulesView)]
pub struct UserRulesView {
    /// The ID of the user's directory connection; null for a local user, to whom no rule applies.
    pub source: Option<Uuid>,
    /// One item for each `RuleValue`.
    pub settings: Vec<ExplainedSetting>,
    /// The values that no rule sets for this user.
    pub exempt: Vec<RuleValue>,
}

/// The exemptions of a user from the account rules.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RuleExemptionsInput {
    /// The values that no rule sets for this user, so that the user's own setting or the default
    /// applies. `domain` and `addresses` stay as they are. `site` is not allowed: assign a site to
    /// the user instead.
    pub exempt: Vec<RuleValue>,
}

/// A value that would change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UserSettingChange {
    /// The value that applies now.
    pub before: UserSetting,
    /// The value that would apply.
    pub after: UserSetting,
    /// The number of the rule that would set it, counted from 1; null if none would.
    pub rule: Option<usize>,
}

/// What would change for a user or room.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AccountRuleChanges {
    /// The account ID.
    pub id: Uuid,
    /// The account name with its domain.
    pub name: String,
    /// The values that would change.
    pub changes: Vec<UserSettingChange>,
}

/// The number of accounts for which a value would change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RuleChangeCount {
    /// The value.
    pub value: RuleValue,
    /// The number of accounts.
    pub accounts: usize,
}

/// What saving a list of rules would change.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AccountRulesPreview {
    /// A page of the accounts that would change, oldest first.
    pub items: Vec<AccountRuleChanges>,
    /// The number of accounts that would change.
    pub total: usize,
    /// The number of users and rooms of the connection.
    pub accounts: usize,
    /// The values that would change for at least one account.
    pub counts: Vec<RuleChangeCount>,
    /// For each rule, the number of accounts that meet its condition.
    pub matches: Vec<usize>,
    /// The number of users whose mail would be deleted earlier than now.
    pub shorter_retention: usize,
    /// Rules that cannot work as intended, and consequences that need attention.
    pub warnings: Vec<String>,
}
