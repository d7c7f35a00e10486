//! The Request object (RFC 8620 §3.3).

use std::collections::BTreeMap;

use serde::Deserialize;

use super::{Object, RequestError};

/// Request limits. The Session object advertises those that RFC 8620 defines.
pub mod limits {
    /// The maximum size of a request in bytes.
    pub const REQUEST: usize = 10_000_000;
    pub const CALLS: usize = 32;
    pub const GET: usize = 500;
    pub const SET: usize = 500;
    /// The maximum number of ids in one `/query` or `/changes` response.
    pub const IDS: usize = 5000;
    /// The maximum number of properties that one call may request.
    pub const PROPERTIES: usize = 200;
    /// The maximum number of concurrent requests per user on one node. The same limit applies
    /// separately to uploads.
    pub const AT_ONCE: usize = 8;
    /// The approximate response size, in bytes, at which processing of a request stops.
    pub const ANSWERS: usize = 64 << 20;
}

/// One method call.
#[derive(Clone, Debug, PartialEq)]
pub struct Invocation {
    /// The method name, such as `Email/get`.
    pub name: String,
    pub arguments: Object,
    /// The method call id, which the responses to this call repeat.
    pub id: String,
}

/// A parsed JMAP request.
#[derive(Clone, Debug, PartialEq)]
pub struct Request {
    /// The capabilities that the client uses.
    pub using: Vec<String>,
    /// The method calls, in execution order.
    pub calls: Vec<Invocation>,
    /// A map from creation id to record id.
    pub created: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Sent {
    using: Vec<String>,
    method_calls: Vec<(String, Object, String)>,
    created_ids: Option<BTreeMap<String, String>>,
}

impl Request {
    /// Parses a request body and enforces the size and call limits.
    pub fn read(bytes: &[u8]) -> Result<Self, RequestError> {
        if bytes.len() > limits::REQUEST {
            return Err(RequestError::Limit("maxSizeRequest"));
        }
        let value: serde_json::Value =
            serde_json::from_slice(bytes).map_err(|_| RequestError::NotJson)?;
        if !value.is_object() {
            return Err(RequestError::NotRequest("a request is an object".to_owned()));
        }
        let sent =
            Sent::deserialize(value).map_err(|why| RequestError::NotRequest(why.to_string()))?;
        if sent.method_calls.len() > limits::CALLS {
            return Err(RequestError::Limit("maxCallsInRequest"));
        }
        let call = |(name, arguments, id)| Invocation { name, arguments, id };
        let calls = sent.method_calls.into_iter().map(call).collect();
        Ok(Self { using: sent.using, calls, created: sent.created_ids })
    }
}
