//! Makes untrusted text safe to print.

use super::output::sanitize_char;

/// Returns `text` with its control characters replaced.
pub(super) fn sanitized(text: &str) -> String {
    text.chars().map(sanitize_char).collect()
}
