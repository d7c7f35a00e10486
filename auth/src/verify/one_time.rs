//! Values that carry a login from one request to the next, and values that may be used only once.

use std::{collections::HashMap, time::Duration};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change, ChangeError};
use ring::digest::{SHA256, digest};
use serde::{Serialize, de::DeserializeOwned};

use crate::context::AuthContext;

/// How long a user has for one step of a login.
pub const LOGIN_STEP_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// The ephemeral space of the sealed tokens that have been used.
const USED_TOKENS_SPACE: &str = "login-token-used";
/// How long a login waits for a value to be marked as used on all nodes.
pub(crate) const WRITE_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_REMEMBERED: usize = 65_536;

/// The one-time values that were used on this node and are not marked in the directory, each with
/// the time at which it expires.
#[derive(Default)]
pub(crate) struct UsedValues(Mutex<HashMap<Vec<u8>, Timestamp>>);

impl UsedValues {
    /// Returns whether the value was unused and is now remembered. If there is no room, it is
    /// refused, because forgetting another value would allow that one to be replayed.
    fn insert(&self, key: &[u8], expires: Timestamp, now: Timestamp) -> bool {
        let mut used = self.0.lock();
        if used.len() >= MAX_REMEMBERED {
            used.retain(|_, expires| *expires > now);
        }
        used.len() < MAX_REMEMBERED && used.insert(key.to_vec(), expires).is_none()
    }
}

impl AuthContext {
    /// Encrypts a value, so that any node can open it for the same `purpose` until
    /// [`LOGIN_STEP_TIMEOUT`] has passed. Each call returns a different token.
    pub(crate) fn seal_token(&self, purpose: &str, value: &impl Serialize) -> String {
        let content = serde_json::json!([self.now().after(LOGIN_STEP_TIMEOUT), value]);
        URL_SAFE_NO_PAD.encode(self.vault.seal(purpose, content.to_string().as_bytes()))
    }

    /// Returns the value of an unexpired token from [`Self::seal_token`].
    pub(crate) fn open_token<T: DeserializeOwned>(&self, purpose: &str, token: &str) -> Option<T> {
        let content = self.vault.unseal_current(purpose, &URL_SAFE_NO_PAD.decode(token).ok()?)?;
        let (expires, value): (Timestamp, T) = serde_json::from_slice(&content).ok()?;
        (self.now() < expires).then_some(value)
    }

    /// Marks a token from [`Self::seal_token`] as used, and returns whether it was unused.
    pub(crate) async fn consume_token(&self, used: &UsedValues, token: &str) -> bool {
        let key = digest(&SHA256, token.as_bytes());
        // The marker outlasts the token even on a node whose clock is slow.
        self.consume(used, USED_TOKENS_SPACE, key.as_ref(), 2 * LOGIN_STEP_TIMEOUT).await
    }

    /// Marks a value as used for `lifetime`, and returns whether it was unused. Without a quorum,
    /// the value is marked on this node only.
    pub(crate) async fn consume(
        &self,
        used: &UsedValues,
        space: &str,
        key: &[u8],
        lifetime: Duration,
    ) -> bool {
        let now = self.now();
        if self.directory.ephemeral(space, key).is_some()
            || !used.insert(key, now.after(lifetime), now)
        {
            return false;
        }
        if !self.directory.is_writable() {
            return true;
        }
        let marker = self.use_marker(space, key, lifetime);
        let change = self.directory.change(Actor::System("authentication".to_owned()), marker);
        let result = tokio::time::timeout(WRITE_TIMEOUT, change).await;
        if matches!(result, Ok(Ok(()))) {
            used.0.lock().remove(key);
        }
        !matches!(result, Ok(Err(ChangeError::Refused(_))))
    }

    /// Returns the change that marks a value as used on all nodes. The change is rejected if the
    /// value was already used.
    pub(crate) fn use_marker(&self, space: &str, key: &[u8], lifetime: Duration) -> Change {
        Change::PutEphemeral {
            space: space.to_owned(),
            key: key.to_vec(),
            value: Some(Vec::new()),
            expires: self.now().after(lifetime),
            only_new: true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fake::{MemoryDirectory, authenticator};

    #[test]
    fn flood_of_values_allows_no_replay_and_ends_by_itself() {
        let used = UsedValues::default();
        let insert = |number: usize, now| {
            used.insert(&number.to_be_bytes(), Timestamp(now + 10), Timestamp(now))
        };
        assert!((0..MAX_REMEMBERED).all(|number| insert(number, 0)));
        assert!(!insert(MAX_REMEMBERED, 9), "there is no room");
        assert!(!insert(0, 9), "it is still remembered");
        assert!(insert(MAX_REMEMBERED, 10));
    }

    #[tokio::test]
    async fn replicated_value_needs_no_memory_and_stays_used_without_a_quorum() {
        let fake = MemoryDirectory::new();
        let (auth, _folder) = authenticator(fake.clone()).await;
        let (here, there) = (UsedValues::default(), UsedValues::default());
        assert!(auth.inner.consume_token(&here, "first").await);
        assert!(here.0.lock().is_empty());
        fake.set_down(true);
        for (node, token, is_unused) in [
            (&here, "first", false),
            (&there, "first", false),
            (&there, "second", true),
            (&there, "second", false),
        ] {
            assert_eq!(auth.inner.consume_token(node, token).await, is_unused, "{token}");
        }
    }
}
