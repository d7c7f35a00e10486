//! Lists a domain's trust relationships. The users of a trusted domain need a source of their own.

use ldap3::Scope;

use super::{
    JoinError, JoinTarget,
    session::{Access, JoinSession},
};
use crate::{ad::LdapEntry, error::sanitize_message};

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
pub async fn list_trusts(
    target: &JoinTarget,
    user: &str,
    password: &str,
) -> Result<Vec<String>, JoinError> {
    let mut session = JoinSession::open(target, Access::Read, user, password).await?;
    let base = format!("CN=System,{}", session.root.base);
    let attributes = ["trustPartner", "trustDirection", "trustAttributes", "trustType"];
    let filter = "(objectClass=trustedDomain)";
    let found = session.search(&base, Scope::OneLevel, filter, &attributes).await?;
    let mut lines: Vec<String> = found.iter().filter_map(describe_trust).collect();
    lines.sort();
    Ok(lines)
}

fn describe_trust(entry: &LdapEntry) -> Option<String> {
    let number = |name| entry.number(name).unwrap_or_default();
    let name = sanitize_message(entry.text("trustpartner"));
    let (attributes, direction) = (number("trustattributes"), number("trustdirection"));
    let kind = match number("trusttype") {
        REALM => "a Kerberos realm",
        _ if attributes & WITHIN_FOREST != 0 => "a domain of the same forest",
        _ if attributes & FOREST != 0 => "another forest",
        _ => "an external domain",
    };
    let direction_text = match (direction & OUTBOUND != 0, direction & INBOUND != 0) {
        (true, true) => "two-way trust",
        (true, false) => "one-way outgoing trust (it is trusted)",
        (false, true) => "one-way incoming trust (it is not trusted)",
        // The trust is disabled.
        (false, false) => return None,
    };
    (!name.is_empty()).then(|| format!("{name}: {kind}, {direction_text}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trust_is_described_in_one_line() {
        let trust = |direction: &str, attributes: &str, kind: &str| {
            let values = [
                ("trustPartner", "b.test"),
                ("trustDirection", direction),
                ("trustAttributes", attributes),
                ("trustType", kind),
            ];
            let values = values.map(|(name, value)| (name.to_owned(), vec![value.into()]));
            describe_trust(&LdapEntry::new("CN=b.test,CN=System,DC=a,DC=test", values))
                .unwrap_or_default()
        };
        for (direction, attributes, kind, want) in [
            ("3", "32", "2", "b.test: a domain of the same forest, two-way trust"),
            ("2", "8", "2", "b.test: another forest, one-way outgoing trust (it is trusted)"),
            (
                "1",
                "0",
                "2",
                "b.test: an external domain, one-way incoming trust (it is not trusted)",
            ),
            ("3", "1", "3", "b.test: a Kerberos realm, two-way trust"),
            ("0", "0", "2", ""),
        ] {
            assert_eq!(trust(direction, attributes, kind), want);
        }
    }
}
