//! The policy that requires two-factor authentication of some or all users.

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Document, DocumentSpace, Rights};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{Mechanism, Service, context::AuthContext, grant::SessionGrant};

/// The users to whom a requirement applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TwoFactorScope {
    Everyone,
    /// The users who have any administrative role.
    Administrators,
    /// The direct and indirect members of a group.
    Group(Uuid),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TwoFactorRequirement {
    pub scope: TwoFactorScope,
    /// The end of the grace period.
    pub enforced_from: Timestamp,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TwoFactorPolicy {
    pub requirements: Vec<TwoFactorRequirement>,
    /// Whether a Kerberos ticket is sufficient outside the web UI.
    pub allow_kerberos: bool,
}

impl Document for TwoFactorPolicy {
    const SPACE: DocumentSpace = DocumentSpace::TwoFactorPolicy;
    type Key = Uuid;
}

impl TwoFactorPolicy {
    /// The key of the only document.
    pub const KEY: Uuid = Uuid::nil();

    /// Returns the policy for `scopes`, with a grace period until `deadline`. A scope that this
    /// policy already has keeps an earlier deadline, so that an edit does not suspend it.
    pub fn with_scopes(&self, scopes: &[TwoFactorScope], deadline: Timestamp) -> Self {
        let requirement = |scope: &TwoFactorScope| {
            let old = self.requirements.iter().find(|old| old.scope == *scope);
            let enforced_from = old.map_or(deadline, |old| old.enforced_from.min(deadline));
            TwoFactorRequirement { scope: *scope, enforced_from }
        };
        Self { requirements: scopes.iter().map(requirement).collect(), ..*self }
    }
}

impl AuthContext {
    /// Returns the policy. An unreadable one applies to everyone, so that corrupting it does not
    /// lift it.
    pub(crate) fn two_factor_policy(&self) -> TwoFactorPolicy {
        match self.directory.get(TwoFactorPolicy::KEY) {
            Ok(policy) => policy.unwrap_or_default(),
            Err(_) => {
                TwoFactorPolicy::default().with_scopes(&[TwoFactorScope::Everyone], Timestamp(0))
            }
        }
    }

    /// Returns the time from which the policy requires two factors of an account, if it does.
    pub(crate) fn two_factor_deadline(&self, account: AccountId) -> Option<Timestamp> {
        let applies = |requirement: &TwoFactorRequirement| match requirement.scope {
            TwoFactorScope::Everyone => true,
            TwoFactorScope::Administrators => self.directory.rights(account) > Rights::None,
            // Disabling the group does not exempt its members.
            TwoFactorScope::Group(id) => {
                self.directory.memberships(account).contains(&AccountId(id))
            }
        };
        let requirements = self.two_factor_policy().requirements.into_iter().filter(applies);
        requirements.map(|requirement| requirement.enforced_from).min()
    }

    pub(crate) fn is_two_factor_enforced(&self, account: AccountId) -> bool {
        self.two_factor_deadline(account).is_some_and(|deadline| deadline <= self.now())
    }

    /// Returns whether a login needs a second factor for `service`, because the policy requires one
    /// or, in a browser, because the user has set one up. App passwords and client certificates are
    /// sufficient for other clients, because they cannot be derived from the password.
    pub(crate) fn lacks_second_factor(&self, grant: &SessionGrant, service: Service) -> bool {
        let grant = grant.acting.as_deref().unwrap_or(grant);
        let is_web = service == Service::Http;
        let is_sufficient = match grant.mechanism {
            _ if grant.is_multi_factor => true,
            Mechanism::External => !is_web,
            _ if grant.credential.is_some() => true,
            Mechanism::Gssapi | Mechanism::GssSpnego | Mechanism::Negotiate => {
                !is_web && self.two_factor_policy().allow_kerberos
            }
            _ => false,
        };
        !is_sufficient
            && (self.is_two_factor_enforced(grant.account)
                || (is_web && self.totp_state(grant.account).enabled))
    }
}
