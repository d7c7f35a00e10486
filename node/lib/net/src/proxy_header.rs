//! The header of the PROXY protocol, version 2, in which a proxy reports the addresses of the
//! connection that it relays (<https://www.haproxy.org/download/2.6/doc/proxy-protocol.txt>).

use std::{
    io,
    net::{IpAddr, SocketAddr},
};

use tokio::io::{AsyncRead, AsyncReadExt};

const SIGNATURE: &[u8; PREFIX_LEN] = b"\r\n\r\n\0\r\nQUIT\n";
/// The number of bytes from which [`detect_version`] recognises a header.
pub(crate) const PREFIX_LEN: usize = 12;

/// Version 2 with the command LOCAL.
const LOCAL: u8 = 0x20;
/// Version 2 with the command PROXY.
const PROXY: u8 = 0x21;
const TCP_OVER_IPV4: u8 = 0x11;
const TCP_OVER_IPV6: u8 = 0x21;

/// The content of a header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProxyHeader {
    /// The proxy opened the connection for itself, typically as a health check.
    Local,
    /// The proxy relays a connection from `source` to `destination`.
    Proxy { source: SocketAddr, destination: SocketAddr },
}

/// The reason why a connection is refused under the PROXY protocol.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProxyError {
    #[error(
        "the trusted proxy sent no PROXY header; configure it to send one (send-proxy-v2 in \
         HAProxy), or remove this service from proxy.protocol_services"
    )]
    Missing,
    #[error(
        "the proxy sent a PROXY header of version 1; configure it to send version 2 \
         (send-proxy-v2 in HAProxy)"
    )]
    Version1,
    #[error("the PROXY header is invalid: {0}")]
    Invalid(&'static str),
    #[error(
        "a PROXY header is not accepted from this address on this port; if the address belongs \
         to your proxy, check proxy.protocol_networks and proxy.protocol_services"
    )]
    Untrusted,
    #[error("too many connections are waiting for a PROXY header")]
    TooManyPending,
    #[error("the connection ended before its PROXY header was complete: {0}")]
    Closed(#[from] io::Error),
}

/// Returns the version of the header with which a connection begins, if it begins with one.
pub(crate) fn detect_version(prefix: &[u8]) -> Option<u8> {
    if prefix.starts_with(SIGNATURE) {
        return Some(2);
    }
    // The word PROXY alone is not enough, because it is also a valid IMAP tag.
    (prefix.starts_with(b"PROXY TCP") || prefix.starts_with(b"PROXY UNK")).then_some(1)
}

/// Reads exactly one header, so that the client's first byte remains in the stream. The caller
/// applies the timeout.
pub(crate) async fn read(stream: &mut (impl AsyncRead + Unpin)) -> Result<ProxyHeader, ProxyError> {
    let mut prefix = [0; PREFIX_LEN];
    stream.read_exact(&mut prefix).await?;
    match detect_version(&prefix) {
        Some(2) => {}
        Some(_) => return Err(ProxyError::Version1),
        None => return Err(ProxyError::Missing),
    }
    let mut fields = [0; 4];
    stream.read_exact(&mut fields).await?;
    let [command, family, length @ ..] = fields;
    let mut payload = vec![0; usize::from(u16::from_be_bytes(length))];
    stream.read_exact(&mut payload).await?;
    let header = match (command, family) {
        (LOCAL, _) => Some(ProxyHeader::Local),
        (PROXY, TCP_OVER_IPV4) => parse_addresses::<4>(&payload),
        (PROXY, TCP_OVER_IPV6) => parse_addresses::<16>(&payload),
        // The specification permits falling back to the proxy's own address, but an unknown client
        // would then be treated as a device on the private network.
        (PROXY, _) => return Err(ProxyError::Invalid("it does not describe a TCP connection")),
        _ => return Err(ProxyError::Invalid("its version or command is unknown")),
    };
    header.ok_or(ProxyError::Invalid("it is too short for its addresses"))
}

/// Parses two addresses of `N` bytes and two ports. The TLVs that follow them are ignored.
fn parse_addresses<const N: usize>(payload: &[u8]) -> Option<ProxyHeader>
where
    IpAddr: From<[u8; N]>,
{
    let (source, rest) = payload.split_first_chunk::<N>()?;
    let (destination, rest) = rest.split_first_chunk::<N>()?;
    let (source_port, rest) = rest.split_first_chunk::<2>()?;
    let destination_port = rest.first_chunk::<2>()?;
    let address = |ip: &[u8; N], port: &[u8; 2]| {
        SocketAddr::new(IpAddr::from(*ip).to_canonical(), u16::from_be_bytes(*port))
    };
    Some(ProxyHeader::Proxy {
        source: address(source, source_port),
        destination: address(destination, destination_port),
    })
}

/// Runs [`read`] on a slice, which is never pending.
fn read_slice(input: &mut &[u8]) -> Result<ProxyHeader, ProxyError> {
    use std::task::{Context, Poll, Waker};
    match std::pin::pin!(read(input)).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => unreachable!("reading from a slice does not wait"),
    }
}

