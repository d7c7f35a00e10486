//! Lists a domain's trust relationships. The users of a trusted domain need a source of their own.

use ldap3::Scope;

use super::{JoinError, Target, session::Session};
use crate::{ad::Entry, error::short};

/// Bits of trustAttributes (MS-ADTS §6.1.6.7.9).
const FOREST: i64 = 0x08;
const WITHIN_FOREST: i64 = 0x20;
/// Values of trustDirection (MS-ADTS §6.1.6.7.12).
const INBOUND: i64 = 1;
const OUTBOUND: i64 = 2;
/// The trustType (MS-ADTS §6.1.6.7.15) of a Kerberos realm that is not a Windows domain.
const REALM: i64 = 3;

/// Returns a one-line description of each inbound and outbound trust.
///
/// # Errors
/// See [`JoinError`].
pub async fn trusts(target: &Target, user: &str, password: &str) -> Result<Vec<String>, JoinError> {
    let mut session = Session::open(target, user, password).await?;
    let place = format!("CN=System,{}", session.root.base);
    let attributes = ["trustPartner", "trustDirection", "trustAttributes", "trustType"];
    let filter = "(objectClass=trustedDomain)";
    let found = session.search(&place, Scope::OneLevel, filter, &attributes).await?;
    let mut lines: Vec<String> = found.iter().filter_map(line).collect();
    lines.sort();
    Ok(lines)
}

fn line(entry: &Entry) -> Option<String> {
    let number = |name| entry.number(name).unwrap_or_default();
    let name = short(entry.text("trustpartner"));
    let (attributes, direction) = (number("trustattributes"), number("trustdirection"));
    let kind = match number("trusttype") {
        REALM => "a Kerberos realm",
        _ if attributes & WITHIN_FOREST != 0 => "a domain of the same forest",
        _ if attributes & FOREST != 0 => "another forest",
        _ => "an external domain",
    };
    let way = match (direction & OUTBOUND != 0, direction & INBOUND != 0) {
        (true, true) => "both trust each other",
        (true, false) => "it is trusted, and does not trust this one",
        (false, true) => "it trusts this one, and is not trusted",
        // The trust is disabled.
        (false, false) => return None,
    };
    (!name.is_empty()).then(|| format!("{name}: {kind}, {way}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trust_is_told_in_one_line() {
        let trust = |direction: &str, attributes: &str, kind: &str| {
            let values = [
                ("trustPartner", "b.test"),
                ("trustDirection", direction),
                ("trustAttributes", attributes),
                ("trustType", kind),
            ];
            let values = values.map(|(name, value)| (name.to_owned(), vec![value.into()]));
            line(&Entry::new("CN=b.test,CN=System,DC=a,DC=test", values)).unwrap_or_default()
        };
        for (direction, attributes, kind, want) in [
            ("3", "32", "2", "b.test: a domain of the same forest, both trust each other"),
            ("2", "8", "2", "b.test: another forest, it is trusted, and does not trust this one"),
            ("1", "0", "2", "b.test: an external domain, it trusts this one, and is not trusted"),
            ("3", "1", "3", "b.test: a Kerberos realm, both trust each other"),
            ("0", "0", "2", ""),
        ] {
            assert_eq!(trust(direction, attributes, kind), want);
        }
    }
}
