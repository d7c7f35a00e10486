//! Queries this node's name servers in the order of `resolv.conf`, as the system resolver does. The
//! fastest response is not necessarily correct: an external server does not know internal domains
//! and says so quickly.

use std::{
    fs,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, SystemTime},
};

use hickory_resolver::{
    ResolverBuilder, TokioResolver,
    config::{ConnectionConfig, NameServerConfig, ResolverConfig},
    net::{DnsError, NetError, runtime::TokioRuntimeProvider},
    proto::{
        op::ResponseCode,
        rr::{Name, RData, RecordType},
    },
};
use parking_lot::Mutex;

/// The file of names that the system resolves without DNS.
const HOSTS_FILE: &str = "/etc/hosts";
/// Maximum number of servers used, as in the system resolver.
const MAX_SERVERS: usize = 3;
/// Upper limits for the `attempts` and `timeout` options.
const MAX_ROUNDS: u32 = 5;
const MAX_TIMEOUT_SECS: u32 = 30;

/// The result of a DNS query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum DnsAnswer {
    /// At least one record was found.
    Records(Vec<RData>),
    /// No records were found. `unanswered` holds the error of an earlier server that did not
    /// respond and may have records.
    None { exists: bool, unanswered: Option<String> },
    /// No server responds at the moment.
    Unavailable(String),
}

struct NameServer {
    ip: IpAddr,
    port: u16,
    dns: TokioResolver,
    /// The server did not respond to the last query and is tried after the others.
    unresponsive: AtomicBool,
}

#[derive(Clone)]
struct ServerList {
    servers: Arc<[NameServer]>,
    rounds: u32,
}

/// The path of the resolver configuration file and its last known content.
struct WatchedConfig {
    path: PathBuf,
    port: u16,
    text: Vec<u8>,
    /// The modification time of the hosts file.
    hosts_modified: Option<SystemTime>,
}

struct ResolverState {
    server_list: ServerList,
    watched: Option<WatchedConfig>,
}

/// The name servers of this node. Cloning is cheap.
#[derive(Clone)]
pub(super) struct NameServers(Arc<Mutex<ResolverState>>);

impl NameServers {
    /// Uses the servers listed in a file such as `/etc/resolv.conf`, and reloads the file when it
    /// changes.
    pub(super) fn from_file(path: &Path, port: u16) -> Result<Self, String> {
        let text = fs::read(path).unwrap_or_default();
        let server_list = parse_resolv_conf(&text, port)?;
        // If no server is listed, resolv.conf(5) specifies the local machine.
        let server_list = match server_list {
            Some(server_list) => server_list,
            None => ServerList::new(&[SocketAddr::new(Ipv4Addr::LOCALHOST.into(), port)], 5, 2)?,
        };
        let watched = WatchedConfig {
            path: path.to_owned(),
            port,
            text,
            hosts_modified: modified_time(HOSTS_FILE),
        };
        Ok(Self(Arc::new(Mutex::new(ResolverState { server_list, watched: Some(watched) }))))
    }

    /// Uses a single, fixed server.
    pub(super) fn single(server: SocketAddr) -> Result<Self, String> {
        let server_list = ServerList::new(&[server], 5, 2)?;
        Ok(Self(Arc::new(Mutex::new(ResolverState { server_list, watched: None }))))
    }

    fn server_list(&self) -> ServerList {
        let mut state = self.0.lock();
        let ResolverState { server_list, watched } = &mut *state;
        if let Some(watched) = watched {
            watched.update(server_list);
        }
        server_list.clone()
    }

    /// Returns a resolver for the first server that responded to its last query.
    pub(super) fn first(&self) -> Option<TokioResolver> {
        self.server_list().first().map(|server| server.dns.clone())
    }

    /// Returns the address of the first server that responded to its last query.
    pub(super) fn first_address(&self) -> Option<SocketAddr> {
        self.server_list().first().map(|server| SocketAddr::new(server.ip, server.port))
    }

