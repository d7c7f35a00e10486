//! What can go wrong: with a request, with a method, with one record.

use serde_json::{Value, json};

use super::Object;

/// The whole request is refused (RFC 8620 §3.6.1).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestError {
    /// Not JSON.
    NotJson,
    /// JSON of another shape.
    NotRequest(String),
    /// It uses what this server does not have.
    UnknownCapability(String),
    /// Beyond the limit of this name.
    Limit(&'static str),
}

impl RequestError {
    /// As problem details (RFC 7807).
    pub fn problem(&self, status: u16) -> Value {
        let (kind, detail) = match self {
            Self::NotJson => ("notJSON", "the request is not JSON, or not called so".to_owned()),
            Self::NotRequest(why) => ("notRequest", why.clone()),
            Self::UnknownCapability(name) => ("unknownCapability", format!("{name} is not known")),
            Self::Limit(name) => ("limit", format!("beyond {name}: the session names its value")),
        };
        let kind = format!("urn:ietf:params:jmap:error:{kind}");
        let mut problem = json!({ "type": kind, "status": status, "detail": detail });
        if let Self::Limit(name) = self {
            problem["limit"] = json!(name);
        }
        problem
    }
}

/// A method has failed (RFC 8620 §3.6.2).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MethodError {
    /// Its type, as the RFCs spell it.
    pub kind: &'static str,
    /// For people; may be empty.
    pub description: String,
}

impl MethodError {
    /// Of this type.
    pub fn new(kind: &'static str, description: impl Into<String>) -> Self {
        Self { kind, description: description.into() }
    }

    /// `invalidArguments`.
    pub fn invalid(description: impl Into<String>) -> Self {
        Self::new("invalidArguments", description)
    }

    /// The arguments of the answer.
    pub fn json(&self) -> Value {
        described(self.kind, &self.description).into()
    }
}

/// One record was not made, changed or destroyed (RFC 8620 §5.3).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetError(pub Object);

impl SetError {
    /// Of this type.
    pub fn new(kind: &str, description: impl AsRef<str>) -> Self {
        Self(described(kind, description.as_ref()))
    }

    /// `notFound`.
    pub fn not_found() -> Self {
        Self::new("notFound", "")
    }

    /// `forbidden`.
    pub fn forbidden(description: impl AsRef<str>) -> Self {
        Self::new("forbidden", description)
    }

    /// `invalidProperties`.
    pub fn invalid(property: &str, description: impl AsRef<str>) -> Self {
        Self::new("invalidProperties", description).with("properties", json!([property]))
    }

    /// With what its type has besides.
    pub fn with(mut self, name: &str, value: Value) -> Self {
        self.0.insert(name.to_owned(), value);
        self
    }
}

/// Records before it may have been changed, so the method goes on and says of each what became of it.
impl From<MethodError> for SetError {
    fn from(error: MethodError) -> Self {
        Self::new(error.kind, error.description)
    }
}

fn described(kind: &str, description: &str) -> Object {
    let mut object = Object::from_iter([("type".to_owned(), json!(kind))]);
    if !description.is_empty() {
        object.insert("description".to_owned(), json!(description));
    }
    object
}
