//! Finds the node that opened a loopback connection by looking up the socket's owning process in
//! `/proc`.

use std::{
    fs,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex, PoisonError},
};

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
        let (address, to) = (hex(address)?, hex(to)?);
        let table = fs::read_to_string("/proc/net/tcp").ok()?;
        // The table has thousands of rows during a test run, so only the matching one is split.
        let (_, row) = table.split_once(&format!(" {address} {to} "))?;
        let inode = row.split_whitespace().nth(6)?;
        let wanted = format!("socket:[{inode}]");
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        all.into_iter().find(|(_, pid)| owns_socket(*pid, &wanted)).map(|(node, _)| node)
    }
}

fn owns_socket(pid: u32, socket: &str) -> bool {
    let Ok(open) = fs::read_dir(format!("/proc/{pid}/fd")) else { return false };
    open.flatten()
        .any(|entry| fs::read_link(entry.path()).is_ok_and(|link| link.to_str() == Some(socket)))
}

/// Formats an address as in `/proc/net/tcp`: the IP address in host byte order, and the port.
fn hex(address: SocketAddr) -> Option<String> {
    let IpAddr::V4(ip) = address.ip() else { return None };
    Some(format!("{:08X}:{:04X}", u32::from_le_bytes(ip.octets()), address.port()))
}
