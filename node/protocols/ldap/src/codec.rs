//! Decodes LDAP requests and encodes responses.
//!
//! Every message is parsed twice. First [`message_length`] and [`scan`] check its size, depth and
//! number of elements without allocating. Only a message that passes reaches the full decoder,
//! `ldap3_proto`.

use bytes::{Buf, BytesMut};
use ldap3_proto::{
    LdapCodec,
    proto::{LdapFilter, LdapMsg, LdapOp},
};
use tokio_util::codec::{Decoder, Encoder};

use crate::{
    ber::{self, BerError, MAX_DEPTH, check_limits, parse_header, split_element},
    octets::escape_strings,
};

/// The maximum request size, in bytes.
pub const MAX_MESSAGE: usize = 256 * 1024;
/// The maximum request size before a successful bind, in bytes. It leaves room for a Kerberos
/// ticket with many groups.
pub const MAX_MESSAGE_UNBOUND: usize = 96 * 1024;
const SEARCH_REQUEST_TAG: u8 = 0x63;
/// The maximum number of controls in one message.
pub const MAX_CONTROLS: usize = 16;

/// A decoding error, after which the connection must be closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// The bytes are not a message, or have an indefinite, negative or overlong length.
    #[error("malformed LDAP message")]
    Malformed,
    #[error("the message is larger than {0} bytes")]
    TooLarge(usize),
    /// The message exceeds the limit on depth or on the number of elements.
    #[error("the message is nested too deeply or has too many parts")]
    TooComplex,
}

impl From<BerError> for CodecError {
    fn from(error: BerError) -> Self {
        match error {
            BerError::Malformed => Self::Malformed,
            BerError::TooComplex => Self::TooComplex,
        }
    }
}

/// The type of a request, which is known before it is decoded (RFC 4511 §4.2 to §4.12).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Bind,
    Unbind,
    Search,
    Modify,
    Add,
    Delete,
    ModifyDn,
    Compare,
    Abandon,
    Extended,
}

