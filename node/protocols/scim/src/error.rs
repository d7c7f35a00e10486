//! SCIM errors (RFC 7644 §3.12).

use axum::http::StatusCode;
use posthouse_directory::{ChangeError, ChangeRefusedError, UnreadableDocument};
use serde_json::{Value, json};

pub(crate) type Result<T> = std::result::Result<T, ScimError>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ScimError {
    pub(crate) status: StatusCode,
    scim_type: Option<&'static str>,
    pub(crate) detail: String,
}

impl ScimError {
    pub(crate) fn new(status: StatusCode, detail: impl Into<String>) -> Self {
        Self { status, scim_type: None, detail: detail.into() }
    }

    pub(crate) fn bad_request(scim_type: &'static str, detail: impl Into<String>) -> Self {
        Self { scim_type: Some(scim_type), ..Self::new(StatusCode::BAD_REQUEST, detail) }
    }

    pub(crate) fn invalid_value(detail: impl Into<String>) -> Self {
        Self::bad_request("invalidValue", detail)
    }

    pub(crate) fn uniqueness(detail: String) -> Self {
        Self { scim_type: Some("uniqueness"), ..Self::new(StatusCode::CONFLICT, detail) }
    }

    pub(crate) fn not_found() -> Self {
        Self::new(StatusCode::NOT_FOUND, "The resource does not exist.")
    }

    pub(crate) fn unavailable(cause: impl std::fmt::Display) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, format!("Retry the request later: {cause}."))
    }

    pub(crate) fn body(&self) -> Value {
        let mut body = json!({
            "schemas": ["urn:ietf:params:scim:api:messages:2.0:Error"],
            "status": self.status.as_str(),
            "detail": self.detail,
        });
        if let Some(scim_type) = self.scim_type {
            body["scimType"] = scim_type.into();
        }
        body
    }
}

impl From<ChangeError> for ScimError {
    fn from(error: ChangeError) -> Self {
        match error {
            ChangeError::Refused(ChangeRefusedError::Invalid(text)) => Self::invalid_value(text),
            ChangeError::Refused(refusal) => Self::new(StatusCode::CONFLICT, refusal.to_string()),
            other => Self::unavailable(other),
        }
    }
}

impl From<UnreadableDocument> for ScimError {
    fn from(error: UnreadableDocument) -> Self {
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string())
    }
}
