//! Case-insensitive comparison of text in any script.

/// Removes case distinctions. Going through upper case makes `ß` equal to `ss` and `ς` to `σ`.
pub fn fold_case(text: &str) -> String {
    text.chars().flat_map(char::to_uppercase).flat_map(char::to_lowercase).collect()
}