impl Operation {
    /// Returns the operation for a BER identifier octet, which must have the APPLICATION class and
    /// be constructed or primitive as RFC 4511 specifies.
    fn from_tag(tag: u8) -> Option<Self> {
        Some(match tag {
            0x60 => Self::Bind,
            0x42 => Self::Unbind,
            SEARCH_REQUEST_TAG => Self::Search,
            0x66 => Self::Modify,
            0x68 => Self::Add,
            0x4A => Self::Delete,
            0x6C => Self::ModifyDn,
            0x6E => Self::Compare,
            0x50 => Self::Abandon,
            0x77 => Self::Extended,
            _ => return None,
        })
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct LdapRequest {
    /// The message ID, from 1 to 2^31 - 1.
    pub id: i32,
    pub operation: Operation,
    /// The decoded operation. `None` means that it is malformed, which results in protocolError.
    pub op: Option<LdapOp>,
    pub controls: Vec<RawControl>,
}

/// A control (RFC 4511 §4.1.11) whose value has not been parsed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RawControl {
    pub oid: String,
    /// Whether the request must be rejected if the control is not supported.
    pub critical: bool,
    pub value: Option<Vec<u8>>,
}

/// Returns the length of the first message in `bytes`, once its header is complete. Fails as soon
/// as the length is known to exceed `limit`.
pub fn message_length(bytes: &[u8], limit: usize) -> Result<Option<usize>, CodecError> {
    match bytes.first() {
        None => return Ok(None),
        Some(0x30) => {}
        Some(_) => return Err(CodecError::Malformed),
    }
    let Some(header) = parse_header(bytes)? else { return Ok(None) };
    let length = header.header_len + header.content_len;
    if length > limit { Err(CodecError::TooLarge(limit)) } else { Ok(Some(length)) }
}

/// The parts of a message that are read without decoding its operation.
struct MessageOutline {
    id: i32,
    operation: Operation,
    controls: Vec<RawControl>,
    /// The offset at which the operation ends and the controls start.
    end: usize,
}

fn message_id(content: &[u8]) -> Option<i32> {
    let fits = (1..=4).contains(&content.len()) && content.first().is_some_and(|b| b & 0x80 == 0);
    let id = content.iter().fold(0u32, |n, b| n << 8 | u32::from(*b));
    i32::try_from(id).ok().filter(|id| fits && *id > 0)
}

fn scan(message: &[u8]) -> Result<MessageOutline, CodecError> {
    check_limits(message)?;
    let (_, content, _) = split_element(message)?;
    let (id_header, id, rest) = split_element(content)?;
    let id = message_id(id).filter(|_| id_header.tag == 0x02).ok_or(CodecError::Malformed)?;
    let (op, _, controls) = split_element(rest)?;
    let operation = Operation::from_tag(op.tag).ok_or(CodecError::Malformed)?;
    let end = message.len() - controls.len();
    let controls = if controls.is_empty() { Vec::new() } else { parse_controls(controls)? };
    Ok(MessageOutline { id, operation, controls, end })
}

fn parse_controls(bytes: &[u8]) -> Result<Vec<RawControl>, CodecError> {
    let (list, mut left, rest) = split_element(bytes)?;
    if list.tag != 0xA0 || !rest.is_empty() {
        return Err(CodecError::Malformed);
    }
    let mut controls = Vec::new();
    while !left.is_empty() {
        let (_, control, rest) = split_element(left)?;
        left = rest;
        if controls.len() >= MAX_CONTROLS {
            return Err(CodecError::TooComplex);
        }
        controls.push(parse_control(control)?);
    }
    Ok(controls)
}

fn parse_control(content: &[u8]) -> Result<RawControl, CodecError> {
    let (_, oid, mut rest) = split_element(content)?;
    let (mut critical, mut value) = (false, None);
    while !rest.is_empty() {
        let (found, content, after) = split_element(rest)?;
        match found.tag {
            0x01 => critical = content != [0],
            0x04 => value = Some(content.to_vec()),
            _ => return Err(CodecError::Malformed),
        }
        rest = after;
    }
    Ok(RawControl { oid: String::from_utf8_lossy(oid).into_owned(), critical, value })
}

/// Removes the next request from `buffer` if it is complete. After an error, the connection must be
/// closed.
pub fn decode(buffer: &mut BytesMut, limit: usize) -> Result<Option<LdapRequest>, CodecError> {
    let Some(length) = message_length(buffer, limit)? else { return Ok(None) };
    let Some(message) = buffer.get(..length) else { return Ok(None) };
    let scan = scan(message)?;
    let op = decode_operation(message.get(content_offset(message)..scan.end).unwrap_or_default());
    buffer.advance(length);
    Ok(Some(LdapRequest { id: scan.id, operation: scan.operation, op, controls: scan.controls }))
}

fn content_offset(message: &[u8]) -> usize {
    parse_header(message).ok().flatten().map_or(message.len(), |header| header.header_len)
}

/// Decodes the message ID and the operation. The controls are withheld from the decoder, because
/// one that it cannot parse would fail the whole message.
fn decode_operation(content: &[u8]) -> Option<LdapOp> {
    let op = decode_utf8_operation(content);
    let is_search = || {
        parse_header(after_id(content)).ok().flatten().is_some_and(|h| h.tag == SEARCH_REQUEST_TAG)
    };
    if op.is_none() && is_search() { decode_utf8_operation(&escape_strings(content)?) } else { op }
}

/// Returns the bytes after the message ID.
fn after_id(content: &[u8]) -> &[u8] {
    split_element(content).map(|(_, _, rest)| rest).unwrap_or_default()
}

/// Runs the `ldap3_proto` decoder, which accepts only UTF-8 strings.
fn decode_utf8_operation(content: &[u8]) -> Option<LdapOp> {
    let mut codec = LdapCodec::new(Some(MAX_MESSAGE + 16), Some(MAX_DEPTH + 2));
    let mut message = BytesMut::from(&ber::encode(0x30, content)[..]);
    codec.decode(&mut message).ok().flatten().map(|message| message.op)
}

/// Decodes a standalone filter (RFC 4511 §4.5.1).
pub(crate) fn decode_filter(filter: &[u8]) -> Option<LdapFilter> {
    check_limits(filter).ok()?;
    let mut search = b"\x04\0\x0a\x01\x02\x0a\x01\0\x02\x01\0\x02\x01\0\x01\x01\0".to_vec();
    search.extend_from_slice(filter);
    search.extend_from_slice(b"\x30\0");
    let content = [&b"\x02\x01\x01"[..], &ber::encode(SEARCH_REQUEST_TAG, &search)].concat();
    match decode_operation(&content)? {
        LdapOp::SearchRequest(request) => Some(request.filter),
        _ => None,
    }
}

/// Appends a response to `buffer`.
pub fn encode(message: LdapMsg, buffer: &mut BytesMut) {
    // Writing to memory cannot fail.
    let _ = LdapCodec::default().encode(message, buffer);
}

#[cfg(test)]
mod tests;
