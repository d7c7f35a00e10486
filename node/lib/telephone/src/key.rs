//! The form in which numbers are indexed.

/// Separates a number from its extension in a key.
pub(crate) const EXTENSION_MARK: char = 'x';

/// Returns the form in which a number is indexed: what is dialled, and E.164 if the number is
/// international. An extension follows after `x`.
pub fn number_key(text: &str) -> String {
    let digits = dialled(text);
    if !(digits.starts_with('+') || digits.starts_with("00")) {
        return digits;
    }
    let (number, extension) = digits.split_at(digits.find(EXTENSION_MARK).unwrap_or(digits.len()));
    match phonelib::normalize_phone_number(number) {
        Some(number) => number + extension,
        // The trunk prefix in `+49 (0)30` is not dialled, even if the number is incomplete.
        None => dialled(&text.replacen("(0)", "", 1)),
    }
}

/// Returns the digits with a leading `+`. A word or a pause between digits starts an extension.
pub(crate) fn dialled(text: &str) -> String {
    let mut digits = String::with_capacity(text.len());
    let mut is_interrupted = false;
    for c in text.chars() {
        match c {
            '0'..='9' => {
                if std::mem::take(&mut is_interrupted) {
                    digits.push(EXTENSION_MARK);
                }
                digits.push(c);
            }
            '+' if digits.is_empty() => digits.push(c),
            _ if c.is_alphabetic() || matches!(c, '#' | ',' | ';') => {
                is_interrupted = digits.ends_with(|c: char| c.is_ascii_digit());
            }
            _ => {}
        }
    }
    digits
}
