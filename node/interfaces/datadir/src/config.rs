//! `node.toml`, the per-node configuration. All other settings are replicated.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use posthouse_cluster::{LEVEL, MIN_LEVEL};
use serde::{Deserialize, Serialize};

use crate::files::write_file;

/// A service with a listening port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, PartialOrd, Ord)]
#[serde(rename_all = "lowercase")]
pub enum Port {
    /// SMTP for mail from other servers.
    Smtp,
    /// Submission with implicit TLS.
    Submissions,
    /// Submission with STARTTLS.
    Submission,
    /// IMAP with STARTTLS.
    Imap,
    /// IMAP with implicit TLS.
    Imaps,
    /// POP3 with STLS.
    Pop3,
    /// POP3 with implicit TLS.
    Pop3s,
    /// ManageSieve with STARTTLS.
    Sieve,
    /// The LDAP address book with StartTLS.
    Ldap,
    /// The LDAP address book with implicit TLS.
    Ldaps,
    /// HTTP, which redirects browsers to HTTPS.
    Http,
    /// The web UI.
    Https,
    /// Administration and set-up.
    Admin,
    /// Connections from other nodes of the cluster.
    Nodes,
    /// NNTP with STARTTLS.
    Nntp,
    /// NNTP with implicit TLS.
    Nntps,
}

/// The service, its name, its standard port and its port in the loopback profile.
const PORTS: &[(Port, &str, u16, u16)] = &[
    (Port::Smtp, "smtp", 25, 2525),
    (Port::Submissions, "submissions", 465, 2465),
    (Port::Submission, "submission", 587, 2587),
    (Port::Imap, "imap", 143, 2143),
    (Port::Imaps, "imaps", 993, 2993),
    (Port::Pop3, "pop3", 110, 2110),
    (Port::Pop3s, "pop3s", 995, 2995),
    (Port::Sieve, "sieve", 4190, 2190),
    (Port::Ldap, "ldap", 389, 2389),
    (Port::Ldaps, "ldaps", 636, 2636),
    (Port::Nntp, "nntp", 119, 2119),
    (Port::Nntps, "nntps", 563, 2563),
    (Port::Http, "http", 80, 2080),
    (Port::Https, "https", 443, 2443),
    (Port::Admin, "admin", 4040, 4040),
    (Port::Nodes, "nodes", 4041, 4041),
];

impl Port {
    /// Returns the name used in `node.toml` and in output.
    pub fn name(self) -> &'static str {
        PORTS.iter().find(|row| row.0 == self).map_or("", |row| row.1)
    }

    pub fn all() -> impl Iterator<Item = Self> {
        PORTS.iter().map(|row| row.0)
    }

    /// Returns whether the service can be changed for the whole cluster. The others carry the admin
    /// console and the cluster links, without which a mistake could not be corrected.
    pub fn is_switchable(self) -> bool {
        !matches!(self, Self::Https | Self::Admin | Self::Nodes)
    }

    /// Returns whether the node listens on this port only while `nntp.enabled` is set.
    pub fn is_nntp(self) -> bool {
        matches!(self, Self::Nntp | Self::Nntps)
    }
}

/// The default listening addresses, for services that `node.toml` does not configure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum PortProfile {
    /// The well-known ports on all addresses.
    #[default]
    Standard,
    /// Unprivileged ports on 127.0.0.1, for evaluation.
    Loopback,
    /// Ephemeral ports on 127.0.0.1, for tests; see `addresses.json` in the data directory.
    Free,
}

/// The per-node configuration.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeConfig {
    /// The id of this node in the cluster.
    #[serde(default = "first_node")]
    pub id: u64,
    /// The host name that clients use. It is empty until set-up.
    #[serde(default)]
    pub host: String,
    /// The site where the node is located.
    #[serde(default = "main_site")]
    pub site: String,
    /// The default ports for services that are not in `listen`.
    #[serde(default)]
    pub profile: PortProfile,
    /// The listening addresses of individual services. An empty list disables a service.
    #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub listen: std::collections::BTreeMap<Port, Vec<SocketAddr>>,
    /// The addresses (`host:port`) at which other nodes reach this one. The default is the host
    /// name and the listening addresses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub advertise: Vec<String>,
    /// The highest cluster feature level that this node advertises, as if it ran an older release.
    /// It is used to test or hold back an update. The default is the highest level that the binary
    /// supports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_level: Option<u32>,
    /// A limit on the cluster feature level while a new release is on trial, which keeps a rollback
    /// possible. It applies to one start and is never saved.
    #[serde(skip)]
    pub trial_level: Option<u32>,
    /// The DNS server for MX lookups. The default is the system resolver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dns: Option<SocketAddr>,
    /// The Unix socket of the service that assigns floating addresses. The default is the socket
    /// of the installed service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address_socket: Option<PathBuf>,
}

fn first_node() -> u64 {
    1
}

fn main_site() -> String {
    "main".to_owned()
}

impl Default for NodeConfig {
    fn default() -> Self {
        Self {
            id: first_node(),
            host: String::new(),
            site: main_site(),
            profile: PortProfile::Standard,
            listen: std::collections::BTreeMap::new(),
            advertise: Vec::new(),
            max_level: None,
            trial_level: None,
            dns: None,
            address_socket: None,
        }
    }
}

impl NodeConfig {
    /// The name of the file in the data directory.
    pub const FILE: &str = "node.toml";

