//! Simulated hosts: one network namespace per node, on a bridge that this process owns, with packet
//! filters for fault injection.
//!
//! Only the network is isolated. The nodes share the host's file system, so that a test can fill a
//! node's disk or make it read-only. Requires root, iproute2 and nftables. Leftovers of earlier
//! processes are removed first.

use std::{
    collections::BTreeSet,
    fs::File,
    io::Write,
    net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream},
    path::PathBuf,
    process::{Command, Stdio},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU8, Ordering},
    },
};

use anyhow::{Context, Result, bail, ensure};
use nix::sched::{CloneFlags, setns, unshare};

/// The name prefix of all interfaces and namespaces created here. The process id follows it.
const PREFIX: &str = "phf";
/// The packet mark of the proxy's own connections, which exempts them from redirection.
const PROXY_MARK: u32 = 0x77;
/// On each host, the proxy for another node listens on this port plus that node's number.
const PROXY_BASE_PORT: u16 = 5000;

/// The number of networks that this process has created.
static NETWORK_COUNT: AtomicU8 = AtomicU8::new(0);

/// A bridge with hosts that are numbered from 1. Dropping it removes the bridge and the namespaces.
pub struct NetnsHosts {
    tag: String,
    subnet: [u8; 3],
    count: usize,
    nodes_port: u16,
    drops: Mutex<BTreeSet<DropRule>>,
}

/// A rule in the packet filter of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum DropRule {
    /// Drops the packets from the first host to the second.
    From(usize, usize),
    /// Drops all packets to and from the host.
    All(usize),
}

impl DropRule {
    fn host(self) -> usize {
        match self {
            Self::From(_, to) => to,
            Self::All(host) => host,
        }
    }
}

