//! `node.toml`: what differs from node to node. Everything else is in the replicated settings.

use std::{fs, net::SocketAddr, path::Path};

use anyhow::{Context, Result};
use posthouse_cluster::LEVEL;
use serde::{Deserialize, Serialize};

use crate::files::write_file;

/// A service that listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, PartialOrd, Ord)]
#[serde(rename_all = "lowercase")]
pub enum Port {
    /// Receiving from other servers.
    Smtp,
    /// Submission with TLS from the start.
    Submissions,
    /// Submission with STARTTLS.
    Submission,
    /// IMAP with STARTTLS.
    Imap,
    /// IMAP with TLS from the start.
    Imaps,
    /// POP3 with STLS.
    Pop3,
    /// POP3 with TLS from the start.
    Pop3s,
    /// Mail rules of users (ManageSieve), with STARTTLS.
    Sieve,
    /// Address book with StartTLS.
    Ldap,
    /// Address book with TLS from the start.
    Ldaps,
    /// Sends browsers to HTTPS.
    Http,
    /// Pages.
    Https,
    /// Administration and set-up.
    Admin,
    /// Other nodes of the cluster.
    Nodes,
}

/// The one table of ports: service, name, number on an appliance, number above which loopback ports lie.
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
    (Port::Http, "http", 80, 2080),
    (Port::Https, "https", 443, 2443),
    (Port::Admin, "admin", 4040, 4040),
    (Port::Nodes, "nodes", 4041, 4041),
];

impl Port {
    /// Its name in `node.toml` and in output.
    pub fn name(self) -> &'static str {
        PORTS.iter().find(|row| row.0 == self).map_or("", |row| row.1)
    }

    /// All of them.
    pub fn all() -> impl Iterator<Item = Self> {
        PORTS.iter().map(|row| row.0)
    }
}

/// Where services listen when `node.toml` does not say.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Profile {
    /// The well-known ports on all addresses.
    #[default]
    Standard,
    /// Unprivileged ports on 127.0.0.1, for a trial.
    Loopback,
    /// Free ports on 127.0.0.1, for tests; see `addresses.json` in the data folder.
    Free,
}

/// What differs from node to node.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeConfig {
    /// Number of this node in the cluster.
    #[serde(default = "first_node")]
    pub id: u64,
    /// Host name as clients know it. Empty until set-up.
    #[serde(default)]
    pub host: String,
    /// Site that the node stands in.
    #[serde(default = "main_site")]
    pub site: String,
    /// Which ports where nothing else is said.
    #[serde(default)]
    pub profile: Profile,
    /// Addresses of single services; an empty list turns a service off.
    #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub listen: std::collections::BTreeMap<Port, Vec<SocketAddr>>,
    /// Addresses (`host:port`) under which other nodes reach this one; left out: the host name and the
    /// addresses that it listens on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub advertise: Vec<String>,
    /// Highest level of commands that this node takes part in, to try an update or to hold it back: as an older
    /// program does. Left out: what the program knows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_level: Option<u32>,
    /// The same for one start, of a release on trial: nothing that is kept.
    #[serde(skip)]
    pub trial_level: Option<u32>,
    /// DNS server to ask for mail exchangers; left out: the system's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dns: Option<SocketAddr>,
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
            profile: Profile::Standard,
            listen: std::collections::BTreeMap::new(),
            advertise: Vec::new(),
            max_level: None,
            trial_level: None,
            dns: None,
        }
    }
}

impl NodeConfig {
    /// Its name in the data folder.
    pub const FILE: &str = "node.toml";

    /// Reads the file of a data folder; defaults where there is none.
    pub fn load(data: &Path) -> Result<Self> {
        let path = data.join(Self::FILE);
        match fs::read_to_string(&path) {
            Ok(text) => {
                toml::from_str(&text).with_context(|| format!("{} cannot be used", path.display()))
            }
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(error).with_context(|| format!("{} cannot be read", path.display())),
        }
    }

    /// Writes the file: the old one or the new one is there after a crash.
    pub fn save(&self, data: &Path) -> Result<()> {
        write_file(&data.join(Self::FILE), toml::to_string_pretty(self)?.as_bytes(), false)
    }

    /// Highest level that this node takes part in.
    pub fn level(&self) -> u32 {
        let most = [self.max_level, self.trial_level].into_iter().flatten().min();
        most.map_or(LEVEL, |most| most.clamp(1, LEVEL))
    }

    /// Where each service listens.
    pub fn addresses(&self) -> Vec<(Port, SocketAddr)> {
        let mut all = Vec::new();
        for (port, _, standard, loopback) in PORTS {
            match (self.listen.get(port), self.profile) {
                (Some(listed), _) => all.extend(listed.iter().map(|address| (*port, *address))),
                (None, Profile::Standard) => {
                    all.push((*port, SocketAddr::from(([0; 16], *standard))));
                }
                (None, Profile::Loopback) => {
                    all.push((*port, SocketAddr::from(([127, 0, 0, 1], *loopback))));
                }
                (None, Profile::Free) => all.push((*port, SocketAddr::from(([127, 0, 0, 1], 0)))),
            }
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_saved_is_loaded_and_single_services_can_be_moved_or_turned_off() {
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
    fn a_node_that_is_set_up_while_its_release_is_on_trial_is_not_held_back_for_ever() {
        let folder = tempfile::tempdir().unwrap();
        let trial = Some(LEVEL - 1);
        let config = NodeConfig { trial_level: trial, ..NodeConfig::default() };
        assert_eq!(config.level(), LEVEL - 1);
        config.save(folder.path()).unwrap();
        assert_eq!(NodeConfig::load(folder.path()).unwrap().level(), LEVEL);
        let config = NodeConfig { max_level: Some(LEVEL - 2), ..config };
        assert_eq!(config.level(), LEVEL - 2);
    }

    #[test]
    fn an_unknown_key_is_refused_by_name() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join(NodeConfig::FILE), "hots = 'x'").unwrap();
        let error = format!("{:#}", NodeConfig::load(folder.path()).unwrap_err());
        assert!(error.contains("hots"), "{error}");
    }
}
