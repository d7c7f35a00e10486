//! The PDUs of connection-oriented DCE RPC (C706 §12.6), with the security trailer of
//! MS-RPCE §2.2.2.11.

/// The length of the common header.
pub(crate) const HEADER_LEN: usize = 16;
/// The length of the security trailer, excluding the authentication value.
const TRAILER_LEN: usize = 8;
/// The maximum fragment size in both directions. It is the value that Windows uses over TCP.
pub(crate) const MAX_FRAGMENT: u16 = 5840;
/// Protocol version 5.0, with little-endian integers (C706 §14.1).
const VERSION: [u8; 2] = [5, 0];
const LITTLE_ENDIAN: u8 = 0x10;

/// The PDU types.
pub(crate) mod kind {
    pub(crate) const REQUEST: u8 = 0;
    pub(crate) const RESPONSE: u8 = 2;
    pub(crate) const FAULT: u8 = 3;
    pub(crate) const BIND: u8 = 11;
    pub(crate) const BIND_ACK: u8 = 12;
    pub(crate) const BIND_NAK: u8 = 13;
}

pub(crate) const FIRST_FRAG: u8 = 0x01;
pub(crate) const LAST_FRAG: u8 = 0x02;
/// The fault flag that indicates that the call was not executed.
pub(crate) const NOT_EXECUTED: u8 = 0x20;

/// The Netlogon security provider, and the packet privacy level, which signs and encrypts
/// (MS-RPCE §2.2.1.1).
pub(crate) const AUTH_TYPE_NETLOGON: u8 = 68;
pub(crate) const AUTH_LEVEL_PRIVACY: u8 = 6;

/// One protocol data unit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pdu<'a> {
    pub(crate) kind: u8,
    pub(crate) flags: u8,
    pub(crate) call_id: u32,
    /// The bytes between the header and the trailer, including the padding before the trailer.
    pub(crate) body: &'a [u8],
    pub(crate) trailer: Option<SecurityTrailer<'a>>,
}

/// The security trailer with its authentication value.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SecurityTrailer<'a> {
    /// The number of padding bytes at the end of the body.
    pub(crate) padding: usize,
    pub(crate) value: &'a [u8],
}

/// Returns the fragment length from a header, or `None` if the header is invalid or the length
/// exceeds the advertised maximum.
pub(crate) fn fragment_length(header: &[u8; HEADER_LEN]) -> Option<usize> {
    let [major, minor, _, _, order, _, _, _, low, high, ..] = *header;
    let length = u16::from_le_bytes([low, high]);
    let valid = [major, minor] == VERSION
        && order == LITTLE_ENDIAN
        && (HEADER_LEN..=usize::from(MAX_FRAGMENT)).contains(&usize::from(length));
    valid.then_some(length.into())
}

impl<'a> Pdu<'a> {
    /// Parses a complete PDU.
    pub(crate) fn parse(bytes: &'a [u8]) -> Option<Self> {
        let (header, rest) = bytes.split_first_chunk::<HEADER_LEN>()?;
        if fragment_length(header)? != bytes.len() {
            return None;
        }
        let [_, _, kind, flags, _, _, _, _, _, _, low, high, call_id @ ..] = *header;
        let call_id = u32::from_le_bytes(call_id);
        let value = usize::from(u16::from_le_bytes([low, high]));
        if value == 0 {
            return Some(Self { kind, flags, call_id, body: rest, trailer: None });
        }
        let (body, trailer) =
            rest.split_at_checked(rest.len().checked_sub(value + TRAILER_LEN)?)?;
        let (trailer, value) = trailer.split_first_chunk::<TRAILER_LEN>()?;
        let [AUTH_TYPE_NETLOGON, AUTH_LEVEL_PRIVACY, padding, ..] = *trailer else { return None };
        let trailer = SecurityTrailer { padding: padding.into(), value };
        Some(Self { kind, flags, call_id, body, trailer: Some(trailer) })
    }

    /// Encodes the PDU. Returns `None` if it is longer than `limit`.
    pub(crate) fn encode(&self, limit: u16) -> Option<Vec<u8>> {
        let trailer = self.trailer.map_or(0, |trailer| TRAILER_LEN + trailer.value.len());
        let length = u16::try_from(HEADER_LEN + self.body.len() + trailer).ok()?;
        if length > limit {
            return None;
        }
        let value = self.trailer.map_or(0, |trailer| trailer.value.len() as u16);
        let mut out = Vec::with_capacity(length.into());
        out.extend(VERSION);
        out.extend([self.kind, self.flags, LITTLE_ENDIAN, 0, 0, 0]);
        out.extend(length.to_le_bytes());
        out.extend(value.to_le_bytes());
        out.extend(self.call_id.to_le_bytes());
        out.extend(self.body);
        if let Some(SecurityTrailer { padding, value }) = self.trailer {
            out.extend([AUTH_TYPE_NETLOGON, AUTH_LEVEL_PRIVACY, padding as u8, 0, 0, 0, 0, 0]);
            out.extend(value);
        }
        Some(out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pdus_round_trip_and_corrupt_ones_are_rejected() {
        let trailer = Some(SecurityTrailer { padding: 3, value: b"signature" });
        let frame = Pdu {
            kind: kind::REQUEST,
            flags: FIRST_FRAG | LAST_FRAG,
            call_id: 9,
            body: b"body",
            trailer,
        };
        let bytes = frame.encode(MAX_FRAGMENT).unwrap();
        let read = Pdu::parse(&bytes).unwrap();
        assert_eq!((read.kind, read.flags, read.call_id, read.body), (0, 3, 9, &b"body"[..]));
        assert_eq!(read.trailer.map(|t| (t.padding, t.value)), Some((3, &b"signature"[..])));
        assert!(frame.encode(30).is_none(), "longer than the other side takes");
        for (at, value) in [(0, 4), (1, 1), (4, 0), (8, 1), (9, 0xff), (10, 0xff), (20, 9), (21, 5)]
        {
            let mut damaged = bytes.clone();
            damaged[at] = value;
            assert!(Pdu::parse(&damaged).is_none(), "byte {at}");
        }
        for length in 0..bytes.len() {
            assert!(Pdu::parse(&bytes[..length]).is_none(), "{length} bytes");
        }
    }
}
