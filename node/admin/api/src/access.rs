//! Authentication and authorisation of API requests. This is the only place where rights are
//! enforced.

use std::sync::Arc;

use axum::{
    extract::{FromRequestParts, MatchedPath, Request, State},
    http::{HeaderMap, StatusCode, header, request::Parts},
    middleware::Next,
    response::{IntoResponse, Response},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_auth::{DeviceKind, Identity, Step};
use posthouse_directory::{Account, AccountKind, Actor, DomainId, Rights, key};
use posthouse_http::{Peer, login::audit_actor};
use serde::Serialize;
use utoipa::ToSchema;
use zeroize::Zeroizing;

use crate::{HttpContext, Operation, Problem, api, csrf};

/// The name of the session cookie. The `__Host-` prefix makes browsers require `Secure`, `Path=/`
/// and no `Domain`.
pub(crate) const SESSION_COOKIE: &str = "__Host-posthouse";

/// The permission that an operation requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = Need)]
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
            Self::SeeAccounts => rights >= Rights::OwnDomain,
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
    /// Whether the caller used an app password. Because it is stored on a device, it can neither
    /// administer nor change anything.
    pub(crate) uses_app_password: bool,
    /// Whether the session is on a private or a public computer.
    pub(crate) computer: DeviceKind,
}

impl Caller {
    fn command_line() -> Self {
        Self {
            actor: Actor::System("command line".to_owned()),
            rights: Rights::Full,
            account: None,
            mechanism: "local token".to_owned(),
            uses_app_password: false,
            computer: DeviceKind::Unknown,
        }
    }

    pub(crate) fn from_identity(identity: Identity) -> Self {
        Self {
            actor: Actor::Account(identity.account.id),
            rights: identity.rights,
            mechanism: identity.mechanism.name().to_owned(),
            account: Some(identity.account),
            uses_app_password: false,
            computer: DeviceKind::Unknown,
        }
    }

    /// Returns the owner of the session that the request's cookie identifies.
    pub(crate) fn from_cookie(
        context: &HttpContext,
        peer: &Peer,
        headers: &HeaderMap,
    ) -> Option<Self> {
        let token = session_token(headers)?;
        let identity = context.auth.session(token, peer.address())?;
        Some(Self { computer: context.auth.session_device(token), ..Self::from_identity(identity) })
    }

