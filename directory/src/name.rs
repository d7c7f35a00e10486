//! Normalisation and validation of names and addresses.
//!
//! Every name passes through this module before it is compared, so that different spellings of a
//! name are equal.

use std::net::IpAddr;

use posthouse_text::fold_accents;
use unicode_normalization::UnicodeNormalization;

/// The maximum length of a local part, in bytes (RFC 5321 §4.5.3.1.1).
pub const MAX_LOCAL_PART_LEN: usize = 64;
/// The maximum length of an external local part in bytes, which is the most that fits in a path
/// (RFC 5321 §4.5.3.1.3). Senders that encode a message identifier in the address use long local
/// parts.
const MAX_EXTERNAL_LOCAL_PART_LEN: usize = 254;
/// The maximum length of a domain, in bytes (RFC 5321 §4.5.3.1.2; 253 without the final dot).
pub const MAX_DOMAIN_LEN: usize = 253;
/// The maximum length of a group or contact name, in bytes.
const MAX_GROUP_NAME_LEN: usize = 256;

/// Folds text for comparison, removing differences in case and Unicode compatibility forms.
pub fn fold(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    text.nfkc().flat_map(char::to_lowercase).nfc().collect()
}

/// Normalises text for address book searches. It works like [`fold_whitespace`] and also removes
/// accents, as Active Directory does (MS-ADTS §3.1.1.2.2.4).
pub fn search_form(text: &str) -> String {
    if text.is_ascii() {
        return fold_whitespace(text);
    }
    fold_whitespace(&fold_accents(text))
}

/// Folds text and collapses each run of whitespace into one space.
pub fn fold_whitespace(text: &str) -> String {
    let folded = fold(text);
    let mut words = folded.split_whitespace();
    let mut out = words.next().unwrap_or_default().to_owned();
    for word in words {
        out.push(' ');
        out.push_str(word);
    }
    out
}

/// Normalises a telephone number for LDAP comparison by removing spaces and hyphens
/// (RFC 4518 §2.6.3).
pub fn telephone_form(text: &str) -> String {
    fold(text).chars().filter(|c| !c.is_whitespace() && *c != '-').collect()
}

/// Returns a domain name in lower-case A-labels, or `None` if it is invalid.
pub fn domain(text: &str) -> Option<String> {
    let name = idna::domain_to_ascii(text.trim()).ok()?;
    let is_valid_label = |label: &str| {
        !label.is_empty()
            && label.len() <= 63
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
    };
    (name.len() <= MAX_DOMAIN_LEN && name.split('.').all(is_valid_label)).then_some(name)
}

/// Works like [`domain`], but requires at least two labels.
pub fn qualified_domain(text: &str) -> Option<String> {
    domain(text).filter(|name| name.contains('.'))
}

/// Converts a domain, or the domain of an address, to lower-case A-labels. Text without a valid
/// domain is returned unchanged, so that an error can quote it.
pub fn with_a_labels(text: &str) -> String {
    let converted = match text.rsplit_once('@') {
        Some((local, host)) => domain(host).map(|host| format!("{local}@{host}")),
        None => domain(text),
    };
    converted.unwrap_or_else(|| text.to_owned())
}

/// Returns the form that all spellings of a domain or an address have in common.
pub fn canonical(text: &str) -> String {
    with_a_labels(&fold(text.trim()))
}

/// Returns whether two texts spell the same domain, address or account name.
pub fn is_same(one: &str, other: &str) -> bool {
    if one.is_ascii() && other.is_ascii() {
        return one.trim().eq_ignore_ascii_case(other.trim());
    }
    canonical(one) == canonical(other)
}

/// Returns a search text with the domain of an address as it is stored. Without `@`, the text could
/// be a person's name or a subject, so it is not converted.
pub fn search_text(text: &str) -> String {
    match text.contains('@') && !text.is_ascii() {
        true => with_a_labels(text),
        false => text.to_owned(),
    }
}

/// Returns a folded login name or local part of a local domain, or `None` if it is invalid.
pub fn local(text: &str) -> Option<String> {
    pattern(text).filter(|name| name.is_ascii() && !is_wildcard(name) && !has_special_chars(name))
}

