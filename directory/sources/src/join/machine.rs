//! The stored state of a machine account: a document in
//! [`posthouse_directory::Space::MachineAccount`].

use posthouse_cluster::Timestamp;
use posthouse_directory::{Document, DocumentSpace};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::{KeytabWriter, derive_keys, machine_salt, service_principals};

/// The number of random characters in a machine password. With an alphabet of 64, this gives 384
/// bits.
const PASSWORD_LENGTH: usize = 64;

/// A machine account of this cluster. Its passwords are sealed by the vault in `auth`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Machine {
    /// The sAMAccountName, such as `POSTHOUSE$`.
    pub account: String,
    /// The DN at the time of the join.
    pub dn: String,
    /// The DNS name of the domain.
    pub domain: String,
    /// The NetBIOS name of the domain, which a domain member sends in an NTLM challenge.
    pub netbios: String,
    /// The host names that clients use for the cluster as a whole, in addition to the nodes' own
    /// names.
    pub names: Vec<String>,
    /// The hosts for which the account should have SPNs.
    pub hosts: Vec<String>,
    /// The services that have an SPN on each host.
    pub services: Vec<String>,
    /// The SPNs that are missing from the directory because of insufficient rights.
    pub missing: Vec<String>,
    /// The password in use.
    pub current: MachineKey,
    /// The password that is being set. It is stored before the directory is updated, so that a
    /// crash loses neither password.
    pub pending: Option<MachineKey>,
    /// The previous passwords, which decrypt tickets issued before a change.
    pub previous: Vec<MachineKey>,
    /// The time of the join, in milliseconds since the Unix epoch.
    pub joined: u64,
}

impl Document for Machine {
    const SPACE: DocumentSpace = DocumentSpace::MachineAccount;
    type Key = posthouse_directory::SourceId;
}

/// A password of a machine account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MachineKey {
    /// The version number of the keys that are derived from this password.
    pub kvno: u32,
    /// The sealed password, in Base64.
    pub secret: String,
    /// The creation time, in milliseconds since the Unix epoch.
    pub made: u64,
    /// The time at which the password is retired, in milliseconds since the Unix epoch, or 0 if
    /// that is not yet known.
    pub until: u64,
    /// The number of nodes that had been removed from the cluster when the password was created. A
    /// node that is removed later still knows the password, so a higher count triggers a rotation.
    pub removed_nodes: usize,
    /// Whether the previous passwords are discarded once this one is in use.
    pub forgets: bool,
}

impl Machine {
    /// Returns the Kerberos realm.
    pub fn realm(&self) -> String {
        self.domain.to_uppercase()
    }

    /// Returns the NetBIOS name of the computer, which is the account name without `$`.
    pub fn computer(&self) -> &str {
        self.account.trim_end_matches('$')
    }

    /// Returns the name to use in an LDAP bind.
    pub fn bind_name(&self) -> String {
        format!("{}@{}", self.account, self.domain)
    }

    /// Returns the account's own Kerberos principal.
    pub fn principal(&self) -> String {
        format!("{}@{}", self.account, self.realm())
    }

    /// Returns all keys that tickets may be encrypted with, starting with the current one.
    pub fn keys(&self) -> impl Iterator<Item = &MachineKey> {
        std::iter::once(&self.current).chain(&self.pending).chain(&self.previous)
    }

    /// Builds the keytab for all [`Machine::keys`], with the SPNs that are registered in the
    /// directory first. Entries of other realms are copied from `existing`. Returns `None` if
    /// `unseal` cannot decrypt a password.
    pub fn keytab(
        &self,
        services: &[&str],
        existing: &[u8],
        unseal: impl Fn(&MachineKey) -> Option<Zeroizing<String>>,
    ) -> Option<Zeroizing<Vec<u8>>> {
        let salt = machine_salt(&self.domain, &self.account);
        let mut writer = KeytabWriter::new(&self.realm());
        let is_missing =
            |name: &String| self.missing.iter().any(|missing| missing.eq_ignore_ascii_case(name));
        let (missing, present_names): (Vec<_>, Vec<_>) =
            service_principals(&self.hosts, services).into_iter().partition(is_missing);
        let names: Vec<&String> =
            present_names.iter().chain([&self.account]).chain(&missing).collect();
        for key in self.keys() {
            let keys = derive_keys(&unseal(key)?, &salt);
            for name in &names {
                for one in &keys {
                    writer.add(name, key.kvno, Timestamp(key.made), one);
                }
            }
        }
        writer.copy_other_realms(existing);
        Some(writer.finish())
    }
}

/// Generates a random password for a machine account. It contains all character classes, for
/// domains that enforce password complexity.
pub fn generate_machine_password() -> Zeroizing<String> {
    use rand::RngExt;
    const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let mut random = rand::rng();
    let mut password = Zeroizing::new(String::with_capacity(PASSWORD_LENGTH + 4));
    for _ in 0..PASSWORD_LENGTH {
        password.push(char::from(ALPHABET[random.random_range(0..ALPHABET.len())]));
    }
    password.push_str("aA0-");
    password
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_document_fields_are_ignored() {
        let text = r#"{"account": "P$", "domain": "ad.test", "something new": 1}"#;
        let machine: Machine = serde_json::from_str(text).unwrap();
        assert_eq!((machine.bind_name(), machine.realm()), ("P$@ad.test".into(), "AD.TEST".into()));
    }

    #[test]
    fn keytab_contains_previous_and_pending_keys() {
        let key = |kvno| MachineKey { kvno, ..MachineKey::default() };
        let machine = Machine {
            account: "P$".into(),
            domain: "ad.test".into(),
            hosts: vec!["mail.test".into()],
            current: key(2),
            pending: Some(key(3)),
            previous: vec![key(1)],
            ..Machine::default()
        };
        let unsealed = |key: &MachineKey| Some(Zeroizing::new(format!("password {}", key.kvno)));
        let keytab = machine.keytab(&["imap", "smtp"], b"", unsealed).unwrap();
        let text = String::from_utf8_lossy(&keytab).into_owned();
        // There are three principals (two services and the account), two encryption types and three
        // key versions.
        assert_eq!(text.matches("AD.TEST").count(), 18);
        let other = |key: &MachineKey| (key.kvno == 2).then(Zeroizing::default);
        assert!(machine.keytab(&["imap"], b"", other).is_none(), "a key is silently left out");
    }

    #[test]
    fn unregistered_spns_come_last_in_the_keytab() {
        let mut machine = Machine {
            account: "P$".into(),
            domain: "ad.test".into(),
            hosts: vec!["mail.test".into()],
            ..Machine::default()
        };
        let first = |machine: &Machine| {
            let keytab = machine.keytab(&["imap", "smtp"], b"", |_| Some(Zeroizing::default()));
            let text = String::from_utf8_lossy(&keytab.unwrap()).into_owned();
            ["imap", "smtp", "P$"].into_iter().min_by_key(|name| text.find(name)).unwrap()
        };
        for (missing, want) in [
            (vec![], "imap"),
            (vec!["IMAP/mail.test"], "smtp"),
            (vec!["imap/mail.test", "smtp/mail.test"], "P$"),
        ] {
            machine.missing = missing.into_iter().map(str::to_owned).collect();
            assert_eq!(first(&machine), want);
        }
    }

    #[test]
    fn passwords_are_long_and_differ() {
        let [a, b] = [generate_machine_password(), generate_machine_password()];
        assert!(a.len() > 64 && a != b && a.is_ascii());
    }
}
