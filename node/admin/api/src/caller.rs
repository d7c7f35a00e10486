//! The originator of an API request, and the permissions that operations require of it.

use std::{net::IpAddr, sync::Arc};

use axum::{
    extract::FromRequestParts,
    http::{HeaderMap, request::Parts},
};
use posthouse_accounts::Administrator;
use posthouse_archive::SearchRight;
use posthouse_auth::{ApiToken, DeviceKind, Identity};
use posthouse_directory::{Account, AccountId, Actor, DomainId, Rights};
use posthouse_http::Peer;
use serde::Serialize;
use utoipa::ToSchema;

use crate::{HttpContext, Problem, admin_factor, admin_networks, cookie::Cookie};

/// The permission that an operation requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Permission {
    /// No authentication is required.
    #[serde(rename = "nobody")]
    Anonymous,
    /// The caller must be signed in. The operation reads or changes only the caller's own data.
    #[serde(rename = "signed_on")]
    Authenticated,
    /// Read access to accounts: domain administrators (their own domain), read-only and full
    /// administrators (all domains).
    SeeAccounts,
    /// Write access to accounts: domain administrators (their own domain) and full administrators
    /// (all domains).
    ChangeAccounts,
    /// Read access to everything: read-only and full administrators.
    Read,
    /// Write access to everything: full administrators.
    Full,
    /// Archive search: only users who were granted it explicitly, regardless of their other rights.
    SearchArchive,
}

impl Permission {
    /// Returns whether `rights` include this permission.
    pub fn is_granted_by(self, rights: Rights) -> bool {
        match self {
            Self::Anonymous | Self::Authenticated => true,
            Self::SeeAccounts => {
                matches!(rights, Rights::OwnDomain | Rights::ReadOnly | Rights::Full)
            }
            Self::ChangeAccounts => matches!(rights, Rights::OwnDomain | Rights::Full),
            Self::Read => rights >= Rights::ReadOnly,
            Self::Full => rights == Rights::Full,
            Self::SearchArchive => false,
        }
    }
}

/// The authenticated originator of a request.
#[derive(Clone, Debug)]
pub struct Caller {
    /// The actor that the audit log records.
    pub actor: Actor,
    /// Effective rights.
    pub rights: Rights,
    /// The caller's account, or `None` for the local command line.
    pub account: Option<Arc<Account>>,
    /// The name of the authentication mechanism.
    pub mechanism: String,
    /// Whether the caller used an app password. App passwords are stored on devices, so they grant
    /// neither administrative rights nor write access to this API.
    pub(crate) uses_app_password: bool,
    /// Whether the caller has just signed in with a passkey or at the identity provider.
    pub(crate) is_recent_passwordless: bool,
    /// See [`Identity::is_fresh_login`].
    pub(crate) is_fresh_login: bool,
    /// See [`Identity::is_password_in_doubt`].
    pub(crate) is_password_in_doubt: bool,
    /// Whether the session is on a private or a public computer.
    pub(crate) computer: DeviceKind,
    /// The client's IP address, or `None` for the local command line.
    pub(crate) address: Option<IpAddr>,
    /// Whether the account has administrative or archive search rights that do not apply at this
    /// address.
    pub(crate) outside_admin_networks: bool,
    /// Whether the account has such rights, but the session has outlasted the ordinary lifetime.
    pub(crate) admin_rights_expired: bool,
    /// Whether the account has such rights, but the caller has signed in with only one factor.
    pub(crate) needs_second_factor: bool,
    /// The rights for repairs, while an outage keeps the caller from setting up a second factor.
    pub(crate) repair_rights: Rights,
    /// The login with Basic credentials, which a long request checks again without the password.
    pub(crate) basic_login: Option<Arc<Identity>>,
}

impl Caller {
    pub(crate) fn command_line() -> Self {
        Self {
            actor: Actor::System("command line".to_owned()),
            rights: Rights::Full,
            account: None,
            mechanism: "local token".to_owned(),
            uses_app_password: false,
            is_recent_passwordless: false,
            is_fresh_login: false,
            is_password_in_doubt: false,
            computer: DeviceKind::Unknown,
            address: None,
            outside_admin_networks: false,
            needs_second_factor: false,
            repair_rights: Rights::None,
            admin_rights_expired: false,
            basic_login: None,
        }
    }

    /// Creates the caller for a user. Outside the admin networks, or without a second factor, every
    /// user has the rights of an ordinary user.
    pub(crate) fn from_identity(
        context: &HttpContext,
        identity: Identity,
        peer: &Peer,
        headers: &HeaderMap,
    ) -> Self {
        let (address, is_privileged) =
            (peer.address(), is_privileged(context, identity.account.id));
        let is_outside = is_privileged && !admin_networks::allows(&context.directory, address);
        let needs_second_factor =
            is_privileged && !admin_factor::is_satisfied(context, &identity, peer, headers);
        let may_repair = needs_second_factor
            && !is_outside
            && identity.credential().is_none()
            && admin_factor::cannot_enrol(context, identity.account.id);
        Self {
            actor: Actor::Account(identity.account.id),
            rights: if is_outside || needs_second_factor { Rights::None } else { identity.rights },
            needs_second_factor,
            repair_rights: if may_repair { identity.rights } else { Rights::None },
            mechanism: identity.mechanism.name().to_owned(),
            is_recent_passwordless: context.auth.is_recent_passwordless(&identity),
            is_fresh_login: identity.is_fresh_login(context.env.clock.now()),
            is_password_in_doubt: identity.is_password_in_doubt(),
            account: Some(identity.account),
            uses_app_password: false,
            computer: DeviceKind::Unknown,
            address: Some(address),
            outside_admin_networks: is_outside,
            admin_rights_expired: false,
            basic_login: None,
        }
    }