/// Normalises an alias name. It works like [`local`], but also allows `?`, `*`, the characters
/// of [`has_special_chars`] and international characters (RFC 6531).
pub fn pattern(text: &str) -> Option<String> {
    let name = fold(text.trim());
    let is_valid = |b: u8| {
        b.is_ascii_lowercase()
            || b.is_ascii_digit()
            || matches!(b, b'.' | b'-' | b'_' | b'?' | b'*')
            || ALIAS_SPECIAL_CHARS.contains(&b)
            || !b.is_ascii()
    };
    if name.contains(is_untypable) {
        return None;
    }
    let dots = name.starts_with('.') || name.ends_with('.') || name.contains("..");
    (!name.is_empty() && name.len() <= MAX_LOCAL_PART_LEN && !dots && name.bytes().all(is_valid))
        .then_some(name)
}

/// Returns whether a character is invisible or stands for a decoding error. Pasted text can contain
/// one, and no sender would type it. The list is fixed, because the state machine depends on it.
fn is_untypable(c: char) -> bool {
    c.is_control()
        || c.is_whitespace()
        || matches!(c, '\u{ad}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{feff}' | '\u{fffd}')
        || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{206f}')
}

/// The characters that are allowed in alias names but not in user names.
const ALIAS_SPECIAL_CHARS: &[u8] = b"+=&'";

/// Returns whether a name contains characters that only aliases may have.
pub fn has_special_chars(name: &str) -> bool {
    name.bytes().any(|b| ALIAS_SPECIAL_CHARS.contains(&b))
}

/// Returns the prefixes of a local part that precede a separator, longest first: `a-b` and `a` for
/// `a-b-c`.
pub(crate) fn subaddress_bases<'a>(
    local: &'a str,
    separator: &str,
) -> impl Iterator<Item = &'a str> {
    let ends =
        (!separator.is_empty()).then(|| local.rmatch_indices(separator)).into_iter().flatten();
    let bases = ends.filter_map(|(end, _)| local.get(..end));
    bases.filter(|base| !base.is_empty() && base.len() <= MAX_LOCAL_PART_LEN)
}

/// Returns whether `local` is a role address, which reaches the administrators in every domain
/// unless another account has it: `postmaster` (RFC 5321 §4.5.1), and the addresses for abuse and
/// vulnerability reports (RFC 2142).
pub fn is_role(local: &str) -> bool {
    ["postmaster", "abuse", "security"].iter().any(|role| local.eq_ignore_ascii_case(role))
}

/// Normalises the name of a group or contact, which is not an address. It must be printable text
/// without `@`, `~`, backslashes or double quotes.
pub fn group_name(text: &str) -> Option<String> {
    let name = fold(text.trim());
    let is_valid = |c: char| !c.is_control() && !matches!(c, '@' | '~' | '\\' | '"');
    (!name.is_empty() && name.len() <= MAX_GROUP_NAME_LEN && name.chars().all(is_valid))
        .then_some(name)
}

/// Returns whether an alias name contains wildcards.
pub fn is_wildcard(name: &str) -> bool {
    name.contains(['*', '?'])
}

/// Splits an address into its folded local part and its domain in A-labels. It accepts any
/// deliverable local part, not only those that are valid for local accounts.
pub fn split(address: &str) -> Option<(String, String)> {
    let (local, host) = address.trim().rsplit_once('@')?;
    let local = local.strip_prefix('"').and_then(|l| l.strip_suffix('"')).unwrap_or(local);
    let local = fold(local);
    let is_valid = |c: char| !c.is_control() && c != ' ';
    let valid = !local.is_empty()
        && local.len() <= MAX_EXTERNAL_LOCAL_PART_LEN
        && local.chars().all(is_valid);
    Some((valid.then_some(local)?, domain(host)?))
}

/// Returns the mail address in a value that may have a type prefix, as in `proxyAddresses`. Returns
/// `None` for other types of address, such as `sip:` and `X500:`.
pub fn smtp_address(value: &str) -> Option<&str> {
    match value.split_once(':') {
        Some((kind, address)) => kind.eq_ignore_ascii_case("smtp").then_some(address),
        None => Some(value),
    }
}

