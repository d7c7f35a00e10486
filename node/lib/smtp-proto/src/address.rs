//! Envelope addresses (RFC 5321 §4.1.2, RFC 6531 §3.3). Settings that name a recipient are
//! validated here too, so that the queue can use whatever was saved.

use std::{fmt, net::IpAddr};

use hickory_resolver::proto::rr::Name;

/// Maximum length of a domain in bytes (RFC 5321 §4.5.3.1.2).
pub(crate) const MAX_DOMAIN: usize = 255;
/// Maximum length of a path in bytes, without the angle brackets (RFC 5321 §4.5.3.1.3). The local
/// part has no separate limit, because senders that encode the recipient or a key in it far exceed
/// 64 bytes, and §4.5.3.1 recommends avoiding limits where possible.
const MAX_PATH: usize = 254;

/// The local part and domain of an envelope address.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Address {
    local: String,
    domain: String,
}

/// A forward-path or reverse-path as the client sent it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Path {
    pub address: Address,
    /// The path contains non-ASCII characters and therefore requires the SMTPUTF8 parameter.
    pub is_international: bool,
    /// The path has no domain. The address has an empty domain until the session qualifies it.
    pub unqualified: bool,
}

impl Path {
    /// Parses the address of a MAIL or RCPT command. The domain is optional, because devices and
    /// scripts omit it.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let unqualified = || {
            let fits = (1..=MAX_PATH).contains(&text.len()) && is_dot_string(text);
            let address = Address { local: text.to_owned(), domain: String::new() };
            fits.then(|| Self { address, is_international: !text.is_ascii(), unqualified: true })
        };
        Address::parse(text).or_else(unqualified)
    }
}

impl Address {
    /// Parses `local@domain` without angle brackets, rejecting source routes, control characters
    /// and overlong addresses. The domain is converted to lower-case A-labels, and unnecessary
    /// quotes are removed from the local part. Local parts whose dots would require quoting, such
    /// as `ken..sato` and `ken.`, stay unquoted, because such mailboxes exist and are written that
    /// way.
    pub fn parse(text: &str) -> Option<Path> {
        let is_text = |c: char| !c.is_control() && c != char::REPLACEMENT_CHARACTER;
        if text.len() > MAX_PATH || !text.chars().all(is_text) {
            return None;
        }
        let (local, rest) = local_part(text)?;
        let domain = domain(rest.strip_prefix('@')?)?;
        // Conversion to A-labels can make the domain longer.
        if local.len() + 1 + domain.len() > MAX_PATH {
            return None;
        }
        let address = Self { local, domain };
        Some(Path { address, is_international: !text.is_ascii(), unqualified: false })
    }

    /// Returns whether [`Self::parse`] accepts `text`.
    pub fn is_valid(text: &str) -> bool {
        Self::parse(text).is_some()
    }

    /// Parses the recipient of mail that the server sends or forwards by itself. An address literal
    /// is rejected, because it would let a setting select any host by its IP address.
    pub fn parse_without_literal(text: &str) -> Option<Self> {
        Self::parse(text).map(|path| path.address).filter(|address| address.literal().is_none())
    }

    /// Returns the local part as it appears in a path, quoted if necessary.
    pub fn local(&self) -> &str {
        &self.local
    }

    /// Returns the domain as lower-case A-labels, or as an address literal in brackets.
    pub fn domain(&self) -> &str {
        &self.domain
    }

    /// Returns whether the local part is quoted. No account or alias has such a name.
    pub fn is_quoted(&self) -> bool {
        self.local.starts_with('"')
    }

    /// Returns whether the local part conforms to the grammar of RFC 5321 §4.1.2.
    pub fn is_strict(&self) -> bool {
        self.is_quoted() || is_dot_string(&self.local)
    }

    /// Returns whether the next hop must support SMTPUTF8.
    pub fn needs_utf8(&self) -> bool {
        !self.local.is_ascii()
    }

    /// Returns the postmaster address at `domain`, which an unqualified `Postmaster` stands for
    /// (RFC 5321 §4.5.1).
    pub fn postmaster(domain: &str) -> Self {
        Self { local: "postmaster".to_owned(), domain: domain.to_owned() }
    }

    /// Returns the IP address if the domain is an address literal.
    pub fn literal(&self) -> Option<IpAddr> {
        literal(&self.domain)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.local, self.domain)
    }
}

/// Parses the local part at the start of `text` and returns it with the remaining input.
fn local_part(text: &str) -> Option<(String, &str)> {
    let (local, rest) = if let Some(quoted) = text.strip_prefix('"') {
        quoted_string(quoted)?
    } else {
        let (local, rest) = text.split_at_checked(text.find('@')?)?;
        if !local.split('.').all(is_atom) {
            return None;
        }
        (local.to_owned(), rest)
    };
    local.contains(|c| c != '.').then_some((local, rest))
}

/// Parses the text after an opening quote. Returns the local part in canonical form and the
/// remaining input.
fn quoted_string(text: &str) -> Option<(String, &str)> {
    let mut content = String::new();
    let mut chars = text.char_indices();
    let end = loop {
        match chars.next()? {
            (at, '"') => break at + 1,
            (_, '\\') => match chars.next() {
                Some((_, c)) if c.is_ascii() => content.push(c),
                _ => return None,
            },
            (_, c) => content.push(c),
        }
    };
    let rest = text.get(end..)?;
    if is_dot_string(&content) {
        return Some((content, rest));
    }
    let mut quoted = String::from("\"");
    for c in content.chars() {
        if matches!(c, '"' | '\\') {
            quoted.push('\\');
        }
        quoted.push(c);
    }
    quoted.push('"');
    Some((quoted, rest))
}

fn is_dot_string(text: &str) -> bool {
    text.split('.').all(|atom| !atom.is_empty() && is_atom(atom))
}

fn is_atom(text: &str) -> bool {
    text.chars()
        .all(|c| c.is_ascii_alphanumeric() || "!#$%&'*+-/=?^_`{|}~".contains(c) || !c.is_ascii())
}

fn domain(text: &str) -> Option<String> {
    if text.starts_with('[') {
        return literal(text).map(|_| text.to_ascii_lowercase());
    }
    let ascii = if text.is_ascii() {
        text.to_ascii_lowercase()
    } else {
        // The domain is converted to A-labels (RFC 5891), in which a look-alike of a local domain
        // differs from that domain.
        let name = Name::from_utf8(text).ok()?;
        name.to_ascii().trim_end_matches('.').to_ascii_lowercase()
    };
    is_domain(&ascii).then_some(ascii)
}

/// Returns whether `text` consists of labels of at most 63 bytes that contain only letters, digits,
/// hyphens and underscores. Underscores occur in practice.
pub(crate) fn is_domain(text: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_')
    };
    (1..=MAX_DOMAIN).contains(&text.len()) && text.split('.').all(is_label)
}

/// Parses an address literal such as `[192.0.2.1]` or `[IPv6:2001:db8::1]` (RFC 5321 §4.1.3).
fn literal(text: &str) -> Option<IpAddr> {
    let inner = text.strip_prefix('[')?.strip_suffix(']')?;
    match inner.get(..5) {
        Some(tag) if tag.eq_ignore_ascii_case("ipv6:") => {
            inner.get(5..)?.parse().ok().map(IpAddr::V6)
        }
        _ => inner.parse().ok().map(IpAddr::V4),
    }
}
