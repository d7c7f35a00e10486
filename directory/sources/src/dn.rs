//! Comparison of distinguished names (RFC 4514).

/// Separates the RDNs in the normalised form.
const SEPARATOR: char = '\u{1f}';
const MAX_RDNS: usize = 64;

/// Normalises a DN for comparison only: lower case, no spaces around separators, escapes resolved.
/// Returns `None` if `dn` is not a valid DN.
pub fn normalize(dn: &str) -> Option<String> {
    let parts = split_rdns(dn)?;
    let mut out = String::with_capacity(dn.len());
    for (at, part) in parts.iter().enumerate() {
        let (kind, value) = part.split_once('=')?;
        if at > 0 {
            out.push(SEPARATOR);
        }
        let (kind, value) =
            (kind.trim().to_lowercase(), unescape(value.trim_start())?.to_lowercase());
        if kind.contains(SEPARATOR) || value.contains(SEPARATOR) {
            return None;
        }
        out += &kind;
        out.push('=');
        out += &value;
    }
    Some(out)
}

/// Returns whether `dn` equals `base` or lies below it.
pub fn is_in_subtree(dn: &str, base: &str) -> bool {
    let (Some(dn), Some(base)) = (normalize(dn), normalize(base)) else { return false };
    dn.strip_suffix(&base).is_some_and(|rest| rest.is_empty() || rest.ends_with(SEPARATOR))
}

/// Splits a DN into its RDNs as written, leaf first.
fn split_rdns(dn: &str) -> Option<Vec<&str>> {
    let (mut parts, mut start, mut escaped) = (Vec::new(), 0, false);
    for (at, c) in dn.char_indices() {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            ',' | ';' => {
                parts.push(dn.get(start..at)?);
                start = at + 1;
            }
            _ => {}
        }
        if parts.len() >= MAX_RDNS {
            return None;
        }
    }
    if escaped {
        return None;
    }
    parts.push(dn.get(start..)?);
    parts.iter().all(|part| part.contains('=')).then_some(parts)
}

/// Resolves escapes such as `\,` and `\2C`. Trailing spaces are kept only if they are escaped.
fn unescape(text: &str) -> Option<String> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut keep = 0;
    let mut rest = text.as_bytes().iter().copied().peekable();
    while let Some(byte) = rest.next() {
        if byte != b'\\' {
            bytes.push(byte);
            if byte != b' ' {
                keep = bytes.len();
            }
            continue;
        }
        let next = rest.next()?;
        let hex = |byte: u8| char::from(byte).to_digit(16);
        match (hex(next), rest.peek().copied().and_then(hex)) {
            (Some(high), Some(low)) => {
                rest.next();
                bytes.push(u8::try_from(high * 16 + low).ok()?);
            }
            _ => bytes.push(next),
        }
        keep = bytes.len();
    }
    bytes.truncate(keep);
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equivalent_dns_normalize_to_the_same_form() {
        for (a, b) in [
            ("uid=anna,ou=People,dc=x", "UID=Anna, OU=people,DC=X"),
            ("cn=Berg\\, Anna,dc=x", "cn=Berg\\2C Anna,dc=x"),
            ("cn=Zo\\c3\\ab,dc=x", "cn=Zoë,dc=x"),
            ("cn=a\\ ,dc=x", "cn=a\\20,dc=x"),
            ("cn=a  ,dc=x", "cn=a,dc=x"),
            ("cn=a+sn=b,dc=x", "CN=a+sn=b,dc=x"),
        ] {
            assert_eq!(normalize(a).unwrap(), normalize(b).unwrap(), "{a} {b}");
        }
    }

    #[test]
    fn subtree_check_compares_whole_rdns() {
        for (dn, base, below) in [
            ("uid=a,ou=x,dc=t", "OU=X, DC=T", true),
            ("ou=x,dc=t", "ou=x,dc=t", true),
            ("uid=a,ou=xx,dc=t", "ou=x,dc=t", false),
            ("ou=x,dc=t", "uid=a,ou=x,dc=t", false),
            ("nonsense", "dc=t", false),
        ] {
            assert_eq!(is_in_subtree(dn, base), below, "{dn} {base}");
        }
    }

    #[test]
    fn different_dns_stay_different() {
        for (a, b) in [
            ("cn=a\\,cn=b,dc=x", "cn=a,cn=b,dc=x"),
            ("cn=a\\ ,dc=x", "cn=a,dc=x"),
            ("cn=a,dc=x", "cn=a,dc=y"),
            ("cn=a\\=b,dc=x", "cn=a,dc=x"),
        ] {
            assert_ne!(normalize(a).unwrap(), normalize(b).unwrap(), "{a} {b}");
        }
        for text in [
            "",
            "anna",
            "cn=a\\",
            "cn=a\\1fdc=x",
            "cn=a\u{1f}dc=x",
            "cn=a,,dc=x",
            "cn=\\c3,dc=x",
            "cn=a\\c",
        ] {
            // The last case is valid: it is an escaped letter.
            assert_eq!(normalize(text).is_some(), text == "cn=a\\c", "{text}");
        }
    }
}