    /// Creates the caller for an API token that is used from `address`.
    pub(crate) fn from_api_token(
        context: &HttpContext,
        token: &ApiToken,
        owner: Arc<Account>,
        address: IpAddr,
    ) -> Self {
        let is_outside = !admin_networks::allows(&context.directory, address);
        Self {
            actor: token.actor(),
            rights: if is_outside { Rights::None } else { token.rights },
            account: Some(owner),
            mechanism: "API token".to_owned(),
            needs_second_factor: false,
            repair_rights: Rights::None,
            uses_app_password: false,
            is_recent_passwordless: false,
            is_fresh_login: false,
            is_password_in_doubt: false,
            computer: DeviceKind::Unknown,
            address: Some(address),
            outside_admin_networks: is_outside,
            admin_rights_expired: false,
            basic_login: None,
        }
    }

    pub(crate) fn uses_api_token(&self) -> bool {
        matches!(self.actor, Actor::ApiToken { .. })
    }

    /// Returns the owner of the session that the request's cookie identifies.
    pub(crate) fn from_cookie(
        context: &HttpContext,
        peer: &Peer,
        headers: &HeaderMap,
    ) -> Option<Self> {
        let token = session_token(headers)?;
        let identity = context.auth.session(token, peer.address())?;
        let admin_rights_expired =
            context.auth.is_session_extended(token) && is_privileged(context, identity.account.id);
        let caller = Self::from_identity(context, identity, peer, headers);
        Some(Self { computer: context.auth.session_device(token), admin_rights_expired, ..caller })
    }

    /// Fails if the caller's rights do not apply in this session or at the caller's address.
    pub(crate) fn check_rights_apply(&self) -> Result<(), Problem> {
        if self.admin_rights_expired {
            let remedy = "Sign in again. Staying signed in does not apply to administration.";
            return Err(Problem::unauthenticated().remedy(remedy));
        }
        let (Some(account), Some(address)) = (&self.account, self.address) else { return Ok(()) };
        let (cause, problem) = if self.outside_admin_networks {
            ("the address is not in admin.networks", admin_networks::denied(address))
        } else if self.needs_second_factor {
            ("no second factor", admin_factor::denied())
        } else {
            return Ok(());
        };
        tracing::warn!(target: "security", actor = %account.name, from = %address, "request denied: {cause}");
        Err(problem)
    }

    /// Fails unless the caller has the permission `need`.
    pub fn require(&self, need: Permission) -> Result<(), Problem> {
        if need.is_granted_by(self.rights) {
            return Ok(());
        }
        self.check_rights_apply()?;
        let actor = self.actor.describe(|id| match &self.account {
            Some(account) => format!("{} ({})", account.name, id.0),
            None => id.0.to_string(),
        });
        tracing::warn!(target: "security", %actor, rights = ?self.rights, ?need, "request denied: permission missing");
        Err(Problem::forbidden("you do not have permission to do this"))
    }

    /// Returns the domain to which the caller is restricted, or `None` if the caller can see all
    /// domains.
    pub(crate) fn domain_scope(&self) -> Option<DomainId> {
        match (self.rights, &self.account) {
            (Rights::OwnDomain, Some(account)) => Some(account.domain),
            _ => None,
        }
    }

    /// Returns whether the accounts of `domain` are visible to the caller.
    pub(crate) fn can_see(&self, domain: DomainId) -> bool {
        self.domain_scope().is_none_or(|own| own == domain)
    }

    /// Returns the caller as the account service sees it.
    pub(crate) fn administrator(&self) -> Administrator {
        Administrator {
            actor: self.actor.clone(),
            rights: self.rights,
            domain_scope: self.domain_scope(),
        }
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Caller {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        parts.extensions.get::<Self>().cloned().ok_or_else(Problem::unauthenticated)
    }
}

/// Returns whether an account has an administrative role or may search the archive.
fn is_privileged(context: &HttpContext, account: AccountId) -> bool {
    context.directory.rights(account) > Rights::None
        || SearchRight::for_account(&context.directory, account).is_some()
}

/// Returns the session token from the request's cookie.
pub(crate) fn session_token(headers: &HeaderMap) -> Option<&str> {
    Cookie::SESSION.read(headers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rights_grant_the_expected_permissions_f8_1_3() {
        use Rights::{Full, HelpDesk, None, OwnDomain, ReadOnly};
        for (permission, met_by) in [
            (Permission::Anonymous, &[None, OwnDomain, HelpDesk, ReadOnly, Full][..]),
            (Permission::Authenticated, &[None, OwnDomain, HelpDesk, ReadOnly, Full]),
            (Permission::SeeAccounts, &[OwnDomain, ReadOnly, Full]),
            (Permission::ChangeAccounts, &[OwnDomain, Full]),
            (Permission::Read, &[ReadOnly, Full]),
            (Permission::Full, &[Full]),
        ] {
            for rights in [None, OwnDomain, HelpDesk, ReadOnly, Full] {
                assert_eq!(
                    permission.is_granted_by(rights),
                    met_by.contains(&rights),
                    "{permission:?} {rights:?}"
                );
            }
        }
    }
}
