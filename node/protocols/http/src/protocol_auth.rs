//! Authenticates the requests of DAV, ActiveSync and EWS with Basic, Negotiate or NTLM. Cookies are
//! ignored.

use axum::{
    Router,
    extract::{Request, State},
    http::{Method, StatusCode, header},
    middleware::{Next, from_fn_with_state},
    response::{IntoResponse, Response},
};
use posthouse_auth::{AuthError, Authenticator, Identity, Service};
use posthouse_devices::UnverifiedUser;
use posthouse_directory::{Directory, key};
use tower_http::timeout::RequestBodyTimeoutLayer;

use crate::{
    Peer, UPLOAD_READ_TIMEOUT,
    login::{self, BASIC_CHALLENGE},
    negotiate::with_negotiate,
    run_traced,
};

/// The authentication of one protocol.
#[derive(Clone)]
pub(crate) struct ProtocolAuth {
    pub(crate) auth: Authenticator,
    pub(crate) directory: Directory,
    pub(crate) service: Service,
    /// The name of the protocol in the mailbox audit log.
    pub(crate) audit_name: &'static str,
}

impl ProtocolAuth {
    /// Wraps the router of the protocol. An authenticated request reaches it with an [`Identity`]
    /// extension, and a request without credentials reaches it without one.
    pub(crate) fn protect(self, router: Router) -> Router {
        let (auth, service) = (self.auth.clone(), self.service);
        let router = router.layer(from_fn_with_state(self, authenticate));
        // Browsers are not excluded, because Thunderbird sends the same headers as a browser.
        with_negotiate(router, auth, service, |_| true)
            .layer(RequestBodyTimeoutLayer::new(UPLOAD_READ_TIMEOUT))
    }

    fn is_exchange(&self) -> bool {
        matches!(self.service, Service::ActiveSync | Service::Ews)
    }

    async fn verify(&self, peer: &Peer, token: &str) -> Result<Identity, AuthError> {
        let mut credentials = login::decode_credentials(token);
        if self.is_exchange() {
            let exists = |name: &str| self.directory.user_by_login(name).is_some();
            credentials = login::replace_name(credentials, |name| without_domain(name, exists));
        }
        login::verify_credentials(&self.auth, peer.origin_for(self.service), &credentials).await
    }

    /// Answers a request whose credentials were rejected. An ActiveSync command still reaches the
    /// router, without an identity, because a lost phone must receive its wipe.
    async fn reject(
        &self,
        (peer, token): (&Peer, &str),
        reason: &AuthError,
        mut request: Request,
        next: Next,
    ) -> Response {
        if self.service == Service::ActiveSync
            && request.method() == Method::POST
            && let Some(user) = self.named_user(peer, token)
        {
            request.extensions_mut().remove::<Identity>();
            request.extensions_mut().insert(user);
            let response = next.run(request).await;
            if response.status() == StatusCode::OK {
                return response;
            }
        }
        self.rejection(reason)
    }

    fn named_user(&self, peer: &Peer, token: &str) -> Option<UnverifiedUser> {
        let credentials = login::decode_credentials(token);
        let (name, _) = credentials.split_once(':')?;
        let login = without_domain(name, |name| self.directory.user_by_login(name).is_some());
        let origin = peer.origin_for(self.service);
        let login = self.auth.qualify_name(login.as_deref().unwrap_or(name), &origin);
        let account = self.directory.user_by_login(&login).map(|user| user.id);
        Some(UnverifiedUser { name: name.to_owned(), account })
    }

    fn rejection(&self, reason: &AuthError) -> Response {
        // After a 401, a client stops synchronising and asks its user for the password.
        if matches!(reason, AuthError::ConfigurationUnavailable(_))
            || (self.is_exchange() && reason.is_temporary())
        {
            return (StatusCode::SERVICE_UNAVAILABLE, [(header::RETRY_AFTER, "30")])
                .into_response();
        }
        (StatusCode::UNAUTHORIZED, [(header::WWW_AUTHENTICATE, BASIC_CHALLENGE)]).into_response()
    }
}

/// Returns the login name for `DOMAIN\user` unless the directory knows it in that form. The account
/// form of a phone has a domain field, which users leave empty or fill with any name.
fn without_domain(name: &str, exists: impl Fn(&str) -> bool) -> Option<String> {
    let (domain, user) = name.split_once('\\')?;
    if domain.is_empty() {
        return Some(user.to_owned());
    }
    // `anna@example.com\info` names a user and a shared mailbox.
    if domain.contains('@') || exists(name) {
        return None;
    }
    // A user of one mail domain must not be mistaken for a namesake in the primary domain.
    let is_mail_domain = domain.contains('.') && !user.contains('@');
    let login = if is_mail_domain { format!("{user}@{domain}") } else { user.to_owned() };
    exists(&login).then_some(login)
}

async fn authenticate(
    State(protocol): State<ProtocolAuth>,
    peer: Peer,
    mut request: Request,
    next: Next,
) -> Response {
    if let Some(token) = login::basic_credentials(request.headers()) {
        // The future is large, and boxing frees it before a long poll starts.
        match Box::pin(protocol.verify(&peer, &token)).await {
            Ok(identity) => request.extensions_mut().insert(identity),
            Err(reason) => return protocol.reject((&peer, &token), &reason, request, next).await,
        };
    }
    let Some(identity) = request.extensions().get::<Identity>() else {
        return next.run(request).await;
    };
    let ProtocolAuth { auth, directory, service, audit_name } = &protocol;
    peer.mark_authenticated(identity.account.id, directory.integer(key::SESSIONS_PER_ADDRESS));
    let person = identity.proxy_user.as_ref().unwrap_or(&identity.account);
    let client = (Some(&peer), request.headers());
    let actor = login::audit_actor(directory, Some(person), audit_name, client);
    actor.scope(run_traced(auth, *service, request, next)).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn domain_field_of_a_phone_may_hold_anything() {
        let known = ["anna", "anna@example.test", "anna@example.org", r"BRANCH\anna"];
        for (name, login) in [
            (r"\anna", Some("anna")),
            (r"\anna@example.test", Some("anna@example.test")),
            (r"OFFICE\anna", Some("anna")),
            (r"example.org\anna", Some("anna@example.org")),
            (r"example.org\anna@example.test", Some("anna@example.test")),
            (r"example.net\anna", None),
            (r"BRANCH\anna", None),
            (r"BRANCH\new", None),
            (r"info@example.test\anna", None),
            ("anna", None),
        ] {
            let found = without_domain(name, |name| known.contains(&name));
            assert_eq!(found.as_deref(), login, "{name}");
        }
    }
}
