//! A client for the milter protocol, version 6. All steps are sent together, because the message is
//! already complete. Modifications that the milter requests are not applied, because they would
//! break signatures.

use std::net::IpAddr;

use posthouse_mime::{Field, Header};
use posthouse_net::Stream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{ScanRequest, ScanResult};

const VERSION: u32 = 6;
/// The actions that a milter may request. All are offered, because libmilter disconnects if the
/// milter needs one that is missing.
const ACTIONS: u32 = 0x1ff;
/// The protocol flags with which a milter may skip steps or omit their replies.
const PROTOCOL_FLAGS: u32 = 0x1f_ffff;
/// The protocol flag with which a milter asks for the space after the colon of a header field.
const HEADER_LEADING_SPACE: u32 = 0x10_0000;
/// Maximum size of a body chunk, in bytes.
const MAX_BODY_CHUNK: usize = 65_535;
/// Maximum size of a response, in bytes.
const MAX_RESPONSE: usize = 1 << 20;

/// A protocol step: its command code, the flag with which a milter skips it, and the flag with
/// which a milter omits the reply.
struct MilterStep(u8, u32, u32);

const CONNECT: MilterStep = MilterStep(b'C', 0x1, 0x1000);
const HELO: MilterStep = MilterStep(b'H', 0x2, 0x2000);
const MAIL: MilterStep = MilterStep(b'M', 0x4, 0x4000);
const RCPT: MilterStep = MilterStep(b'R', 0x8, 0x8000);
const DATA: MilterStep = MilterStep(b'T', 0x200, 0x1_0000);
const HEADER: MilterStep = MilterStep(b'L', 0x20, 0x80);
const END_OF_HEADER: MilterStep = MilterStep(b'N', 0x40, 0x4_0000);
const BODY: MilterStep = MilterStep(b'B', 0x10, 0x8_0000);

struct MilterSession {
    stream: Box<dyn Stream>,
    steps: u32,
}

/// The result, if the milter has decided before the end of the message.
type EarlyResult = Option<Result<ScanResult, String>>;

impl MilterSession {
    async fn send(&mut self, code: u8, data: &[u8]) -> Result<(), String> {
        let length = (data.len() as u32 + 1).to_be_bytes();
        let packet = [length.as_slice(), &[code], data].concat();
        self.stream.write_all(&packet).await.map_err(|error| error.to_string())
    }

    async fn read_response(&mut self) -> Result<(u8, Vec<u8>), String> {
        let io_error = |error: std::io::Error| error.to_string();
        let length = self.stream.read_u32().await.map_err(io_error)? as usize;
        if length == 0 || length > MAX_RESPONSE {
            return Err("malformed response".to_owned());
        }
        let mut packet = vec![0; length];
        self.stream.read_exact(&mut packet).await.map_err(io_error)?;
        let code = packet.remove(0);
        Ok((code, packet))
    }

    async fn send_step(&mut self, step: &MilterStep, data: &[u8]) -> Result<EarlyResult, String> {
        if self.steps & step.1 != 0 {
            return Ok(None);
        }
        self.send(step.0, data).await?;
        if self.steps & step.2 != 0 {
            return Ok(None);
        }
        loop {
            match self.read_response().await? {
                // This is a progress notification: the milter is still working.
                (b'p', _) => {}
                // The milter wants to skip the rest of this step.
                (b's', _) => {
                    self.steps |= step.1;
                    return Ok(None);
                }
                (code, data) => return Ok(final_result(code, &data)),
            }
        }
    }
}

/// Interprets a response. Returns `None` if the milter has not decided yet.
fn final_result(code: u8, data: &[u8]) -> EarlyResult {
    let text = || {
        let text = String::from_utf8_lossy(data).trim_end_matches('\0').to_owned();
        if text.is_empty() { "rejected by the milter".to_owned() } else { text }
    };
    match code {
        b'a' => Some(Ok(ScanResult::Clean)),
        b'r' | b'd' | b'q' => Some(Ok(ScanResult::Infected(text()))),
        b'y' if data.first() == Some(&b'5') => Some(Ok(ScanResult::Infected(text()))),
        b't' | b'y' => Some(Err(text())),
        _ => None,
    }
}

