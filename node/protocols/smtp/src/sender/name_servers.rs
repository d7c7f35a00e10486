//! The DNS servers of this node, asked in the order of `resolv.conf`, as the system does it. The fastest answer is not the
//! right one: a server outside does not know the domains inside, and says so quickly.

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
    TokioResolver,
    config::{ConnectionConfig, NameServerConfig, ResolverConfig},
    net::{DnsError, NetError, runtime::TokioRuntimeProvider},
    proto::{
        op::ResponseCode,
        rr::{Name, RData, RecordType},
    },
};
use parking_lot::Mutex;

/// Names that the system knows without DNS.
const HOSTS: &str = "/etc/hosts";
/// Most servers that are asked, as in the system's resolver.
const MAX_SERVERS: usize = 3;
/// Most rounds through all of them, and the longest wait for one.
const MAX_ROUNDS: u32 = 5;
const MAX_WAIT: u32 = 30;

/// What DNS says about a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    /// At least one.
    Records(Vec<RData>),
    /// There are none. `doubt` is why somebody else may know of some: a server that comes first did not answer.
    None { exists: bool, doubt: Option<String> },
    /// Nobody answers at the moment.
    Unavailable(String),
}

struct Server {
    ip: IpAddr,
    port: u16,
    dns: TokioResolver,
    /// It did not answer the last question, and is asked after the others.
    silent: AtomicBool,
}

#[derive(Clone)]
struct Setup {
    servers: Arc<[Server]>,
    rounds: u32,
}

/// The file that names the servers, and what was read last.
struct Followed {
    path: PathBuf,
    port: u16,
    text: Vec<u8>,
    /// When the table of hosts was changed.
    hosts: Option<SystemTime>,
}

struct Known {
    setup: Setup,
    followed: Option<Followed>,
}

/// Cheap to clone.
#[derive(Clone)]
pub(super) struct NameServers(Arc<Mutex<Known>>);

impl NameServers {
    /// Those that a file like `/etc/resolv.conf` names, followed when it changes.
    pub(super) fn of_file(path: &Path, port: u16) -> Result<Self, String> {
        let text = fs::read(path).unwrap_or_default();
        let setup = setup_of(&text, port)?;
        // resolv.conf(5): without any it is the one of this machine
        let setup = match setup {
            Some(setup) => setup,
            None => Setup::new(&[SocketAddr::new(Ipv4Addr::LOCALHOST.into(), port)], 5, 2)?,
        };
        let followed = Followed { path: path.to_owned(), port, text, hosts: changed(HOSTS) };
        Ok(Self(Arc::new(Mutex::new(Known { setup, followed: Some(followed) }))))
    }

    /// One that never changes.
    pub(super) fn at(server: SocketAddr) -> Result<Self, String> {
        let setup = Setup::new(&[server], 5, 2)?;
        Ok(Self(Arc::new(Mutex::new(Known { setup, followed: None }))))
    }

    fn setup(&self) -> Setup {
        let mut known = self.0.lock();
        let Known { setup, followed } = &mut *known;
        if let Some(followed) = followed {
            followed.update(setup);
        }
        setup.clone()
    }

    /// The first server that answered its last question.
    pub(super) fn first(&self) -> Option<TokioResolver> {
        self.setup().first().map(|server| server.dns.clone())
    }

    /// Where it is.
    pub(super) fn first_address(&self) -> Option<SocketAddr> {
        self.setup().first().map(|server| SocketAddr::new(server.ip, server.port))
    }

