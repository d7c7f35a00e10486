//! Validates link targets and detects misleading links.

use ammonia::{Url, url::quirks::domain_to_unicode};
use posthouse_filter::sender::is_related;

pub(super) const SCHEMES: [&str; 4] = ["http", "https", "mailto", "tel"];

pub(super) fn target(href: &str) -> Option<Url> {
    Url::parse(href).ok().filter(|url| SCHEMES.contains(&url.scheme()))
}

/// Returns whether the link text suggests a host other than the target, or the target's host name
/// mixes scripts.
pub(super) fn misleads(text: &str, host: &str) -> bool {
    named(text).is_some_and(|named| !is_related(&named, host)) || is_mixed(host)
}

/// Returns the host in a link text that looks like a URL.
fn named(text: &str) -> Option<String> {
    let text = text.trim().to_lowercase();
    let rest = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"));
    let host = rest.unwrap_or(&text).split(['/', '?', '#', ':']).next()?;
    let last = host.rsplit_once('.')?.1;
    let is_file =
        ["pdf", "doc", "docx", "xls", "xlsx", "pptx", "png", "jpg", "txt", "zip"].contains(&last);
    let looks =
        rest.is_some() || last.len() > 1 && last.chars().all(char::is_alphabetic) && !is_file;
    if !looks || text.contains(char::is_whitespace) || host.contains('@') {
        return None;
    }
    Url::parse(&format!("https://{host}")).ok()?.host_str().map(str::to_owned)
}

/// Returns whether a label of the host name mixes Latin letters with similar-looking Greek or
/// Cyrillic letters.
fn is_mixed(host: &str) -> bool {
    let is_mixed = |label: &str| {
        label.contains(|c: char| c.is_ascii_alphabetic())
            && label.contains(|c| ('\u{370}'..'\u{530}').contains(&c))
    };
    host.contains("xn--") && domain_to_unicode(host).split('.').any(is_mixed)
}
