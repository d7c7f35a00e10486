//! Validates link targets and detects misleading links.

use ammonia::{Url, url::quirks::domain_to_unicode};

use crate::is_same_organisation;

pub(super) const ALLOWED_SCHEMES: [&str; 4] = ["http", "https", "mailto", "tel"];

pub fn parse_target(href: &str) -> Option<Url> {
    Url::parse(href).ok().filter(|url| ALLOWED_SCHEMES.contains(&url.scheme()))
}

/// Like [`parse_target`], but also accepts a host name that begins with `www.` and has no scheme.
pub(super) fn resolve_target(href: &str) -> Option<Url> {
    let href = href.trim();
    match href.get(..4).is_some_and(|start| start.eq_ignore_ascii_case("www.")) {
        true => parse_target(&format!("https://{href}")),
        false => parse_target(href),
    }
}

/// Returns whether the link text suggests a host other than the target, or the target's host name
/// mixes scripts.
pub(super) fn is_misleading(text: &str, host: &str) -> bool {
    displayed_host(text).is_some_and(|displayed| !is_same_organisation(&displayed, host))
        || has_mixed_scripts(host)
}

/// Returns the host in a link text that looks like a URL.
fn displayed_host(text: &str) -> Option<String> {
    let text = text.trim().to_lowercase();
    let rest = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"));
    let host = rest.unwrap_or(&text).split(['/', '?', '#', ':']).next()?;
    let last = host.rsplit_once('.')?.1;
    let is_file =
        ["pdf", "doc", "docx", "xls", "xlsx", "pptx", "png", "jpg", "txt", "zip"].contains(&last);
    let looks_like_url =
        rest.is_some() || last.len() > 1 && last.chars().all(char::is_alphabetic) && !is_file;
    if !looks_like_url || text.contains(char::is_whitespace) || host.contains('@') {
        return None;
    }
    Url::parse(&format!("https://{host}")).ok()?.host_str().map(str::to_owned)
}

/// Returns whether a label of the host name mixes Latin letters with similar-looking Greek or
/// Cyrillic letters.
fn has_mixed_scripts(host: &str) -> bool {
    let is_mixed = |label: &str| {
        label.contains(|c: char| c.is_ascii_alphabetic())
            && label.contains(|c| ('\u{370}'..'\u{530}').contains(&c))
    };
    host.contains("xn--") && domain_to_unicode(host).split('.').any(is_mixed)
}
