//! Lists web sessions for administrators.

use std::{collections::BTreeSet, fmt, net::IpAddr};

use data_encoding::HEXLOWER;
use posthouse_cluster::Timestamp;
use posthouse_directory::AccountId;

use super::{SPACE, SessionStore, SessionTimeouts, decode, hash, local::TokenHash};
use crate::grant::SessionGrant;

/// Identifies a web session by the hash of its token, from which the token cannot be derived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WebSessionId(pub(crate) TokenHash);

impl WebSessionId {
    pub fn from_token(token: &str) -> Option<Self> {
        decode(token).map(|token| Self(hash(&token)))
    }
}

/// Formats the ID in hexadecimal.
impl fmt::Display for WebSessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        HEXLOWER.encode_write(&self.0, f)
    }
}

/// A snapshot of a web session.
#[derive(Clone, Debug)]
pub struct WebSessionInfo {
    pub id: WebSessionId,
    pub user: AccountId,
    /// The client address at login. Older releases stored neither the address nor the times.
    pub address: Option<IpAddr>,
    pub since: Option<Timestamp>,
    /// The end of the maximum lifetime. The idle timeout can end the session earlier.
    pub expires: Option<Timestamp>,
    /// Whether the session is stored on this node, because the directory was not writable at login.
    pub local: bool,
}

impl SessionStore {
    /// Returns the sessions that have not timed out. The caller validates their grants.
    pub(crate) fn list(&self, now: Timestamp) -> Vec<(WebSessionInfo, SessionGrant)> {
        let own = self.own.lock().unexpired(usize::MAX, now);
        let own: BTreeSet<TokenHash> = own.into_iter().map(|(key, _)| key).collect();
        let replicated = self.directory.ephemerals(SPACE).into_iter();
        let mut keys = own.clone();
        keys.extend(replicated.filter_map(|(key, _)| TokenHash::try_from(key).ok()));
        let describe = |key: TokenHash| {
            let (session, _) = self.find_unexpired(&key, now)?;
            let user = session.grant.account;
            let domain = self.directory.account(user)?.domain;
            let timeouts =
                SessionTimeouts::from_settings(&*self.directory, Some(domain), session.device());
            let info = WebSessionInfo {
                id: WebSessionId(key),
                user,
                address: session.seat.map(|seat| seat.address.to_canonical()),
                since: session.begun,
                expires: session.begun.map(|begun| begun.after(timeouts.length)),
                local: own.contains(&key),
            };
            Some((info, session.grant))
        };
        keys.into_iter().filter_map(describe).collect()
    }
}
