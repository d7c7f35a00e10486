//! The rules that give the accounts of a source their settings.
//!
//! Settings are derived from the rules when they are used, so they cannot become stale. Only the
//! domain and the addresses are stored, because they must be unique and must outlive a rule.

mod addresses;
mod apply;
mod matcher;
mod outcome;
mod pattern;
mod save;
#[cfg(test)]
mod tests;
mod units;
mod watch;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

pub use matcher::{RuleSet, RuleSubject};
pub use outcome::RuleOutcome;
pub use pattern::{AddressPattern, NameParts};
pub use units::{FoundUnit, TrackedUnit, UnitId, UnitSurvey};
pub use watch::{AffectedAccounts, RuleWatch, nested_members};

use crate::{AccountId, Document, DocumentSpace, DomainId, RetentionPolicy, SourceId};

/// The rules of a source. For each value, the first matching rule that sets it applies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AccountRules {
    /// The site of the accounts to which no rule gives one.
    pub default_site: Option<String>,
    pub rules: Vec<AccountRule>,
}

impl Document for AccountRules {
    const SPACE: DocumentSpace = DocumentSpace::SiteRules;
    type Key = SourceId;
}

/// A condition, and the values of the accounts that meet it. Rooms get only the site.
///
/// Unset values are omitted, because the state machine rewrites the site rules of earlier releases
/// and must produce the same text as they did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountRule {
    pub condition: RuleCondition,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template: Option<Uuid>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub domain: Option<RuleDomain>,
    /// The first address becomes the primary one, unless the entry lists an address.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<AddressPattern>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<RetentionPolicy>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device_policy: Option<DevicePolicy>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disclaimer: Option<RuleDisclaimer>,
    /// The identity of the unit in the condition, once a sync has found it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit: Option<TrackedUnit>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RuleCondition {
    /// The entry lies anywhere below this distinguished name.
    OrganisationalUnit(String),
    /// The account is a direct or nested member of this group.
    Group(AccountId),
    /// The attribute matches a pattern with the wildcards `*` and `?`, ignoring case.
    Attribute { attribute: RuleAttribute, pattern: String },
    #[default]
    Everyone,
}

/// A mapped field that a rule can test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RuleAttribute {
    /// A user's office, or a room's location.
    Office,
    Department,
    Company,
    PostalAddress,
    /// [`crate::SourceAttributes::site_attribute`].
    Custom,
    Title,
}

/// The mail domain that a rule assigns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RuleDomain {
    Fixed(DomainId),
    /// The domain of the primary address that the entry lists. Without a hosted address, the rule
    /// sets no domain.
    OfPrimaryAddress,
}

/// The requirements for a user's ActiveSync devices. They replace all of those in the settings
/// `activesync.policy.*` that have the same names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct DevicePolicy {
    /// Whether devices must be locked with a PIN or password.
    pub pin_required: bool,
    /// The minimum length of the PIN, from 1 to 16. The default is 4.
    pub pin_min_length: u64,
    /// Whether a PIN such as 1111 or 1234 is allowed. The default is true.
    pub allow_simple_pin: bool,
    /// The minutes of inactivity after which a device locks itself, up to 60. With 0, the user
    /// chooses.
    pub lock_minutes: u64,
    /// Whether devices must encrypt their storage.
    pub encryption_required: bool,
}

impl Default for DevicePolicy {
    fn default() -> Self {
        Self {
            pin_required: false,
            pin_min_length: 4,
            allow_simple_pin: true,
            lock_minutes: 0,
            encryption_required: false,
        }
    }
}

/// The disclaimer that replaces the domain's. If both templates are empty, the user's mail gets no
/// disclaimer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct RuleDisclaimer {
    /// The plain text template. If it is empty, the text is derived from the HTML template.
    pub text: String,
    /// The HTML template. If it is empty, the HTML is derived from the plain text template.
    pub html: String,
    /// Whether only recipients outside the local domains get the disclaimer.
    pub external_only: bool,
}

