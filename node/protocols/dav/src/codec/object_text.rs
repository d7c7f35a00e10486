//! Converts uploaded iCalendar and vCard data to the form in which it is stored and served.

use posthouse_import::text_file;

/// Returns whether data can be served as it is. `label` is the charset that the client declared.
///
/// Valid UTF-8 overrides the label, because many HTTP libraries declare ISO-8859-1 by default.
/// UTF-16 and ISO-2022 are exceptions, because they can consist of ASCII bytes only.
pub fn is_utf8(data: &[u8], label: Option<&str>) -> bool {
    let is_utf16 = data.iter().take(2).any(|byte| *byte == 0);
    let is_iso_2022 = label.is_some_and(|label| label.contains("2022")) && data.contains(&0x1b);
    !is_utf16 && !is_iso_2022 && std::str::from_utf8(data).is_ok()
}

/// Converts data to UTF-8 in the same way as an imported file, and removes folds that split a
/// character (RFC 5545 §3.1). Returns `None` if the conversion would damage the text.
pub fn to_utf8(data: &[u8], label: Option<&str>) -> Option<String> {
    let declared = label.and_then(|label| posthouse_text::charset(label).ok());
    let text = text_file::read(data, declared, "").ok()?.text;
    (!text.contains(char::REPLACEMENT_CHARACTER)).then_some(text)
}

/// Converts a stored object to UTF-8. Unlike an upload, it cannot be rejected.
pub fn to_utf8_lossy(data: &[u8]) -> String {
    text_file::read(data, None, "")
        .map_or_else(|_| String::from_utf8_lossy(data).into_owned(), |file| file.text)
}

/// Removes the METHOD of an iCalendar object, which a stored object must not have (RFC 4791 §4.1).
/// Returns `None` if there is none.
pub fn without_method(data: &[u8]) -> Option<Vec<u8>> {
    let (mut kept, mut depth, mut is_method) = (Vec::with_capacity(data.len()), 0, false);
    for line in data.split_inclusive(|byte| *byte == b'\n') {
        if !matches!(line.first(), Some(b' ' | b'\t')) {
            let name = line.split(|byte| matches!(byte, b':' | b';')).next().unwrap_or_default();
            let name = name.strip_prefix("\u{feff}".as_bytes()).unwrap_or(name);
            let is = |expected: &str| name.eq_ignore_ascii_case(expected.as_bytes());
            depth += i64::from(is("BEGIN")) - i64::from(is("END"));
            is_method = depth == 1 && is("METHOD");
        }
        if !is_method {
            kept.extend_from_slice(line);
        }
    }
    (kept.len() < data.len()).then_some(kept)
}
