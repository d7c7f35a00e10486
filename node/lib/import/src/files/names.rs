//! Names of folders as names of files, and back.

use posthouse_mime::utf7;

use crate::text::percent_decoded;

/// Names that Windows keeps for devices, and those by which a Maildir is known.
const TAKEN: [&str; 6] = ["con", "prn", "aux", "nul", "cur", "new"];

/// One level of a folder's name as the name of a file that is harmless on Linux, Windows and macOS: what is not stands as `%2F`.
/// `dots`: they divide levels there, as in Maildir++.
pub fn escaped(name: &str, dots: bool) -> String {
    let lower = name.to_lowercase();
    let stem = lower.split('.').next().unwrap_or_default();
    let is_port = stem.len() == 4
        && ["com", "lpt"].iter().any(|port| stem.starts_with(port))
        && stem.ends_with(|c: char| c.is_ascii_digit());
    let is_taken = !dots && (is_port || TAKEN.contains(&stem));
    let dots = dots || lower.ends_with(".mbox") || lower.ends_with(".sbd");
    let is_like_utf7 = utf7::decode(name).is_some_and(|decoded| decoded != name);
    let mut text = String::with_capacity(name.len());
    for (at, c) in name.char_indices() {
        let is_escaped = c.is_ascii_control()
            || "/\\:*?\"<>|%".contains(c)
            || (c == '.' && dots)
            || (c == '&' && is_like_utf7)
            || (at == 0 && c.is_ascii() && (is_taken || ".# ".contains(c)))
            || (at + 1 == name.len() && ". ".contains(c));
        match is_escaped {
            true => text.push_str(&format!("%{:02X}", u32::from(c))),
            false => text.push(c),
        }
    }
    text
}

/// What the name of a file means as a level of a folder's name: modified UTF-7, as mail servers write it, and what [`escaped`] makes.
pub(super) fn level(file: &str) -> String {
    let name = posthouse_remote_storage::shown(file);
    let name = utf7::decode(&name).unwrap_or(name);
    let plain = percent_decoded(&name);
    // "100%25 sure" of another program stays what it is only if we would not have written it so
    if [false, true].iter().any(|dots| escaped(&plain, *dots) == name) { plain } else { name }
}

/// Whether a file is some program's own. A message that is called after its subject may begin with a dot; `._` is what macOS adds.
pub(super) fn is_hidden(file: &str) -> bool {
    file.starts_with("._") || (file.starts_with('.') && extension(file).1 != "eml")
}

/// The name without its extension, and that in lower case.
pub(super) fn extension(name: &str) -> (&str, String) {
    match name.rsplit_once('.') {
        Some((stem, extension)) if !stem.is_empty() => (stem, extension.to_lowercase()),
        _ => (name, String::new()),
    }
}
