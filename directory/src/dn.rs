//! The string form of distinguished names (RFC 4514), for directory sources and the LDAP server.

const MAX_RDNS: usize = 64;

/// A relative distinguished name. In a multi-valued RDN, the further pairs are part of the value.
#[derive(Debug, PartialEq, Eq)]
pub struct Rdn {
    /// The attribute type in lower case.
    pub attribute: String,
    /// The value with its escapes resolved.
    pub value: String,
}

/// Returns the RDNs of a DN, leaf first, or `None` if it is invalid. The empty DN has no RDNs.
/// Semicolons and spaces around separators are accepted (RFC 2253 §4).
pub fn parse(text: &str) -> Option<Vec<Rdn>> {
    if text.trim().is_empty() {
        return Some(Vec::new());
    }
    let mut is_escaped = false;
    let parts = text.split(|c: char| {
        let is_separator = !is_escaped && matches!(c, ',' | ';');
        is_escaped = !is_escaped && c == '\\';
        is_separator
    });
    let rdns = parts.take(MAX_RDNS + 1).map(parse_rdn).collect::<Option<Vec<_>>>()?;
    (rdns.len() <= MAX_RDNS).then_some(rdns)
}

fn parse_rdn(text: &str) -> Option<Rdn> {
    let (attribute, value) = text.split_once('=')?;
    let attribute = attribute.trim().to_ascii_lowercase();
    let value = unescape(value.trim_start_matches(' '))?;
    (!attribute.is_empty()).then_some(Rdn { attribute, value })
}

/// Resolves escapes such as `\,` and `\2C`. Trailing spaces are kept only if they are escaped.
fn unescape(text: &str) -> Option<String> {
    let digit = |byte: u8| char::from(byte).to_digit(16);
    let mut value = Vec::with_capacity(text.len());
    let mut significant_len = 0;
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        if byte == b'\\' {
            let first = bytes.next()?;
            value.push(match digit(first) {
                Some(high) => u8::try_from(high * 16 + digit(bytes.next()?)?).ok()?,
                None => first,
            });
        } else {
            value.push(byte);
        }
        if byte != b' ' {
            significant_len = value.len();
        }
    }
    value.truncate(significant_len);
    String::from_utf8(value).ok()
}

/// Escapes the special characters in an attribute value (RFC 4514 §2.4).
pub fn escape(value: &str) -> String {
    let mut out = String::with_capacity(value.len() + 4);
    let last = value.chars().count().saturating_sub(1);
    for (at, c) in value.chars().enumerate() {
        let edge = (c == ' ' && (at == 0 || at == last)) || (c == '#' && at == 0);
        match c {
            ',' | '+' | '"' | '\\' | '<' | '>' | ';' | '=' => out.extend(['\\', c]),
            _ if edge => out.extend(['\\', c]),
            '\0' => out.push_str("\\00"),
            _ => out.push(c),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn malformed_and_overlong_dns_are_rejected() {
        for text in ["cn", "=a", "cn=a,", r"cn=a\", r"cn=a\c", r"cn=\fg", r"cn=\ff"] {
            assert_eq!(parse(text), None, "{text}");
        }
        assert!(parse(&["dc=a"; MAX_RDNS].join(",")).is_some());
        assert_eq!(parse(&["dc=a"; MAX_RDNS + 1].join(",")), None);
    }

    proptest! {
        #[test]
        fn any_escaped_value_reads_back(value in r#"[aF0ü ,;+=#"<>\\\x00\t]{0,12}"#) {
            let text = format!("CN = {} ; dc=x", escape(&value));
            let expected = vec![
                Rdn { attribute: "cn".into(), value },
                Rdn { attribute: "dc".into(), value: "x".into() },
            ];
            prop_assert_eq!(parse(&text), Some(expected));
        }
    }
}
