//! Checks a join and its scope with the administrator's credentials, and changes nothing.

use posthouse_cluster::Timestamp;
use posthouse_directory::{SourceKind, SourceSpec};

use super::{
    AccountSpec, DirectoryCredentials, JoinError, JoinTarget,
    account::{check_preconditions, open},
    names,
    session::JoinSession,
};
use crate::{SourceError, SourceOptions, options::EffectiveOptions};

/// The part of the domain that is synchronised.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JoinScope {
    /// The search base, as a full DN or relative to the domain. Empty selects the whole domain.
    pub base: String,
    /// An LDAP filter that users must match. Empty matches all users.
    pub user_filter: String,
}

/// The result of a successful check.
#[derive(Clone, Debug)]
pub struct Preflight {
    /// The scope, with its base as a full DN.
    pub scope: JoinScope,
    /// A source that reads the scope as the administrator, for a preview.
    pub source: SourceSpec,
}

/// Checks that the account could be created and that the scope exists.
///
/// # Errors
/// Returns any [`JoinError`] that can be detected in advance.
pub async fn preflight(
    target: &JoinTarget,
    administrator: &DirectoryCredentials,
    spec: &AccountSpec,
    scope: &JoinScope,
    now: Timestamp,
) -> Result<Preflight, JoinError> {
    let options = EffectiveOptions::new(SourceKind::ActiveDirectory, SourceOptions::default());
    options.validate_filter(&scope.user_filter).map_err(JoinError::Scope)?;
    let mut session = open(target, administrator).await?;
    check_preconditions(&mut session, spec, now).await?;
    let base = resolve_base(&mut session, &scope.base).await?;
    let scope = JoinScope { base, user_filter: scope.user_filter.trim().to_owned() };
    let reader = names::bind_name(&administrator.user, &target.domain);
    let source = SourceSpec {
        base: scope.base.clone(),
        user_filter: scope.user_filter.clone(),
        ..session.target().to_source_spec(&reader)
    };
    Ok(Preflight { scope, source })
}

async fn resolve_base(session: &mut JoinSession, base: &str) -> Result<String, JoinError> {
    if base.trim().is_empty() {
        return Ok(String::new());
    }
    let dn = names::container_dn(base, &session.root.base);
    match session.read_entry(&dn, &["distinguishedName"]).await {
        Ok(Some(_)) => Ok(dn),
        // A malformed DN is refused, and one of another domain is referred.
        Ok(None)
        | Err(JoinError::Source(SourceError::Refused { .. } | SourceError::Referral { .. })) => {
            Err(JoinError::Scope(SourceError::NoSuchBase(dn)))
        }
        Err(error) => Err(error),
    }
}