/// Zones that exist only in private networks (RFC 6762 appendix G, RFC 8375).
pub const PRIVATE_ZONES: [&str; 8] =
    ["local", "internal", "intranet", "private", "corp", "home", "lan", "home.arpa"];

/// Returns whether a name can exist in the public DNS (RFC 2606, RFC 6761).
pub fn is_public(name: &str) -> bool {
    const RESERVED: &[&str] =
        &["arpa", "example", "invalid", "localdomain", "localhost", "onion", "test"];
    let name = name.trim_end_matches('.').to_ascii_lowercase();
    let last = name.rsplit_once('.').map(|(_, last)| last);
    name.parse::<IpAddr>().is_err()
        && last.is_some_and(|last| !RESERVED.contains(&last) && !PRIVATE_ZONES.contains(&last))
}

/// Normalises a Kerberos principal for comparison, with the name in lower case and the realm in
/// upper case.
pub fn principal(text: &str) -> Option<String> {
    let (name, realm) = text.trim().rsplit_once('@')?;
    let is_valid =
        |part: &str| !part.is_empty() && part.len() <= 256 && !part.chars().any(char::is_control);
    (is_valid(name) && is_valid(realm)).then(|| format!("{}@{}", fold(name), realm.to_uppercase()))
}

/// Returns whether `name` matches `pattern`, in which `*` matches any sequence and `?` exactly one
/// character. Memory use is linear, and the worst-case time is the product of the two lengths, both
/// of which are bounded.
pub fn matches(pattern: &str, name: &str) -> bool {
    let pattern: Vec<char> = pattern.chars().collect();
    let name: Vec<char> = name.chars().collect();
    let (mut p, mut n, mut retry) = (0, 0, None);
    while let Some(&c) = name.get(n) {
        match pattern.get(p) {
            Some('*') => {
                retry = Some((p, n));
                p += 1;
            }
            Some(&want) if want == '?' || want == c => (p, n) = (p + 1, n + 1),
            _ => match retry {
                Some((star, from)) => {
                    retry = Some((star, from + 1));
                    (p, n) = (star + 1, from + 1);
                }
                None => return false,
            },
        }
    }
    pattern.iter().skip(p).all(|&c| c == '*')
}

