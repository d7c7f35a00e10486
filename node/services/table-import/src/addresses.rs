//! Splits a cell into email addresses.

/// The prefixes of the entries in Exchange's lists of addresses.
const SCHEMES: [&str; 6] = ["sip", "x500", "x400", "eum", "spo", "smtp"];

/// Replaces each `Anna Berg <anna@x.test>` in a list with its address.
fn without_display_names(mut text: &str) -> String {
    let mut result = String::new();
    while let Some((before, rest)) = text.split_once('<')
        && let Some((address, after)) = rest.split_once('>')
    {
        // A quoted display name may contain separators. An unquoted one begins after the last
        // separator or address.
        let kept = before.split_once('"').map(|(kept, _)| kept).unwrap_or_else(|| {
            let words = before.split_inclusive([' ', ',', ';', '|', '\n']).rev();
            let name = words.take_while(|word| !word.contains(['@', ',', ';', '|', '\n']));
            &before[..before.len() - name.map(str::len).sum::<usize>()]
        });
        result.extend([kept, ",", address, ","]);
        text = after;
    }
    result + text
}

/// Returns whether a cell is one address with a space in its local part, and not a list.
fn has_stray_space(text: &str) -> bool {
    let words: Vec<&str> = text.split_whitespace().collect();
    matches!(words[..], [first, second] if !first.contains('@') && second.contains('@'))
        && !text.contains([',', ';', '|', ':', '<', '\n'])
}

/// Splits a list of addresses, including the Exchange and Microsoft 365 form
/// `SMTP:a@x.test+smtp:b@x.test+SIP:a@x.test`. In that form, non-SMTP addresses are dropped, as are
/// addresses under `onmicrosoft.com`, which stay with that service.
pub(super) fn addresses(text: &str) -> Vec<String> {
    // It stays whole, so that it is reported as invalid.
    if has_stray_space(text) {
        return vec![text.trim().to_owned()];
    }
    let mut text = without_display_names(text.trim_matches(['{', '}']));
    for scheme in SCHEMES {
        for spelling in [scheme.to_owned(), scheme.to_uppercase()] {
            text = text.replace(&format!("+{spelling}:"), &format!(",{spelling}:"));
        }
    }
    let parts = text.split(|c: char| c.is_whitespace() || [',', ';', '|'].contains(&c));
    let mut found = Vec::new();
    // X.500, X.400 and EUM addresses contain spaces and separators.
    let mut is_in_other_address = false;
    for part in parts.filter(|part| !part.is_empty()) {
        let prefixed = part.split_once(':').map(|(scheme, rest)| (scheme.to_lowercase(), rest));
        match prefixed.filter(|(scheme, _)| SCHEMES.contains(&scheme.as_str())) {
            Some((scheme, address)) => {
                is_in_other_address = ["x500", "x400", "eum"].contains(&scheme.as_str());
                if scheme == "smtp" && !address.to_lowercase().ends_with(".onmicrosoft.com") {
                    found.push(address.to_owned());
                }
            }
            None if is_in_other_address && (!part.contains('@') || part.contains('=')) => {}
            None => {
                is_in_other_address = false;
                found.push(part.to_owned());
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_space_within_an_address_does_not_make_two_addresses() {
        for (text, expected) in [
            ("bad name@x.test", &["bad name@x.test"][..]),
            ("a@x.test b@x.test", &["a@x.test", "b@x.test"][..]),
            ("a, b@x.test", &["a", "b@x.test"][..]),
            ("Anna <a@x.test>", &["a@x.test"][..]),
        ] {
            assert_eq!(addresses(text), expected, "{text}");
        }
    }

    #[test]
    fn other_address_types_are_skipped_whole() {
        for other in [
            "X500:/o=First Org/ou=Exchange Administrative Group (FYDIBOHF23SPDLT)/cn=Lind, Eva",
            "x500:/o=First Org/cn=Recipients/cn=eva@x.test",
            "X400:C=US;A= ;P=First Org;O=Exchange;S=Lind;G=Eva;",
            "EUM:1234;phone-context=Head office.x.test",
            "SIP:eva@x.test",
        ] {
            for separator in [",", ";", " ", "+", ", ", "\n"] {
                let text = ["SMTP:a@x.test", other, "smtp:b@x.test", other].join(separator);
                assert_eq!(addresses(&text), ["a@x.test", "b@x.test"], "{text}");
            }
            assert_eq!(addresses(&format!("{other}, a@x.test, b")), ["a@x.test", "b"], "{other}");
        }
    }
}
