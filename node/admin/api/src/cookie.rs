//! The cookies of the web UI. The `__Host-` prefix makes browsers require `Secure`, `Path=/` and no
//! `Domain`.

use axum::http::{HeaderMap, HeaderName, header};
use posthouse_auth::LOGIN_STEP_TIMEOUT;

/// The name of a cookie.
#[derive(Clone, Copy)]
pub(crate) struct Cookie(&'static str);

impl Cookie {
    pub(crate) const SESSION: Self = Self("__Host-posthouse");
    /// A sign-in that awaits its second factor.
    pub(crate) const PENDING_LOGIN: Self = Self("__Host-posthouse-pending");
    /// A sign-in that is in progress at the identity provider.
    pub(crate) const OIDC_FLOW: Self = Self("__Host-posthouse-oidc");

    pub(crate) fn read(self, headers: &HeaderMap) -> Option<&str> {
        let fields = headers.get_all(header::COOKIE).iter().filter_map(|field| field.to_str().ok());
        let mut pairs = fields.flat_map(|field| field.split(';'));
        pairs.find_map(|pair| pair.trim().strip_prefix(self.0)?.strip_prefix('='))
    }

    /// Returns the value of a `Set-Cookie` header. `max_age` is in seconds.
    pub(crate) fn format(self, value: &str, max_age: Option<u64>) -> String {
        let age = max_age.map(|age| format!("; Max-Age={age}")).unwrap_or_default();
        format!("{}={value}; Path=/; Secure; HttpOnly; SameSite=Strict{age}", self.0)
    }

    /// Returns the header that sets the cookie for one step of a sign-in.
    pub(crate) fn for_login_step(self, value: &str) -> [(HeaderName, String); 1] {
        [(header::SET_COOKIE, self.format(value, Some(LOGIN_STEP_TIMEOUT.as_secs())))]
    }
}
