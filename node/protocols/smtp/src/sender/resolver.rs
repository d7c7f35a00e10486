//! Next hops of a domain (RFC 5321 §5.1, RFC 7505).

use std::{
    net::{IpAddr, SocketAddr},
    path::Path,
};

use hickory_resolver::{
    TokioResolver,
    proto::rr::{Name, RData, RecordType},
};

use super::name_servers::{Answer, NameServers};

/// Most MX hosts of a domain that are looked at.
const MAX_HOSTS: usize = 20;
/// Most addresses of one host.
const MAX_ADDRESSES: usize = 8;

/// DNS, as handed in. Cheap to clone.
#[derive(Clone)]
pub struct Resolver(NameServers);

/// Where mail for a domain goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NextHops {
    /// Hosts, best first; those of equal preference in the order of the answer.
    Hosts(Vec<String>),
    /// A null MX: the domain takes no mail.
    NullMx,
    /// There is no such domain, or it has neither MX nor address.
    NoDomain,
    /// This host is the best next hop: the mail would come back.
    Loop,
    /// DNS has no answer at the moment.
    Unavailable(String),
}

/// What DNS says about a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Found {
    /// At least one record.
    Records(Vec<RData>),
    /// There is none.
    Nothing,
    /// Nobody answers at the moment, and why.
    Unknown(String),
}

impl Resolver {
    /// With the servers that the system is set up for, also when that changes.
    pub fn system() -> Result<Self, String> {
        Self::of_file(Path::new("/etc/resolv.conf"), 53)
    }

    /// With the servers that a file names in the way of `resolv.conf`, at a port of the test's own.
    pub fn of_file(path: &Path, port: u16) -> Result<Self, String> {
        NameServers::of_file(path, port).map(Self)
    }

    /// With one server, for tests and for nodes with a DNS server of their own.
    pub fn at(server: SocketAddr) -> Result<Self, String> {
        NameServers::at(server).map(Self)
    }

    /// Where that server is.
    pub(crate) fn first_address(&self) -> Option<SocketAddr> {
        self.0.first_address()
    }

    /// The first server that answers, for what asks DNS by itself.
    pub(crate) fn first(&self) -> Option<TokioResolver> {
        self.0.first()
    }

    /// Hosts to try for `domain`; `own` is what this host calls itself.
    pub(crate) async fn next_hops(&self, domain: &str, own: &str) -> NextHops {
        let Some(name) = absolute(domain) else { return NextHops::NoDomain };
        let records = match self.0.lookup(&name, RecordType::MX).await {
            Answer::Records(records) => records,
            Answer::None { exists: false, doubt: None } => return NextHops::NoDomain,
            Answer::None { .. } => return self.implicit(domain, own).await,
            Answer::Unavailable(text) => return NextHops::Unavailable(text),
        };
        let mut hosts: Vec<(u16, String)> = records
            .iter()
            .filter_map(|record| match record {
                RData::MX(mx) => Some((mx.preference, host_name(&mx.exchange))),
                _ => None,
            })
            .collect();
        if hosts.iter().all(|(_, host)| host.is_empty()) {
            return NextHops::NullMx;
        }
        hosts.sort_by_key(|(preference, _)| *preference);
        // RFC 5321 §5.1: of the hosts, only those that are better than this one
        let own_preference = hosts.iter().find(|(_, host)| host == own).map(|(p, _)| *p);
        hosts.retain(|(p, host)| !host.is_empty() && own_preference.is_none_or(|own| *p < own));
        hosts.truncate(MAX_HOSTS);
        let hosts: Vec<String> = hosts.into_iter().map(|(_, host)| host).collect();
        if hosts.is_empty() { NextHops::Loop } else { NextHops::Hosts(hosts) }
    }

    /// Without MX the domain itself is the host, if it has an address.
    async fn implicit(&self, domain: &str, own: &str) -> NextHops {
        if domain == own {
            return NextHops::Loop;
        }
        match self.addresses(domain).await {
            Ok(addresses) if addresses.is_empty() => NextHops::NoDomain,
            Ok(_) => NextHops::Hosts(vec![domain.to_owned()]),
            Err(text) => NextHops::Unavailable(text),
        }
    }

    /// Records of one kind.
    pub(crate) async fn find(&self, name: &str, kind: RecordType) -> Found {
        let Some(name) = absolute(name) else { return Found::Nothing };
        match self.0.lookup(&name, kind).await {
            Answer::Records(records) => Found::Records(records),
            Answer::None { doubt: None, .. } => Found::Nothing,
            Answer::None { doubt: Some(text), .. } | Answer::Unavailable(text) => {
                Found::Unknown(text)
            }
        }
    }

    /// Texts of a name; none if nobody knows any now.
    pub(crate) async fn texts(&self, name: &str) -> Vec<String> {
        let Some(name) = absolute(name) else { return Vec::new() };
        let Answer::Records(records) = self.0.lookup(&name, RecordType::TXT).await else {
            return Vec::new();
        };
        let text = |data: &RData| match data {
            RData::TXT(text) => Some(text.to_string()),
            _ => None,
        };
        records.iter().filter_map(text).collect()
    }

    /// Addresses of a host; none if it has none. The error is temporary.
    pub(crate) async fn addresses(&self, host: &str) -> Result<Vec<IpAddr>, String> {
        let Some(name) = absolute(host) else { return Ok(Vec::new()) };
        let (mut addresses, mut problem) = (Vec::new(), None);
        for kind in [RecordType::A, RecordType::AAAA] {
            match self.0.lookup(&name, kind).await {
                Answer::Records(records) => {
                    addresses.extend(records.iter().filter_map(RData::ip_addr));
                }
                Answer::None { doubt, .. } => problem = problem.or(doubt),
                Answer::Unavailable(text) => problem = Some(text),
            }
        }
        addresses.truncate(MAX_ADDRESSES);
        match problem {
            Some(problem) if addresses.is_empty() => Err(problem),
            _ => Ok(addresses),
        }
    }
}

fn absolute(domain: &str) -> Option<Name> {
    Name::from_ascii(domain).ok().map(|mut name| {
        name.set_fqdn(true);
        name
    })
}

fn host_name(name: &Name) -> String {
    name.to_ascii().trim_end_matches('.').to_ascii_lowercase()
}
