//! Basic authentication (RFC 7617) for the protocols that run over HTTP, and the attribution of a
//! request in the mailbox audit log.

use axum::http::{HeaderMap, header};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_auth::{Authenticator, Identity, LoginOrigin, Step};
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

/// Decodes Basic credentials. iPhones encode the `@` in a user name as `%40`.
fn decode_credentials(token: &str) -> Zeroizing<Vec<u8>> {
    let decoded = Zeroizing::new(STANDARD.decode(token).unwrap_or_default());
    let end = decoded.iter().position(|byte| *byte == b':').unwrap_or(0);
    let (name, rest) = decoded.split_at(end);
    match std::str::from_utf8(name) {
        Ok(name) if name.contains("%40") && !name.contains('@') => {
            let name = name.replace("%40", "@");
            Zeroizing::new([name.as_bytes(), rest].concat())
        }
        _ => decoded,
    }
}

/// Returns the user whom the encoded Basic credentials identify, or `None` if they are rejected.
pub async fn verify_basic(
    auth: &Authenticator,
    origin: LoginOrigin,
    token: &str,
) -> Option<Identity> {
    let mut exchange = auth.start("Basic", origin).ok()?;
    match exchange.step(&decode_credentials(token)).await {
        Step::Done { identity, .. } => Some(identity),
        _ => None,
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
