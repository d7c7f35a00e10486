//! A DNS server that immediately answers every query with NXDOMAIN, so that external mail is
//! filtered without DNS timeouts.

use std::{
    net::{SocketAddr, UdpSocket},
    thread,
};

use anyhow::Result;

/// Starts the server on loopback. It runs until the process exits.
pub fn start_nxdomain_server() -> Result<SocketAddr> {
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    let address = socket.local_addr()?;
    thread::spawn(move || {
        let mut buffer = [0; 4096];
        while let Ok((length, client)) = socket.recv_from(&mut buffer) {
            if let Some(response) = buffer.get(..length).and_then(nxdomain_response) {
                let _ = socket.send_to(&response, client);
            }
        }
    });
    Ok(address)
}

/// Builds an NXDOMAIN response (RFC 1035 §4.1.1) that contains only the query's question.
fn nxdomain_response(query: &[u8]) -> Option<Vec<u8>> {
    let (header, rest) = query.split_at_checked(12)?;
    let name = rest.iter().position(|byte| *byte == 0)?;
    let question = rest.get(..name + 5)?;
    Some([&header[..2], &[0x81, 0x83, 0, 1, 0, 0, 0, 0, 0, 0], question].concat())
}