    /// Queries the records of one type.
    pub(super) async fn lookup(&self, name: &Name, kind: RecordType) -> DnsAnswer {
        let ServerList { servers, rounds } = self.server_list();
        let unresponsive = |server: &NameServer| server.unresponsive.load(Ordering::Relaxed);
        let problem = |server: &NameServer, text: &str| format!("{}: {text}", server.ip);
        let mut problems: Vec<Option<String>> = servers
            .iter()
            .map(|server| unresponsive(server).then(|| problem(server, "no response")))
            .collect();
        let mut order: Vec<(usize, &NameServer)> = servers.iter().enumerate().collect();
        order.sort_by_key(|(_, server)| unresponsive(server));
        for (at, server) in order.iter().cycle().take(order.len() * rounds as usize) {
            let answer = server.dns.lookup(name.clone(), kind).await;
            server
                .unresponsive
                .store(matches!(&answer, Err(error) if !is_answer(error)), Ordering::Relaxed);
            let none = |exists| {
                let before = problems.iter().take(*at).flatten();
                DnsAnswer::None { exists, unanswered: before.clone().next().cloned() }
            };
            let error = match answer {
                Ok(lookup) => {
                    let found = lookup.answers().iter().map(|record| record.data.clone());
                    let found: Vec<RData> =
                        found.filter(|data| data.record_type() == kind).collect();
                    return if found.is_empty() { none(true) } else { DnsAnswer::Records(found) };
                }
                Err(error) if error.is_nx_domain() => return none(false),
                Err(error) if is_empty(&error) => return none(true),
                Err(error) => error,
            };
            // A server's failure is recorded because it makes a negative answer from a later server
            // uncertain. A server that refuses the query does not count as having failed.
            let failure = (!is_refusal(&error)).then(|| problem(server, &error.to_string()));
            if let Some(slot) = problems.get_mut(*at) {
                *slot = failure;
            }
        }
        let problem = problems.into_iter().flatten().next();
        DnsAnswer::Unavailable(
            problem.unwrap_or_else(|| "no DNS server accepts queries from this host".into()),
        )
    }
}

impl WatchedConfig {
    /// Reloads the file. A file without servers is ignored, because it is in the middle of being
    /// written.
    fn update(&mut self, server_list: &mut ServerList) {
        let Ok(text) = fs::read(&self.path) else { return };
        let hosts = modified_time(HOSTS_FILE);
        if text == self.text && hosts == self.hosts_modified {
            return;
        }
        match parse_resolv_conf(&text, self.port) {
            Ok(Some(new)) => *server_list = new,
            Ok(None) => return,
            Err(error) => {
                tracing::warn!(target: "warning", path = ?self.path, error, "the DNS configuration cannot be used");
            }
        }
        (self.text, self.hosts_modified) = (text, hosts);
    }
}

/// Starts a resolver that asks only this name server, over UDP and TCP.
pub fn resolver_builder(server: SocketAddr) -> ResolverBuilder<TokioRuntimeProvider> {
    let connections = [ConnectionConfig::udp(), ConnectionConfig::tcp()].map(|mut connection| {
        connection.port = server.port();
        connection
    });
    let config = NameServerConfig::new(server.ip(), true, connections.to_vec());
    let config = ResolverConfig::from_name_servers(vec![config]);
    let provider = TokioRuntimeProvider::default();
    TokioResolver::builder_with_config(config, provider)
}

impl ServerList {
    fn first(&self) -> Option<&NameServer> {
        let answers = |server: &&NameServer| !server.unresponsive.load(Ordering::Relaxed);
        self.servers.iter().find(answers).or_else(|| self.servers.first())
    }

    fn new(servers: &[SocketAddr], timeout_secs: u32, rounds: u32) -> Result<Self, String> {
        let servers = servers.iter().map(|server| {
            let mut builder = resolver_builder(*server);
            let options = builder.options_mut();
            options.timeout = Duration::from_secs(timeout_secs.clamp(1, MAX_TIMEOUT_SECS).into());
            options.attempts = 0;
            let dns = builder.build().map_err(|error| error.to_string())?;
            Ok(NameServer {
                ip: server.ip(),
                port: server.port(),
                dns,
                unresponsive: AtomicBool::new(false),
            })
        });
        let servers = servers.collect::<Result<Vec<_>, String>>()?.into();
        Ok(Self { servers, rounds: rounds.clamp(1, MAX_ROUNDS) })
    }
}

/// Parses resolver configuration, skipping invalid lines as the system resolver does. Returns
/// `None` if no server is listed.
fn parse_resolv_conf(text: &[u8], port: u16) -> Result<Option<ServerList>, String> {
    let (config, _) = resolv_conf::Config::parse_with_errors(text);
    let servers = config.nameservers.iter().take(MAX_SERVERS);
    let servers: Vec<_> = servers.map(|ip| SocketAddr::new(ip.into(), port)).collect();
    if servers.is_empty() {
        return Ok(None);
    }
    ServerList::new(&servers, config.timeout, config.attempts).map(Some)
}

fn modified_time(path: &str) -> Option<SystemTime> {
    fs::metadata(path).and_then(|metadata| metadata.modified()).ok()
}

/// Returns whether the server responded, even if with an error.
const fn is_answer(error: &NetError) -> bool {
    matches!(error, NetError::Dns(_))
}

/// Returns whether the server refuses this client or this type of query.
const fn is_refusal(error: &NetError) -> bool {
    use ResponseCode::{NotImp, Refused};
    matches!(error, NetError::Dns(DnsError::ResponseCode(Refused | NotImp)))
}

/// Returns whether the response is NOERROR without records (NODATA).
fn is_empty(error: &NetError) -> bool {
    matches!(error, NetError::Dns(DnsError::NoRecordsFound(none)) if none.response_code == ResponseCode::NoError)
}
