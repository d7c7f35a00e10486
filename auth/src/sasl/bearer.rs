//! OAUTHBEARER (RFC 7628), which authenticates with a token from an identity provider. It is
//! offered once a token verifier is set.

use std::{sync::Arc, time::Duration};

use posthouse_cluster::env::BoxFuture;
use posthouse_directory::Account;

use super::Step;
use crate::{
    Authenticator, Identity, Mechanism, Origin, Reason,
    inner::{Failure, Inner},
    prove::password::text::MAX_NAME,
};

/// The separator between key/value pairs (§3.1).
const SEPARATOR: char = '\u{1}';
/// The maximum message length. Tokens in large organisations reach several KiB.
const MAX_MESSAGE: usize = 16 * 1024;
/// The maximum number of key/value pairs. The RFC defines three.
const MAX_PAIRS: usize = 16;
/// The timeout for verifying a token.
const PATIENCE: Duration =
    if cfg!(test) { Duration::from_millis(50) } else { Duration::from_secs(10) };

/// Verifies access tokens.
pub trait TokenVerifier: Send + Sync + 'static {
    /// Verifies that the token is genuine, currently valid and issued for this server. Returns the
    /// owner's login name, as accepted by [`Authenticator::verify_password`].
    fn verify(&self, token: &str, origin: &Origin) -> BoxFuture<Result<String, TokenRefusal>>;

    /// Returns the scope that a token needs, for a client that has no token yet.
    fn scope(&self) -> Option<String>;

    /// Returns the OpenID Connect Discovery URL, from which the client learns how to obtain a
    /// token.
    fn configuration(&self) -> Option<String>;
}

/// The reason why a token was rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TokenRefusal {
    /// The token is forged, expired or meant for another party. The field holds the message for the
    /// log.
    Invalid(String),
    /// The token is genuine but lacks the required scope.
    InsufficientScope,
    /// The identity provider could not be reached.
    Unavailable(String),
}

impl TokenRefusal {
    /// Returns the error code for the client (RFC 6750 §3.1).
    fn status(&self) -> &'static str {
        match self {
            Self::Invalid(_) | Self::Unavailable(_) => "invalid_token",
            Self::InsufficientScope => "insufficient_scope",
        }
    }

    fn reason(self) -> Reason {
        match self {
            Self::Invalid(text) => Reason::Token(text),
            Self::InsufficientScope => Reason::Token("it does not allow this".to_owned()),
            Self::Unavailable(text) => Reason::DirectoryDown(text),
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
struct Message<'a> {
    authzid: &'a str,
    token: &'a str,
}

/// Parses the client's initial response. Returns `Ok(None)` for an empty token, with which a client
/// asks for the server's requirements.
fn parse(input: &[u8]) -> Result<Option<Message<'_>>, Reason> {
    if input.len() > MAX_MESSAGE {
        return Err(malformed("the message is too long"));
    }
    let text = std::str::from_utf8(input).map_err(|_| malformed("the message is not UTF-8"))?;
    let (header, rest) =
        text.split_once(SEPARATOR).ok_or_else(|| malformed("the message has no pairs"))?;
    let authzid = match header.strip_suffix(',').and_then(|header| header.split_once(',')) {
        // OAUTHBEARER does not support channel binding (§3.1).
        Some(("n" | "y", "")) => "",
        Some(("n" | "y", named)) => {
            named.strip_prefix("a=").ok_or_else(|| malformed("the name is missing"))?
        }
        _ => return Err(malformed("the message has no GS2 header")),
    };
    if authzid.len() > MAX_NAME || authzid.contains(['\0', '=']) {
        return Err(malformed("the authorization identity is too long or not a name"));
    }
    // Each pair ends with a separator, and one more separator ends the list.
    let whole = |pairs: &&str| pairs.is_empty() || pairs.ends_with(SEPARATOR);
    let pairs = rest.strip_suffix(SEPARATOR).filter(whole);
    let pairs = pairs.ok_or_else(|| malformed("the message is cut off"))?;
    let mut authorization = None;
    for (number, pair) in pairs.split_terminator(SEPARATOR).enumerate() {
        let (key, value) = pair.split_once('=').ok_or_else(|| malformed("a pair has no ="))?;
        let named = !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_alphabetic());
        let visible = |b: u8| matches!(b, b' '..=b'~' | b'\t' | b'\r' | b'\n');
        if number >= MAX_PAIRS || !named || !value.bytes().all(visible) {
            return Err(malformed("a pair is not of the expected form, or there are too many"));
        }
        if key == "auth" && authorization.replace(value).is_some() {
            return Err(malformed("two tokens"));
        }
    }
    let authorization = authorization.ok_or_else(|| malformed("there is no token"))?;
    if authorization.is_empty() {
        return Ok(None);
    }
    let (scheme, token) = authorization.split_once(' ').unwrap_or((authorization, ""));
    let token = token.trim_matches(' ');
    if !scheme.eq_ignore_ascii_case("bearer") || !is_token(token) {
        return Err(malformed("this is not a bearer token"));
    }
    Ok(Some(Message { authzid, token }))
}

/// Returns whether `token` is a b64token (RFC 6750 §2.1).
fn is_token(token: &str) -> bool {
    let plain = |b: u8| b.is_ascii_alphanumeric() || b"-._~+/".contains(&b);
    let body = token.trim_end_matches('=');
    !body.is_empty() && body.bytes().all(plain)
}

/// An OAUTHBEARER exchange.
pub(super) struct Bearer {
    inner: Arc<Inner>,
    verifier: Arc<dyn TokenVerifier>,
    origin: Origin,
    phase: Phase,
}

enum Phase {
    Begin,
    /// The error challenge has been sent, and the client replies with a separator (§3.2.3). The
    /// failure is already recorded, so it counts even if the client disconnects.
    Told(Reason),
    Over,
}

