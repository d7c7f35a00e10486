//! The sans-IO state machine of a DCE RPC association, which is one connection to one interface
//! (C706 §12, MS-RPCE §3.3).

use zeroize::Zeroizing;

use crate::{
    error::ProtocolError,
    ndr::{NdrReader, NdrWriter},
    pdu::{FIRST_FRAG, LAST_FRAG, MAX_FRAGMENT, NOT_EXECUTED, Pdu, SecurityTrailer, kind},
    seal::SealContext,
};

/// An RPC interface or a transfer syntax.
pub(crate) struct Interface {
    pub(crate) uuid: &'static [u8; 16],
    pub(crate) version: u32,
}

/// The NDR transfer syntax (C706 §14).
pub(crate) const NDR: Interface = Interface {
    uuid: b"\x04\x5d\x88\x8a\xeb\x1c\xc9\x11\x9f\xe8\x08\x00\x2b\x10\x48\x60",
    version: 2,
};
pub(crate) const ENDPOINT_MAPPER: Interface = Interface {
    uuid: b"\x08\x83\xaf\xe1\x1f\x5d\xc9\x11\x91\xa4\x08\x00\x2b\x14\xa0\xfa",
    version: 3,
};
pub(crate) const NETLOGON: Interface = Interface {
    uuid: b"\x78\x56\x34\x12\x34\x12\xcd\xab\xef\x00\x01\x23\x45\x67\xcf\xfb",
    version: 1,
};

/// The maximum size of a reassembled response. It allows for a user in thousands of groups.
const MAX_RESPONSE_SIZE: usize = 256 << 10;
/// Sealed (signed and encrypted) data is padded to a multiple of this size.
const SEAL_BLOCK_SIZE: usize = 16;
/// The fault codes that a server returns before it dispatches a call, which prove that the call was
/// not executed: access denied, and a security package error (MS-ERREF §2.2).
const PRE_DISPATCH_FAULTS: [u32; 2] = [5, 1825];

/// The state of a connection that is bound, or about to be bound, to an interface.
pub(crate) struct Association {
    call_id: u32,
    /// The maximum fragment size that the server accepts.
    max_fragment: u16,
    /// The security context, if calls are sealed.
    seal: Option<SealContext>,
    /// The response fragments received so far.
    fragments: Vec<Zeroizing<Vec<u8>>>,
}

impl Association {
    pub(crate) fn new(seal: Option<SealContext>) -> Self {
        Self { call_id: 1, max_fragment: MAX_FRAGMENT, seal, fragments: Vec::new() }
    }

    /// Builds the bind PDU. `auth_message` identifies the session key that protects later calls
    /// (NL_AUTH_MESSAGE, MS-NRPC §2.2.1.3.1).
    pub(crate) fn bind(
        &self,
        service: &Interface,
        auth_message: &[u8],
    ) -> Result<Vec<u8>, ProtocolError> {
        let mut body = NdrWriter::default();
        body.u16(MAX_FRAGMENT);
        body.u16(MAX_FRAGMENT);
        body.u32(0);
        // The bind proposes one presentation context with one transfer syntax.
        body.u32(1);
        body.u16(0);
        body.u16(1);
        for Interface { uuid, version } in [service, &NDR] {
            body.raw(*uuid);
            body.u32(*version);
        }
        let body = body.finish();
        let trailer =
            self.seal.as_ref().map(|_| SecurityTrailer { padding: 0, value: auth_message });
        self.frame(kind::BIND, &body, trailer)
    }

    fn frame(
        &self,
        kind: u8,
        body: &[u8],
        trailer: Option<SecurityTrailer<'_>>,
    ) -> Result<Vec<u8>, ProtocolError> {
        let frame =
            Pdu { kind, flags: FIRST_FRAG | LAST_FRAG, call_id: self.call_id, body, trailer };
        frame.encode(self.max_fragment).ok_or(ProtocolError::TooLong)
    }

