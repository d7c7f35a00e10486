//! The Request object (RFC 8620 §3.3).

use std::collections::BTreeMap;

use serde::Deserialize;

use super::{Object, RequestError};

/// Request limits. The Session object advertises those that RFC 8620 defines.
pub mod limits {
    /// The maximum size of a request in bytes.
    pub const MAX_SIZE_REQUEST: usize = 10_000_000;
    pub const MAX_CALLS_IN_REQUEST: usize = 32;
    pub const MAX_OBJECTS_IN_GET: usize = 500;
    pub const MAX_OBJECTS_IN_SET: usize = 500;
    /// The maximum number of ids in one `/query` or `/changes` response.
    pub const MAX_IDS: usize = 5000;
    /// The maximum number of properties that one call may request.
    pub const MAX_PROPERTIES: usize = 200;
    /// The maximum number of concurrent requests per user on one node. The same limit applies
    /// separately to uploads.
    pub const MAX_CONCURRENT: usize = 8;
    /// The approximate response size, in bytes, at which processing of a request stops.
    pub const MAX_RESPONSE_SIZE: usize = 64 << 20;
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
    pub created_ids: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RawRequest {
    using: Vec<String>,
    method_calls: Vec<(String, Object, String)>,
    created_ids: Option<BTreeMap<String, String>>,
}

impl Request {
    /// Parses a request body and enforces the size and call limits.
    pub fn parse(bytes: &[u8]) -> Result<Self, RequestError> {
        if bytes.len() > limits::MAX_SIZE_REQUEST {
            return Err(RequestError::Limit("maxSizeRequest"));
        }
        let value: serde_json::Value =
            serde_json::from_slice(bytes).map_err(|_| RequestError::NotJson)?;
        if !value.is_object() {
            return Err(RequestError::NotRequest("the request must be a JSON object".to_owned()));
        }
        let raw = RawRequest::deserialize(value)
            .map_err(|error| RequestError::NotRequest(error.to_string()))?;
        if raw.method_calls.len() > limits::MAX_CALLS_IN_REQUEST {
            return Err(RequestError::Limit("maxCallsInRequest"));
        }
        let call = |(name, arguments, id)| Invocation { name, arguments, id };
        let calls = raw.method_calls.into_iter().map(call).collect();
        Ok(Self { using: raw.using, calls, created_ids: raw.created_ids })
    }
}
