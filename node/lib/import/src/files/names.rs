//! Converts between folder names and file names.

use posthouse_mime::utf7;
use posthouse_net::percent;

/// Windows device names, and the directory names that identify a Maildir.
const RESERVED_NAMES: [&str; 6] = ["con", "prn", "aux", "nul", "cur", "new"];

/// Converts one level of a folder name to a file name that is safe on Linux, Windows and macOS.
/// Unsafe characters are percent-encoded, as in `%2F`. Set `escape_dots` if dots separate levels,
/// as in Maildir++.
pub fn escape(name: &str, escape_dots: bool) -> String {
    let lower = name.to_lowercase();
    let stem = lower.split('.').next().unwrap_or_default();
    let is_port = stem.len() == 4
        && ["com", "lpt"].iter().any(|port| stem.starts_with(port))
        && stem.ends_with(|c: char| c.is_ascii_digit());
    let is_reserved = !escape_dots && (is_port || RESERVED_NAMES.contains(&stem));
    let escape_dots = escape_dots || lower.ends_with(".mbox") || lower.ends_with(".sbd");
    let is_like_utf7 = utf7::decode(name).is_some_and(|decoded| decoded != name);
    let mut text = String::with_capacity(name.len());
    for (at, c) in name.char_indices() {
        let is_escaped = c.is_ascii_control()
            || "/\\:*?\"<>|%".contains(c)
            || (c == '.' && escape_dots)
            || (c == '&' && is_like_utf7)
            || (at == 0 && c.is_ascii() && (is_reserved || ".# ".contains(c)))
            || (at + 1 == name.len() && ". ".contains(c));
        match is_escaped {
            true => text.push_str(&format!("%{:02X}", u32::from(c))),
            false => text.push(c),
        }
    }
    text
}

/// Converts a file name to one level of a folder name. This decodes modified UTF-7, which mail
/// servers write, and reverses [`escape`].
pub(super) fn unescape(file: &str) -> String {
    let name = posthouse_remote_storage::display_path(file);
    let name = utf7::decode(&name).unwrap_or(name);
    let plain = percent::decode(&name).into_owned();
    // A name is percent-decoded only if [`escape`] could have produced it, because another program
    // may mean it literally.
    if [false, true].iter().any(|escape_dots| escape(&plain, *escape_dots) == name) {
        plain
    } else {
        name
    }
}

/// Returns whether a file holds the metadata that macOS adds when it copies another file.
pub(super) fn is_apple_double(file: &str) -> bool {
    file.starts_with("._")
}

/// Returns whether a file in a directory of messages is another program's metadata. An `.eml` file
/// that is named after its subject may begin with a dot.
pub(super) fn is_hidden(file: &str) -> bool {
    is_apple_double(file) || (file.starts_with('.') && extension(file).1 != "eml")
}

/// Splits a file name into its stem and its lower-case extension.
pub(super) fn extension(name: &str) -> (&str, String) {
    match name.rsplit_once('.') {
        Some((stem, extension)) if !stem.is_empty() => (stem, extension.to_lowercase()),
        _ => (name, String::new()),
    }
}
