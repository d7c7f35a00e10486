//! Parses SPF records (RFC 7208 §4.6 and §12). A syntax error anywhere invalidates the whole
//! record.

use std::net::IpAddr;

use super::macros::MacroString;
use crate::sender_auth::AuthResult;

/// A syntactically valid SPF record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The directives in order. The first one that matches determines the result.
    pub(super) directives: Vec<Directive>,
    /// The domain whose record applies if no directive matches.
    pub(super) redirect: Option<MacroString>,
}

/// A mechanism, and the result that applies if it matches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Directive {
    pub outcome: AuthResult,
    pub mechanism: Mechanism,
}

/// A test against the client's IP address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Mechanism {
    All,
    Include(MacroString),
    /// Matches the addresses of a host, by default the current domain.
    A(Option<MacroString>, CidrLengths),
    /// Matches the addresses of a domain's MX hosts.
    Mx(Option<MacroString>, CidrLengths),
    Ptr(Option<MacroString>),
    Ip(IpAddr, u8),
    Exists(MacroString),
}

/// The CIDR prefix lengths for IPv4 and IPv6.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CidrLengths {
    pub v4: u8,
    pub v6: u8,
}

/// Returns whether a TXT record begins with the SPF version tag.
pub(super) fn is_spf_record(text: &[u8]) -> bool {
    let (version, rest) = text.split_at_checked(6).unwrap_or((text, &[]));
    version.eq_ignore_ascii_case(b"v=spf1") && matches!(rest.first(), None | Some(b' '))
}

impl Record {
    /// Parses a TXT record for which [`is_spf_record`] is true.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(text.get(6..)?).ok()?;
        if !text.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
            return None;
        }
        let mut record = Self { directives: Vec::new(), redirect: None };
        let mut has_exp = false;
        for term in text.split(' ').filter(|term| !term.is_empty()) {
            match parse_modifier(term) {
                Some((name, value)) if name.eq_ignore_ascii_case("redirect") => {
                    let before = record.redirect.replace(MacroString::parse_domain_spec(value)?);
                    if before.is_some() {
                        return None;
                    }
                }
                Some((name, value)) if name.eq_ignore_ascii_case("exp") => {
                    MacroString::parse_domain_spec(value)?;
                    if std::mem::replace(&mut has_exp, true) {
                        return None;
                    }
                }
                // Unknown modifiers are ignored, but must be syntactically valid.
                Some((_, value)) => drop(MacroString::parse(value, true)?),
                None => record.directives.push(parse_directive(term)?),
            }
        }
        Some(record)
    }
}

fn parse_modifier(term: &str) -> Option<(&str, &str)> {
    let (name, value) = term.split_once('=')?;
    let is_name = name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'));
    is_name.then_some((name, value))
}

fn parse_directive(term: &str) -> Option<Directive> {
    let (outcome, term) = match term.split_at_checked(1)? {
        ("+", rest) => (AuthResult::Pass, rest),
        ("-", rest) => (AuthResult::Fail, rest),
        ("~", rest) => (AuthResult::SoftFail, rest),
        ("?", rest) => (AuthResult::Neutral, rest),
        _ => (AuthResult::Pass, term),
    };
    let end = term.find([':', '/']).unwrap_or(term.len());
    let (name, rest) = term.split_at_checked(end)?;
    let value = rest.strip_prefix(':');
    let mechanism = match name.to_ascii_lowercase().as_str() {
        "all" if rest.is_empty() => Mechanism::All,
        "include" => Mechanism::Include(MacroString::parse_domain_spec(value?)?),
        "exists" => Mechanism::Exists(MacroString::parse_domain_spec(value?)?),
        "ptr" if rest.is_empty() => Mechanism::Ptr(None),
        "ptr" => Mechanism::Ptr(Some(MacroString::parse_domain_spec(value?)?)),
        "a" => {
            let (host, bits) = parse_domain_and_cidr(rest)?;
            Mechanism::A(host, bits)
        }
        "mx" => {
            let (host, bits) = parse_domain_and_cidr(rest)?;
            Mechanism::Mx(host, bits)
        }
        "ip4" => parse_network(value?, 32, IpAddr::is_ipv4)?,
        "ip6" => parse_network(value?, 128, IpAddr::is_ipv6)?,
        _ => return None,
    };
    Some(Directive { outcome, mechanism })
}

fn parse_network(
    value: &str,
    max_length: u8,
    is_kind: impl Fn(&IpAddr) -> bool,
) -> Option<Mechanism> {
    let (address, bits) = match value.split_once('/') {
        Some((address, bits)) => (address, parse_prefix_length(bits, max_length)?),
        None => (value, max_length),
    };
    let address = address.parse().ok().filter(is_kind)?;
    Some(Mechanism::Ip(address, bits))
}

/// Parses `:host/24//64`, in which each part is optional.
fn parse_domain_and_cidr(text: &str) -> Option<(Option<MacroString>, CidrLengths)> {
    let mut bits = CidrLengths { v4: 32, v6: 128 };
    let mut rest = text;
    if let Some((before, digits)) = split_trailing_number(rest, "//") {
        (rest, bits.v6) = (before, parse_prefix_length(digits, 128)?);
    }
    if let Some((before, digits)) = split_trailing_number(rest, "/") {
        (rest, bits.v4) = (before, parse_prefix_length(digits, 32)?);
    }
    let host = match rest.strip_prefix(':') {
        Some(host) => Some(MacroString::parse_domain_spec(host)?),
        None if rest.is_empty() => None,
        None => return None,
    };
    Some((host, bits))
}

/// Splits the text at the last separator, if only digits follow it.
fn split_trailing_number<'a>(text: &'a str, separator: &str) -> Option<(&'a str, &'a str)> {
    let (before, digits) = text.rsplit_once(separator)?;
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then_some((before, digits))
}

fn parse_prefix_length(digits: &str, max_length: u8) -> Option<u8> {
    let is_plain = digits == "0" || digits.starts_with(|c: char| matches!(c, '1'..='9'));
    digits.parse().ok().filter(|bits| is_plain && *bits <= max_length)
}
