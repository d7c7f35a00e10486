//! TCP keepalive for idle connections.

use std::os::fd::AsFd;

use nix::sys::socket::{setsockopt, sockopt};

/// The idle time before the first probe. It is below the 5 minutes after which cheap routers drop
/// idle connections.
const IDLE_SECONDS: u32 = 240;
/// The interval between unanswered probes.
const PROBE_INTERVAL_SECONDS: u32 = 30;
/// The number of unanswered probes after which the connection is dropped.
const MAX_PROBES: u32 = 5;

/// Enables TCP keepalive on a listening socket. Accepted connections inherit the options, so this
/// one function covers all services.
pub(crate) fn enable_keepalive(listener: &impl AsFd) -> nix::Result<()> {
    setsockopt(listener, sockopt::TcpKeepIdle, &IDLE_SECONDS)?;
    setsockopt(listener, sockopt::TcpKeepInterval, &PROBE_INTERVAL_SECONDS)?;
    setsockopt(listener, sockopt::TcpKeepCount, &MAX_PROBES)?;
    setsockopt(listener, sockopt::KeepAlive, &true)
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use nix::sys::socket::getsockopt;

    use super::*;

    #[test]
    fn accepted_connections_inherit_keepalive() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        enable_keepalive(&listener).unwrap();
        let _client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (accepted, _) = listener.accept().unwrap();
        assert!(getsockopt(&accepted, sockopt::KeepAlive).unwrap());
        assert_eq!(getsockopt(&accepted, sockopt::TcpKeepIdle).unwrap(), IDLE_SECONDS);
        assert_eq!(
            getsockopt(&accepted, sockopt::TcpKeepInterval).unwrap(),
            PROBE_INTERVAL_SECONDS
        );
        assert_eq!(getsockopt(&accepted, sockopt::TcpKeepCount).unwrap(), MAX_PROBES);
    }
}
