//! Recognises links to file shares. Browsers do not follow them from a web page, and Windows would
//! send the user's credentials to the host, so the view only displays the path.

use percent_encoding::percent_decode_str;

/// The maximum length of a target in bytes.
const MAX_TARGET_LEN: usize = 2048;

/// Returns the path of a link's target in the form that a file manager accepts.
pub(super) fn path(href: &str) -> Option<String> {
    let href = Some(href.trim()).filter(|href| href.len() <= MAX_TARGET_LEN)?;
    let path = match href.split_once(':') {
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("file") => file_uri_path(rest)?,
        Some((scheme, _)) if scheme.eq_ignore_ascii_case("smb") => href.to_owned(),
        _ if href.starts_with(r"\\") || starts_with_drive(href) => href.replace('/', r"\"),
        _ => return None,
    };
    (!path.contains(is_invisible)).then_some(path)
}

/// Converts the part of a file URI after the scheme, in the variants of RFC 8089 appendix E.
fn file_uri_path(rest: &str) -> Option<String> {
    let decoded = percent_decode_str(rest).decode_utf8().map_or(rest.into(), String::from);
    let decoded = decoded.replace('/', r"\");
    let decoded = decoded.strip_prefix(r"\\localhost\").unwrap_or(&decoded);
    let path = decoded.trim_start_matches('\\');
    if starts_with_drive(path) {
        return Some(path.to_owned());
    }
    // One or three slashes begin a path on the sender's own computer.
    let names_host = matches!(decoded.len() - path.len(), 2 | 4..);
    (names_host && !path.is_empty()).then(|| format!(r"\\{path}"))
}

/// Shares are often mapped to the same drive letter throughout a company.
fn starts_with_drive(path: &str) -> bool {
    matches!(path.as_bytes(), [letter, b':', b'\\' | b'/', ..] if letter.is_ascii_alphabetic())
}

/// Returns whether a character would make the displayed path differ from the copied one.
fn is_invisible(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}
