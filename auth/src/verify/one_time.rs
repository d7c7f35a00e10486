//! Values that carry a login from one request to the next, and values that may be used only once.

use std::{collections::HashSet, time::Duration};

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

/// The one-time values that were used on this node.
#[derive(Default)]
pub(crate) struct UsedValues(Mutex<HashSet<Vec<u8>>>);

impl UsedValues {
    /// Returns whether the value was unused.
    fn insert(&self, key: &[u8]) -> bool {
        let mut used = self.0.lock();
        if used.len() >= MAX_REMEMBERED && !used.contains(key) {
            used.clear();
        }
        used.insert(key.to_vec())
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
        let marker = self.use_marker(USED_TOKENS_SPACE, key.as_ref(), 2 * LOGIN_STEP_TIMEOUT);
        self.consume(used, key.as_ref(), marker).await
    }

    /// Applies a change from [`Self::use_marker`], and returns whether the value was unused. Without
    /// a quorum, the value is marked on this node only.
    pub(crate) async fn consume(&self, used: &UsedValues, key: &[u8], marker: Change) -> bool {
        if !used.insert(key) {
            return false;
        }
        if !self.directory.is_writable() {
            return true;
        }
        let change = self.directory.change(Actor::System("authentication".to_owned()), marker);
        let result = tokio::time::timeout(WRITE_TIMEOUT, change).await;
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
