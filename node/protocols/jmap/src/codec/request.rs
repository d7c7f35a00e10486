//! The request object (RFC 8620 §3.3).

use std::collections::BTreeMap;

use serde::Deserialize;

use super::{Object, RequestError};

/// What one request may be; the session says the same.
pub mod limits {
    /// Bytes of a request.
    pub const REQUEST: usize = 10_000_000;
    /// Calls in it.
    pub const CALLS: usize = 32;
    /// Records that one call gets.
    pub const GET: usize = 500;
    /// Records that one call changes.
    pub const SET: usize = 500;
    /// Ids in one answer to a query, and changes in one answer.
    pub const IDS: usize = 5000;
    /// Properties that one call asks for.
    pub const PROPERTIES: usize = 200;
    /// Requests of one user that a node works on at a time; as many uploads besides.
    pub const AT_ONCE: usize = 8;
    /// About so many bytes of answers end a request.
    pub const ANSWERS: usize = 64 << 20;
}

/// One call of a method.
#[derive(Clone, Debug, PartialEq)]
pub struct Invocation {
    /// Such as `Email/get`.
    pub name: String,
    /// Its arguments.
    pub arguments: Object,
    /// What its answers are known by.
    pub id: String,
}

/// A request.
#[derive(Clone, Debug, PartialEq)]
pub struct Request {
    /// Capabilities.
    pub using: Vec<String>,
    /// In order.
    pub calls: Vec<Invocation>,
    /// Ids by the names under which their records were made.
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
    /// Reads a body.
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
