//! Diagnoses why a listener cannot bind: which process owns the port, as far as this user can see,
//! and how to fix it.

use std::{
    fs,
    io::{Error, ErrorKind},
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
};

use nix::unistd::{Uid, User};

/// The reason why a service cannot listen on an address, with a remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BindDiagnosis {
    /// The cause, such as `exim4 (process 812) listens there`.
    pub reason: String,
    /// The corrective action.
    pub remedy: String,
    /// Whether the condition can clear while the server runs, because the port is released or the
    /// address is assigned.
    pub transient: bool,
}

impl BindDiagnosis {
    /// Interprets the error from binding to `address`.
    pub fn from_error(address: SocketAddr, error: &Error) -> Self {
        let (reason, remedy) = match error.kind() {
            ErrorKind::AddrInUse => (
                format!("the port is in use by {}", describe_port_owner(address)),
                format!(
                    "stop that process (`ss -ltnp sport = :{}` as root identifies it), or change \
                     the port with `posthouse ports`; Posthouse binds the port as soon as it is \
                     free",
                    address.port()
                ),
            ),
            ErrorKind::AddrNotAvailable => (
                "the address is not assigned to this machine".to_owned(),
                "correct the address in node.toml or in the network settings; Posthouse binds it \
                 as soon as it is assigned"
                    .to_owned(),
            ),
            ErrorKind::PermissionDenied => (
                error.to_string(),
                "ports below 1024 require the capability CAP_NET_BIND_SERVICE, which the systemd \
                 unit grants; otherwise change the port in node.toml or try --listen loopback"
                    .to_owned(),
            ),
            _ => (error.to_string(), "correct the address in node.toml".to_owned()),
        };
        let transient = matches!(error.kind(), ErrorKind::AddrInUse | ErrorKind::AddrNotAvailable);
        Self { reason, remedy, transient }
    }
}

/// Describes the owner of the socket that conflicts with `address`.
fn describe_port_owner(address: SocketAddr) -> String {
    let tables = ["tcp", "tcp6"].map(|name| fs::read_to_string(format!("/proc/self/net/{name}")));
    let found = tables.iter().flatten().flat_map(|table| table.lines()).find_map(|line| {
        let socket = ListeningSocket::parse(line)?;
        socket.conflicts_with(address).then_some(socket)
    });
    let Some(socket) = found else { return "another process".to_owned() };
    if let Some((process, name)) = find_socket_process(socket.inode) {
        return format!("{name} (process {process})");
    }
    // The service cannot see other users' processes, but it can see their sockets.
    match User::from_uid(Uid::from_raw(socket.user)) {
        Ok(Some(user)) => format!("a process of user {}", user.name),
        _ => format!("a process of user {}", socket.user),
    }
}

/// A listening socket in the kernel's socket table.
#[derive(Debug, PartialEq, Eq)]
struct ListeningSocket {
    address: SocketAddr,
    user: u32,
    inode: u64,
}

impl ListeningSocket {
    /// Parses a line of `/proc/net/tcp` or `tcp6`. Returns `None` unless the socket is listening.
    fn parse(line: &str) -> Option<Self> {
        const LISTEN: &str = "0A";
        let fields: Vec<&str> = line.split_whitespace().collect();
        if *fields.get(3)? != LISTEN {
            return None;
        }
        let (address, port) = fields.get(1)?.split_once(':')?;
        // The address consists of 32-bit words, each in native byte order.
        let words = address.as_bytes().chunks(8).map(|word| {
            let word = u32::from_str_radix(std::str::from_utf8(word).ok()?, 16).ok()?;
            Some(word.to_ne_bytes())
        });
        let bytes = words.collect::<Option<Vec<_>>>()?.concat();
        let ip = match <[u8; 4]>::try_from(bytes.as_slice()) {
            Ok(bytes) => IpAddr::from(Ipv4Addr::from(bytes)),
            Err(_) => Ipv6Addr::from(<[u8; 16]>::try_from(bytes).ok()?).to_canonical(),
        };
        Some(Self {
            address: SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?),
            user: fields.get(7)?.parse().ok()?,
            inode: fields.get(9)?.parse().ok()?,
        })
    }

    fn conflicts_with(&self, wanted: SocketAddr) -> bool {
        let (ours, theirs) = (wanted.ip(), self.address.ip());
        let overlaps = ours == theirs || ours.is_unspecified() || theirs.is_unspecified();
        self.address.port() == wanted.port() && overlaps
    }
}

/// Returns the id and name of the process that has a socket open. Only root can see other users'
/// processes.
fn find_socket_process(inode: u64) -> Option<(u32, String)> {
    let wanted = format!("socket:[{inode}]");
    fs::read_dir("/proc").ok()?.flatten().find_map(|entry| {
        let process: u32 = entry.file_name().to_str()?.parse().ok()?;
        let mut files = fs::read_dir(entry.path().join("fd")).ok()?.flatten();
        files.find(|file| {
            fs::read_link(file.path()).is_ok_and(|link| link.as_os_str() == &*wanted)
        })?;
        let name = fs::read_to_string(entry.path().join("comm")).ok()?;
        Some((process, name.trim().to_owned()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_that_owns_port_is_named() {
        let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = taken.local_addr().unwrap();
        for wanted in [address, SocketAddr::from(([0; 16], address.port()))] {
            let error = std::net::TcpListener::bind(wanted).unwrap_err();
            let problem = BindDiagnosis::from_error(wanted, &error);
            let process = format!("(process {})", std::process::id());
            assert!(problem.reason.contains(&process), "{problem:?}");
            assert!(problem.transient && problem.remedy.contains(&address.port().to_string()));
        }
    }

    #[test]
    fn parses_proc_net_tcp_lines() {
        for (line, address) in [
            (
                "   1: 0100007F:0019 00000000:0000 0A 00000000:00000000 00:00000000 00000000   104        0 9113 1 0",
                Some("127.0.0.1:25"),
            ),
            (
                "   2: 00000000000000000000000001000000:0019 00000000000000000000000000000000:0000 0A 00000000:00000000 00:00000000 00000000   104        0 9113 1 0",
                Some("[::1]:25"),
            ),
            (
                "   3: 0000000000000000FFFF00000100007F:0019 00000000000000000000000000000000:0000 0A 00000000:00000000 00:00000000 00000000   104        0 9113 1 0",
                Some("127.0.0.1:25"),
            ),
            // An established connection and the header line are ignored.
            (
                "   4: 0100007F:0019 0100007F:C350 01 00000000:00000000 00:00000000 00000000   104        0 9113 1 0",
                None,
            ),
            (
                "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid",
                None,
            ),
        ] {
            let found = ListeningSocket::parse(line);
            let expected = address.map(|address| ListeningSocket {
                address: address.parse().unwrap(),
                user: 104,
                inode: 9113,
            });
            assert_eq!(found, expected, "{line}");
        }
    }

    #[test]
    fn unassigned_address_is_transient() {
        let wanted = "192.0.2.1:0".parse().unwrap();
        let error = std::net::TcpListener::bind(wanted).unwrap_err();
        assert!(BindDiagnosis::from_error(wanted, &error).transient, "{error}");
    }
}
