//! The error for an element that cannot be read.

use std::borrow::Cow;

pub(crate) type Result<T, E = ParseError> = std::result::Result<T, E>;

/// The reason why an element is not valid or cannot be represented.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct ParseError {
    /// A value of the schema's `ResponseCodeType`.
    pub code: &'static str,
    /// The explanation for the user.
    pub text: Cow<'static, str>,
}

impl ParseError {
    pub(crate) const fn of(code: &'static str, text: &'static str) -> Self {
        Self { code, text: Cow::Borrowed(text) }
    }

    pub(crate) fn new(code: &'static str, text: impl Into<Cow<'static, str>>) -> Self {
        Self { code, text: text.into() }
    }

    pub(crate) fn invalid_request(text: impl Into<Cow<'static, str>>) -> Self {
        Self::new("ErrorInvalidRequest", text)
    }
}
