//! Closes the connections to an address that is about to leave this machine.
//!
//! An idle client, such as one in IMAP IDLE, would otherwise wait on a dead connection until its own
//! timeout. The sockets are found through the process's file descriptors, which covers every
//! protocol without a second registry of connections.

use std::{fs, io, net::IpAddr, os::fd::RawFd};

use nix::sys::socket::{Shutdown, SockaddrStorage, getpeername, getsockname, shutdown};

/// Shuts down the connections whose local address is one of `addresses`, and returns their number.
/// Their tasks then see the end of the stream. This function blocks.
pub(super) fn close_connections(addresses: &[IpAddr]) -> io::Result<usize> {
    let entries = fs::read_dir("/proc/self/fd")?.flatten();
    let descriptors = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let matching = descriptors
        .filter(|socket| local_address(*socket).is_some_and(|local| addresses.contains(&local)));
    Ok(matching.filter(|socket| shutdown(*socket, Shutdown::Both).is_ok()).count())
}

/// Returns the local IP address of a connected socket, and `None` for a listener or a file.
fn local_address(socket: RawFd) -> Option<IpAddr> {
    getpeername::<SockaddrStorage>(socket).ok()?;
    let local = getsockname::<SockaddrStorage>(socket).ok()?;
    let v4 = local.as_sockaddr_in().map(|v4| IpAddr::V4(v4.ip()));
    v4.or_else(|| local.as_sockaddr_in6().map(|v6| v6.ip().to_canonical()))
}

#[cfg(test)]
mod tests {
    use std::{
        io::{Read, Write},
        net::{TcpListener, TcpStream},
    };

    use super::*;

    #[test]
    fn only_connections_to_the_address_are_closed() {
        let connect = |listener: &TcpListener| {
            let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            (client, listener.accept().unwrap().0)
        };
        let floating = TcpListener::bind("127.0.0.29:0").unwrap();
        let (mut closed, _server) = connect(&floating);
        let (mut open, mut server) = connect(&TcpListener::bind("127.0.0.1:0").unwrap());

        assert_eq!(close_connections(&[[127, 0, 0, 29].into()]).unwrap(), 1);
        assert_eq!(closed.read(&mut [0]).unwrap(), 0);
        server.write_all(b"+").unwrap();
        assert_eq!(open.read(&mut [0]).unwrap(), 1);
        connect(&floating);
    }
}
