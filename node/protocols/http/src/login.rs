//! Basic authentication (RFC 7617) for the protocols that run over HTTP, and the attribution of a
//! request in the mailbox audit log.

use axum::http::{HeaderMap, header};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_auth::{AuthError, Authenticator, Identity, LoginOrigin, Step};
use posthouse_directory::{Account, Directory};
use zeroize::Zeroizing;

use crate::Peer;

/// The `WWW-Authenticate` challenge for Basic authentication.
pub const BASIC_CHALLENGE: &str = "Basic realm=\"Posthouse\", charset=\"UTF-8\"";

/// Returns the encoded Basic credentials of a request, if any.
pub fn basic_credentials(headers: &HeaderMap) -> Option<String> {
    let (scheme, token) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("basic").then(|| token.trim().to_owned())
}

/// Decodes Basic credentials into `name:password`. Outlook encodes them in ISO 8859-1, and iPhones
/// encode the `@` in a user name as `%40`.
pub(crate) fn decode_credentials(token: &str) -> Zeroizing<String> {
    let bytes = Zeroizing::new(STANDARD.decode(token).unwrap_or_default());
    let text: Zeroizing<String> = Zeroizing::new(match std::str::from_utf8(&bytes) {
        Ok(text) => text.to_owned(),
        Err(_) => bytes.iter().copied().map(char::from).collect(),
    });
    replace_name(text, |name| {
        (name.contains("%40") && !name.contains('@')).then(|| name.replace("%40", "@"))
    })
}

/// Replaces the name in `name:password` if `replacement` returns another one.
pub(crate) fn replace_name(
    credentials: Zeroizing<String>,
    replacement: impl FnOnce(&str) -> Option<String>,
) -> Zeroizing<String> {
    let replaced = credentials.split_once(':').and_then(|(name, password)| {
        Some(Zeroizing::new([&replacement(name)?, password].join(":")))
    });
    replaced.unwrap_or(credentials)
}

/// Returns the user whom the encoded Basic credentials identify, or `None` if they are rejected.
pub async fn verify_basic(
    auth: &Authenticator,
    origin: LoginOrigin,
    token: &str,
) -> Option<Identity> {
    verify_credentials(auth, origin, &decode_credentials(token)).await.ok()
}

/// Verifies `name:password`. The authenticator caches a success for a minute.
pub(crate) async fn verify_credentials(
    auth: &Authenticator,
    origin: LoginOrigin,
    credentials: &str,
) -> Result<Identity, AuthError> {
    match auth.start("Basic", origin)?.step(credentials.as_bytes()).await {
        Step::Done { identity, .. } => Ok(identity),
        Step::Failed(reason) => Err(reason),
        Step::Challenge(_) => Err(AuthError::Malformed("the credentials are empty".to_owned())),
    }
}

/// Returns the actor that the mailbox audit log records for items that the request moves or
/// deletes. Without an account, the actor is "command line", because no other caller can move or
/// delete items without one.
pub fn audit_actor(
    directory: &Directory,
    account: Option<&Account>,
    protocol: &str,
    (peer, headers): (Option<&Peer>, &HeaderMap),
) -> posthouse_store::Actor {
    let name =
        |account: &Account| directory.address_of(account).unwrap_or_else(|| account.name.clone());
    let user_agent = headers.get(header::USER_AGENT).and_then(|agent| agent.to_str().ok());
    posthouse_store::Actor {
        account: account.map(|account| posthouse_store::MailboxId(account.id.0)),
        name: account.map_or_else(|| "command line".to_owned(), name),
        protocol: protocol.to_owned(),
        user_agent: user_agent.unwrap_or_default().to_owned(),
        address: peer.map(|peer| peer.address().to_string()).unwrap_or_default(),
        copied_to: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_utf_8_or_iso_8859_1() {
        for (sent, expected) in [
            ("zoë:grün".as_bytes(), "zoë:grün"),
            (b"zo\xeb:gr\xfcn", "zoë:grün"),
            (b"anna%40example.test:a%40b:c", "anna@example.test:a%40b:c"),
            (b"a%40b@example.test:x", "a%40b@example.test:x"),
            (b"anna", "anna"),
        ] {
            assert_eq!(*decode_credentials(&STANDARD.encode(sent)), expected);
        }
    }
}
