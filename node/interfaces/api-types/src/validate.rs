//! Validates the length and characters of text that administrators enter.

/// An unacceptable value in a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct InvalidField {
    pub field: String,
    pub message: String,
    /// The suggested remedy; may be empty.
    pub remedy: String,
}

impl InvalidField {
    /// Creates an error without a remedy.
    pub fn new(field: &str, message: impl Into<String>) -> Self {
        Self { field: field.to_owned(), message: message.into(), remedy: String::new() }
    }

    /// Sets the remedy.
    pub fn remedy(self, remedy: impl Into<String>) -> Self {
        Self { remedy: remedy.into(), ..self }
    }
}

/// The maximum size of a single-line value.
pub const MAX_LINE_BYTES: usize = 256;

/// The maximum size of a multi-line value.
pub const MAX_TEXT_BYTES: usize = 4096;

/// The maximum number of addresses of an account, targets of an alias or controllers of a source.
pub const MAX_LIST_LEN: usize = 1000;

/// Validates a single line of at most [`MAX_LINE_BYTES`] bytes without control characters.
pub fn line(field: &str, value: &str) -> Result<String, InvalidField> {
    bounded(field, value, MAX_LINE_BYTES, false)
}

/// Validates text of at most [`MAX_TEXT_BYTES`] bytes. Line breaks are allowed.
pub fn text(field: &str, value: &str) -> Result<String, InvalidField> {
    bounded(field, value, MAX_TEXT_BYTES, true)
}

/// Validates a list of at most [`MAX_LIST_LEN`] lines and drops the empty ones.
pub fn lines(field: &str, values: &[String]) -> Result<Vec<String>, InvalidField> {
    if values.len() > MAX_LIST_LEN {
        return Err(InvalidField::new(
            field,
            format!("the list has more than {MAX_LIST_LEN} entries"),
        ));
    }
    values
        .iter()
        .map(|value| line(field, value))
        .filter(|value| !value.as_ref().is_ok_and(String::is_empty))
        .collect()
}

/// Trims and validates text of at most `max` bytes. Control characters are rejected, except for
/// line breaks and tabs if `allow_line_breaks` is set.
pub fn bounded(
    field: &str,
    value: &str,
    max: usize,
    allow_line_breaks: bool,
) -> Result<String, InvalidField> {
    let value = value.trim();
    if value.len() > max {
        return Err(InvalidField::new(field, format!("the value is longer than {max} bytes")));
    }
    let control =
        |c: char| c.is_control() && !(allow_line_breaks && matches!(c, '\n' | '\r' | '\t'));
    if value.chars().any(control) {
        return Err(InvalidField::new(field, "control characters are not allowed"));
    }
    Ok(value.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_injection_in_names_is_refused() {
        for (value, good) in [
            ("Anna Meier", true),
            ("Anna\r\nBcc: eve@evil.example", false),
            ("Anna\nMeier", false),
            ("nul\0", false),
            ("esc\u{1b}[31m", false),
        ] {
            assert_eq!(line("display_name", value).is_ok(), good, "{value:?}");
        }
        assert!(text("description", "two\nlines").is_ok());
        assert!(line("name", &"x".repeat(MAX_LINE_BYTES + 1)).is_err());
    }
}