/// Returns the sort key of a text, which ignores case and accents.
pub fn sort_key(text: &str) -> String {
    let plain = text.nfd().filter(|one| !unicode_normalization::char::is_combining_mark(*one));
    plain.flat_map(char::to_lowercase).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_folded_and_validated() {
        for (text, want) in [
            ("anna", Some("anna")),
            (" Anna.B-c_9 ", Some("anna.b-c_9")),
            ("ＡＮＮＡ", Some("anna")),
            ("", None),
            (".anna", None),
            ("anna.", None),
            ("a..b", None),
            ("an na", None),
            ("jürgen", None),
            ("a*", None),
            ("a@b", None),
            ("a\0b", None),
        ] {
            assert_eq!(local(text).as_deref(), want, "{text:?}");
        }
        assert_eq!(local(&"a".repeat(64)).map(|n| n.len()), Some(64));
        assert_eq!(local(&"a".repeat(65)), None);
        for c in ['\u{2028}', '\u{ad}', '\u{200b}', '\u{202c}', '\u{feff}', '\u{fffd}'] {
            assert_eq!(pattern(&format!("in{c}fo")), None, "{c:?}");
        }
        assert_eq!(pattern("info*?").as_deref(), Some("info*?"));
        for name in ["anna+shop", "r&d", "o'neill", "a=b", "grüße"] {
            assert_eq!((local(name), pattern(name).as_deref()), (None, Some(name)));
        }
    }

    #[test]
    fn subaddress_bases_are_ordered_longest_first() {
        for (name, separator, want) in [
            ("anna+shop", "+", &["anna"][..]),
            ("anna+", "+", &["anna"]),
            ("a-b-c", "-", &["a-b", "a"]),
            ("+shop", "+", &[]),
            ("anna", "+", &[]),
            ("anna+shop", "", &[]),
            ("anna+shop", "-", &[]),
        ] {
            assert_eq!(
                subaddress_bases(name, separator).collect::<Vec<_>>(),
                want,
                "{name} {separator}"
            );
        }
    }

    #[test]
    fn search_form_ignores_accents() {
        for (text, want) in [
            ("Müller", "muller"),
            ("MU\u{308}LLER", "muller"),
            ("Mueller", "mueller"),
            ("Groß  GROẞ", "gross gross"),
            ("Łukasz Øster Æbelø", "lukasz oster aebelo"),
            ("İstanbul Işık", "istanbul isik"),
            ("Ёлкин Алексей", "елкин алексеи"),
            ("Nguyễn", "nguyen"),
            ("ガード", "ガード"),
            ("김민준", "김민준"),
            ("ＡＮＮＡ", "anna"),
        ] {
            assert_eq!(search_form(text), want, "{text}");
            assert_eq!(search_form(want), want, "{text}");
        }
        assert_eq!(fold_whitespace(" Müller  &  Co "), "müller & co");
    }

    #[test]
    fn domains_become_a_labels() {
        for (text, want) in [
            ("Example.TEST", Some("example.test")),
            ("bücher.test", Some("xn--bcher-kva.test")),
            ("XN--BCHER-KVA.test", Some("xn--bcher-kva.test")),
            ("a_b.test", None),
            (".test", None),
            ("test.", None),
            ("a..b", None),
            ("-a.test", None),
            ("", None),
            ("a b.test", None),
        ] {
            assert_eq!(domain(text).as_deref(), want, "{text:?}");
        }
    }

    #[test]
    fn spellings_of_a_name_are_the_same() {
        for (one, other, expected) in [
            ("BÜCHER.test", "xn--bcher-kva.test", true),
            ("bu\u{308}cher\u{3002}test", "bücher.test", true),
            (" Ida@Bücher.test", "ida@xn--bcher-kva.test", true),
            ("JO\u{308}RG@bücher.test", "jörg@xn--bcher-kva.test", true),
            ("ＡＮＮＡ", "anna ", true),
            ("Büro Süd", "büro süd", true),
            ("bücher.test", "bucher.test", false),
            ("jörg@a.test", "xn--jrg-goa@a.test", false),
            ("ida@bücher.test", "ida", false),
        ] {
            assert_eq!(is_same(one, other), expected, "{one} {other}");
        }
    }

    #[test]
    fn search_converts_only_the_domain_of_an_address() {
        for (text, expected) in [
            ("Jörg@Bücher.test", "Jörg@xn--bcher-kva.test"),
            ("@bücher.test", "@xn--bcher-kva.test"),
            ("jörg.müller", "jörg.müller"),
            ("jörg@", "jörg@"),
        ] {
            assert_eq!(search_text(text), expected);
        }
    }

    #[test]
    fn addresses_are_split() {
        for (text, want) in [
            ("Anna@Example.test", Some(("anna", "example.test"))),
            ("\"anna\"@example.test", Some(("anna", "example.test"))),
            ("o'brien+x@example.test", Some(("o'brien+x", "example.test"))),
            ("anna", None),
            ("@example.test", None),
            ("anna@", None),
            ("an na@example.test", None),
            ("anna\r\n@example.test", None),
        ] {
            let want = want.map(|(l, d)| (l.to_owned(), d.to_owned()));
            assert_eq!(split(text), want, "{text:?}");
        }
    }

    #[test]
    fn star_matches_any_and_question_mark_one() {
        for (p, n, want) in [
            ("*", "", true),
            ("*", "x", true),
            ("info*", "info", true),
            ("info*", "information", true),
            ("info*", "inf", false),
            ("?nna", "anna", true),
            ("?nna", "nna", false),
            ("a*b*c", "axxbyyc", true),
            ("a*b*c", "axxbyy", false),
            ("*a", "aaaa", true),
            ("a?*", "a", false),
        ] {
            assert_eq!(matches(p, n), want, "{p} {n}");
        }
        let many = "*a".repeat(31);
        assert!(!matches(&many, &"a".repeat(30)), "a hostile pattern ends");
    }

    #[test]
    fn principal_name_is_folded_and_realm_is_upper_case() {
        assert_eq!(principal("Anna@ad.test").as_deref(), Some("anna@AD.TEST"));
        assert_eq!(principal("anna"), None);
    }
}
