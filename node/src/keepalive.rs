//! TCP keepalive for idle connections.

use std::os::fd::AsFd;

use nix::sys::socket::{setsockopt, sockopt};

/// The idle time before the first probe. It is below the 5 minutes after which cheap routers drop
/// idle connections.
const SILENCE: u32 = 240;
/// The interval between unanswered probes.
const AGAIN: u32 = 30;
/// The number of unanswered probes after which the connection is dropped.
const QUESTIONS: u32 = 5;

/// Enables TCP keepalive on a listening socket. Accepted connections inherit the options, so this
/// one function covers all services.
pub(crate) fn keep_alive(listener: &impl AsFd) -> nix::Result<()> {
    setsockopt(listener, sockopt::TcpKeepIdle, &SILENCE)?;
    setsockopt(listener, sockopt::TcpKeepInterval, &AGAIN)?;
    setsockopt(listener, sockopt::TcpKeepCount, &QUESTIONS)?;
    setsockopt(listener, sockopt::KeepAlive, &true)
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use nix::sys::socket::getsockopt;

    use super::*;

    #[test]
    fn what_a_listener_takes_is_kept_alive() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        keep_alive(&listener).unwrap();
        let _client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (taken, _) = listener.accept().unwrap();
        assert!(getsockopt(&taken, sockopt::KeepAlive).unwrap());
        assert_eq!(getsockopt(&taken, sockopt::TcpKeepIdle).unwrap(), SILENCE);
        assert_eq!(getsockopt(&taken, sockopt::TcpKeepInterval).unwrap(), AGAIN);
        assert_eq!(getsockopt(&taken, sockopt::TcpKeepCount).unwrap(), QUESTIONS);
    }
}