pub(super) async fn scan(
    stream: Box<dyn Stream>,
    request: &ScanRequest<'_>,
) -> Result<ScanResult, String> {
    let mut session = MilterSession { stream, steps: 0 };
    let offer = [VERSION, ACTIONS, PROTOCOL_FLAGS].map(u32::to_be_bytes).concat();
    session.send(b'O', &offer).await?;
    let (code, agreed) = session.read_response().await?;
    let steps = agreed.get(8..12).and_then(|four| four.try_into().ok()).map(u32::from_be_bytes);
    let (b'O', Some(steps)) = (code, steps) else {
        return Err("milter protocol negotiation failed".to_owned());
    };
    session.steps = steps;
    let outcome = send_message(&mut session, request).await;
    let _ = session.send(b'Q', &[]).await;
    outcome
}

async fn send_message(
    session: &mut MilterSession,
    item: &ScanRequest<'_>,
) -> Result<ScanResult, String> {
    let (family, address) = match item.client {
        IpAddr::V4(address) => (b'4', address.to_string()),
        IpAddr::V6(address) => (b'6', address.to_string()),
    };
    let client = format!("[{address}]\0");
    let connect = [client.as_bytes(), &[family, 0, 25], address.as_bytes(), &[0]].concat();
    let mut steps = vec![
        (&CONNECT, connect),
        (&HELO, format!("{}\0", item.helo).into_bytes()),
        (&MAIL, format!("<{}>\0", item.sender).into_bytes()),
    ];
    let recipients = item.recipients.iter();
    steps.extend(recipients.map(|to| (&RCPT, format!("<{to}>\0").into_bytes())));
    steps.push((&DATA, Vec::new()));
    let header = Header::parse(item.message);
    steps.extend(header.fields().map(|field| (&HEADER, header_packet(&field, session.steps))));
    steps.push((&END_OF_HEADER, Vec::new()));
    for (step, data) in steps {
        if let Some(result) = session.send_step(step, &data).await? {
            return result;
        }
    }
    let body = item.message.get(header.bytes().len()..).unwrap_or_default();
    for chunk in body.chunks(MAX_BODY_CHUNK) {
        if let Some(result) = session.send_step(&BODY, chunk).await? {
            return result;
        }
    }
    session.send(b'E', &[]).await?;
    read_final_result(session, body).await
}

/// Encodes a header field as Postfix does: undecoded, and with LF between folded lines. Any other
/// change would break the DKIM signatures that the milter verifies.
fn header_packet(field: &Field<'_>, flags: u32) -> Vec<u8> {
    let value = match flags & HEADER_LEADING_SPACE {
        0 => field.value.strip_prefix(b" ").unwrap_or(field.value),
        _ => field.value,
    };
    let mut packet = [field.name.as_bytes(), &[0]].concat();
    packet.extend(value.iter().filter(|byte| !matches!(**byte, b'\r' | 0)));
    packet.pop_if(|byte| *byte == b'\n');
    packet.push(0);
    packet
}

/// Reads the responses to the end of the message. Modifications are not applied, so a message that
/// the milter accepts only with a different body or without a recipient counts as infected.
async fn read_final_result(session: &mut MilterSession, body: &[u8]) -> Result<ScanResult, String> {
    // This is the part of `body` that the replacement body has not yet repeated.
    let mut unmatched: Option<&[u8]> = None;
    let mut is_modified = false;
    let result = loop {
        match session.read_response().await? {
            (b'c', _) => break ScanResult::Clean,
            (b'-', _) => is_modified = true,
            (b'b', chunk) => {
                unmatched = unmatched.unwrap_or(body).strip_prefix(chunk.as_slice());
                is_modified |= unmatched.is_none();
            }
            (code, data) => {
                if let Some(result) = final_result(code, &data) {
                    break result?;
                }
            }
        }
    };
    is_modified |= unmatched.is_some_and(|rest| !rest.is_empty());
    Ok(match result {
        ScanResult::Clean if is_modified => {
            ScanResult::Infected("message modified by the milter".to_owned())
        }
        result => result,
    })
}