    /// Asks for records of one kind.
    pub(super) async fn lookup(&self, name: &Name, kind: RecordType) -> Answer {
        let Setup { servers, rounds } = self.setup();
        let silent = |server: &Server| server.silent.load(Ordering::Relaxed);
        let problem = |server: &Server, text: &str| format!("{}: {text}", server.ip);
        let mut problems: Vec<Option<String>> = servers
            .iter()
            .map(|server| silent(server).then(|| problem(server, "it does not answer")))
            .collect();
        let mut order: Vec<(usize, &Server)> = servers.iter().enumerate().collect();
        order.sort_by_key(|(_, server)| silent(server));
        for (at, server) in order.iter().cycle().take(order.len() * rounds as usize) {
            let answer = server.dns.lookup(name.clone(), kind).await;
            server
                .silent
                .store(matches!(&answer, Err(error) if !is_answer(error)), Ordering::Relaxed);
            let none = |exists| {
                let before = problems.iter().take(*at).flatten();
                Answer::None { exists, doubt: before.clone().next().cloned() }
            };
            let error = match answer {
                Ok(lookup) => {
                    let found = lookup.answers().iter().map(|record| record.data.clone());
                    let found: Vec<RData> =
                        found.filter(|data| data.record_type() == kind).collect();
                    return if found.is_empty() { none(true) } else { Answer::Records(found) };
                }
                Err(error) if error.is_nx_domain() => return none(false),
                Err(error) if is_empty(&error) => return none(true),
                Err(error) => error,
            };
            // who does not answer for this name has no say about it
            let known = (!is_refusal(&error)).then(|| problem(server, &error.to_string()));
            if let Some(slot) = problems.get_mut(*at) {
                *slot = known;
            }
        }
        let problem = problems.into_iter().flatten().next();
        Answer::Unavailable(
            problem.unwrap_or_else(|| "no server answers questions of this host".into()),
        )
    }
}

impl Followed {
    /// Reads the file again. One without servers is being written just now.
    fn update(&mut self, setup: &mut Setup) {
        let Ok(text) = fs::read(&self.path) else { return };
        let hosts = changed(HOSTS);
        if text == self.text && hosts == self.hosts {
            return;
        }
        match setup_of(&text, self.port) {
            Ok(Some(new)) => *setup = new,
            Ok(None) => return,
            Err(error) => {
                tracing::warn!(target: "warning", path = ?self.path, error, "the DNS configuration cannot be used");
            }
        }
        (self.text, self.hosts) = (text, hosts);
    }
}

impl Setup {
    fn first(&self) -> Option<&Server> {
        let answers = |server: &&Server| !server.silent.load(Ordering::Relaxed);
        self.servers.iter().find(answers).or_else(|| self.servers.first())
    }

    fn new(servers: &[SocketAddr], wait: u32, rounds: u32) -> Result<Self, String> {
        let servers = servers.iter().map(|server| {
            let connections =
                [ConnectionConfig::udp(), ConnectionConfig::tcp()].map(|mut connection| {
                    connection.port = server.port();
                    connection
                });
            let config = NameServerConfig::new(server.ip(), true, connections.to_vec());
            let config = ResolverConfig::from_name_servers(vec![config]);
            let provider = TokioRuntimeProvider::default();
            let mut builder = TokioResolver::builder_with_config(config, provider);
            let options = builder.options_mut();
            options.timeout = Duration::from_secs(wait.clamp(1, MAX_WAIT).into());
            options.attempts = 0;
            let dns = builder.build().map_err(|error| error.to_string())?;
            Ok(Server { ip: server.ip(), port: server.port(), dns, silent: AtomicBool::new(false) })
        });
        let servers = servers.collect::<Result<Vec<_>, String>>()?.into();
        Ok(Self { servers, rounds: rounds.clamp(1, MAX_ROUNDS) })
    }
}

/// `None` if the text names no server. Lines that make no sense are left out, as the system does it.
fn setup_of(text: &[u8], port: u16) -> Result<Option<Setup>, String> {
    let (config, _) = resolv_conf::Config::parse_with_errors(text);
    let servers = config.nameservers.iter().take(MAX_SERVERS);
    let servers: Vec<_> = servers.map(|ip| SocketAddr::new(ip.into(), port)).collect();
    if servers.is_empty() {
        return Ok(None);
    }
    Setup::new(&servers, config.timeout, config.attempts).map(Some)
}

fn changed(path: &str) -> Option<SystemTime> {
    fs::metadata(path).and_then(|metadata| metadata.modified()).ok()
}

/// Whether the server said something, be it an error.
const fn is_answer(error: &NetError) -> bool {
    matches!(error, NetError::Dns(_))
}

/// The server has no answers for this host, or for such questions.
const fn is_refusal(error: &NetError) -> bool {
    use ResponseCode::{NotImp, Refused};
    matches!(error, NetError::Dns(DnsError::ResponseCode(Refused | NotImp)))
}

/// An answer without records that is not an error of the server.
fn is_empty(error: &NetError) -> bool {
    matches!(error, NetError::Dns(DnsError::NoRecordsFound(none)) if none.response_code == ResponseCode::NoError)
}
