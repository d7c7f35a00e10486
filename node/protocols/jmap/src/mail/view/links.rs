//! Where links lead, and whether they say so.

use ammonia::{Url, url::quirks::domain_to_unicode};
use posthouse_filter::sender::is_related;

pub(super) const SCHEMES: [&str; 4] = ["http", "https", "mailto", "tel"];

pub(super) fn target(href: &str) -> Option<Url> {
    Url::parse(href).ok().filter(|url| SCHEMES.contains(&url.scheme()))
}

/// Whether somebody who reads this text would expect another host.
pub(super) fn misleads(text: &str, host: &str) -> bool {
    named(text).is_some_and(|named| !is_related(&named, host)) || is_mixed(host)
}

/// The host of a text that looks like an address of the web.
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

/// Latin letters beside Greek or Cyrillic ones, which look alike.
fn is_mixed(host: &str) -> bool {
    let is_mixed = |label: &str| {
        label.contains(|c: char| c.is_ascii_alphabetic())
            && label.contains(|c| ('\u{370}'..'\u{530}').contains(&c))
    };
    host.contains("xn--") && domain_to_unicode(host).split('.').any(is_mixed)
}
