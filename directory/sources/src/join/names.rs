//! Builds and validates the host, service and account names used in a join.

use super::JoinError;

/// The maximum length of a computer's NetBIOS name.
const MAX_COMPUTER_NAME: usize = 15;
/// The maximum number of host names of one machine account.
pub const MAX_HOSTS: usize = 64;

/// Returns the SPN of every service on every host, such as `imap/mail.example.test`.
pub fn service_principals(hosts: &[String], services: &[&str]) -> Vec<String> {
    hosts.iter().flat_map(|host| services.iter().map(move |s| format!("{s}/{host}"))).collect()
}

/// Returns the sAMAccountName for a computer name.
///
/// # Errors
/// Returns [`JoinError::BadName`] if the name is invalid.
pub fn computer_account_name(computer: &str) -> Result<String, JoinError> {
    let name = computer.trim().trim_end_matches('$').to_uppercase();
    let good = |c: char| c.is_ascii_alphanumeric() || c == '-';
    let all_digits = name.chars().all(|c| c.is_ascii_digit());
    if name.is_empty() || name.len() > MAX_COMPUTER_NAME || !name.chars().all(good) || all_digits {
        return Err(JoinError::BadName(computer.to_owned()));
    }
    Ok(format!("{name}$"))
}

/// Returns the bind name for a user. An unqualified name is qualified with `domain`.
pub(super) fn bind_name(user: &str, domain: &str) -> String {
    let user = user.trim();
    if user.contains(['@', '\\', '=']) { user.to_owned() } else { format!("{user}@{domain}") }
}

/// Returns the full DN of a container that is given either in full or relative to the domain.
pub(super) fn container_dn(ou: &str, base: &str) -> String {
    let ou = ou.trim().trim_end_matches(',');
    if crate::dn::is_in_subtree(ou, base) { ou.to_owned() } else { format!("{ou},{base}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_qualified_and_invalid_ones_rejected() {
        for (given, want) in [
            ("posthouse", Some("POSTHOUSE$")),
            ("POSTHOUSE$", Some("POSTHOUSE$")),
            ("mail-1", Some("MAIL-1$")),
            ("", None),
            ("1234", None),
            ("a_b", None),
            ("a,b", None),
            ("sixteen-letters-", None),
        ] {
            assert_eq!(computer_account_name(given).ok().as_deref(), want, "{given}");
        }
        for (given, want) in [
            ("Administrator", "Administrator@ad.test"),
            ("AD\\admin", "AD\\admin"),
            ("a@b.test", "a@b.test"),
            ("CN=a,DC=b", "CN=a,DC=b"),
        ] {
            assert_eq!(bind_name(given, "ad.test"), want);
        }
        let base = "DC=ad,DC=test";
        assert_eq!(container_dn("OU=Servers", base), "OU=Servers,DC=ad,DC=test");
        assert_eq!(container_dn("OU=Servers,dc=AD,dc=test", base), "OU=Servers,dc=AD,dc=test");
    }

    #[test]
    fn full_container_dn_is_recognised_in_any_spelling() {
        let ou = "OU=Mail, DC=ad, DC=test";
        assert_eq!(container_dn(ou, "dc=ad,dc=test"), ou);
    }
}