    /// Loads the configuration from a data directory, or the defaults if the file does not exist.
    pub fn load(data: &Path) -> Result<Self> {
        let path = data.join(Self::FILE);
        match posthouse_text::read_file(&path) {
            Ok(text) => {
                toml::from_str(&text).with_context(|| format!("{} cannot be used", path.display()))
            }
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(error).with_context(|| format!("{} cannot be read", path.display())),
        }
    }

    /// Writes the file atomically.
    pub fn save(&self, data: &Path) -> Result<()> {
        write_file(&data.join(Self::FILE), toml::to_string_pretty(self)?.as_bytes(), false)
    }

    /// Returns the highest cluster level that this node advertises.
    pub fn level(&self) -> u32 {
        let limit = [self.max_level, self.trial_level].into_iter().flatten().min();
        limit.map_or(LEVEL, |limit| limit.min(LEVEL))
    }

    /// Fails if the node is limited to a level that this release cannot serve.
    pub fn check_level(&self) -> Result<()> {
        let level = self.level();
        anyhow::ensure!(
            level >= MIN_LEVEL,
            "this release needs cluster level {MIN_LEVEL}, but `max_level` in node.toml or \
             POSTHOUSE_MAX_LEVEL limits the node to level {level}; nothing was changed. Remove the \
             limit, or first update to the release of level {MIN_LEVEL}"
        );
        Ok(())
    }

    /// Returns the addresses of all services except NNTP, which is disabled by default.
    pub fn addresses(&self) -> Vec<(Port, SocketAddr)> {
        self.all_addresses().into_iter().filter(|(port, _)| !port.is_nntp()).collect()
    }

    /// Returns the addresses of one service.
    pub fn addresses_of(&self, service: Port) -> Vec<SocketAddr> {
        let all = self.all_addresses().into_iter();
        all.filter(|(port, _)| *port == service).map(|(_, address)| address).collect()
    }

    pub(crate) fn all_addresses(&self) -> Vec<(Port, SocketAddr)> {
        let mut all = Vec::new();
        for (port, _, standard, loopback) in PORTS {
            match (self.listen.get(port), self.profile) {
                (Some(listed), _) => all.extend(listed.iter().map(|address| (*port, *address))),
                (None, PortProfile::Standard) => {
                    all.push((*port, SocketAddr::from(([0; 16], *standard))));
                }
                (None, PortProfile::Loopback) => {
                    all.push((*port, SocketAddr::from(([127, 0, 0, 1], *loopback))));
                }
                (None, PortProfile::Free) => {
                    all.push((*port, SocketAddr::from(([127, 0, 0, 1], 0))))
                }
            }
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn config_round_trips_with_moved_and_disabled_services() {
        let folder = tempfile::tempdir().unwrap();
        let mut config = NodeConfig { host: "mail.example.test".into(), ..NodeConfig::default() };
        config.listen.insert(Port::Smtp, vec![]);
        config.listen.insert(Port::Imap, vec!["127.0.0.1:1143".parse().unwrap()]);
        config.save(folder.path()).unwrap();
        let loaded = NodeConfig::load(folder.path()).unwrap();
        assert_eq!(loaded.host, "mail.example.test");
        let addresses = loaded.addresses();
        assert!(addresses.iter().all(|(port, _)| *port != Port::Smtp));
        assert!(addresses.contains(&(Port::Imap, "127.0.0.1:1143".parse().unwrap())));
        assert!(addresses.contains(&(Port::Imaps, "[::]:993".parse().unwrap())));
    }

    #[test]
    fn nntp_ports_are_not_bound_at_startup() {
        let config = NodeConfig::default();
        assert!(config.addresses().iter().all(|(_, at)| ![119, 563].contains(&at.port())));
        assert_eq!(config.addresses_of(Port::Nntps), ["[::]:563".parse().unwrap()]);
    }

    #[test]
    fn trial_level_is_not_persisted() {
        let folder = tempfile::tempdir().unwrap();
        let trial = Some(LEVEL - 1);
        let config = NodeConfig { trial_level: trial, ..NodeConfig::default() };
        assert_eq!(config.level(), LEVEL - 1);
        config.save(folder.path()).unwrap();
        assert_eq!(NodeConfig::load(folder.path()).unwrap().level(), LEVEL);
    }

    #[test]
    fn lower_limit_applies_and_must_not_be_below_the_floor() {
        for (max_level, trial_level, level) in [
            (None, None, Some(LEVEL)),
            (Some(LEVEL + 1), None, Some(LEVEL)),
            (Some(LEVEL), Some(MIN_LEVEL), Some(MIN_LEVEL)),
            (Some(MIN_LEVEL - 1), Some(LEVEL), None),
            (None, Some(0), None),
        ] {
            let config = NodeConfig { max_level, trial_level, ..NodeConfig::default() };
            assert_eq!(config.check_level().ok().map(|()| config.level()), level, "{config:?}");
        }
    }

    #[test]
    fn file_is_read_as_windows_editors_save_it() {
        let folder = tempfile::tempdir().unwrap();
        let marked = "\u{feff}host = 'mail.example.test' # Büro\r\n";
        for bytes in [
            marked.as_bytes().to_vec(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            b"host = 'mail.example.test' # B\xfcro\r\n".to_vec(),
        ] {
            std::fs::write(folder.path().join(NodeConfig::FILE), bytes).unwrap();
            assert_eq!(NodeConfig::load(folder.path()).unwrap().host, "mail.example.test");
        }
    }

    #[test]
    fn unknown_key_is_rejected_by_name() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join(NodeConfig::FILE), "hots = 'x'").unwrap();
        let error = format!("{:#}", NodeConfig::load(folder.path()).unwrap_err());
        assert!(error.contains("hots"), "{error}");
    }
}
