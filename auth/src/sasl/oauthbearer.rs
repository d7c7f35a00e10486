//! OAUTHBEARER (RFC 7628), which authenticates with a token from an identity provider. It is
//! offered once a token verifier is set.

use std::{sync::Arc, time::Duration};

use posthouse_directory::Account;

use super::Step;
use crate::{
    AuthError, Identity, LoginOrigin, Mechanism,
    auth_state::{AuthState, LoginFailure},
    verify::{
        oauth_token::{TokenError, TokenVerifier},
        password::text::MAX_NAME_LEN,
    },
};

/// The separator between key/value pairs (§3.1).
const SEPARATOR: char = '\u{1}';
/// The maximum message length. Tokens in large organisations reach several KiB.
const MAX_MESSAGE_LEN: usize = 16 * 1024;
/// The maximum number of key/value pairs. The RFC defines three.
const MAX_PAIRS: usize = 16;
/// The timeout for verifying a token.
const VERIFY_TIMEOUT: Duration =
    if cfg!(test) { Duration::from_millis(50) } else { Duration::from_secs(10) };

#[derive(Debug, PartialEq, Eq)]
struct InitialResponse<'a> {
    authzid: &'a str,
    token: &'a str,
}

/// Parses the client's initial response. Returns `Ok(None)` for an empty token, with which a client
/// asks for the server's requirements.
fn parse(input: &[u8]) -> Result<Option<InitialResponse<'_>>, AuthError> {
    if input.len() > MAX_MESSAGE_LEN {
        return Err(malformed("the message is too long"));
    }
    let text = std::str::from_utf8(input).map_err(|_| malformed("the message is not UTF-8"))?;
    let (header, rest) = text
        .split_once(SEPARATOR)
        .ok_or_else(|| malformed("the message has no key/value pairs"))?;
    let authzid = match header.strip_suffix(',').and_then(|header| header.split_once(',')) {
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

/// An OAUTHBEARER exchange.
pub(super) struct BearerExchange {
    inner: Arc<AuthState>,
    verifier: Arc<dyn TokenVerifier>,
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
    pub(super) fn new(
        inner: Arc<AuthState>,
        verifier: Arc<dyn TokenVerifier>,
        origin: LoginOrigin,
    ) -> Self {
        Self { inner, verifier, origin, phase: BearerPhase::Begin }
    }

    /// Processes the client's next message.
    pub(super) async fn step(&mut self, input: &[u8]) -> Step {
        match std::mem::replace(&mut self.phase, BearerPhase::Finished) {
            BearerPhase::Begin => self.begin(input).await,
            // The content of the client's reply is ignored.
            BearerPhase::ErrorSent(reason) => Step::Failed(reason),
            BearerPhase::Finished => {
                self.fail(anonymous_failure(malformed("the exchange has already finished")))
            }
        }
    }

    async fn begin(&mut self, input: &[u8]) -> Step {
        let message = match parse(input) {
            Ok(Some(message)) => message,
            Ok(None) => {
                let failure =
                    anonymous_failure(AuthError::Token("the client sent no token".to_owned()));
                return self.send_error_challenge("invalid_token", failure);
            }
            Err(reason) => return self.fail(anonymous_failure(reason)),
        };
        let verified = self.verifier.verify(message.token, &self.origin);
        let timed_out = |_| Err(TokenError::Unavailable("token verification timed out".to_owned()));
        let name =
            match tokio::time::timeout(VERIFY_TIMEOUT, verified).await.unwrap_or_else(timed_out) {
                Ok(name) => name,
                Err(error) => {
                    return self.send_error_challenge(
                        error.status(),
                        anonymous_failure(error.into_auth_error()),
                    );
                }
            };
        let account = self.inner.directory.login(&name);
        match self.identity(account.clone(), message.authzid).await {
            Ok(identity) => {
                self.inner.record_success(&identity, &self.origin);
                Step::Done { identity, last: None }
            }
            Err(reason) => self
                .send_error_challenge("invalid_token", LoginFailure::new(reason, &name, account)),
        }
    }

    async fn identity(
        &self,
        account: Option<Arc<Account>>,
        authzid: &str,
    ) -> Result<Identity, AuthError> {
        let account = account.ok_or(AuthError::UnknownUser)?;
        let identity = self.inner.admission.admit(account, Mechanism::OauthBearer, &self.origin)?;
        self.inner.proxy.authorize(identity, authzid, &self.origin).await
    }

    /// Records the failure and sends it as a challenge (§3.2.2).
    fn send_error_challenge(&mut self, status: &str, failure: LoginFailure) -> Step {
        let mut answer = serde_json::Map::from_iter([("status".to_owned(), status.into())]);
        if let Some(scope) = self.verifier.scope() {
            answer.insert("scope".to_owned(), scope.into());
        }
        if let Some(url) = self.verifier.configuration() {
            answer.insert("openid-configuration".to_owned(), url.into());
        }
        self.phase = BearerPhase::ErrorSent(self.record_failure(failure));
        Step::Challenge(serde_json::Value::Object(answer).to_string().into_bytes())
    }

    fn fail(&self, failure: LoginFailure) -> Step {
        Step::Failed(self.record_failure(failure))
    }

    fn record_failure(&self, failure: LoginFailure) -> AuthError {
        self.inner.record_failure(failure, Mechanism::OauthBearer, &self.origin)
    }
}

fn anonymous_failure(reason: AuthError) -> LoginFailure {
    LoginFailure::new(reason, "", None)
}

fn malformed(text: &str) -> AuthError {
    AuthError::Malformed(text.to_owned())
}

#[cfg(test)]
mod tests {
    use posthouse_cluster::env::BoxFuture;
    use rand::{Rng, SeedableRng, rngs::StdRng};

    use super::*;
    use crate::{
        Service,
        fake::{MemoryDirectory, authenticator, origin, user},
    };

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
            let got = parse(input.as_bytes());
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
            if let Ok(Some(message)) = parse(&bytes) {
                assert!(is_token(message.token) && !message.authzid.contains('\0'));
                read += 1;
            }
        }
        assert!(read > 1_000, "{read}");
    }

    struct Issuer;

    impl TokenVerifier for Issuer {
        fn verify(&self, token: &str, _: &LoginOrigin) -> BoxFuture<Result<String, TokenError>> {
            if token == "silent" {
                return Box::pin(std::future::pending());
            }
            let verified = match token {
                "anna" | "bert" | "gone" => Ok(token.to_owned()),
                "calendar" => Err(TokenError::InsufficientScope),
                "away" => Err(TokenError::Unavailable("nobody answers".to_owned())),
                _ => Err(TokenError::Invalid("the signature is wrong".to_owned())),
            };
            Box::pin(async { verified })
        }

        fn scope(&self) -> Option<String> {
            Some("mail".to_owned())
        }

        fn configuration(&self) -> Option<String> {
            Some("https://id.example.test/.well-known/openid-configuration".to_owned())
        }
    }

    #[tokio::test]
    async fn valid_token_authenticates_and_errors_are_sent_as_json() {
        let fake = MemoryDirectory::new();
        let (auth, _folder) = authenticator(fake.clone()).await;
        fake.put(user("anna", None));
        fake.put(user("bert", None));
        let tls = origin(Service::Imap, true);
        assert!(!auth.offered_mechanisms(&tls).contains(&"OAUTHBEARER"), "nobody verifies tokens");
        assert!(auth.start("OAUTHBEARER", tls.clone()).is_err());
        auth.set_token_verifier(Arc::new(Issuer));
        assert!(auth.offered_mechanisms(&tls).contains(&"OAUTHBEARER"));
        assert!(!auth.offered_mechanisms(&origin(Service::Imap, false)).contains(&"OAUTHBEARER"));
        for (token, authzid, expected) in [
            ("anna", "", Ok("anna")),
            ("anna", "anna", Ok("anna")),
            ("anna", "bert", Err(("invalid_token", "not_authorized"))),
            ("gone", "", Err(("invalid_token", "unknown_user"))),
            ("forged", "", Err(("invalid_token", "token"))),
            ("calendar", "", Err(("insufficient_scope", "token"))),
            ("away", "", Err(("invalid_token", "directory_down"))),
            ("silent", "", Err(("invalid_token", "directory_down"))),
        ] {
            let a = if authzid.is_empty() { String::new() } else { format!("a={authzid}") };
            let message = format!("n,{a},\u{1}auth=Bearer {token}\u{1}\u{1}");
            let mut exchange = auth.start("OAUTHBEARER", tls.clone()).unwrap();
            match (exchange.step(message.as_bytes()).await, expected) {
                (Step::Done { identity, .. }, Ok(name)) => assert_eq!(identity.account.name, name),
                (Step::Challenge(json), Err((status, label))) => {
                    let json: serde_json::Value = serde_json::from_slice(&json).unwrap();
                    assert_eq!(json["status"], status);
                    assert_eq!(
                        (json["scope"].as_str(), json.as_object().unwrap().len()),
                        (Some("mail"), 3)
                    );
                    // The failure is recorded before the client replies.
                    let recorded = auth.failures(None, 100);
                    assert_eq!(recorded[0].reason.label(), label, "{token}");
                    let Step::Failed(reason) = exchange.step(b"\x01").await else { panic!() };
                    assert_eq!(reason.label(), label);
                    assert_eq!(auth.failures(None, 100).len(), recorded.len(), "once");
                    assert!(matches!(exchange.step(b"\x01").await, Step::Failed(_)));
                }
                (got, _) => panic!("{token}: {got:?}"),
            }
        }
    }
}
