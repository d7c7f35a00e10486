//! The context of a method call, and the conversion of store errors to JMAP errors.

use std::{collections::BTreeMap, sync::Arc};

use posthouse_store::{Refusal, StoreError};
use serde_json::Value;

use super::{JmapAccount, JmapContext, Viewer};
use crate::codec::{MethodError, Object, SetError};

/// The arguments of a method response, or a method error.
pub(crate) type MethodResult = Result<Value, MethodError>;

pub(crate) struct MethodCall {
    pub(crate) context: Arc<JmapContext>,
    pub(crate) viewer: Viewer,
    /// The account that `accountId` specifies.
    pub(crate) account: JmapAccount,
    /// Maps the creation ids of this request to record ids. The dispatcher adds the `created`
    /// entries of a response after the call. A method whose records can refer to each other adds
    /// them itself.
    pub(crate) created_ids: BTreeMap<String, String>,
    /// The implicit calls that run next and respond under the same method call id (RFC 8620 §5.4,
    /// RFC 8621 §7.5).
    pub(crate) implicit_calls: Vec<(&'static str, Object)>,
}

impl MethodCall {
    /// Resolves a `#` reference to a record that was created in this request. Any other id is
    /// returned unchanged.
    pub(crate) fn resolve_id<'a>(&'a self, id: &'a str) -> &'a str {
        id.strip_prefix('#').and_then(|name| self.created_ids.get(name)).map_or(id, String::as_str)
    }
}

impl From<StoreError> for MethodError {
    fn from(error: StoreError) -> Self {
        tracing::warn!(target: "warning", %error, "store request failed in a JMAP method");
        match error {
            StoreError::Damaged(_) => Self::new("serverFail", "stored data is damaged"),
            StoreError::Storage(_) => Self::new("serverFail", "the disk is full or has failed"),
            _ => Self::new("serverUnavailable", "the mailbox is temporarily unavailable"),
        }
    }
}

impl From<Refusal> for MethodError {
    fn from(refusal: Refusal) -> Self {
        let kind = match &refusal {
            Refusal::StateTooOld => "cannotCalculateChanges",
            Refusal::PreconditionFailed => "stateMismatch",
            // A missing mailbox is a temporary error, because the mailbox of a new user is created
            // shortly after the account.
            Refusal::NoSuchMailbox(_) => "serverUnavailable",
            other if other.is_transient() || other.is_unfinished() => "serverUnavailable",
            Refusal::Limit(_) => "requestTooLarge",
            _ => "serverFail",
        };
        Self::new(kind, refusal.to_string())
    }
}

impl From<StoreError> for SetError {
    fn from(error: StoreError) -> Self {
        MethodError::from(error).into()
    }
}

impl From<Refusal> for SetError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::OverQuota(_) => Self::new("overQuota", "the mailbox is full"),
            Refusal::NotFound | Refusal::NoSuchFolder => Self::not_found(),
            Refusal::Limit(_) => Self::new("tooLarge", refusal.to_string()),
            other => MethodError::from(other).into(),
        }
    }
}
