//! The subset of SPNEGO (RFC 4178 §4.2) that is needed to carry NTLM. Kerberos tokens are passed
//! unchanged to the Kerberos library.

use posthouse_net::der::{
    ENUMERATED, OBJECT_IDENTIFIER, OCTET_STRING, Reader, SEQUENCE, application, context, element,
};

/// The SPNEGO OID, 1.3.6.1.5.5.2.
const SPNEGO: &[u8] = b"\x2b\x06\x01\x05\x05\x02";
/// The NTLM OID, 1.3.6.1.4.1.311.2.2.10.
const NTLMSSP: &[u8] = b"\x2b\x06\x01\x04\x01\x82\x37\x02\x02\x0a";
/// The Kerberos OID, 1.2.840.113554.1.2.2, and the variant that old Windows versions send.
const KERBEROS: [&[u8]; 2] =
    [b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02", b"\x2a\x86\x48\x82\xf7\x12\x01\x02\x02"];
/// The maximum number of offered mechanisms.
const MAX_MECHS: usize = 32;

/// A mechanism that a client can offer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mech {
    Kerberos,
    Ntlm,
    Other,
}

/// A client's initial token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NegTokenInit<'a> {
    /// The encoded MechTypeList, including tag and length, which the mechListMIC covers.
    pub(crate) mech_list: &'a [u8],
    /// The offered mechanisms, in the client's order of preference.
    pub(crate) mechs: Vec<Mech>,
    /// The optimistic token for the first mechanism.
    pub(crate) token: Option<&'a [u8]>,
}

impl<'a> NegTokenInit<'a> {
    /// Parses a token with or without the framing of RFC 2743 §3.1. Returns `None` for any other
    /// token and for an empty mechanism list.
    pub(crate) fn parse(bytes: &'a [u8]) -> Option<Self> {
        let mut inner = Reader(bytes);
        if let Some(mut framed) = inner.expect(application(0)) {
            (framed.expect(OBJECT_IDENTIFIER)?.0 == SPNEGO).then_some(())?;
            inner = framed;
        }
        let mut fields = inner.field(0)?.expect(SEQUENCE)?;
        let mech_list = fields.field(0)?;
        let mut types = Reader(mech_list.0).expect(SEQUENCE)?;
        let mut mechs = Vec::new();
        while !types.0.is_empty() {
            let oid = types.expect(OBJECT_IDENTIFIER)?.0;
            (mechs.len() < MAX_MECHS).then_some(())?;
            mechs.push(match oid {
                oid if KERBEROS.contains(&oid) => Mech::Kerberos,
                NTLMSSP => Mech::Ntlm,
                _ => Mech::Other,
            });
        }
        let _flags = fields.field(1);
        let token = match fields.field(2) {
            Some(token) => Some(token.only(OCTET_STRING)?),
            None => None,
        };
        (!mechs.is_empty()).then_some(Self { mech_list: mech_list.0, mechs, token })
    }
}

/// A client's subsequent token.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NegTokenResp<'a> {
    pub(crate) token: Option<&'a [u8]>,
    pub(crate) mic: Option<&'a [u8]>,
}

impl<'a> NegTokenResp<'a> {
    pub(crate) fn parse(bytes: &'a [u8]) -> Option<Self> {
        let mut outer = Reader(bytes);
        let mut fields = outer.field(1)?.expect(SEQUENCE)?;
        outer.0.is_empty().then_some(())?;
        let _ = (fields.field(0), fields.field(1));
        let mut octets = |number| match fields.field(number) {
            Some(field) => field.only(OCTET_STRING).map(Some),
            None => Some(None),
        };
        let (token, mic) = (octets(2)?, octets(3)?);
        fields.0.is_empty().then_some(Self { token, mic })
    }
}

/// The negState field of a NegTokenResp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NegState {
    Completed = 0,
    Incomplete = 1,
    /// The negotiation is incomplete, and the client must send a mechListMIC.
    RequestMic = 3,
}

/// Encodes the server's NegTokenResp. If `first` is set, it names NTLM as the selected mechanism.
pub(crate) fn encode_response(
    state: NegState,
    first: bool,
    token: Option<&[u8]>,
    mic: Option<&[u8]>,
) -> Vec<u8> {
    let mut fields = element(context(0), &element(ENUMERATED, &[state as u8]));
    if first {
        fields.extend(element(context(1), &element(OBJECT_IDENTIFIER, NTLMSSP)));
    }
    for (number, octets) in [(2, token), (3, mic)] {
        if let Some(octets) = octets {
            fields.extend(element(context(number), &element(OCTET_STRING, octets)));
        }
    }
    element(context(1), &element(SEQUENCE, &fields))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) const NEGOEX: &[u8] = b"\x2b\x06\x01\x04\x01\x82\x37\x02\x02\x1e";
    pub(crate) const OIDS: (&[u8], &[u8]) = (NTLMSSP, KERBEROS[0]);

    /// Builds a client's NegTokenInit.
    pub(crate) fn offer(mechs: &[&[u8]], token: Option<&[u8]>) -> Vec<u8> {
        let types: Vec<u8> = mechs.iter().flat_map(|oid| element(OBJECT_IDENTIFIER, oid)).collect();
        let mut fields = element(context(0), &element(SEQUENCE, &types));
        if let Some(token) = token {
            fields.extend(element(context(2), &element(OCTET_STRING, token)));
        }
        let init = element(context(0), &element(SEQUENCE, &fields));
        element(application(0), &[element(OBJECT_IDENTIFIER, SPNEGO), init].concat())
    }

    /// Encodes a MechTypeList as a client signs it.
    pub(crate) fn list(mechs: &[&[u8]]) -> Vec<u8> {
        let types: Vec<u8> = mechs.iter().flat_map(|oid| element(OBJECT_IDENTIFIER, oid)).collect();
        element(SEQUENCE, &types)
    }

    #[test]
    fn neg_token_init_keeps_encoded_mech_list() {
        let mechs = [NEGOEX, KERBEROS[1], NTLMSSP];
        let bytes = offer(&mechs, Some(b"token"));
        let init = NegTokenInit::parse(&bytes).unwrap();
        assert_eq!(init.mechs, [Mech::Other, Mech::Kerberos, Mech::Ntlm]);
        assert_eq!((init.mech_list, init.token), (list(&mechs).as_slice(), Some(&b"token"[..])));
        for end in 0..bytes.len() {
            assert_eq!(NegTokenInit::parse(&bytes[..end]), None);
        }
        assert_eq!(NegTokenInit::parse(&offer(&[], None)), None);
        assert_eq!(NegTokenInit::parse(&offer(&[NTLMSSP; 40], None)), None);
    }

    #[test]
    fn neg_token_resp_round_trips() {
        for (token, mic) in [
            (None, None),
            (Some(&b"t"[..]), None),
            (Some(&b"t"[..]), Some(&b"m"[..])),
            (None, Some(&b"m"[..])),
        ] {
            let bytes = encode_response(NegState::Incomplete, true, token, mic);
            assert_eq!(NegTokenResp::parse(&bytes), Some(NegTokenResp { token, mic }));
            for end in 0..bytes.len() {
                assert_eq!(NegTokenResp::parse(&bytes[..end]), None);
            }
            assert_eq!(NegTokenResp::parse(&[bytes, vec![0]].concat()), None);
        }
        let long = vec![7; 70_000];
        let bytes = encode_response(NegState::Completed, false, Some(&long), None);
        assert_eq!(NegTokenResp::parse(&bytes).unwrap().token, Some(long.as_slice()));
    }
}
