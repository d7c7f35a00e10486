//! The LDAP SASL bind operation (RFC 4511 §4.2).

use anyhow::{Context, Result, bail};

use super::{TlsChannel, spnego::tlv};

const SUCCESS: u8 = 0;
const IN_PROGRESS: u8 = 14;

/// The result of one bind request.
pub(super) enum BindResult {
    Success,
    Challenge(Vec<u8>),
    Failure(String),
}

/// Sends one bind request and parses its response.
pub(super) fn bind(
    channel: &mut TlsChannel,
    id: u8,
    mechanism: &str,
    token: Option<&[u8]>,
) -> Result<BindResult> {
    let credentials = token.map(|token| tlv(0x04, token)).unwrap_or_default();
    let sasl = tlv(0xa3, &[tlv(0x04, mechanism.as_bytes()), credentials].concat());
    let request = tlv(0x60, &[tlv(0x02, &[3]), tlv(0x04, &[]), sasl].concat());
    channel.send(&tlv(0x30, &[tlv(0x02, &[id]), request].concat()))?;
    let message = read_element(channel)?;
    let (_, rest) = split(&message)?;
    let (response, _) = split(rest)?;
    let (code, rest) = split(response)?;
    let (_, rest) = split(rest)?;
    let (text, rest) = split(rest)?;
    match code.first() {
        Some(&SUCCESS) => Ok(BindResult::Success),
        Some(&IN_PROGRESS) => {
            let token = if rest.is_empty() { &[][..] } else { split(rest)?.0 };
            Ok(BindResult::Challenge(token.to_vec()))
        }
        Some(code) => Ok(BindResult::Failure(format!("{code} {}", String::from_utf8_lossy(text)))),
        None => bail!("no result code"),
    }
}

/// Reads the next BER element from the connection and returns its content.
fn read_element(channel: &mut TlsChannel) -> Result<Vec<u8>> {
    let head = channel.bytes(2)?;
    let length = match head[1] {
        short @ 0..=0x7f => usize::from(short),
        long => {
            let bytes = channel.bytes(usize::from(long & 0x7f))?;
            bytes.iter().fold(0, |length, byte| length << 8 | usize::from(*byte))
        }
    };
    channel.bytes(length)
}

/// Returns the content of the first BER element and the bytes that follow it.
fn split(bytes: &[u8]) -> Result<(&[u8], &[u8])> {
    let first = *bytes.get(1).context("a short element")?;
    let (length, header) = if first < 0x80 {
        (usize::from(first), 2)
    } else {
        let count = usize::from(first & 0x7f);
        let octets = bytes.get(2..2 + count).context("a short length")?;
        (octets.iter().fold(0, |length, byte| length << 8 | usize::from(*byte)), 2 + count)
    };
    let content = bytes.get(header..header + length).context("a short element")?;
    Ok((content, bytes.get(header + length..).unwrap_or_default()))
}
