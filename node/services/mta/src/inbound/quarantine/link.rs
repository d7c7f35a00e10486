//! The tokens in digest links. A token names one held copy and its own expiry time, and is
//! authenticated with a key that all nodes share, so no token is stored.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use posthouse_cluster::Timestamp;
use posthouse_directory::AccountId;
use posthouse_store::{DeliveryId, HeldMessage, MailboxId, Uid};
use uuid::Uuid;

use super::{Quarantine, QuarantineError, Result, unavailable};
use crate::queue::srs_key;

const LIFETIME: Duration = Duration::from_secs(14 * 24 * 3600);
/// The BLAKE3 context string, which separates the key from the secret's other use.
const KEY_CONTEXT: &str = "Posthouse 2026-12-29 quarantine link";
/// Longer input is refused without being decoded.
const MAX_TOKEN: usize = 128;

#[derive(Debug, PartialEq, Eq)]
struct LinkToken {
    mailbox: MailboxId,
    uid: Uid,
    /// Distinguishes messages that have the same UID, which is possible after a restore.
    release: DeliveryId,
    expires: Timestamp,
}

impl LinkToken {
    fn encode(&self, key: &[u8; 32]) -> String {
        let mut bytes = self.mailbox.0.as_bytes().to_vec();
        bytes.extend(self.uid.to_be_bytes());
        bytes.extend(self.release.0.to_be_bytes());
        bytes.extend(self.expires.0.to_be_bytes());
        bytes.extend(*blake3::keyed_hash(key, &bytes).as_bytes());
        URL_SAFE_NO_PAD.encode(bytes)
    }

    /// Returns `None` if the token is malformed, forged or expired.
    fn decode(text: &str, key: &[u8; 32], now: Timestamp) -> Option<Self> {
        let bytes =
            URL_SAFE_NO_PAD.decode(Some(text).filter(|text| text.len() <= MAX_TOKEN)?).ok()?;
        let (payload, mac) = bytes.split_last_chunk::<32>()?;
        // BLAKE3 compares hashes in constant time.
        if blake3::keyed_hash(key, payload) != *mac {
            return None;
        }
        let (mailbox, rest) = payload.split_first_chunk()?;
        let (uid, rest) = rest.split_first_chunk()?;
        let (release, expires) = rest.split_first_chunk()?;
        let token = Self {
            mailbox: MailboxId(Uuid::from_bytes(*mailbox)),
            uid: Uid::from_be_bytes(*uid),
            release: DeliveryId(u128::from_be_bytes(*release)),
            expires: Timestamp(u64::from_be_bytes(expires.try_into().ok()?)),
        };
        (now < token.expires).then_some(token)
    }
}

impl Quarantine {
    fn link_key(&self) -> Result<[u8; 32]> {
        let secret = srs_key(&self.0.auth);
        let secret = secret.ok_or_else(|| unavailable("the key for links does not exist yet"))?;
        Ok(blake3::derive_key(KEY_CONTEXT, &secret))
    }

    pub(super) fn link_token(&self, held: &HeldMessage) -> Result<String> {
        let (mailbox, uid, release) = (held.mailbox, held.uid, held.record.release);
        let expires = self.0.env.clock.now().after(LIFETIME);
        Ok(LinkToken { mailbox, uid, release, expires }.encode(&self.link_key()?))
    }

    /// Returns the message that a digest link names. The links of a leaver do not work.
    pub async fn get_by_link(&self, token: &str) -> Result<HeldMessage> {
        let is_in_use = |token: &LinkToken| {
            let owner = self.0.directory.account(AccountId(token.mailbox.0));
            owner.is_some_and(|owner| {
                owner.state.is_in_use() && !owner.has_left(self.0.env.clock.now())
            })
        };
        let token = LinkToken::decode(token, &self.link_key()?, self.0.env.clock.now());
        let token = token.filter(is_in_use).ok_or(QuarantineError::NotFound)?;
        let held = self.get(token.mailbox, token.uid).await?;
        (held.record.release == token.release).then_some(held).ok_or(QuarantineError::NotFound)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_is_refused_when_it_is_expired_altered_or_truncated() {
        let (mailbox, release) = (MailboxId(Uuid::from_u128(7)), DeliveryId(9));
        let token = LinkToken { mailbox, uid: 3, release, expires: Timestamp(100) };
        let (key, now) = ([1; 32], Timestamp(99));
        let text = token.encode(&key);
        assert_eq!(LinkToken::decode(&text, &key, now), Some(token));
        assert_eq!(LinkToken::decode(&text, &key, Timestamp(100)), None);
        assert_eq!(LinkToken::decode(&text, &[2; 32], now), None);
        for at in 0..text.len() {
            let other = if text.as_bytes()[at] == b'A' { 'B' } else { 'A' };
            let altered = format!("{}{other}{}", &text[..at], &text[at + 1..]);
            assert_eq!(LinkToken::decode(&altered, &key, now), None, "{at}");
            assert_eq!(LinkToken::decode(&text[..at], &key, now), None, "{at}");
        }
    }
}
