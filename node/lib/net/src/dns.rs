//! Resolves the next hops of a domain (RFC 5321 §5.1, RFC 7505).

mod builtin;
mod name_servers;

use std::{
    net::{IpAddr, SocketAddr},
    path::Path,
    sync::Arc,
};

use hickory_resolver::{
    TokioResolver,
    proto::rr::{Name, RData, RecordType},
};

pub use builtin::BuiltinResolver;
pub use name_servers::resolver_builder;
use name_servers::{DnsAnswer, NameServers};

/// Maximum number of MX hosts considered for a domain.
const MAX_HOSTS: usize = 20;
/// Maximum number of addresses used for one host.
const MAX_ADDRESSES: usize = 8;

/// The DNS resolver. Cloning is cheap.
#[derive(Clone)]
pub struct Resolver {
    servers: NameServers,
    builtin: Option<Arc<BuiltinResolver>>,
}

/// The result of the MX lookup for a domain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NextHops {
    /// The hosts in order of preference. Hosts of equal preference keep the order of the DNS
    /// response.
    Hosts(Vec<String>),
    /// The domain has a null MX and accepts no mail.
    NullMx,
    /// The domain does not exist, or it has neither MX nor address records.
    NoDomain,
    /// This host is the most preferred MX, so the mail would loop.
    Loop,
    /// The lookup failed temporarily.
    Unavailable(String),
}

impl NextHops {
    /// Selects the hosts from the MX records of a domain. `own_host` is the name of this host.
    pub fn from_mx(records: &[RData], own_host: &str) -> Self {
        let mut hosts: Vec<(u16, String)> = records
            .iter()
            .filter_map(|record| match record {
                RData::MX(mx) => Some((mx.preference, host_name(&mx.exchange))),
                _ => None,
            })
            .collect();
        if hosts.iter().all(|(_, host)| host.is_empty()) {
            return Self::NullMx;
        }
        hosts.sort_by_key(|(preference, _)| *preference);
        // Only hosts that are preferred over this one may be used (RFC 5321 §5.1).
        let own_preference = hosts.iter().find(|(_, host)| host == own_host).map(|(p, _)| *p);
        hosts.retain(|(p, host)| {
            !host.is_empty() && own_preference.is_none_or(|own_host| *p < own_host)
        });
        hosts.truncate(MAX_HOSTS);
        let hosts: Vec<String> = hosts.into_iter().map(|(_, host)| host).collect();
        if hosts.is_empty() { Self::Loop } else { Self::Hosts(hosts) }
    }
}

/// The result of a DNS lookup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DnsLookup {
    /// At least one record was found.
    Records(Vec<RData>),
    NoRecords,
    /// The lookup failed temporarily with this error.
    TempError(String),
}

impl Resolver {
    fn new(servers: NameServers) -> Self {
        Self { servers, builtin: None }
    }

    /// Uses the system's name servers and follows changes to their configuration.
    pub fn system() -> Result<Self, String> {
        Self::from_file(Path::new("/etc/resolv.conf"), 53)
    }

    /// Uses the servers listed in a file in `resolv.conf` format. Tests can choose the port.
    pub fn from_file(path: &Path, port: u16) -> Result<Self, String> {
        NameServers::from_file(path, port).map(Self::new)
    }

    /// Uses a single server, for tests and for nodes with a dedicated name server.
    pub fn with_server(server: SocketAddr) -> Result<Self, String> {
        NameServers::single(server).map(Self::new)
    }

    /// Adds a built-in resolver. It receives only the lookups made through [`Self::builtin`].
    pub fn with_builtin(self, address: SocketAddr) -> Result<Self, String> {
        Ok(Self { builtin: Some(Arc::new(BuiltinResolver::new(address)?)), ..self })
    }

    pub fn builtin(&self) -> Option<&BuiltinResolver> {
        self.builtin.as_deref()
    }

    /// Returns the address of the first responsive server.
    pub fn first_address(&self) -> Option<SocketAddr> {
        self.servers.first_address()
    }

    /// Returns a resolver for the first responsive server, for code that makes its own DNS queries.
    pub fn first(&self) -> Option<TokioResolver> {
        self.servers.first()
    }

    /// Returns the hosts to try for `domain`. `own_host` is the name of this host.
    pub async fn next_hops(&self, domain: &str, own_host: &str) -> NextHops {
        let Some(name) = absolute(domain) else { return NextHops::NoDomain };
        let records = match self.servers.lookup(&name, RecordType::MX).await {
            DnsAnswer::Records(records) => records,
            DnsAnswer::None { exists: false, unanswered: None } => return NextHops::NoDomain,
            DnsAnswer::None { .. } => return self.implicit_mx(domain, own_host).await,
            DnsAnswer::Unavailable(text) => return NextHops::Unavailable(text),
        };
        NextHops::from_mx(&records, own_host)
    }

    /// Applies the implicit MX rule: a domain without MX records is its own mail host if it has an
    /// address.
    async fn implicit_mx(&self, domain: &str, own_host: &str) -> NextHops {
        if domain == own_host {
            return NextHops::Loop;
        }
        match self.addresses(domain).await {
            Ok(addresses) if addresses.is_empty() => NextHops::NoDomain,
            Ok(_) => NextHops::Hosts(vec![domain.to_owned()]),
            Err(text) => NextHops::Unavailable(text),
        }
    }

    /// Looks up the records of one type.
    pub async fn lookup(&self, name: &str, kind: RecordType) -> DnsLookup {
        let Some(name) = absolute(name) else { return DnsLookup::NoRecords };
        match self.servers.lookup(&name, kind).await {
            DnsAnswer::Records(records) => DnsLookup::Records(records),
            DnsAnswer::None { unanswered: None, .. } => DnsLookup::NoRecords,
            DnsAnswer::None { unanswered: Some(text), .. } | DnsAnswer::Unavailable(text) => {
                DnsLookup::TempError(text)
            }
        }
    }

    /// Returns the TXT records of a name, which may be none. An error is temporary.
    pub async fn txt_records(&self, name: &str) -> Result<Vec<String>, String> {
        let records = match self.lookup(name, RecordType::TXT).await {
            DnsLookup::Records(records) => records,
            DnsLookup::NoRecords => Vec::new(),
            DnsLookup::TempError(error) => return Err(error),
        };
        let text = |data: &RData| match data {
            RData::TXT(text) => Some(text.to_string()),
            _ => None,
        };
        Ok(records.iter().filter_map(text).collect())
    }

    /// Returns the addresses of a host, which may be none. An error is temporary.
    pub async fn addresses(&self, host: &str) -> Result<Vec<IpAddr>, String> {
        let Some(name) = absolute(host) else { return Ok(Vec::new()) };
        let (mut addresses, mut problem) = (Vec::new(), None);
        for kind in [RecordType::A, RecordType::AAAA] {
            match self.servers.lookup(&name, kind).await {
                DnsAnswer::Records(records) => {
                    addresses.extend(records.iter().filter_map(RData::ip_addr));
                }
                DnsAnswer::None { unanswered, .. } => problem = problem.or(unanswered),
                DnsAnswer::Unavailable(text) => problem = Some(text),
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

/// Returns a name in lower case and without the trailing dot.
pub fn host_name(name: &Name) -> String {
    name.to_ascii().trim_end_matches('.').to_ascii_lowercase()
}
