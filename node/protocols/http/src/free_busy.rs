//! Publishes busy times for Outlook's Internet Free/Busy feature, which fetches one VFREEBUSY object
//! per attendee. Outlook sends no credentials, so the URL contains a secret token.

use std::sync::Arc;

use axum::{
    Router,
    extract::{Path, State},
    http::{StatusCode, header},
    response::{IntoResponse, Response},
    routing::get,
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use posthouse_auth::Authenticator;
use posthouse_calendar::CalendarService;
use posthouse_directory::{
    Account, AccountKind, Actor, ChangeError, Directory, DomainId, PersonQuery, key,
};
use posthouse_groupware::{
    filter::TimeRange,
    free_busy::{FreeBusyHeader, render},
};
use ring::hmac;

use crate::{with_request_limits, with_response_layers};

/// The name of the secret from which the tokens are derived.
const SECRET_NAME: &str = "free_busy.key";

const DAY: i64 = 86_400;
const DAYS_BEFORE: i64 = 31;
const DAYS_AFTER: i64 = 183;

/// The key from which the token in the URL is derived.
pub struct FreeBusyKey(hmac::Key);

impl FreeBusyKey {
    /// Returns the stored key, if one has been generated.
    pub fn load(auth: &Authenticator) -> Option<Self> {
        auth.secret(SECRET_NAME).map(|secret| Self(hmac::Key::new(hmac::HMAC_SHA256, &secret)))
    }

    /// Generates and stores a key unless there is one.
    pub async fn ensure(auth: &Authenticator, actor: Actor) -> Result<(), ChangeError> {
        auth.put_secret_if_absent(actor, SECRET_NAME, &rand::random::<[u8; 32]>()).await
    }

    /// Generates and stores a new key, which invalidates all previous URLs.
    pub async fn generate(auth: &Authenticator, actor: Actor) -> Result<(), ChangeError> {
        auth.put_secret(actor, SECRET_NAME, &rand::random::<[u8; 32]>()).await
    }

    /// Returns the URL for the users of `domain`, with the placeholders that Outlook replaces.
    pub fn url(&self, directory: &Directory, public_url: &str, domain: DomainId) -> String {
        let token = URL_SAFE_NO_PAD.encode(hmac::sign(&self.0, scope(directory, &domain)));
        format!("{public_url}/freebusy/{token}/%NAME%@%SERVER%.vfb")
    }

    fn accepts(&self, directory: &Directory, token: &str, domain: DomainId) -> bool {
        let token = URL_SAFE_NO_PAD.decode(token).unwrap_or_default();
        hmac::verify(&self.0, scope(directory, &domain), &token).is_ok()
    }
}

/// Returns what a token is valid for. Each domain has its own token if the domains are separate
/// organisations.
fn scope<'a>(directory: &Directory, domain: &'a DomainId) -> &'a [u8] {
    if directory.flag(key::LDAP_OWN_DOMAIN_ONLY) { domain.0.as_bytes() } else { &[] }
}

/// Builds the route of the free/busy URL.
pub fn router(calendar: Arc<CalendarService>, auth: Authenticator) -> Router {
    let router = Router::new().route("/freebusy/{token}/{file}", get(busy_times));
    with_response_layers(with_request_limits(router.with_state((calendar, auth)), 0))
}

async fn busy_times(
    State((calendar, auth)): State<(Arc<CalendarService>, Authenticator)>,
    Path((token, file)): Path<(String, String)>,
) -> Response {
    let directory = &calendar.directory;
    let address = file.strip_suffix(".vfb").unwrap_or(&file);
    let account = published_account(directory, address);
    // The token is verified for an unknown address too, and every refusal has the same response.
    let domain = account.as_ref().map(|account| account.domain).unwrap_or_default();
    let is_authorized =
        FreeBusyKey::load(&auth).is_some_and(|key| key.accepts(directory, &token, domain));
    let Some(account) = account.filter(|_| is_authorized) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let now = calendar.now();
    let today = now - now.rem_euclid(DAY);
    let span = TimeRange { from: today - DAYS_BEFORE * DAY, to: today + DAYS_AFTER * DAY };
    match calendar.account_free_busy(account.id, span).await {
        Ok(times) => {
            // In a published object, the organiser is the owner of the times (RFC 5546 §3.3.1).
            let (method, uid) = (Some("PUBLISH"), &format!("free-busy-{address}"));
            let head = FreeBusyHeader { method, uid, organizer: address, attendee: "", now };
            let content_type = [(header::CONTENT_TYPE, "text/calendar; charset=utf-8")];
            (content_type, render(&times, span, &head)).into_response()
        }
        Err(error) => {
            tracing::warn!(target: "warning", address, ?error, "cannot look up published busy times");
            StatusCode::SERVICE_UNAVAILABLE.into_response()
        }
    }
}

/// Returns the user or resource with this address if the global address list shows it.
fn published_account(directory: &Directory, address: &str) -> Option<Arc<Account>> {
    if !directory.flag(key::FREE_BUSY_PUBLISH) {
        return None;
    }
    let account = directory.address_owner(address)?;
    let query = PersonQuery { account: Some(account.id), ..PersonQuery::default() };
    let mut is_listed = false;
    directory.search_people(&query, &mut |_, _| {
        is_listed = true;
        false
    });
    let has_calendar = matches!(account.kind, AccountKind::User(_) | AccountKind::Resource(_));
    (is_listed && has_calendar).then_some(account)
}
