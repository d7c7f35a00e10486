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
    time::{Instant, timeout, timeout_at},
};

use super::{
    Controller,
    ldap_ping::{self, PingResponse},
    resolve, srv,
};

/// The UDP port of the LDAP ping.
const PORT: u16 = 389;
const MAX_CONCURRENT_PINGS: usize = 6;
/// The timeout for the first response. It is short, because the site only improves the order of the
/// servers.
const PING_TIMEOUT: Duration = Duration::from_millis(600);
const RETRANSMIT_INTERVAL: Duration = Duration::from_millis(250);
const CACHE_TTL: Duration = Duration::from_hours(1);
/// How long no ping is sent after all servers failed to respond.
const NEGATIVE_CACHE_TTL: Duration = Duration::from_mins(10);
const MAX_DATAGRAM_BYTES: usize = 4_096;
/// The maximum length of a site name, which is a DNS label (RFC 1035 §2.3.4).
const MAX_SITE_NAME_LEN: usize = 63;

/// The most recent result by domain, with its expiry.
type SiteCache = HashMap<String, (Instant, Vec<String>)>;

static CACHE: LazyLock<Mutex<SiteCache>> = LazyLock::new(Mutex::default);

/// Returns this node's site, followed by the next closest site. The list is empty if no domain
/// controller has ever reported them.
pub(super) async fn sites(spec: &SourceSpec, hosts: &[String]) -> Vec<String> {
    let domain = spec.directory_domain.to_lowercase();
    let (expiry, known) = CACHE.lock().get(&domain).cloned().unzip();
    if expiry.is_some_and(|expiry| expiry > Instant::now()) {
        return known.unwrap_or_default();
    }
    let mut response = ping_first(&domain, hosts).await;
    if response.is_none() {
        // The domain's records omit read-only controllers. In a branch that is cut off, the only
        // one that responds is usually the branch's name server.
        response = ping_first(&domain, &srv::name_servers()).await;
    }
    let ttl = if response.is_some() { CACHE_TTL } else { NEGATIVE_CACHE_TTL };
    let sites = response.map(valid_site_names).or(known).unwrap_or_default();
    CACHE.lock().insert(domain, (Instant::now() + ttl, sites.clone()));
    sites
}

/// Returns the site names that are safe to use in a DNS query. The datagram is untrusted.
fn valid_site_names(response: PingResponse) -> Vec<String> {
    let is_valid = |name: &String| {
        (1..=MAX_SITE_NAME_LEN).contains(&name.len())
            && name.chars().all(|c| c.is_alphanumeric() || "-_".contains(c))
    };
    let mut sites: Vec<_> =
        [response.client_site, response.next_closest_site].into_iter().filter(is_valid).collect();
    sites.dedup();
    sites
}

/// Pings the hosts concurrently and returns the first response for this domain.
async fn ping_first(domain: &str, hosts: &[String]) -> Option<PingResponse> {
    let mut pings = JoinSet::new();
    for host in hosts.iter().take(MAX_CONCURRENT_PINGS).cloned() {
        let domain = domain.to_owned();
        pings.spawn(async move {
            let controller = Controller { host, port: PORT };
            let address = *resolve(&controller).await.ok()?.first()?;
            ping_one(&domain, address).await
        });
    }
    let deadline = Instant::now() + PING_TIMEOUT;
    while let Ok(Some(result)) = timeout_at(deadline, pings.join_next()).await {
        if let Ok(Some(response)) = result {
            return Some(response);
        }
    }
    None
}

async fn ping_one(domain: &str, address: SocketAddr) -> Option<PingResponse> {
    let any: SocketAddr = match address {
        SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
        SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
    };
    let socket = UdpSocket::bind(any).await.ok()?;
    // A connected socket ignores datagrams from other addresses.
    socket.connect(address).await.ok()?;
    let request = ldap_ping::encode_request(domain);
    let mut datagram = vec![0; MAX_DATAGRAM_BYTES];
    loop {
        socket.send(&request).await.ok()?;
        let Ok(received) = timeout(RETRANSMIT_INTERVAL, socket.recv(&mut datagram)).await else {
            continue;
        };
        let response = ldap_ping::parse_response(datagram.get(..received.ok()?)?)?;
        return response.domain.eq_ignore_ascii_case(domain).then_some(response);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_dns_labels_are_accepted_as_sites() {
        let sites = |own: &str, next: &str| {
            valid_site_names(PingResponse {
                client_site: own.into(),
                next_closest_site: next.into(),
                ..PingResponse::default()
            })
        };
        assert_eq!(sites("Berlin", "Potsdam-1"), ["Berlin", "Potsdam-1"]);
        assert_eq!(sites("Berlin", "Berlin"), ["Berlin"]);
        assert_eq!(sites("", "Zürich"), ["Zürich"]);
        for bad in ["a.evil.test", "a b", "a\0", &"x".repeat(64)] {
            assert!(sites(bad, "").is_empty(), "{bad}");
        }
    }

    #[tokio::test]
    async fn lost_ping_is_retransmitted() {
        let server = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let address = server.local_addr().unwrap();
        let responder = tokio::spawn(async move {
            let mut bytes = [0; 512];
            // Drop the first request.
            let _ = server.recv_from(&mut bytes).await.unwrap();
            let (length, from) = server.recv_from(&mut bytes).await.unwrap();
            assert_eq!(bytes[..length], ldap_ping::encode_request("ad.example.test"));
            server.send_to(ldap_ping::tests::SAMBA_RESPONSE, from).await.unwrap();
        });
        let response = ping_one("ad.example.test", address).await.unwrap();
        assert_eq!(response.client_site, "Default-First-Site-Name");
        responder.await.unwrap();
    }
}
