//! Distinguished names in the form in which this server compares them.

pub(crate) use posthouse_directory::dn::escape;
use posthouse_directory::{dn, name::fold_whitespace};

/// A normalised DN, leaf first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Dn(pub(crate) Vec<(String, String)>);

impl Dn {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let rdns = dn::parse(text)?.into_iter();
        Some(Self(rdns.map(|rdn| (rdn.attribute, fold_whitespace(&rdn.value))).collect()))
    }

    /// Returns the RDNs that precede `base`, or `None` if the DN is outside `base`. The slice is
    /// empty for `base` itself.
    pub(crate) fn strip_base(&self, base: &Self) -> Option<&[(String, String)]> {
        let (leaf, rest) = self.0.split_at_checked(self.0.len().checked_sub(base.0.len())?)?;
        (rest == base.0).then_some(leaf)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dns_are_normalized_for_case_and_spaces() {
        for (text, want) in [
            ("", Some(vec![])),
            ("DC=Example, dc=TEST", Some(vec![("dc", "example"), ("dc", "test")])),
            (r"cn=a\,b\2Cc\\,ou=x", Some(vec![("cn", r"a,b,c\"), ("ou", "x")])),
            ("cn=a  b ,ou=x", Some(vec![("cn", "a b"), ("ou", "x")])),
            ("cn", None),
            ("=a", None),
            (r"cn=a\", None),
            (r"cn=\fg", None),
            (r"cn=\ff", None),
            ("cn=a,,ou=x", None),
        ] {
            let want = want.map(|parts| {
                Dn(parts.into_iter().map(|(a, v): (&str, &str)| (a.into(), v.into())).collect())
            });
            assert_eq!(Dn::parse(text), want, "{text:?}");
        }
        assert_eq!(Dn::parse(&"cn=a,".repeat(1_000)), None);
    }

    #[test]
    fn escaped_values_round_trip() {
        for value in ["a,b", " a ", "#x", r#"a"b\c"#, "a+b=c;d<e>", "ü", "a\0b"] {
            let parsed = Dn::parse(&format!("cn={},dc=x", escape(value)));
            let found = parsed.map(|dn| dn.0[0].1.clone());
            assert_eq!(found, Some(fold_whitespace(value)), "{value:?}");
        }
    }

    #[test]
    fn strip_base_compares_whole_rdns() {
        let dn = |text| Dn::parse(text).unwrap();
        let base = dn("dc=example,dc=test");
        assert_eq!(dn("ou=people,dc=example,dc=test").strip_base(&base).map(<[_]>::len), Some(1));
        assert_eq!(base.strip_base(&base).map(<[_]>::len), Some(0));
        assert_eq!(dn("dc=test").strip_base(&base), None);
        assert_eq!(dn("dc=xexample,dc=test").strip_base(&base), None);
    }
}