fn ip(args: &[&str]) -> Result<String> {
    let output = Command::new("ip").args(args).output().context("ip: install iproute2")?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "ip {}: {}", args.join(" "), error.trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Checks that this process can create network namespaces.
pub fn check_prerequisites() -> Result<()> {
    ensure!(nix::unistd::geteuid().is_root(), "network namespaces need root");
    for program in ["ip", "nft"] {
        let installed = Command::new(program)
            .arg("-V")
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status()
            .is_ok();
        ensure!(installed, "{program} is missing: install iproute2 and nftables");
    }
    Ok(())
}

/// Moves the calling thread, and the threads and processes that it starts, to an empty network
/// namespace. The bridge of a [`NetnsHosts`] is then invisible to the rest of the machine.
pub fn isolate_thread() -> Result<()> {
    check_prerequisites()?;
    unshare(CloneFlags::CLONE_NEWNET)?;
    ip(&["link", "set", "lo", "up"]).map(drop)
}

/// The network namespace of one host.
#[derive(Clone, Debug)]
pub struct Namespace(String);

impl Namespace {
    /// Runs `ip` with the given space-separated arguments and returns its output.
    pub fn ip(&self, arguments: &str) -> Result<String> {
        ip(&["-n", &self.0].into_iter().chain(arguments.split(' ')).collect::<Vec<_>>())
    }

    /// Runs `act` in the namespace. Sockets that it opens stay there.
    pub fn run<T: Send>(&self, act: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        run_in_namespace(&self.0, act)?
    }
}

/// Removes the namespaces and interfaces of processes that have exited.
fn remove_stale() -> Result<()> {
    let links = ip(&["-o", "link", "show"])?;
    let namespaces = ip(&["netns", "list"])?;
    let dead = |name: &str| {
        let rest = name.strip_prefix(PREFIX)?;
        let pid: u32 = rest.split('x').next()?.parse().ok()?;
        (!PathBuf::from(format!("/proc/{pid}")).exists()).then(|| name.to_owned())
    };
    for name in namespaces.split_whitespace().filter_map(dead) {
        let _ = ip(&["netns", "del", &name]);
    }
    for line in links.lines() {
        let name = line.split(": ").nth(1).and_then(|name| name.split('@').next()).and_then(dead);
        if let Some(name) = name {
            let _ = ip(&["link", "del", &name]);
        }
    }
    Ok(())
}

impl NetnsHosts {
    /// Creates `count` hosts. Connections to `nodes_port` on other hosts are redirected to the
    /// proxy; see [`NetnsHosts::proxy_sockets`].
    pub fn new(count: usize, nodes_port: u16) -> Result<Self> {
        check_prerequisites()?;
        remove_stale()?;
        let number = NETWORK_COUNT.fetch_add(1, Ordering::Relaxed);
        let pid = std::process::id();
        let subnet = [10, 128 + (pid >> 3 & 0x7f) as u8, ((pid & 7) as u8) << 5 | number & 31];
        let drops = Mutex::default();
        let hosts =
            Self { tag: format!("{PREFIX}{pid}x{number}"), subnet, count, nodes_port, drops };
        let bridge = hosts.bridge();
        ip(&["link", "add", &bridge, "type", "bridge"])?;
        ip(&["addr", "add", &format!("{}/24", hosts.ip(254)), "dev", &bridge])?;
        ip(&["link", "set", &bridge, "up"])?;
        for host in 1..=count {
            hosts.add(host)?;
        }
        Ok(hosts)
    }

    fn bridge(&self) -> String {
        format!("{}b", self.tag)
    }

    fn bridge_port(&self, host: usize) -> String {
        format!("{}v{host}", self.tag)
    }

    fn name(&self, host: usize) -> String {
        format!("{}n{host}", self.tag)
    }

    fn add(&self, host: usize) -> Result<()> {
        let (name, veth) = (self.name(host), self.bridge_port(host));
        ip(&["netns", "add", &name])?;
        ip(&["link", "add", &veth, "type", "veth", "peer", "name", "eth0", "netns", &name])?;
        ip(&["link", "set", &veth, "master", &self.bridge(), "up"])?;
        ip(&["-n", &name, "addr", "add", &format!("{}/24", self.ip(host)), "dev", "eth0"])?;
        ip(&["-n", &name, "link", "set", "eth0", "up"])?;
        ip(&["-n", &name, "link", "set", "lo", "up"])?;
        let mut rules = String::from(
            "add table ip faults\n\
             add chain ip faults in { type filter hook input priority 0 ; policy accept ; }\n\
             add chain ip faults out { type filter hook output priority 0 ; policy accept ; }\n\
             add table ip relay\n\
             add chain ip relay out { type nat hook output priority -100 ; policy accept ; }\n",
        );
        for other in (1..=self.count).filter(|other| *other != host) {
            rules += &format!(
                "add rule ip relay out meta mark != {PROXY_MARK} ip daddr {} tcp dport {} redirect to :{}\n",
                self.ip(other),
                self.nodes_port,
                PROXY_BASE_PORT + other as u16
            );
        }
        self.filter(host, &rules)
    }

    fn filter(&self, host: usize, rules: &str) -> Result<()> {
        let mut child = Command::new("ip")
            .args(["netns", "exec", &self.name(host), "nft", "-f", "-"])
            .stdin(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        child.stdin.take().context("no input")?.write_all(rules.as_bytes())?;
        let output = child.wait_with_output()?;
        let error = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "nft: {}", error.trim());
        Ok(())
    }

    /// Returns the IP address of a host. Host 254 is this process.
    pub fn ip(&self, host: usize) -> Ipv4Addr {
        let [a, b, c] = self.subnet;
        Ipv4Addr::new(a, b, c, host as u8)
    }

    /// Returns the network namespace of a host.
    pub fn namespace(&self, host: usize) -> Namespace {
        Namespace(self.name(host))
    }

    /// Connects or disconnects a host at the bridge, like a network cable.
    pub fn set_link(&self, host: usize, is_up: bool) -> Result<()> {
        ip(&["link", "set", &self.bridge_port(host), if is_up { "up" } else { "down" }]).map(drop)
    }

    /// Makes new connections between hosts direct, without the proxy.
    pub fn bypass_proxies(&self) -> Result<()> {
        (1..=self.count).try_for_each(|host| self.bypass_proxy(host))
    }

    /// Makes new connections from one host direct. The call can be repeated.
    pub fn bypass_proxy(&self, host: usize) -> Result<()> {
        self.filter(host, "flush table ip relay\n")
    }

    /// Returns the command prefix that runs a program on a host. The program keeps the process id.
    pub fn command_prefix(&self, host: usize) -> Vec<String> {
        vec!["nsenter".into(), format!("--net=/run/netns/{}", self.name(host)), "--".into()]
    }

    /// Returns the listener to which a host's connections to node `to` are redirected, and a
    /// factory for the proxy's outgoing sockets.
    pub fn proxy_sockets(
        &self,
        host: usize,
        to: usize,
    ) -> Result<(TcpListener, crate::link_proxy::SocketFactory)> {
        let name = self.name(host);
        let listener = run_in_namespace(&name, || {
            TcpListener::bind(SocketAddr::from((
                Ipv4Addr::UNSPECIFIED,
                PROXY_BASE_PORT + to as u16,
            )))
        })??;
        let make = move || run_in_namespace(&name, marked_socket).map_err(std::io::Error::other)?;
        Ok((listener, Arc::new(make)))
    }

    /// Drops the packets from `from` to `to`.
    pub fn block(&self, from: usize, to: usize) -> Result<()> {
        self.change(|drops| drops.insert(DropRule::From(from, to)), to)
    }

    /// Silently drops all packets to and from a host, including client traffic.
    pub fn isolate(&self, host: usize) -> Result<()> {
        self.change(|drops| drops.insert(DropRule::All(host)), host)
    }

    /// Removes all drop rules.
    pub fn heal(&self) -> Result<()> {
        let all = std::mem::take(&mut *self.drops.lock().unwrap_or_else(PoisonError::into_inner));
        let hosts: BTreeSet<_> = all.into_iter().map(DropRule::host).collect();
        hosts.into_iter().try_for_each(|host| self.change(|_| true, host))
    }

    fn change(
        &self,
        change: impl FnOnce(&mut BTreeSet<DropRule>) -> bool,
        host: usize,
    ) -> Result<()> {
        let mut drops = self.drops.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut drops);
        let mut rules = String::from("flush chain ip faults in\nflush chain ip faults out\n");
        for drop in drops.iter().filter(|drop| drop.host() == host) {
            match drop {
                DropRule::From(from, _) => {
                    let from = self.ip(*from);
                    rules += &format!("add rule ip faults in iifname eth0 ip saddr {from} drop\n");
                }
                DropRule::All(_) => {
                    rules += "add rule ip faults in iifname eth0 drop\n\
                              add rule ip faults out oifname eth0 drop\n";
                }
            }
        }
        self.filter(host, &rules)
    }
}

