//! How this crate reaches the operations of the admin API.

use futures_util::future::BoxFuture;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

/// Everything except the unreserved characters of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// A request to one operation. It does not implement `Debug`, because the body can have secrets.
#[derive(Clone)]
pub struct Request {
    /// The HTTP method.
    pub method: &'static str,
    /// The encoded path below `/api/v1`, with the query.
    pub path: String,
    /// The JSON body.
    pub body: Option<Value>,
    /// The version that the object must still have.
    pub if_match: Option<String>,
}

/// The response of an operation.
#[derive(Clone, Debug)]
pub struct Response {
    /// The HTTP status.
    pub status: u16,
    /// The body, which is null if it is empty, and a problem document on failure.
    pub body: Value,
    /// The `ETag` header.
    pub version: Option<String>,
}

impl Response {
    pub(crate) fn is_success(&self) -> bool {
        (200..300).contains(&self.status)
    }

    pub(crate) fn message(&self) -> String {
        let message = self.body["message"].as_str().map(str::to_owned);
        message.unwrap_or_else(|| format!("unexpected response with status {}", self.status))
    }
}

/// The place of a secret that the server stores and never returns.
#[derive(Clone, Copy, Debug)]
pub struct StoredSecret<'a> {
    /// The path template of the operation that sets it, such as `/sources/{id}`.
    pub operation: &'static str,
    /// The same path, filled in.
    pub path: &'a str,
    /// The dotted field in the request body.
    pub field: &'a str,
}

/// The operations of the admin API, as one caller may use them.
pub trait Api: Sync {
    /// Runs one operation with the caller's rights and audit entry.
    fn call(&self, request: Request) -> BoxFuture<'_, Response>;

    /// Runs a write up to its first change, which is not made, and returns the refusal, if any.
    /// Also returns `None` if the operation cannot be rehearsed safely.
    fn rehearse(&self, request: Request) -> BoxFuture<'_, Option<Response>>;

    /// Returns whether a secret is stored there.
    fn has_secret<'a>(&'a self, secret: StoredSecret<'a>) -> BoxFuture<'a, bool>;

    /// Returns whether the stored secret equals `value`.
    fn holds_secret<'a>(&'a self, secret: StoredSecret<'a>, value: &'a str) -> BoxFuture<'a, bool>;

    /// Returns whether a long application should stop, so that the client continues with another
    /// request.
    fn is_out_of_time(&self) -> bool;
}

/// The reason why a file could be neither exported nor compared.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A read failed.
    #[error("cannot read {path}: {}", response.message())]
    Refused {
        /// The path of the read.
        path: String,
        /// Its response.
        response: Response,
    },
    /// The approved plan is not the present one.
    #[error("the configuration has changed since the plan was made")]
    Stale,
}

/// Replaces the parameter of a path template.
pub(crate) fn fill_path(template: &str, id: &str) -> String {
    let parts = template.split_once('{').zip(template.split_once('}'));
    match parts {
        Some(((start, _), (_, end))) => {
            format!("{start}{}{end}", utf8_percent_encode(id, RESERVED))
        }
        None => template.to_owned(),
    }
}

/// Runs a read, which must succeed.
pub(crate) async fn get(api: &dyn Api, path: String) -> Result<Response, Error> {
    let request = Request { method: "GET", path: path.clone(), body: None, if_match: None };
    let response = api.call(request).await;
    match response.is_success() && (response.body.is_object() || response.body.is_array()) {
        true => Ok(response),
        false => Err(Error::Refused { path, response }),
    }
}
