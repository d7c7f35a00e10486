//! SASL over ManageSieve (RFC 5804 §2.1).

use std::net::TcpStream;

use anyhow::{Result, bail, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};

use super::{SaslClient, TlsChannel, TlsClientConfig, channel::TIMEOUT, transport::MAX_ROUNDS};
use crate::{node::TestNode, wire::LineStream};

fn connect(node: &TestNode, tls: &TlsClientConfig) -> Result<TlsChannel> {
    let socket = TcpStream::connect_timeout(&node.port("sieve"), TIMEOUT)?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    let mut plain = LineStream::new(socket.try_clone()?);
    while !plain.line()?.starts_with("OK") {}
    plain.send(b"STARTTLS\r\n")?;
    let response = plain.line()?;
    ensure!(response.starts_with("OK"), "{response}");
    let mut channel = TlsChannel::start(socket, tls)?;
    while !channel.line()?.starts_with("OK") {}
    Ok(channel)
}

fn literal(token: &[u8]) -> String {
    let text = STANDARD.encode(token);
    format!("{{{}+}}\r\n{text}", text.len())
}

/// Works like [`super::try_login`] for ManageSieve, which offers the mechanisms of IMAP.
pub fn try_managesieve_login(
    node: &TestNode,
    tls: &TlsClientConfig,
    mechanism: &str,
    make: &dyn Fn(&TlsChannel) -> Result<Box<dyn SaslClient>>,
) -> Result<Result<(), String>> {
    let mut channel = connect(node, tls)?;
    let mut client = make(&channel)?;
    let first = client.initial_response()?.filter(|token| !token.is_empty());
    let first = first.map(|token| format!(" {}", literal(&token))).unwrap_or_default();
    channel.send(format!("AUTHENTICATE \"{mechanism}\"{first}\r\n").as_bytes())?;
    for _ in 0..MAX_ROUNDS {
        let line = channel.line()?;
        let challenge = match line.chars().next() {
            Some('"') => line.trim_matches('"').to_owned(),
            Some('{') => channel.line()?,
            _ if line.starts_with("OK") => return Ok(Ok(())),
            _ => return Ok(Err(line)),
        };
        let response = client.respond(&STANDARD.decode(challenge)?)?;
        channel.send(format!("{}\r\n", literal(&response)).as_bytes())?;
    }
    bail!("the exchange does not end")
}

/// Signs in with the client certificate of `tls`, and stores a script.
pub fn put_script(node: &TestNode, tls: &TlsClientConfig, name: &str, text: &str) -> Result<()> {
    let mut channel = connect(node, tls)?;
    let put = format!("PUTSCRIPT \"{name}\" {{{}+}}\r\n{text}", text.len());
    for command in [r#"AUTHENTICATE "EXTERNAL" """#, &put] {
        channel.send(format!("{command}\r\n").as_bytes())?;
        let line = channel.line()?;
        ensure!(line.starts_with("OK"), "{line}");
    }
    Ok(())
}