/// The fields of a template that users derive from it through a rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RuleTemplate {
    pub name: String,
    /// The only domain whose users get the template.
    pub domain: Option<DomainId>,
    pub quota_bytes: Option<u64>,
    pub quota_items: Option<u64>,
    pub own_domain_only: bool,
    pub max_message_bytes: Option<u64>,
    pub addresses: Vec<String>,
    /// Whether users may sign in, by the keyword of the protocol.
    pub protocols: BTreeMap<String, bool>,
}

impl Document for RuleTemplate {
    const SPACE: DocumentSpace = DocumentSpace::Template;
    type Key = Uuid;
}

/// A value that rules can set for a user, directly or through a template.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum RuleValue {
    Template,
    Domain,
    Addresses,
    QuotaBytes,
    QuotaItems,
    OwnDomainOnly,
    MaxMessageBytes,
    Protocols,
    Retention,
    DevicePolicy,
    Disclaimer,
    Site,
}

impl RuleValue {
    pub const ALL: [Self; 12] = [
        Self::Template,
        Self::Domain,
        Self::Addresses,
        Self::QuotaBytes,
        Self::QuotaItems,
        Self::OwnDomainOnly,
        Self::MaxMessageBytes,
        Self::Protocols,
        Self::Retention,
        Self::DevicePolicy,
        Self::Disclaimer,
        Self::Site,
    ];

    /// Returns the name of the value in messages.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Template => "template",
            Self::Domain => "mail domain",
            Self::Addresses => "addresses",
            Self::QuotaBytes => "storage quota",
            Self::QuotaItems => "item quota",
            Self::OwnDomainOnly => "own domain only",
            Self::MaxMessageBytes => "message size limit",
            Self::Protocols => "disabled protocols",
            Self::Retention => "retention",
            Self::DevicePolicy => "device policy",
            Self::Disclaimer => "disclaimer",
            Self::Site => "site",
        }
    }
}

/// The exceptions from the rules that a user's own settings cannot express.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RuleExceptions {
    /// The values that no rule sets for this user.
    pub exempt: BTreeSet<RuleValue>,
    /// The keywords of the protocols that no rule turns off for this user.
    pub protocols: BTreeSet<String>,
}

impl Document for RuleExceptions {
    const SPACE: DocumentSpace = DocumentSpace::RuleExceptions;
    type Key = AccountId;
}

impl AccountRule {
    /// Returns a rule that sets only the site.
    pub fn for_site(condition: RuleCondition, site: impl Into<String>) -> Self {
        Self { condition, site: Some(site.into()), ..Self::default() }
    }

    /// Returns whether the rule sets a value other than the site.
    pub fn sets_user_values(&self) -> bool {
        self.template.is_some()
            || self.domain.is_some()
            || !self.addresses.is_empty()
            || self.retention.is_some()
            || self.device_policy.is_some()
            || self.disclaimer.is_some()
    }

    /// Returns the group that the rule tests.
    pub fn group(&self) -> Option<AccountId> {
        match self.condition {
            RuleCondition::Group(group) => Some(group),
            _ => None,
        }
    }
}

impl AccountRules {
    /// Returns whether the rules need [`crate::Feature::AccountRules`].
    pub(crate) fn exceed_site_rules(&self) -> bool {
        self.rules.iter().any(|rule| {
            let is_new_condition = matches!(
                rule.condition,
                RuleCondition::Everyone
                    | RuleCondition::Attribute { attribute: RuleAttribute::Title, .. }
            );
            is_new_condition
                || rule.site.is_none()
                || rule.unit.is_some()
                || !rule.name.is_empty()
                || rule.sets_user_values()
        })
    }

    /// Replaces a site wherever it occurs.
    pub(crate) fn rename_site(&mut self, from: &str, to: &str) {
        let sites = self.rules.iter_mut().flat_map(|rule| &mut rule.site);
        for site in sites.chain(&mut self.default_site).filter(|site| site.as_str() == from) {
            to.clone_into(site);
        }
    }
}
