//! Determines this node's Active Directory site by pinging domain controllers, which requires no
//! authentication (MS-ADTS §6.3.3, §6.3.5).

use std::{
    collections::HashMap,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::LazyLock,
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_directory::SourceSpec;
use tokio::{
    net::UdpSocket,
    task::JoinSet,
    time::{Instant, timeout},
};

use super::{
    Controller, addresses,
    ping::{self, Pong},
};

/// The UDP port of the LDAP ping.
const PORT: u16 = 389;
const AT_ONCE: usize = 6;
/// The timeout for the first response. It is short, because the site only improves the order of the
/// servers.
const PATIENCE: Duration = Duration::from_millis(600);
const AGAIN: Duration = Duration::from_millis(250);
const KNOWN_FOR: Duration = Duration::from_hours(1);
/// How long no ping is sent after all servers failed to respond.
const UNKNOWN_FOR: Duration = Duration::from_mins(10);
const MAX_ANSWER: usize = 4_096;
/// The maximum length of a site name, which is a DNS label (RFC 1035 §2.3.4).
const MAX_SITE: usize = 63;

/// The most recent result by domain, with its time.
type Known = HashMap<String, (Instant, Vec<String>)>;

static KNOWN: LazyLock<Mutex<Known>> = LazyLock::new(Mutex::default);

/// Returns this node's site, followed by the next closest site. The list is empty if no domain
/// controller reports them.
pub(super) async fn sites(spec: &SourceSpec, hosts: &[String]) -> Vec<String> {
    let domain = spec.directory_domain.to_lowercase();
    if let Some((at, sites)) = KNOWN.lock().get(&domain) {
        let good_for = if sites.is_empty() { UNKNOWN_FOR } else { KNOWN_FOR };
        if at.elapsed() < good_for {
            return sites.clone();
        }
    }
    let heard = timeout(PATIENCE, ask(&domain, hosts)).await.ok().flatten();
    let sites = heard.map(sites_of).unwrap_or_default();
    KNOWN.lock().insert(domain, (Instant::now(), sites.clone()));
    sites
}

/// Returns the site names that are safe to use in a DNS query. The datagram is untrusted.
fn sites_of(pong: Pong) -> Vec<String> {
    let good = |name: &String| {
        (1..=MAX_SITE).contains(&name.len())
            && name.chars().all(|c| c.is_alphanumeric() || "-_".contains(c))
    };
    let mut sites: Vec<_> = [pong.own_site, pong.next_site].into_iter().filter(good).collect();
    sites.dedup();
    sites
}

/// Pings the hosts concurrently and returns the first response for this domain.
async fn ask(domain: &str, hosts: &[String]) -> Option<Pong> {
    let mut asked = JoinSet::new();
    for host in hosts.iter().take(AT_ONCE).cloned() {
        let domain = domain.to_owned();
        asked.spawn(async move {
            let controller = Controller { host, port: PORT };
            let address = *addresses(&controller).await.ok()?.first()?;
            ask_one(&domain, address).await
        });
    }
    while let Some(answer) = asked.join_next().await {
        if let Ok(Some(pong)) = answer {
            return Some(pong);
        }
    }
    None
}

async fn ask_one(domain: &str, address: SocketAddr) -> Option<Pong> {
    let any: SocketAddr = match address {
        SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
        SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
    };
    let socket = UdpSocket::bind(any).await.ok()?;
    // A connected socket ignores datagrams from other addresses.
    socket.connect(address).await.ok()?;
    let question = ping::question(domain);
    let mut datagram = vec![0; MAX_ANSWER];
    loop {
        socket.send(&question).await.ok()?;
        let Ok(received) = timeout(AGAIN, socket.recv(&mut datagram)).await else { continue };
        let pong = ping::answer(datagram.get(..received.ok()?)?)?;
        return pong.domain.eq_ignore_ascii_case(domain).then_some(pong);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_that_fit_into_a_query_are_taken() {
        let sites = |own: &str, next: &str| {
            sites_of(Pong { own_site: own.into(), next_site: next.into(), ..Pong::default() })
        };
        assert_eq!(sites("Berlin", "Potsdam-1"), ["Berlin", "Potsdam-1"]);
        assert_eq!(sites("Berlin", "Berlin"), ["Berlin"]);
        assert_eq!(sites("", "Zürich"), ["Zürich"]);
        for bad in ["a.evil.test", "a b", "a\0", &"x".repeat(64)] {
            assert!(sites(bad, "").is_empty(), "{bad}");
        }
    }

    #[tokio::test]
    async fn the_first_answer_for_the_domain_counts_and_silence_is_borne() {
        let server = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let address = server.local_addr().unwrap();
        let answers = tokio::spawn(async move {
            let mut bytes = [0; 512];
            // Drop the first request.
            let _ = server.recv_from(&mut bytes).await.unwrap();
            let (length, from) = server.recv_from(&mut bytes).await.unwrap();
            assert_eq!(bytes[..length], ping::question("ad.example.test"));
            server.send_to(ping::tests::ANSWER, from).await.unwrap();
        });
        let pong = ask_one("ad.example.test", address).await.unwrap();
        assert_eq!(pong.own_site, "Default-First-Site-Name");
        answers.await.unwrap();
    }
}
