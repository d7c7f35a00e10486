//! The definition of an external directory.

use serde::{Deserialize, Serialize};

use crate::{DomainId, SourceId};

/// The type of an external directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SourceKind {
    /// Active Directory (Microsoft or Samba).
    ActiveDirectory,
    /// Open Directory of macOS Server.
    OpenDirectory,
    /// Any other LDAP directory.
    Ldap,
    /// An identity provider, such as Entra ID, that sends its accounts with SCIM. Posthouse never
    /// connects to it, so the connection fields of its [`SourceSpec`] are unused.
    Scim,
}

impl SourceKind {
    /// Returns whether Posthouse reads the source, and verifies its users' passwords, over LDAP.
    pub fn uses_ldap(self) -> bool {
        self != Self::Scim
    }
}

/// The protection of the connection to a source. Cleartext connections are not supported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SourceTls {
    /// LDAPS.
    Ldaps,
    /// StartTLS on the LDAP port.
    StartTls,
    /// Kerberos sealing on the LDAP port, for Active Directory without certificates.
    Kerberos,
}

/// The connection and mapping configuration of an external directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceSpec {
    pub id: SourceId,
    /// The name that administrators see.
    pub name: String,
    pub kind: SourceKind,
    /// The mail domain into which the accounts are mapped.
    pub domain: DomainId,
    /// The DNS name of the directory's domain, such as `ad.example.test`. The Kerberos realm is
    /// this name in upper case.
    pub directory_domain: String,
    /// The domain controllers, as `host` or `host:port`. If empty, they are discovered through the
    /// SRV records of `directory_domain`.
    pub controllers: Vec<String>,
    pub tls: SourceTls,
    /// The trusted CA certificates for the controllers, in PEM format. Empty selects the system's
    /// trust store.
    pub ca: String,
    /// The bind account, as a DN, `user@domain` or `DOMAIN\user`.
    pub bind_name: String,
    /// The bind password, encrypted by the vault of the `auth` crate.
    pub bind_secret: Vec<u8>,
    /// The search base. Empty selects the directory's default naming context.
    pub base: String,
    /// An additional LDAP filter that users must match to be mapped. Empty matches all users.
    pub user_filter: String,
    /// The percentage of accounts that may disappear in one sync before the administrator must
    /// confirm it. The threshold is at least 5 accounts.
    pub removal_threshold_percent: u8,
    /// Whether the source is synchronised.
    pub enabled: bool,
    /// The opaque watermark of the last complete sync. For a SCIM source, it is a revision that
    /// every write replaces.
    pub watermark: Option<Vec<u8>>,
    /// The last error, or empty if the source is healthy.
    pub problem: String,
}

impl SourceSpec {
    /// The default of [`SourceSpec::removal_threshold_percent`].
    pub const DEFAULT_REMOVAL_THRESHOLD: u8 = 10;
    /// The context under which the vault of the `auth` crate encrypts [`SourceSpec::bind_secret`].
    pub const SECRET_CONTEXT: &'static str = "source.bind_secret";

    /// Returns an enabled source that uses LDAPS, and has no connection details yet.
    pub fn new(id: SourceId, domain: DomainId, name: impl Into<String>, kind: SourceKind) -> Self {
        Self {
            id,
            name: name.into(),
            kind,
            domain,
            directory_domain: String::new(),
            controllers: Vec::new(),
            tls: SourceTls::Ldaps,
            ca: String::new(),
            bind_name: String::new(),
            bind_secret: Vec::new(),
            base: String::new(),
            user_filter: String::new(),
            removal_threshold_percent: Self::DEFAULT_REMOVAL_THRESHOLD,
            enabled: true,
            watermark: None,
            problem: String::new(),
        }
    }

    /// Returns whether a controller discovered through DNS is acceptable, which requires it to be
    /// in the directory's domain. Otherwise an attacker who spoofs DNS could name a host for which
    /// the attacker holds a valid certificate from a public CA.
    pub fn is_controller_name(&self, host: &str) -> bool {
        let plain = |name: &str| name.trim_end_matches('.').to_ascii_lowercase();
        let (host, domain) = (plain(host), plain(&self.directory_domain));
        !domain.is_empty()
            && host.strip_suffix(&domain).is_some_and(|rest| rest.len() > 1 && rest.ends_with('.'))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn discovered_controllers_must_be_in_directory_domain() {
        let spec = |domain: &str| SourceSpec {
            directory_domain: domain.to_owned(),
            ..SourceSpec::new(
                SourceId(crate::new_id()),
                crate::DomainId(crate::new_id()),
                "",
                SourceKind::ActiveDirectory,
            )
        };
        for (host, inside) in [
            ("dc1.ad.example.test", true),
            ("DC1.AD.Example.Test.", true),
            ("dc1.site.ad.example.test", true),
            ("ad.example.test", false),
            (".ad.example.test", false),
            ("evil-ad.example.test", false),
            ("dc1.ad.example.test.evil.example", false),
            ("evil.example", false),
            ("", false),
            (".", false),
        ] {
            assert_eq!(spec("ad.example.test").is_controller_name(host), inside, "{host}");
        }
        assert!(!spec("").is_controller_name("dc1.example.test"));
    }
}
