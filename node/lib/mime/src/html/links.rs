//! Validates link targets and detects misleading links.

use ammonia::{Url, url::quirks::domain_to_unicode};
use percent_encoding::{percent_decode_str, percent_encode_byte};

use crate::is_same_organisation;

pub(super) const ALLOWED_SCHEMES: [&str; 4] = ["http", "https", "mailto", "tel"];
/// The schemes that run code or have no meaning outside their document.
const DOCUMENT_SCHEMES: [&str; 7] =
    ["about", "blob", "cid", "data", "javascript", "vbscript", "x-apple-data-detectors"];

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

/// Returns a target in a form that can stand between angle brackets (RFC 3986 appendix C), or `None`
/// if a reader could not use it. Text is not active, so this accepts more than [`parse_target`]:
/// file shares, for example, and the schemes of conferencing applications.
pub(super) fn target_as_text(href: &str) -> Option<String> {
    let href = href.trim();
    let is_usable = match Url::parse(href) {
        Ok(url) => !DOCUMENT_SCHEMES.contains(&url.scheme()),
        Err(_) => href.starts_with(r"\\") || resolve_target(href).is_some(),
    };
    if !is_usable {
        return None;
    }
    let mut text = String::with_capacity(href.len());
    // Browsers ignore tabs and line breaks in a URL.
    for c in href.chars().filter(|c| !matches!(c, '\t' | '\r' | '\n')) {
        if c.is_whitespace() || c.is_control() || matches!(c, '<' | '>') {
            text.extend(c.encode_utf8(&mut [0; 4]).bytes().map(percent_encode_byte));
        } else {
            text.push(c);
        }
    }
    Some(text)
}

/// Returns whether a label is only another spelling of its target, as it is when a client turns an
/// address or a telephone number in plain text into a link.
pub(super) fn shows_target(label: &str, target: &str) -> bool {
    let label = comparable_form(label);
    let target = comparable_form(target);
    let digits = |text: &str| text.replace(|c: char| !c.is_ascii_digit(), "");
    label == target || (target.starts_with("tel:") && digits(&label) == digits(&target))
}

fn comparable_form(url: &str) -> String {
    let url = percent_decode_str(url.trim()).decode_utf8_lossy().to_lowercase();
    let rest = ["https://", "http://", "mailto:"].into_iter().find_map(|it| url.strip_prefix(it));
    rest.unwrap_or(&url).trim_end_matches('/').to_owned()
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
