//! Finds the node that opened a loopback connection by looking up the socket's owning process in
//! `/proc`.

use std::{
    fs,
    io::{Read, Write},
    net::{SocketAddr, SocketAddrV4},
    sync::{Arc, Mutex, PoisonError},
};

use nix::{
    libc,
    sys::socket::{AddressFamily, SockFlag, SockProtocol, SockType, socket},
};

/// The netlink message type of a socket lookup and of its reply.
const SOCK_DIAG_BY_FAMILY: u16 = 20;

/// The process ids of the running nodes, by node number.
#[derive(Clone, Debug, Default)]
pub struct NodePids(Arc<Mutex<Vec<(usize, u32)>>>);

impl NodePids {
    /// Sets the process id of a node. Zero means that the node is not running.
    pub fn set(&self, node: usize, pid: u32) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|(other, _)| *other != node);
        if pid != 0 {
            all.push((node, pid));
        }
    }

    /// Returns the node that owns the socket with the local address `address` and the peer `to`.
    pub(super) fn owner(&self, address: SocketAddr, to: SocketAddr) -> Option<usize> {
        let wanted = format!("socket:[{}]", socket_inode(address, to)?);
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        all.into_iter().find(|(_, pid)| owns_socket(*pid, &wanted)).map(|(node, _)| node)
    }
}

fn owns_socket(pid: u32, socket: &str) -> bool {
    let Ok(open) = fs::read_dir(format!("/proc/{pid}/fd")) else { return false };
    open.flatten()
        .any(|entry| fs::read_link(entry.path()).is_ok_and(|link| link.to_str() == Some(socket)))
}

/// Looks up one TCP socket with sock_diag(7). Reading `/proc/net/tcp` would scan all sockets of the
/// machine, and delay the proxy's other connections meanwhile.
fn socket_inode(local: SocketAddr, peer: SocketAddr) -> Option<u32> {
    let (SocketAddr::V4(local), SocketAddr::V4(peer)) = (local, peer) else { return None };
    let (flags, protocol) = (SockFlag::SOCK_CLOEXEC, SockProtocol::NetlinkSockDiag);
    let netlink = socket(AddressFamily::Netlink, SockType::Datagram, flags, protocol).ok()?;
    let mut netlink = fs::File::from(netlink);
    netlink.write_all(&diag_request(local, peer)).ok()?;
    // The reply is a `nlmsghdr` and an `inet_diag_msg`, whose last field is the inode.
    let mut reply = [0; 88];
    let length = netlink.read(&mut reply).ok()?;
    let is_found = length == reply.len() && reply[4..6] == SOCK_DIAG_BY_FAMILY.to_ne_bytes();
    is_found.then_some(u32::from_ne_bytes(*reply.last_chunk()?))
}

/// Encodes a `nlmsghdr` and an `inet_diag_req_v2`.
fn diag_request(local: SocketAddrV4, peer: SocketAddrV4) -> Vec<u8> {
    let (length, sequence_and_port) = (72u32.to_ne_bytes(), [0; 8]);
    let (all_states, padding, any_interface, no_cookie) = ([0xff; 4], [0; 12], [0; 4], [0xff; 8]);
    [
        length.as_slice(),
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &(libc::NLM_F_REQUEST as u16).to_ne_bytes(),
        &sequence_and_port,
        &[libc::AF_INET as u8, libc::IPPROTO_TCP as u8, 0, 0],
        &all_states,
        &local.port().to_be_bytes(),
        &peer.port().to_be_bytes(),
        &local.ip().octets(),
        &padding,
        &peer.ip().octets(),
        &padding,
        &any_interface,
        &no_cookie,
    ]
    .concat()
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn connection_belongs_to_the_node_whose_process_opened_it() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let to = listener.local_addr().unwrap();
        let stream = TcpStream::connect(to).unwrap();
        let (from, pids) = (stream.local_addr().unwrap(), NodePids::default());
        pids.set(1, std::os::unix::process::parent_id());
        assert_eq!(pids.owner(from, to), None);
        pids.set(2, std::process::id());
        assert_eq!(pids.owner(from, to), Some(2));
        assert_eq!(pids.owner(from, from), None);
    }
}
