//! Parses SPF records (RFC 7208 §4.6 and §12). A syntax error anywhere invalidates the whole
//! record.

use std::net::IpAddr;

use super::macros::Text;
use crate::sender::Outcome;

/// A syntactically valid SPF record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The directives in order. The first one that matches determines the result.
    pub(super) directives: Vec<Directive>,
    /// The domain whose record applies if no directive matches.
    pub(super) redirect: Option<Text>,
}

/// A mechanism, and the result that applies if it matches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Directive {
    pub outcome: Outcome,
    pub mechanism: Mechanism,
}

/// A test against the client's IP address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Mechanism {
    All,
    Include(Text),
    /// Matches the addresses of a host, by default the current domain.
    A(Option<Text>, Bits),
    /// Matches the addresses of a domain's MX hosts.
    Mx(Option<Text>, Bits),
    Ptr(Option<Text>),
    Ip(IpAddr, u8),
    Exists(Text),
}

/// The CIDR prefix lengths for IPv4 and IPv6.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Bits {
    pub v4: u8,
    pub v6: u8,
}

/// Returns whether a TXT record begins with the SPF version tag.
pub(super) fn is_record(text: &[u8]) -> bool {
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
        let mut explained = false;
        for term in text.split(' ').filter(|term| !term.is_empty()) {
            match modifier(term) {
                Some((name, value)) if name.eq_ignore_ascii_case("redirect") => {
                    let before = record.redirect.replace(Text::domain(value)?);
                    if before.is_some() {
                        return None;
                    }
                }
                Some((name, value)) if name.eq_ignore_ascii_case("exp") => {
                    Text::domain(value)?;
                    if std::mem::replace(&mut explained, true) {
                        return None;
                    }
                }
                // Unknown modifiers are ignored, but must be syntactically valid.
                Some((_, value)) => drop(Text::parse(value, true)?),
                None => record.directives.push(directive(term)?),
            }
        }
        Some(record)
    }
}

fn modifier(term: &str) -> Option<(&str, &str)> {
    let (name, value) = term.split_once('=')?;
    let is_name = name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'));
    is_name.then_some((name, value))
}

fn directive(term: &str) -> Option<Directive> {
    let (outcome, term) = match term.split_at_checked(1)? {
        ("+", rest) => (Outcome::Pass, rest),
        ("-", rest) => (Outcome::Fail, rest),
        ("~", rest) => (Outcome::SoftFail, rest),
        ("?", rest) => (Outcome::Neutral, rest),
        _ => (Outcome::Pass, term),
    };
    let end = term.find([':', '/']).unwrap_or(term.len());
    let (name, rest) = term.split_at_checked(end)?;
    let value = rest.strip_prefix(':');
    let mechanism = match name.to_ascii_lowercase().as_str() {
        "all" if rest.is_empty() => Mechanism::All,
        "include" => Mechanism::Include(Text::domain(value?)?),
        "exists" => Mechanism::Exists(Text::domain(value?)?),
        "ptr" if rest.is_empty() => Mechanism::Ptr(None),
        "ptr" => Mechanism::Ptr(Some(Text::domain(value?)?)),
        "a" => {
            let (host, bits) = host_and_bits(rest)?;
            Mechanism::A(host, bits)
        }
        "mx" => {
            let (host, bits) = host_and_bits(rest)?;
            Mechanism::Mx(host, bits)
        }
        "ip4" => network(value?, 32, IpAddr::is_ipv4)?,
        "ip6" => network(value?, 128, IpAddr::is_ipv6)?,
        _ => return None,
    };
    Some(Directive { outcome, mechanism })
}

fn network(value: &str, most: u8, is_kind: impl Fn(&IpAddr) -> bool) -> Option<Mechanism> {
    let (address, bits) = match value.split_once('/') {
        Some((address, bits)) => (address, length(bits, most)?),
        None => (value, most),
    };
    let address = address.parse().ok().filter(is_kind)?;
    Some(Mechanism::Ip(address, bits))
}

/// Parses `:host/24//64`, in which each part is optional.
fn host_and_bits(text: &str) -> Option<(Option<Text>, Bits)> {
    let mut bits = Bits { v4: 32, v6: 128 };
    let mut rest = text;
    if let Some((before, digits)) = last_number(rest, "//") {
        (rest, bits.v6) = (before, length(digits, 128)?);
    }
    if let Some((before, digits)) = last_number(rest, "/") {
        (rest, bits.v4) = (before, length(digits, 32)?);
    }
    let host = match rest.strip_prefix(':') {
        Some(host) => Some(Text::domain(host)?),
        None if rest.is_empty() => None,
        None => return None,
    };
    Some((host, bits))
}

/// Splits the text at the last separator, if only digits follow it.
fn last_number<'a>(text: &'a str, mark: &str) -> Option<(&'a str, &'a str)> {
    let (before, digits) = text.rsplit_once(mark)?;
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then_some((before, digits))
}

fn length(digits: &str, most: u8) -> Option<u8> {
    let is_plain = digits == "0" || digits.starts_with(|c: char| matches!(c, '1'..='9'));
    digits.parse().ok().filter(|bits| is_plain && *bits <= most)
}
