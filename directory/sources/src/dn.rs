//! Comparison of distinguished names (RFC 4514).

use posthouse_directory::dn::{Rdn, parse};

/// Separates the RDNs in the normalised form.
const SEPARATOR: char = '\u{1f}';

/// Normalises a DN for comparison only: lower case, no spaces around separators, escapes resolved.
/// Returns `None` if `dn` is empty or invalid.
pub fn normalize(dn: &str) -> Option<String> {
    let rdns = parse(dn).filter(|rdns| !rdns.is_empty())?;
    let mut out = String::with_capacity(dn.len());
    for Rdn { attribute, value } in rdns {
        if attribute.contains(SEPARATOR) || value.contains(SEPARATOR) {
            return None;
        }
        if !out.is_empty() {
            out.push(SEPARATOR);
        }
        out += &attribute;
        out.push('=');
        out += &value.to_lowercase();
    }
    Some(out)
}

/// Returns whether `dn` equals `base` or lies below it.
pub fn is_in_subtree(dn: &str, base: &str) -> bool {
    let (Some(dn), Some(base)) = (normalize(dn), normalize(base)) else { return false };
    dn.strip_suffix(&base).is_some_and(|rest| rest.is_empty() || rest.ends_with(SEPARATOR))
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
            assert_eq!(normalize(text), None, "{text}");
        }
    }
}