impl std::ops::Drop for NetnsHosts {
    fn drop(&mut self) {
        for host in 1..=self.count {
            let _ = ip(&["netns", "del", &self.name(host)]);
        }
        let _ = ip(&["link", "del", &self.bridge()]);
    }
}

/// Runs `act` on a new thread in a network namespace. Sockets that it opens stay in that namespace.
fn run_in_namespace<T: Send>(name: &str, act: impl FnOnce() -> T + Send) -> Result<T> {
    let file = File::open(format!("/run/netns/{name}")).context("the namespace is gone")?;
    std::thread::scope(|scope| {
        let entered = scope.spawn(move || {
            setns(&file, CloneFlags::CLONE_NEWNET)?;
            anyhow::Ok(act())
        });
        entered.join().unwrap_or_else(|_| bail!("the thread in the namespace panicked"))
    })
}

/// Creates a socket with `PROXY_MARK`.
fn marked_socket() -> std::io::Result<TcpStream> {
    use nix::sys::socket::{AddressFamily, SockFlag, SockType, setsockopt, socket, sockopt::Mark};
    let flags = SockFlag::SOCK_CLOEXEC;
    let fd = socket(AddressFamily::Inet, SockType::Stream, flags, None)?;
    setsockopt(&fd, Mark, &PROXY_MARK)?;
    Ok(TcpStream::from(fd))
}

/// Tests that need root.
#[cfg(test)]
mod privileged {
    use std::{io::Read, time::Duration};

    use super::*;
    use crate::link_proxy::{ConnectionSource, LinkConditions, LinkProxy};

    const PORT: u16 = 4041;
    /// The timeout of a connection that is expected to fail.
    const SHORT_TIMEOUT: Duration = Duration::from_millis(300);
    /// The timeout of a connection that is expected to succeed.
    const LONG_TIMEOUT: Duration = Duration::from_secs(20);

    /// Connects from host 1 to host 2 and returns the greeting.
    fn hello(hosts: &NetnsHosts, timeout: Duration) -> Result<String> {
        let address = SocketAddr::from((hosts.ip(2), PORT));
        run_in_namespace(&hosts.name(1), || {
            let mut stream = TcpStream::connect_timeout(&address, timeout)?;
            stream.set_read_timeout(Some(timeout))?;
            let mut text = String::new();
            stream.read_to_string(&mut text)?;
            anyhow::Ok(text)
        })?
    }

    #[test]
    fn packets_between_hosts_pass_the_proxy_and_obey_drop_rules() {
        let hosts = NetnsHosts::new(2, PORT).unwrap();
        let server =
            run_in_namespace(&hosts.name(2), || TcpListener::bind(("0.0.0.0", PORT))).unwrap();
        let server = server.unwrap();
        std::thread::spawn(move || {
            for mut stream in server.incoming().flatten() {
                let _ = stream.write_all(b"hello");
            }
        });
        assert!(hello(&hosts, SHORT_TIMEOUT).is_err(), "there is no relay yet");
        let relay = LinkProxy::new().unwrap();
        let (listener, socket) = hosts.proxy_sockets(1, 2).unwrap();
        let target = SocketAddr::from((hosts.ip(2), PORT));
        relay.serve(listener, ConnectionSource::Node(1), 2, target, Some(socket)).unwrap();
        assert_eq!(hello(&hosts, LONG_TIMEOUT).unwrap(), "hello");
        relay.set(1, 2, LinkConditions::BLACKHOLE);
        assert!(hello(&hosts, SHORT_TIMEOUT).is_err(), "the relay is dark");
        relay.heal();
        for way in [(1, 2), (2, 1)] {
            hosts.block(way.0, way.1).unwrap();
            assert!(hello(&hosts, SHORT_TIMEOUT).is_err(), "{way:?} is dropped");
            hosts.heal().unwrap();
            assert_eq!(hello(&hosts, LONG_TIMEOUT).unwrap(), "hello");
        }
        hosts.isolate(2).unwrap();
        assert!(TcpStream::connect_timeout(&target, SHORT_TIMEOUT).is_err());
        hosts.heal().unwrap();
        TcpStream::connect_timeout(&target, LONG_TIMEOUT).unwrap();
    }
}
