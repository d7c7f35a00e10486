//! Combines a user's own settings, the outcome of the rules and the defaults.

use std::collections::{HashMap, hash_map::Entry};

use posthouse_api_types::{ExplainedSetting, SettingOrigin, UserSetting};
use posthouse_auth::{DisabledServices, Service};
use posthouse_directory::{
    Account, AccountSite, DevicePolicy, Disclaimer, DomainId, GeneratedAddress, RetentionPolicy,
    RetentionScope, RuleDisclaimer, RuleOutcome, RuleValue, UnreadableDocument, key,
};

use crate::{AdminContext, account};

type Result<T> = std::result::Result<T, UnreadableDocument>;

/// An account under present or proposed rules.
#[derive(Clone, Copy)]
pub(super) struct Case<'a> {
    pub(super) account: &'a Account,
    /// The domain to which the account belongs under these rules.
    pub(super) domain: DomainId,
    pub(super) outcome: &'a RuleOutcome,
    pub(super) generated: &'a [GeneratedAddress],
}

struct DomainDefaults {
    name: String,
    message_bytes: Option<u64>,
    retention: RetentionPolicy,
    disclaimer: Disclaimer,
}

/// Computes the settings of many accounts, and reads each default only once.
pub(super) struct Settings<'a> {
    context: &'a AdminContext,
    quota_bytes: u64,
    device_policy: DevicePolicy,
    domains: HashMap<DomainId, DomainDefaults>,
}

impl<'a> Settings<'a> {
    pub(super) fn new(context: &'a AdminContext) -> Self {
        Self {
            context,
            quota_bytes: context.directory.integer(key::QUOTA_BYTES),
            device_policy: context.directory.default_device_policy(),
            domains: HashMap::new(),
        }
    }

    fn defaults(&mut self, domain: DomainId) -> Result<&DomainDefaults> {
        let directory = &self.context.directory;
        Ok(match self.domains.entry(domain) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(vacant) => vacant.insert(DomainDefaults {
                name: account::domain_name(directory, domain),
                message_bytes: directory.domain_limits(domain)?.message_bytes,
                retention: directory.domain_retention(domain)?,
                disclaimer: directory.get::<Disclaimer>(domain)?.unwrap_or_default(),
            }),
        })
    }

    /// Returns the value that applies, without former retention periods.
    pub(super) fn effective(&mut self, case: Case<'_>, value: RuleValue) -> Result<UserSetting> {
        let (context, default_quota) = (self.context, self.quota_bytes);
        let (directory, id, outcome) = (&context.directory, case.account.id, case.outcome);
        let quota =
            || case.account.user().map_or((None, None), |it| outcome.quota(it, default_quota));
        Ok(match value {
            RuleValue::Template => {
                UserSetting::Template(outcome.template().map(|template| template.name.clone()))
            }
            RuleValue::Domain => UserSetting::Domain(self.defaults(case.domain)?.name.clone()),
            RuleValue::Addresses => UserSetting::Addresses(
                case.generated.iter().map(|one| directory.full_address(&one.address)).collect(),
            ),
            RuleValue::QuotaBytes => UserSetting::QuotaBytes(quota().0),
            RuleValue::QuotaItems => UserSetting::QuotaItems(quota().1),
            RuleValue::OwnDomainOnly => UserSetting::OwnDomainOnly(
                directory.mail_limits_under(id, outcome)?.own_domain_only,
            ),
            RuleValue::MaxMessageBytes => {
                let bytes = directory.mail_limits_under(id, outcome)?.message_bytes;
                UserSetting::MaxMessageBytes(bytes.or(self.defaults(case.domain)?.message_bytes))
            }
            RuleValue::Protocols => {
                let own = context.auth.own_disabled_services(id);
                let is_off =
                    |one: &&Service| own.contains(**one) || outcome.disables(one.keyword());
                let off = Service::ALL.iter().filter(is_off);
                UserSetting::Protocols(off.map(|one| one.keyword().to_owned()).collect())
            }
            RuleValue::Retention => {
                let inherited =
                    outcome.retention_over(self.defaults(case.domain)?.retention.clone());
                let own = directory.configured_retention(RetentionScope::User(id))?;
                UserSetting::Retention(own.with_defaults(inherited).into())
            }
            RuleValue::DevicePolicy => {
                UserSetting::DevicePolicy(outcome.device_policy().unwrap_or(self.device_policy))
            }
            RuleValue::Disclaimer => {
                let is_exempt = self.is_exempt_sender(case)?;
                let of_domain = self.defaults(case.domain)?.disclaimer.clone();
                let Disclaimer { enabled, text, html, external_only, .. } =
                    of_domain.replaced_by(outcome.disclaimer());
                let disclaimer = RuleDisclaimer { text, html, external_only };
                UserSetting::Disclaimer((enabled && !is_exempt).then_some(disclaimer))
            }
            RuleValue::Site => {
                let own = directory.get::<AccountSite>(id).ok().flatten().map(|own| own.site);
                UserSetting::Site(own.or_else(|| outcome.site().map(str::to_owned)))
            }
        })
    }

    fn is_exempt_sender(&mut self, case: Case<'_>) -> Result<bool> {
        let context = self.context;
        let exempt = &self.defaults(case.domain)?.disclaimer.exempt_senders;
        Ok(!exempt.is_empty() && context.directory.is_listed(case.account.id, exempt))
    }

    /// Returns whether an administrator has set a value for this user.
    fn has_own(&mut self, case: Case<'_>, value: RuleValue) -> Result<bool> {
        let context = self.context;
        let (directory, id, user) = (&context.directory, case.account.id, case.account.user());
        Ok(match value {
            RuleValue::Template | RuleValue::Addresses | RuleValue::DevicePolicy => false,
            RuleValue::Domain => directory.addressing(id).manual.domain.is_some(),
            RuleValue::QuotaBytes => user.is_some_and(|user| user.quota_bytes.is_some()),
            RuleValue::QuotaItems => user.is_some_and(|user| user.quota_items.is_some()),
            RuleValue::OwnDomainOnly => directory.own_mail_limits(id)?.own_domain_only,
            RuleValue::MaxMessageBytes => directory.own_mail_limits(id)?.message_bytes.is_some(),
            RuleValue::Protocols => {
                directory.contains::<DisabledServices>(id)
                    || !case.outcome.exceptions().protocols.is_empty()
            }
            RuleValue::Retention => directory.contains::<RetentionPolicy>(id.0),
            RuleValue::Disclaimer => self.is_exempt_sender(case)?,
            RuleValue::Site => directory.contains::<AccountSite>(id),
        })
    }

    /// Returns the value that applies, and the reason.
    pub(super) fn explain(&mut self, case: Case<'_>, value: RuleValue) -> Result<ExplainedSetting> {
        let rule = case.outcome.rule_of(value);
        let present = self.effective(case, value)?;
        let effective = match value {
            RuleValue::Retention => {
                UserSetting::Retention(self.context.directory.retention(case.account.id)?.into())
            }
            _ => present.clone(),
        };
        let origin = if case.outcome.is_exempt(value) || self.has_own(case, value)? {
            SettingOrigin::Exception
        } else if effective != present {
            SettingOrigin::FormerPeriods
        } else if rule.is_some() {
            SettingOrigin::Rule
        } else {
            SettingOrigin::Default
        };
        Ok(ExplainedSetting {
            effective,
            origin,
            rule: rule.map(|(index, _)| index + 1),
            rule_name: rule.map(|(_, rule)| rule.name.clone()).unwrap_or_default(),
        })
    }
}
