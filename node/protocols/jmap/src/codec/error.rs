//! Request-level, method-level and record-level errors.

use serde_json::{Value, json};

use super::Object;

/// An error that rejects the whole request (RFC 8620 §3.6.1).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestError {
    /// The body is not JSON, or its content type is not `application/json`.
    NotJson,
    /// The body is JSON but is not a Request object.
    NotRequest(String),
    /// The request uses a capability that this server does not support.
    UnknownCapability(String),
    /// The request exceeds the named limit.
    Limit(&'static str),
}

impl RequestError {
    /// Returns the error as a problem details object (RFC 7807).
    pub fn to_problem_details(&self, status: u16) -> Value {
        let (kind, detail) = match self {
            Self::NotJson => (
                "notJSON",
                "the request is not valid JSON, or its Content-Type is not application/json"
                    .to_owned(),
            ),
            Self::NotRequest(reason) => ("notRequest", reason.clone()),
            Self::UnknownCapability(name) => {
                ("unknownCapability", format!("unknown capability {name}"))
            }
            Self::Limit(name) => (
                "limit",
                format!("the request exceeds {name}; see the session object for the limit"),
            ),
        };
        let kind = format!("urn:ietf:params:jmap:error:{kind}");
        let mut problem = json!({ "type": kind, "status": status, "detail": detail });
        if let Self::Limit(name) = self {
            problem["limit"] = json!(name);
        }
        problem
    }
}

/// An error that fails one method call (RFC 8620 §3.6.2).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MethodError {
    /// The error type, spelled as in the RFCs.
    pub kind: &'static str,
    /// A human-readable description, which may be empty.
    pub description: String,
}

impl MethodError {
    pub fn new(kind: &'static str, description: impl Into<String>) -> Self {
        Self { kind, description: description.into() }
    }

    pub fn invalid_arguments(description: impl Into<String>) -> Self {
        Self::new("invalidArguments", description)
    }

    /// Returns the arguments of the `error` response.
    pub fn to_json(&self) -> Value {
        error_object(self.kind, &self.description).into()
    }
}

/// The reason why one record was not created, updated or destroyed (RFC 8620 §5.3).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetError(pub Object);

impl SetError {
    pub fn new(kind: &str, description: impl AsRef<str>) -> Self {
        Self(error_object(kind, description.as_ref()))
    }

    pub fn not_found() -> Self {
        Self::new("notFound", "")
    }

    pub fn forbidden(description: impl AsRef<str>) -> Self {
        Self::new("forbidden", description)
    }

    /// Returns an `invalidProperties` error for one property.
    pub fn invalid_property(property: &str, description: impl AsRef<str>) -> Self {
        Self::new("invalidProperties", description).with("properties", json!([property]))
    }

    /// Adds a property that is specific to the error type.
    pub fn with(mut self, name: &str, value: Value) -> Self {
        self.0.insert(name.to_owned(), value);
        self
    }
}

/// Converts a method error into the error of a single record. Earlier records may already have been
/// changed, so the method continues and reports a result for each record.
impl From<MethodError> for SetError {
    fn from(error: MethodError) -> Self {
        Self::new(error.kind, error.description)
    }
}

fn error_object(kind: &str, description: &str) -> Object {
    let mut object = Object::from_iter([("type".to_owned(), json!(kind))]);
    if !description.is_empty() {
        object.insert("description".to_owned(), json!(description));
    }
    object
}
