//! Determines the client of a request that a trusted reverse proxy has forwarded.

use std::net::{IpAddr, SocketAddr};

use axum::http::{HeaderMap, HeaderName};
use posthouse_net::Endpoints;

const X_FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
/// The maximum number of entries that are examined.
const MAX_HOPS: usize = 16;

/// Returns the client's address, or `None` if the request does not come from a trusted proxy.
///
/// Each proxy appends the address from which it received the request, and a client can send any
/// entries before those. The list is therefore read from the right, up to the first address that is
/// not a trusted proxy. If it ends earlier, the last proxy counts as the client.
pub(crate) fn forwarded_client(
    connection: Endpoints,
    headers: &HeaderMap,
    is_trusted: impl Fn(IpAddr) -> bool,
) -> Option<SocketAddr> {
    let is_trusted = |address: SocketAddr| is_trusted(address.ip().to_canonical());
    // The command line must keep working if a proxy on this machine shares its address.
    let is_local_process = connection.is_from_localhost() && !headers.contains_key(X_FORWARDED_FOR);
    if is_local_process || !is_trusted(connection.remote) {
        return None;
    }
    // The values are split as bytes, so that invalid text from the client does not hide the entry
    // that the proxy has appended to it.
    let fields = headers.get_all(X_FORWARDED_FOR).into_iter().rev();
    let entries = fields.flat_map(|field| field.as_bytes().rsplit(|byte| *byte == b','));
    let mut client = connection.remote;
    for reported in entries.take(MAX_HOPS).map_while(parse_entry) {
        client = Endpoints { remote: client, ..connection }.reported_client(reported);
        if !is_trusted(client) {
            break;
        }
    }
    Some(client)
}

/// Parses an IP address. Some proxies append the client's port.
fn parse_entry(entry: &[u8]) -> Option<SocketAddr> {
    let text = std::str::from_utf8(entry).ok()?.trim();
    text.parse().or_else(|_| text.parse().map(|address| SocketAddr::new(address, 0))).ok()
}

/// Checks that nothing which a client sends changes the address that the proxy appends.
#[doc(hidden)]
pub fn fuzz_forwarded_for(forged: &[u8]) {
    let Ok(field) = [forged, b", 192.0.2.7"].concat().try_into() else { return };
    let proxy = SocketAddr::from(([10, 0, 0, 5], 1));
    let local = SocketAddr::from(([10, 0, 0, 11], 443));
    let connection = Endpoints { remote: proxy, local, route: posthouse_net::Route::Direct };
    let headers: HeaderMap = HeaderMap::from_iter([(X_FORWARDED_FOR, field)]);
    let client = forwarded_client(connection, &headers, |address| address == proxy.ip());
    assert_eq!(client, Some(SocketAddr::from(([192, 0, 2, 7], 0))));
    // With every address trusted, the forged entries are parsed too.
    let client = forwarded_client(connection, &headers, |_| true);
    assert!(client.is_some_and(|client| !client.ip().to_canonical().is_loopback()));
}

#[cfg(test)]
mod tests {
    use posthouse_net::Route;
    use proptest::prelude::*;

    use super::*;

    fn client(remote: &str, fields: &[&str]) -> Option<String> {
        let remote = SocketAddr::new(remote.parse().unwrap(), 1);
        let local = "10.0.0.11:443".parse().unwrap();
        let mut headers = HeaderMap::new();
        for field in fields {
            headers.append(X_FORWARDED_FOR, field.parse().unwrap());
        }
        let is_trusted = |address: IpAddr| {
            ["10.0.0.5", "10.0.0.6", "127.0.0.1"].contains(&&*address.to_string())
        };
        let connection = Endpoints { remote, local, route: Route::Direct };
        forwarded_client(connection, &headers, is_trusted).map(|client| client.ip().to_string())
    }

    #[test]
    fn client_is_the_rightmost_untrusted_address() {
        for (fields, expected) in [
            (&["192.0.2.7"][..], "192.0.2.7"),
            (&["198.51.100.1, 192.0.2.7"], "192.0.2.7"),
            (&["198.51.100.1", "192.0.2.7"], "192.0.2.7"),
            (&["198.51.100.1,192.0.2.7", "10.0.0.6"], "192.0.2.7"),
            (&["192.0.2.7:50000"], "192.0.2.7"),
            (&["2001:db8::7"], "2001:db8::7"),
            (&["[2001:db8::7]:50000"], "2001:db8::7"),
            (&["10.0.0.6"], "10.0.0.6"),
            (&["192.0.2.7, unknown"], "10.0.0.5"),
            (&["127.0.0.1"], "10.0.0.5"),
            (&[], "10.0.0.5"),
        ] {
            assert_eq!(client("10.0.0.5", fields).as_deref(), Some(expected), "{fields:?}");
        }
    }

    #[test]
    fn header_from_untrusted_address_is_ignored() {
        assert_eq!(client("192.0.2.7", &["198.51.100.1, 10.0.0.5"]), None);
    }

    #[test]
    fn local_request_is_forwarded_only_if_it_has_the_header() {
        assert_eq!(client("127.0.0.1", &[]), None);
        assert_eq!(client("127.0.0.1", &["127.0.0.1"]).as_deref(), Some("127.0.0.1"));
    }

    proptest! {
        #[test]
        fn forged_entries_do_not_change_the_client(
            forged in r"((127\.0\.0\.1|10\.0\.0\.5|::1|\[::1\]:1|[ -~ä]{0,6}), ?){0,20}",
        ) {
            fuzz_forwarded_for(forged.trim_end_matches([',', ' ']).as_bytes());
        }
    }
}
