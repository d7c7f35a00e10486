//! Announces addresses to the other hosts on a link, and probes for hosts that use an address.

use std::net::IpAddr;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{
    AddressFamily, LinkAddr, MsgFlags, SockFlag, SockProtocol, SockType, bind, recv, sendto, socket,
};

use crate::frames::{self, Mac};

const PROBE_COUNT: usize = 3;
/// RFC 5227 waits one to two seconds between probes, which is too long for an interactive request.
const PROBE_INTERVAL: Duration = Duration::from_millis(300);

/// A packet socket that only sends. It stays open because closing a packet socket is slow.
pub(crate) struct Announcer(OwnedFd);

impl Announcer {
    pub(crate) fn open() -> Result<Self> {
        packet_socket(None).map(Self)
    }

    /// Tells the hosts on the link that `interface` now has `address`.
    pub(crate) fn announce(&self, interface: &str, address: IpAddr) -> Result<()> {
        let (link, mac) = link_address(interface)?;
        send(&self.0, &link, &frames::announcement(mac, address))
    }
}

/// Returns the MAC address of another host that answers for `address` on the link of `interface`.
pub(crate) fn find_owner(interface: &str, address: IpAddr) -> Result<Option<String>> {
    let (link, own_mac) = link_address(interface)?;
    let socket = packet_socket(Some(SockProtocol::EthAll))?;
    bind(socket.as_raw_fd(), &link)?;
    let mut frame = [0; 128];
    for _ in 0..PROBE_COUNT {
        send(&socket, &link, &frames::probe(own_mac, address))?;
        let deadline = Instant::now() + PROBE_INTERVAL;
        while let Some(remaining) = deadline.checked_duration_since(Instant::now()) {
            let mut readable = [PollFd::new(socket.as_fd(), PollFlags::POLLIN)];
            poll(&mut readable, PollTimeout::try_from(remaining)?)?;
            let length = match recv(socket.as_raw_fd(), &mut frame, MsgFlags::empty()) {
                Err(Errno::EAGAIN) => continue,
                received => received?,
            };
            let owner = frames::claimant(&frame[..length], address).filter(|mac| *mac != own_mac);
            if let Some(mac) = owner {
                return Ok(Some(mac.map(|byte| format!("{byte:02x}")).join(":")));
            }
        }
    }
    Ok(None)
}

fn packet_socket(receives: Option<SockProtocol>) -> Result<OwnedFd> {
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    socket(AddressFamily::Packet, SockType::Raw, flags, receives)
        .context("cannot open a packet socket, which requires the capability CAP_NET_RAW")
}

fn link_address(interface: &str) -> Result<(LinkAddr, Mac)> {
    nix::ifaddrs::getifaddrs()?
        .filter(|entry| entry.interface_name == interface)
        .find_map(|entry| entry.address?.as_link_addr().copied())
        .and_then(|link| Some((link, link.addr()?)))
        .with_context(|| format!("the interface {interface} has no MAC address"))
}

fn send(socket: &OwnedFd, link: &LinkAddr, frame: &[u8]) -> Result<()> {
    sendto(socket.as_raw_fd(), frame, link, MsgFlags::empty())
        .context("cannot send an ARP or neighbour discovery packet")?;
    Ok(())
}