    /// Processes the server's response to [`Association::bind`].
    pub(crate) fn handle_bind_response(&mut self, message: &[u8]) -> Result<(), ProtocolError> {
        let malformed = || ProtocolError::Malformed("malformed bind response");
        let frame = Pdu::parse(message).filter(|frame| frame.call_id == self.call_id);
        let frame = frame.ok_or_else(malformed)?;
        let mut body = NdrReader::new(frame.body);
        match frame.kind {
            kind::BIND_ACK => {}
            kind::BIND_NAK => {
                return Err(ProtocolError::BindRejected(body.u16().unwrap_or(0).into()));
            }
            kind::FAULT => return Err(parse_fault(&frame)),
            _ => return Err(malformed()),
        }
        let mut read = || {
            body.u16()?;
            let max_fragment = body.u16()?;
            body.u32()?;
            let address = body.u16()?;
            body.take(address.into())?;
            let _results = body.u32()?;
            Some((max_fragment, body.u16()?, body.u16()?))
        };
        let (max_fragment, result, reason) = read().ok_or_else(malformed)?;
        if result != 0 {
            return Err(ProtocolError::BindRejected(reason.into()));
        }
        self.max_fragment = max_fragment.min(MAX_FRAGMENT);
        Ok(())
    }

    /// Builds a request PDU. `confounder` must be random: it is encrypted ahead of the data when
    /// the request is sealed.
    pub(crate) fn request(
        &mut self,
        opnum: u16,
        parameters: &[u8],
        confounder: [u8; 8],
    ) -> Result<Vec<u8>, ProtocolError> {
        self.call_id = self.call_id.wrapping_add(1);
        self.fragments.clear();
        let length = parameters.len();
        let padding =
            if self.seal.is_some() { length.next_multiple_of(SEAL_BLOCK_SIZE) - length } else { 0 };
        let mut body = Vec::with_capacity(8 + length + padding);
        body.extend(u32::try_from(length).map_err(|_| ProtocolError::TooLong)?.to_le_bytes());
        body.extend([0, 0]);
        body.extend(opnum.to_le_bytes());
        let (header_len, data) = (body.len(), parameters);
        body.extend(data);
        body.resize(header_len + length + padding, 0);
        let Some(seal) = &mut self.seal else { return self.frame(kind::REQUEST, &body, None) };
        let signature = seal.seal(body.get_mut(header_len..).unwrap_or_default(), confounder);
        self.frame(kind::REQUEST, &body, Some(SecurityTrailer { padding, value: &signature }))
    }

    /// Processes one response fragment. Returns the reassembled stub data after the last fragment.
    pub(crate) fn handle_response(
        &mut self,
        message: &[u8],
    ) -> Result<Option<Zeroizing<Vec<u8>>>, ProtocolError> {
        let frame = Pdu::parse(message).filter(|frame| frame.call_id == self.call_id);
        let frame = frame.ok_or(ProtocolError::Malformed("malformed PDU"))?;
        match frame.kind {
            kind::RESPONSE => {}
            kind::FAULT => return Err(parse_fault(&frame)),
            _ => return Err(ProtocolError::Malformed("the PDU is not a response to the call")),
        }
        let first = frame.flags & FIRST_FRAG != 0;
        if first != self.fragments.is_empty() {
            return Err(ProtocolError::Malformed("a fragment is missing"));
        }
        let data =
            frame.body.get(8..).ok_or(ProtocolError::Malformed("the response is truncated"))?;
        let mut data = Zeroizing::new(data.to_vec());
        if let Some(seal) = &mut self.seal {
            let trailer =
                frame.trailer.ok_or(ProtocolError::Malformed("the response is not sealed"))?;
            if !seal.unseal(&mut data, trailer.value) {
                return Err(ProtocolError::Malformed(
                    "the response is not sealed with the session key",
                ));
            }
            let length = data.len().checked_sub(trailer.padding);
            data.truncate(
                length.ok_or(ProtocolError::Malformed("the padding is longer than the data"))?,
            );
        }
        self.fragments.push(data);
        let length = self.fragments.iter().map(|fragment| fragment.len()).sum();
        if length > MAX_RESPONSE_SIZE {
            return Err(ProtocolError::Malformed("the response is too long"));
        }
        if frame.flags & LAST_FRAG == 0 {
            return Ok(None);
        }
        // The buffer is allocated at its full size, because it holds a key and a reallocation would
        // leave an unwiped copy.
        let mut whole = Zeroizing::new(Vec::with_capacity(length));
        self.fragments.drain(..).for_each(|fragment| whole.extend_from_slice(&fragment));
        Ok(Some(whole))
    }
}

fn parse_fault(frame: &Pdu<'_>) -> ProtocolError {
    let mut body = NdrReader::new(frame.body);
    let status = body.take(8).and_then(|_| body.u32()).unwrap_or(0);
    let executed = frame.flags & NOT_EXECUTED == 0 && !PRE_DISPATCH_FAULTS.contains(&status);
    ProtocolError::Fault { status, executed }
}