impl Bearer {
    pub(super) fn new(inner: Arc<Inner>, verifier: Arc<dyn TokenVerifier>, origin: Origin) -> Self {
        Self { inner, verifier, origin, phase: Phase::Begin }
    }

    /// Processes the client's next message.
    pub(super) async fn step(&mut self, input: &[u8]) -> Step {
        match std::mem::replace(&mut self.phase, Phase::Over) {
            Phase::Begin => self.begin(input).await,
            // The content of the client's reply is ignored.
            Phase::Told(reason) => Step::Failed(reason),
            Phase::Over => self.refuse(early(malformed("the exchange is over"))),
        }
    }

    async fn begin(&mut self, input: &[u8]) -> Step {
        let message = match parse(input) {
            Ok(Some(message)) => message,
            Ok(None) => {
                let failure = early(Reason::Token("there is none".to_owned()));
                return self.tell("invalid_token", failure);
            }
            Err(reason) => return self.refuse(early(reason)),
        };
        let verified = self.verifier.verify(message.token, &self.origin);
        let silent = |_| Err(TokenRefusal::Unavailable("no answer in time".to_owned()));
        let name = match tokio::time::timeout(PATIENCE, verified).await.unwrap_or_else(silent) {
            Ok(name) => name,
            Err(refusal) => return self.tell(refusal.status(), early(refusal.reason())),
        };
        let account = self.inner.people.login(&name);
        match self.identity(account.clone(), message.authzid).await {
            Ok(identity) => {
                self.inner.accepted(&identity, &self.origin);
                Step::Done { identity, last: None }
            }
            Err(reason) => self.tell("invalid_token", Failure::new(reason, &name, account)),
        }
    }

    async fn identity(
        &self,
        account: Option<Arc<Account>>,
        authzid: &str,
    ) -> Result<Identity, Reason> {
        let account = account.ok_or(Reason::UnknownUser)?;
        let identity =
            self.inner.admission.identity(account, Mechanism::OauthBearer, &self.origin)?;
        self.inner.acting.act(identity, authzid, &self.origin).await
    }

    /// Records the failure and sends it as a challenge (§3.2.2).
    fn tell(&mut self, status: &str, failure: Failure) -> Step {
        let mut answer = serde_json::Map::from_iter([("status".to_owned(), status.into())]);
        if let Some(scope) = self.verifier.scope() {
            answer.insert("scope".to_owned(), scope.into());
        }
        if let Some(place) = self.verifier.configuration() {
            answer.insert("openid-configuration".to_owned(), place.into());
        }
        self.phase = Phase::Told(self.refused(failure));
        Step::Challenge(serde_json::Value::Object(answer).to_string().into_bytes())
    }

    fn refuse(&self, failure: Failure) -> Step {
        Step::Failed(self.refused(failure))
    }

    fn refused(&self, failure: Failure) -> Reason {
        self.inner.refused(failure, Mechanism::OauthBearer, &self.origin)
    }
}

impl Authenticator {
    /// Sets the token verifier, which enables OAUTHBEARER. Only the first call has an effect.
    pub fn verify_tokens_by(&self, verifier: Arc<dyn TokenVerifier>) {
        let _ = self.inner.bearer.set(verifier);
    }
}

fn early(reason: Reason) -> Failure {
    Failure::new(reason, "", None)
}

fn malformed(text: &str) -> Reason {
    Reason::Malformed(text.to_owned())
}

#[cfg(test)]
mod tests {
    use rand::{Rng, SeedableRng, rngs::StdRng};

    use super::*;
    use crate::{
        Service,
        fake::{Fake, authenticator, origin, user},
    };

    const EXAMPLE: &str = "n,a=anna@example.test,\u{1}host=mail.example.test\u{1}port=143\u{1}\
         auth=Bearer vF9dft4qmTc2Nvb3RlckBhbHRhdmlzdGEuY29tCg==\u{1}\u{1}";

    #[test]
    fn messages_of_clients_rfc7628() {
        let token = "vF9dft4qmTc2Nvb3RlckBhbHRhdmlzdGEuY29tCg==";
        let many = "n,,\u{1}auth=Bearer x\u{1}".to_owned() + &"a=b\u{1}".repeat(20) + "\u{1}";
        for (input, seen) in [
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
            assert_eq!(got, seen, "{input:?}");
        }
    }

    #[test]
    fn mutated_messages_never_break_the_parser() {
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
        fn verify(&self, token: &str, _: &Origin) -> BoxFuture<Result<String, TokenRefusal>> {
            if token == "silent" {
                return Box::pin(std::future::pending());
            }
            let verified = match token {
                "anna" | "bert" | "gone" => Ok(token.to_owned()),
                "calendar" => Err(TokenRefusal::InsufficientScope),
                "away" => Err(TokenRefusal::Unavailable("nobody answers".to_owned())),
                _ => Err(TokenRefusal::Invalid("the signature is wrong".to_owned())),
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
    async fn a_token_signs_on_its_owner_and_a_refusal_is_told_in_json() {
        let fake = Fake::new();
        let (auth, _folder) = authenticator(fake.clone()).await;
        fake.put(user("anna", None));
        fake.put(user("bert", None));
        let tls = origin(Service::Imap, true);
        assert!(!auth.offered(&tls).contains(&"OAUTHBEARER"), "nobody verifies tokens");
        assert!(auth.start("OAUTHBEARER", tls.clone()).is_err());
        auth.verify_tokens_by(Arc::new(Issuer));
        assert!(auth.offered(&tls).contains(&"OAUTHBEARER"));
        assert!(!auth.offered(&origin(Service::Imap, false)).contains(&"OAUTHBEARER"));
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
