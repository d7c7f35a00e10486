//! OAUTHBEARER (RFC 7628) and XOAUTH2, which authenticate with an access token from the identity
//! provider.

use std::sync::Arc;

use super::Step;
use crate::{
    AuthError, Identity, LoginOrigin, Mechanism, OidcProvider,
    auth_state::AuthState,
    verify::{oidc::rejected, password::text::MAX_NAME_LEN},
};

/// The separator between key/value pairs (§3.1).
const SEPARATOR: char = '\u{1}';
/// The maximum message length. Tokens in large organisations reach several KiB.
const MAX_MESSAGE_LEN: usize = 16 * 1024;
/// The maximum number of key/value pairs. The RFC defines three.
const MAX_PAIRS: usize = 16;
/// The error codes for the client (RFC 6750 §3.1).
const INVALID_TOKEN: &str = "invalid_token";
const INSUFFICIENT_SCOPE: &str = "insufficient_scope";

#[derive(Debug, PartialEq, Eq)]
struct InitialResponse<'a> {
    authzid: &'a str,
    token: &'a str,
}

/// Parses the client's initial response. Returns `Ok(None)` for an empty token, with which a client
/// asks for the server's requirements.
fn parse(mechanism: Mechanism, input: &[u8]) -> Result<Option<InitialResponse<'_>>, AuthError> {
    if input.len() > MAX_MESSAGE_LEN {
        return Err(malformed("the message is too long"));
    }
    let text = std::str::from_utf8(input).map_err(|_| malformed("the message is not UTF-8"))?;
    let (header, rest) = text
        .split_once(SEPARATOR)
        .ok_or_else(|| malformed("the message has no key/value pairs"))?;
    let authzid = match header.strip_suffix(',').and_then(|header| header.split_once(',')) {
        _ if mechanism == Mechanism::XOauth2 => {
            header.strip_prefix("user=").ok_or_else(|| malformed("the name is missing"))?
        }
        // OAUTHBEARER does not support channel binding (§3.1).
        Some(("n" | "y", "")) => "",
        Some(("n" | "y", named)) => {
            named.strip_prefix("a=").ok_or_else(|| malformed("the name is missing"))?
        }
        _ => return Err(malformed("the message has no GS2 header")),
    };
    if authzid.len() > MAX_NAME_LEN || authzid.contains(['\0', '=']) {
        return Err(malformed("the authorization identity is too long or invalid"));
    }
    // Each pair ends with a separator, and one more separator ends the list.
    let whole = |pairs: &&str| pairs.is_empty() || pairs.ends_with(SEPARATOR);
    let pairs = rest.strip_suffix(SEPARATOR).filter(whole);
    let pairs = pairs.ok_or_else(|| malformed("the message is truncated"))?;
    let mut authorization = None;
    for (number, pair) in pairs.split_terminator(SEPARATOR).enumerate() {
        let (key, value) =
            pair.split_once('=').ok_or_else(|| malformed("a key/value pair has no ="))?;
        let named = !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_alphabetic());
        let visible = |b: u8| matches!(b, b' '..=b'~' | b'\t' | b'\r' | b'\n');
        if number >= MAX_PAIRS || !named || !value.bytes().all(visible) {
            return Err(malformed("a key/value pair is invalid, or there are too many"));
        }
        if key == "auth" && authorization.replace(value).is_some() {
            return Err(malformed("the message contains two tokens"));
        }
    }
    let authorization = authorization.ok_or_else(|| malformed("the message contains no token"))?;
    if authorization.is_empty() {
        return Ok(None);
    }
    let (scheme, token) = authorization.split_once(' ').unwrap_or((authorization, ""));
    let token = token.trim_matches(' ');
    if !scheme.eq_ignore_ascii_case("bearer") || !is_token(token) {
        return Err(malformed("the token is not a bearer token"));
    }
    Ok(Some(InitialResponse { authzid, token }))
}

/// Returns whether `token` is a b64token (RFC 6750 §2.1).
fn is_token(token: &str) -> bool {
    let plain = |b: u8| b.is_ascii_alphanumeric() || b"-._~+/".contains(&b);
    let body = token.trim_end_matches('=');
    !body.is_empty() && body.bytes().all(plain)
}

/// An OAUTHBEARER or XOAUTH2 exchange.
pub(super) struct BearerExchange {
    inner: Arc<AuthState>,
    mechanism: Mechanism,
    origin: LoginOrigin,
    phase: BearerPhase,
}

enum BearerPhase {
    Begin,
    /// The error challenge has been sent, and the client replies with a separator (§3.2.3). The
    /// failure is already recorded, so it counts even if the client disconnects.
    ErrorSent(AuthError),
    Finished,
}

impl BearerExchange {
    pub(super) fn new(inner: Arc<AuthState>, mechanism: Mechanism, origin: LoginOrigin) -> Self {
        Self { inner, mechanism, origin, phase: BearerPhase::Begin }
    }

    /// Processes the client's next message.
    pub(super) async fn step(&mut self, input: &[u8]) -> Step {
        match std::mem::replace(&mut self.phase, BearerPhase::Finished) {
            BearerPhase::Begin => self.begin(input).await,
            // The content of the client's reply is ignored.
            BearerPhase::ErrorSent(reason) => Step::Failed(reason),
            BearerPhase::Finished => self.fail(malformed("the exchange has already finished")),
        }
    }