/// Checks that an accepted header consumes exactly its announced length, and that no shorter input
/// is accepted.
#[doc(hidden)]
pub fn fuzz_proxy_header(input: &[u8]) {
    let mut rest = input;
    let Ok(header) = read_slice(&mut rest) else { return };
    let length = 16 + usize::from(u16::from_be_bytes([input[14], input[15]]));
    assert!(input.starts_with(SIGNATURE));
    assert_eq!(rest, &input[length..]);
    assert_eq!(read_slice(&mut &input[..length]).ok(), Some(header));
    assert!(read_slice(&mut &input[..length - 1]).is_err());
}

#[cfg(test)]
pub(crate) mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    fn encode(command: u8, family: u8, payload: &[u8]) -> Vec<u8> {
        let length = u16::try_from(payload.len()).unwrap().to_be_bytes();
        [&SIGNATURE[..], &[command, family], &length, payload].concat()
    }

    pub(crate) fn encode_local() -> Vec<u8> {
        encode(LOCAL, 0, &[])
    }

    pub(crate) fn encode_proxy(from: SocketAddr, to: SocketAddr, tlvs: &[u8]) -> Vec<u8> {
        let octets = |address: SocketAddr| match address.ip() {
            IpAddr::V4(ip) => ip.octets().to_vec(),
            IpAddr::V6(ip) => ip.octets().to_vec(),
        };
        let ports = [from.port().to_be_bytes(), to.port().to_be_bytes()].concat();
        let family = if from.is_ipv4() { TCP_OVER_IPV4 } else { TCP_OVER_IPV6 };
        encode(PROXY, family, &[octets(from), octets(to), ports, tlvs.to_vec()].concat())
    }

    #[test]
    fn addresses_and_ports_are_in_network_byte_order() {
        let input = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c\xc0\0\x02\x07\xcb\0\x71\x0a\xc3\x50\0\x19";
        let source = "192.0.2.7:50000".parse().unwrap();
        let destination = "203.0.113.10:25".parse().unwrap();
        let header = read_slice(&mut &input[..]).unwrap();
        assert_eq!(header, ProxyHeader::Proxy { source, destination });
    }

    #[test]
    fn local_header_ignores_its_addresses() {
        for input in [encode_local(), encode(LOCAL, TCP_OVER_IPV4, &[1; 12])] {
            assert_eq!(read_slice(&mut &input[..]).unwrap(), ProxyHeader::Local);
        }
    }

    #[test]
    fn errors_name_the_cause() {
        for (input, expected) in [
            (b"PROXY TCP4 192.0.2.7 203.0.113.10 50000 25\r\n".to_vec(), "of version 1"),
            (b"PROXY UNKNOWN\r\n".to_vec(), "of version 1"),
            (b"PROXY CAPABILITY\r\n".to_vec(), "sent no PROXY header"),
            (b"EHLO client.example\r\n".to_vec(), "sent no PROXY header"),
            (encode(0x22, TCP_OVER_IPV4, &[0; 12]), "version or command"),
            (encode(0x31, TCP_OVER_IPV4, &[0; 12]), "version or command"),
            (encode(PROXY, 0x00, &[]), "not describe a TCP connection"),
            (encode(PROXY, 0x12, &[0; 12]), "not describe a TCP connection"),
            (encode(PROXY, TCP_OVER_IPV4, &[0; 11]), "too short"),
            (encode(PROXY, TCP_OVER_IPV6, &[0; 35]), "too short"),
            (SIGNATURE.to_vec(), "ended before"),
        ] {
            let error = read_slice(&mut &input[..]).unwrap_err().to_string();
            assert!(error.contains(expected), "{input:?}: {error}");
        }
    }

    proptest! {
        #[test]
        fn header_round_trips_and_leaves_the_client_data(
            ips in prop_oneof![
                any::<[[u8; 4]; 2]>().prop_map(|ips| ips.map(IpAddr::from)),
                any::<[std::net::Ipv6Addr; 2]>().prop_map(|ips| ips.map(IpAddr::from)),
            ],
            ports in any::<[u16; 2]>(),
            tlvs in vec(any::<u8>(), 0..600),
            data in vec(any::<u8>(), 0..40),
        ) {
            let [from, to] = [0, 1].map(|end| SocketAddr::new(ips[end], ports[end]));
            let input = [encode_proxy(from, to, &tlvs), data.clone()].concat();
            let mut rest = &input[..];
            let [source, destination] =
                [from, to].map(|end| SocketAddr::new(end.ip().to_canonical(), end.port()));
            prop_assert_eq!(read_slice(&mut rest).unwrap(), ProxyHeader::Proxy { source, destination });
            prop_assert_eq!(rest, &data[..]);
        }

        #[test]
        fn arbitrary_fields_are_read_within_the_announced_length(
            command in 0x1f_u8..0x23,
            family in prop::sample::select(vec![0, TCP_OVER_IPV4, TCP_OVER_IPV6, 0x31]),
            length in 0_u8..60,
            rest in vec(any::<u8>(), 0..80),
        ) {
            fuzz_proxy_header(&[&SIGNATURE[..], &[command, family, 0, length], &rest].concat());
        }
    }
}