    /// Fails unless the caller has the permission `need`.
    pub fn require(&self, need: Permission) -> Result<(), Problem> {
        if need.is_granted_by(self.rights) {
            return Ok(());
        }
        tracing::warn!(target: "security", actor = ?self.actor, rights = ?self.rights, ?need, "refused: no right");
        Err(Problem::forbidden("you do not have the right to do this"))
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

    /// Prevents a domain administrator from modifying an account that has higher rights, directly
    /// or through its groups. `effective` holds the account's effective rights.
    pub(crate) fn check_can_modify(
        &self,
        account: &Account,
        effective: Rights,
    ) -> Result<(), Problem> {
        let own = match &account.kind {
            AccountKind::User(user) => user.rights,
            AccountKind::Group(group) => group.rights,
            _ => Rights::None,
        };
        self.check_can_grant(own.max(effective))
    }

    /// Fails if `rights` exceed the caller's own.
    pub(crate) fn check_can_grant(&self, rights: Rights) -> Result<(), Problem> {
        if rights > self.rights {
            return Err(Problem::forbidden(
                "administrators of one domain cannot change or make administrators above themselves",
            ));
        }
        Ok(())
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Caller {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        parts.extensions.get::<Self>().cloned().ok_or_else(Problem::unauthenticated)
    }
}

/// Authenticates and authorises a request before its handler runs. An operation that is not
/// declared is rejected.
pub(crate) async fn enforce(
    State(context): State<Arc<HttpContext>>,
    request: Request,
    next: Next,
) -> Response {
    let (mut parts, body) = request.into_parts();
    match authorize(&context, &parts).await {
        Ok(caller) => {
            let account = caller.as_ref().and_then(|caller| caller.account.as_deref());
            let peer = parts.extensions.get::<Peer>();
            let actor = audit_actor(&context.directory, account, "API", (peer, &parts.headers));
            if let Some(caller) = caller {
                parts.extensions.insert(caller);
            }
            actor.scope(next.run(Request::from_parts(parts, body))).await
        }
        Err(problem) => problem.into_response(),
    }
}

async fn authorize(context: &HttpContext, request: &Parts) -> Result<Option<Caller>, Problem> {
    let path = request.extensions.get::<MatchedPath>().map(MatchedPath::as_str);
    let operation =
        path.and_then(|path| Operation::find(&request.method, path)).ok_or_else(|| {
            Problem::new(
                StatusCode::METHOD_NOT_ALLOWED,
                "no_such_operation",
                "there is no such operation",
            )
        })?;
    let permission = operation.need;
    // Check the origin before any password, because browsers resend Basic credentials on requests
    // that other sites trigger.
    if credentials(request, "bearer").is_none() {
        csrf::check_same_origin(&request.method, &request.uri, &request.headers)?;
    }
    let caller = authenticate(context, request).await?;
    let account = caller.as_ref().and_then(|caller| caller.account.as_ref());
    if let (Some(peer), Some(account)) = (request.extensions.get::<Peer>(), account) {
        peer.mark_authenticated(account.id, context.directory.integer(key::SESSIONS_PER_ADDRESS));
    }
    if permission == Permission::Anonymous {
        return Ok(caller);
    }
    let caller = caller.ok_or_else(Problem::unauthenticated)?;
    match (permission, &caller.account) {
        (Permission::SearchArchive, Some(_)) => {
            drop(api::authorize_search(context, &caller, None)?)
        }
        // The command line names a user, whose right the handler checks.
        (Permission::SearchArchive, None) => {}
        _ => caller.require(permission)?,
    }
    if caller.uses_app_password && !request.method.is_safe() {
        return Err(Problem::forbidden("an application password changes nothing here")
            .remedy("Use the password of the account."));
    }
    if !request.method.is_safe() && !operation.without_quorum {
        api::check_writable(context)?;
    }
    // The web UI sends read requests in the background, so only changes count as user activity.
    if !request.method.is_safe()
        && let (Some(token), Some(peer)) =
            (session_token(&request.headers), request.extensions.get::<Peer>())
    {
        context.auth.touch_session(token, peer.address()).await;
    }
    Ok(Some(caller))
}

/// Authenticates a request by its session cookie, the local command-line token or Basic credentials
/// (RFC 7617). A wrong token or password is an error, while a missing or expired session yields
/// `None`. The API never sends a Basic challenge, because browsers would prompt the user and then
/// attach the credentials to cross-site requests.
pub(crate) async fn authenticate(
    context: &HttpContext,
    request: &Parts,
) -> Result<Option<Caller>, Problem> {
    let peer = request.extensions.get::<Peer>().cloned().unwrap_or_else(Peer::unknown);
    if let Some(token) = credentials(request, "bearer") {
        if peer.is_local() && context.token.verify(token) {
            return Ok(Some(Caller::command_line()));
        }
        tracing::warn!(target: "security", from = ?peer.address(), "wrong command line token refused");
        return Err(Problem::unauthenticated());
    }
    if let Some(token) = credentials(request, "basic") {
        return authenticate_basic(context, &peer, token).await.map(Some);
    }
    Ok(Caller::from_cookie(context, &peer, &request.headers))
}

/// Verifies the Basic credentials of a single request. No session is created.
async fn authenticate_basic(
    context: &HttpContext,
    peer: &Peer,
    token: &str,
) -> Result<Caller, Problem> {
    let refused = |reason| api::login_error(&reason);
    let mut exchange = context.auth.start("Basic", peer.origin()).map_err(refused)?;
    // Invalid Base64 is rejected and recorded like any other malformed message.
    let message = Zeroizing::new(STANDARD.decode(token).unwrap_or_default());
    match exchange.step(&message).await {
        Step::Done { identity, .. } => {
            let is_app_password = identity.credential().is_some();
            let caller = Caller::from_identity(identity);
            let rights = if is_app_password { Rights::None } else { caller.rights };
            Ok(Caller { rights, uses_app_password: is_app_password, ..caller })
        }
        Step::Failed(reason) => Err(refused(reason)),
        Step::Challenge(_) => Err(Problem::unauthenticated()),
    }
}

/// Returns the credentials in the `Authorization` header if it uses `scheme`, ignoring case.
fn credentials<'a>(request: &'a Parts, scheme: &str) -> Option<&'a str> {
    let value = request.headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    let (name, token) = value.split_once(' ')?;
    name.eq_ignore_ascii_case(scheme).then(|| token.trim())
}

/// Returns the session token from the request's cookie.
pub(crate) fn session_token(headers: &HeaderMap) -> Option<&str> {
    headers
        .get_all(header::COOKIE)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(';'))
        .filter_map(|pair| pair.trim().split_once('='))
        .find(|(name, _)| *name == SESSION_COOKIE)
        .map(|(_, token)| token)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rights_grant_the_expected_permissions_f8_1_3() {
        use Rights::{Full, None, OwnDomain, ReadOnly};
        for (permission, met_by) in [
            (Permission::Anonymous, &[None, OwnDomain, ReadOnly, Full][..]),
            (Permission::Authenticated, &[None, OwnDomain, ReadOnly, Full]),
            (Permission::SeeAccounts, &[OwnDomain, ReadOnly, Full]),
            (Permission::ChangeAccounts, &[OwnDomain, Full]),
            (Permission::Read, &[ReadOnly, Full]),
            (Permission::Full, &[Full]),
        ] {
            for rights in [None, OwnDomain, ReadOnly, Full] {
                assert_eq!(
                    permission.is_granted_by(rights),
                    met_by.contains(&rights),
                    "{permission:?} {rights:?}"
                );
            }
        }
    }
}