    async fn begin(&mut self, input: &[u8]) -> Step {
        let provider = self.inner.oidc_provider().filter(OidcProvider::accepts_mail_clients);
        let Some(provider) = provider else {
            return self.fail(AuthError::NotAvailable(self.mechanism.name().to_owned()));
        };
        let result = match parse(self.mechanism, input) {
            Ok(Some(message)) => self.authenticate(&provider, message).await,
            Ok(None) => Err((INVALID_TOKEN, self.record(rejected("the client sent none")))),
            Err(reason) => return self.fail(reason),
        };
        match result {
            Ok(identity) => Step::Done { identity, last: None },
            // The error is sent as a challenge (§3.2.2).
            Err((status, reason)) => {
                self.phase = BearerPhase::ErrorSent(reason);
                let error = serde_json::json!({
                    "status": status,
                    "scope": provider.mail_scope,
                    "openid-configuration": provider.discovery_url(),
                });
                Step::Challenge(error.to_string().into_bytes())
            }
        }
    }

    /// Verifies the token and records the result. The error includes the code for the client.
    async fn authenticate(
        &self,
        provider: &OidcProvider,
        message: InitialResponse<'_>,
    ) -> Result<Identity, (&'static str, AuthError)> {
        let (inner, mechanism, origin) = (&self.inner, self.mechanism, &self.origin);
        let claims = inner.verify_access_token(provider, message.token).await;
        let claims = claims.map_err(|reason| (INVALID_TOKEN, self.record(reason)))?;
        if !claims.has_scope(&provider.mail_scope) {
            let reason = rejected(format!("it lacks the scope {}", provider.mail_scope));
            return Err((INSUFFICIENT_SCOPE, self.record(reason)));
        }
        let account = inner.match_account(provider, &claims).ok().map(|found| found.account);
        let result = match inner.admit_token_user(provider, &claims, mechanism, origin).await {
            Ok(identity) => inner.proxy.authorize(identity, message.authzid, origin).await,
            refused => refused,
        };
        let result = inner.record_outcome(result, account, mechanism, origin);
        result.map_err(|reason| (INVALID_TOKEN, reason))
    }

    fn fail(&self, reason: AuthError) -> Step {
        Step::Failed(self.record(reason))
    }

    fn record(&self, reason: AuthError) -> AuthError {
        self.inner.record_unnamed_failure(reason, self.mechanism, &self.origin)
    }
}

fn malformed(text: &str) -> AuthError {
    AuthError::Malformed(text.to_owned())
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    const EXAMPLE: &str = "n,a=anna@example.test,\u{1}host=mail.example.test\u{1}port=143\u{1}\
         auth=Bearer vF9dft4qmTc2Nvb3RlckBhbHRhdmlzdGEuY29tCg==\u{1}\u{1}";

    #[test]
    fn parses_client_messages_rfc7628() {
        let token = "vF9dft4qmTc2Nvb3RlckBhbHRhdmlzdGEuY29tCg==";
        let many = "n,,\u{1}auth=Bearer x\u{1}".to_owned() + &"a=b\u{1}".repeat(20) + "\u{1}";
        for (input, expected) in [
            (EXAMPLE, Ok(Some(("anna@example.test", token)))),
            ("n,,\u{1}auth=Bearer abc\u{1}\u{1}", Ok(Some(("", "abc")))),
            ("y,,\u{1}auth=bearer abc\u{1}\u{1}", Ok(Some(("", "abc")))),
            ("n,,\u{1}auth=\u{1}\u{1}", Ok(None)),
            ("n,,\u{1}auth=Bearer\u{1}\u{1}", Err(())),
            ("n,,\u{1}auth=Basic abc\u{1}\u{1}", Err(())),
            ("n,,\u{1}auth=Bearer a b\u{1}\u{1}", Err(())),
            ("n,,\u{1}auth=Bearer abc\u{1}", Err(())),
            ("n,,\u{1}auth=Bearer abc\u{1}auth=Bearer d\u{1}\u{1}", Err(())),
            ("n,,\u{1}host=x\u{1}\u{1}", Err(())),
            ("n,,\u{1}\u{1}", Err(())),
            ("n,,\u{1}auth\u{1}\u{1}", Err(())),
            ("p=tls-exporter,,\u{1}auth=Bearer abc\u{1}\u{1}", Err(())),
            ("n,anna,\u{1}auth=Bearer abc\u{1}\u{1}", Err(())),
            ("auth=Bearer abc\u{1}\u{1}", Err(())),
            ("\u{1}", Err(())),
            ("", Err(())),
            (&many, Err(())),
        ] {
            let got = parse(Mechanism::OauthBearer, input.as_bytes());
            let got = got.map(|m| m.map(|m| (m.authzid, m.token))).map_err(|_| ());
            assert_eq!(got, expected, "{input:?}");
        }
    }

    #[test]
    fn mutated_messages_never_panic() {
        let mut random = StdRng::seed_from_u64(7628);
        let mut read = 0;
        for _ in 0..50_000 {
            let mut bytes = EXAMPLE.as_bytes().to_vec();
            for _ in 0..random.random_range(1..3) {
                let at = random.random_range(0..bytes.len());
                match random.random_range(0..3) {
                    0 => bytes[at] = random.random(),
                    1 => bytes.insert(at, b"\x01=,n a"[random.random_range(0..6)]),
                    _ => bytes.truncate(at.max(1)),
                }
            }
            if let Ok(Some(message)) = parse(Mechanism::OauthBearer, &bytes) {
                assert!(is_token(message.token) && !message.authzid.contains('\0'));
                read += 1;
            }
        }
        assert!(read > 1_000, "{read}");
    }

    #[test]
    fn parses_xoauth2() {
        let parse =
            |input: &'static str| parse(Mechanism::XOauth2, input.as_bytes()).ok().flatten();
        let expected = InitialResponse { authzid: "anna@example.test", token: "abc" };
        assert_eq!(parse("user=anna@example.test\u{1}auth=Bearer abc\u{1}\u{1}"), Some(expected));
        assert_eq!(parse("n,,\u{1}auth=Bearer abc\u{1}\u{1}"), None);
    }
}
