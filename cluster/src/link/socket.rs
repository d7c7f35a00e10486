//! Socket options for links.

use nix::sys::socket::{setsockopt, sockopt::TcpUserTimeout};
use tokio::net::TcpStream;

use super::LinkTiming;

/// Unacknowledged data breaks a connection after this multiple of the idle timeout.
const USER_TIMEOUT_FACTOR: u32 = 4;

/// Sets `TCP_NODELAY` for small frames, and `TCP_USER_TIMEOUT` to bound how long data may stay
/// unacknowledged.
pub(super) fn configure(tcp: &TcpStream, timing: &LinkTiming) {
    if let Err(error) = tcp.set_nodelay(true) {
        tracing::debug!(target: "debug", %error, "TCP_NODELAY");
    }
    let timeout =
        (timing.idle_timeout * USER_TIMEOUT_FACTOR).as_millis().min(u128::from(u32::MAX)) as u32;
    if let Err(error) = setsockopt(tcp, TcpUserTimeout, &timeout) {
        tracing::debug!(target: "debug", %error, "TCP_USER_TIMEOUT");
    }
}
