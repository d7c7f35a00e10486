//! TCP connections and socket options for links.

use std::{future::Future, io, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use nix::sys::socket::{setsockopt, sockopt::TcpUserTimeout};
use tokio::net::{TcpStream, lookup_host};

use super::LinkTiming;
use crate::env::Clock;

/// Unacknowledged data breaks a connection after this multiple of the idle timeout.
const USER_TIMEOUT_FACTOR: u32 = 4;
/// The interval at which an unanswered connection attempt is joined by a new one. The kernel waits
/// up to several seconds before it retransmits a SYN, which would prolong a network outage.
const CONNECT_INTERVAL: Duration = Duration::from_millis(500);

/// Opens a TCP connection. The caller limits how long this may take.
pub(super) async fn connect(clock: &dyn Clock, address: &str) -> io::Result<TcpStream> {
    let resolved: Vec<_> = lookup_host(address).await?.collect();
    first_to_finish(clock, || TcpStream::connect(resolved.as_slice())).await
}

/// Starts an attempt every [`CONNECT_INTERVAL`], and returns the first result of any of them.
async fn first_to_finish<F: Future>(clock: &dyn Clock, attempt: impl Fn() -> F) -> F::Output {
    let mut attempts = FuturesUnordered::new();
    loop {
        attempts.push(attempt());
        tokio::select! {
            biased;
            Some(result) = attempts.next() => return result,
            () = clock.sleep(CONNECT_INTERVAL) => {}
        }
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn attempt_after_an_outage_does_not_wait_for_earlier_ones() {
        let clock = &*crate::sim::paused_environment().clock;
        let outage = CONNECT_INTERVAL * 5 / 2;
        let attempt = || async {
            let started = clock.monotonic();
            if started < outage {
                clock.sleep(Duration::from_secs(60)).await;
            }
            started
        };
        let started = first_to_finish(clock, attempt).await;
        assert!((outage..outage + CONNECT_INTERVAL).contains(&started), "{started:?}");
    }
}
