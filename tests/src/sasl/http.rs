//! Negotiate, NTLM and Basic over HTTP/1.1 (RFC 4559, MS-NTHT, RFC 7617).

use anyhow::{Context, Result};
use base64::{Engine, engine::general_purpose::STANDARD};

use super::TlsChannel;

/// Sends an authenticated request. Returns the status and the server's token for this scheme.
pub(super) fn send_token(
    channel: &mut TlsChannel,
    scheme: &str,
    token: &[u8],
) -> Result<(u16, Option<Vec<u8>>)> {
    let token = STANDARD.encode(token);
    // Basic works on any request, while the other schemes have their own endpoint.
    let path = if scheme == "Basic" { "session" } else { "session/negotiate" };
    let request = format!(
        "GET /api/v1/{path} HTTP/1.1\r\nHost: localhost\r\nAuthorization: {scheme} {token}\r\n\r\n"
    );
    channel.send(request.as_bytes())?;
    let status = channel.line()?;
    let status = status.split(' ').nth(1).context("no status")?.parse()?;
    let (mut length, mut challenge) = (0, None);
    loop {
        let line = channel.line()?;
        let Some((name, value)) = line.split_once(": ") else { break };
        match name.to_ascii_lowercase().as_str() {
            "content-length" => length = value.parse()?,
            "www-authenticate" => {
                if let Some(text) = value.strip_prefix(&format!("{scheme} ")) {
                    challenge = Some(STANDARD.decode(text)?);
                }
            }
            _ => {}
        }
    }
    channel.bytes(length)?;
    Ok((status, challenge))
}
