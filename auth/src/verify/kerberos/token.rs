//! Parses the framing of GSS-API tokens to identify the mechanism and locate the AP-REQ
//! (RFC 2743 §3.1, RFC 4178 §4.2, RFC 4121 §4.1).

use posthouse_net::der::{
    BIT_STRING, GENERAL_STRING, OBJECT_IDENTIFIER, OCTET_STRING, Reader, SEQUENCE,
};
use posthouse_net::der::{application, context};

/// The Kerberos OID, 1.2.840.113554.1.2.2.
const KRB5: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02";
/// 1.2.840.48018.1.2.2, the Kerberos OID as old Windows versions encode it.
const MS_KRB5: &[u8] = b"\x2a\x86\x48\x82\xf7\x12\x01\x02\x02";
/// The SPNEGO OID, 1.3.6.1.5.5.2.
const SPNEGO: &[u8] = b"\x2b\x06\x01\x05\x05\x02";
/// The NTLM OID, 1.3.6.1.4.1.311.2.2.10.
const NTLMSSP: &[u8] = b"\x2b\x06\x01\x04\x01\x82\x37\x02\x02\x0a";
/// The signature of a raw NTLM message (MS-NLMP §2.2.1).
const NTLM_SIGNATURE: &[u8] = b"NTLMSSP\0";
/// The TOK_ID of an AP-REQ (RFC 4121 §4.1).
const AP_REQ: &[u8] = b"\x01\x00";
/// The maximum number of offered mechanisms that are examined.
const MAX_MECHS: usize = 32;

/// The type of a GSS-API token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GssToken<'a> {
    /// A Kerberos token without SPNEGO, with its AP-REQ if it has one.
    Kerberos(Option<&'a [u8]>),
    /// An initial SPNEGO token: whether it offers Kerberos and NTLM, and its optimistic AP-REQ if
    /// it has one.
    Spnego { kerberos: bool, ntlm: bool, ap_req: Option<&'a [u8]> },
    /// A subsequent SPNEGO token (NegTokenResp).
    SpnegoResponse(Option<&'a [u8]>),
    /// NTLM without SPNEGO.
    Ntlm,
    /// An unrecognised token.
    Unknown,
}

impl<'a> GssToken<'a> {
    pub(crate) fn parse(bytes: &'a [u8]) -> Self {
        if bytes.starts_with(NTLM_SIGNATURE) {
            return Self::Ntlm;
        }
        match bytes.first() {
            Some(0x60) => parse_initial_token(bytes),
            Some(&tag) if tag == context(0) => neg_token_init(Reader(bytes)),
            Some(&tag) if tag == context(1) => Some(Self::SpnegoResponse(neg_token_resp(bytes))),
            _ => None,
        }
        .unwrap_or(Self::Unknown)
    }

    pub(crate) fn ap_req(&self) -> Option<&'a [u8]> {
        match self {
            Self::Kerberos(ap_req) | Self::SpnegoResponse(ap_req) => *ap_req,
            Self::Spnego { ap_req, .. } => *ap_req,
            Self::Ntlm | Self::Unknown => None,
        }
    }
}

/// Parses an `[APPLICATION 0]` token that begins with the mechanism OID (RFC 2743 §3.1).
fn parse_initial_token(bytes: &[u8]) -> Option<GssToken<'_>> {
    let mut inner = Reader(bytes).expect(application(0))?;
    match inner.expect(OBJECT_IDENTIFIER)?.0 {
        KRB5 | MS_KRB5 => Some(GssToken::Kerberos(inner.0.strip_prefix(AP_REQ))),
        SPNEGO => neg_token_init(inner),
        _ => None,
    }
}

/// Parses mechTypes, reqFlags and mechToken (RFC 4178 §4.2.1).
fn neg_token_init(mut reader: Reader<'_>) -> Option<GssToken<'_>> {
    let mut fields = reader.field(0)?.expect(SEQUENCE)?;
    let mut types = fields.field(0)?.expect(SEQUENCE)?;
    let (mut kerberos, mut ntlm) = (false, false);
    for _ in 0..MAX_MECHS {
        match types.expect(OBJECT_IDENTIFIER) {
            Some(Reader(KRB5 | MS_KRB5)) => kerberos = true,
            Some(Reader(NTLMSSP)) => ntlm = true,
            Some(_) => {}
            None => break,
        }
    }
    let _flags = fields.field(1);
    let inner = fields.field(2).and_then(|token| token.only(OCTET_STRING));
    Some(GssToken::Spnego { kerberos, ntlm, ap_req: inner.and_then(inner_ap_req) })
}

/// Parses negState, supportedMech and responseToken (RFC 4178 §4.2.2).
fn neg_token_resp(bytes: &[u8]) -> Option<&[u8]> {
    let mut fields = Reader(bytes).field(1)?.expect(SEQUENCE)?;
    let _ = (fields.field(0), fields.field(1));
    inner_ap_req(fields.field(2)?.only(OCTET_STRING)?)
}

/// Returns the AP-REQ of a Kerberos token that is embedded in SPNEGO.
fn inner_ap_req(token: &[u8]) -> Option<&[u8]> {
    match parse_initial_token(token)? {
        GssToken::Kerberos(ap_req) => ap_req,
        _ => None,
    }
}

/// The cleartext fields of a ticket (RFC 4120 §5.3) in an AP-REQ (§5.5.1).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TicketHeader {
    pub(crate) realm: String,
    /// The components of the service principal name.
    pub(crate) service: Vec<String>,
    pub(crate) etype: i64,
    /// The key version. Read-only domain controllers set the highest bit, and some encode the
    /// result as a negative number.
    pub(crate) kvno: Option<u32>,
    /// Whether the ticket is encrypted with a session key, for user-to-user authentication (§3.7).
    pub(crate) user_to_user: bool,
}

/// The maximum number of components in a service principal name.
const MAX_COMPONENTS: usize = 8;

impl TicketHeader {
    pub(crate) fn parse(ap_req: &[u8]) -> Option<Self> {
        let mut fields = Reader(ap_req).expect(application(14))?.expect(SEQUENCE)?;
        (fields.field(0)?.integer()? == 5).then_some(())?;
        (fields.field(1)?.integer()? == 14).then_some(())?;
        let options = fields.field(2)?.only(BIT_STRING)?;
        // The first octet is the number of unused bits in the last octet (X.690 §8.6.2).
        (*options.first()? <= 7).then_some(())?;
        let user_to_user = options.get(1)? & 0x40 != 0;
        let mut ticket = fields.field(3)?.expect(application(1))?.expect(SEQUENCE)?;
        (ticket.field(0)?.integer()? == 5).then_some(())?;
        let realm = text(ticket.field(1)?)?;
        let mut name = ticket.field(2)?.expect(SEQUENCE)?;
        let _name_type = name.field(0)?.integer()?;
        let mut strings = name.field(1)?.expect(SEQUENCE)?;
        let mut service = Vec::new();
        while !strings.0.is_empty() && service.len() < MAX_COMPONENTS {
            let string = strings.expect(GENERAL_STRING)?.0;
            service.push(std::str::from_utf8(string).ok()?.to_owned());
        }
        let mut encrypted = ticket.field(3)?.expect(SEQUENCE)?;
        let etype = encrypted.field(0)?.integer()?;
        let kvno = encrypted.field(1).and_then(Reader::integer).map(|kvno| kvno as u32);
        Some(Self { realm, service, etype, kvno, user_to_user })
    }

    /// Returns the service principal, such as `imap/mail.example.test@REALM`.
    pub(crate) fn principal(&self) -> String {
        format!("{}@{}", self.service.join("/"), self.realm)
    }
}

/// The encrypted authenticator of an AP-REQ (RFC 4120 §5.5.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EncryptedAuthenticator<'a> {
    /// The encryption type of the key that protects the authenticator.
    pub(crate) etype: i64,
    /// The ciphertext.
    pub(crate) cipher: &'a [u8],
}

impl<'a> EncryptedAuthenticator<'a> {
    pub(crate) fn parse(ap_req: &'a [u8]) -> Option<Self> {
        let mut fields = Reader(ap_req).expect(application(14))?.expect(SEQUENCE)?;
        for number in 0..4 {
            fields.field(number)?;
        }
        let mut encrypted = fields.field(4)?.expect(SEQUENCE)?;
        let etype = encrypted.field(0)?.integer()?;
        let _kvno = encrypted.field(1);
        let cipher = encrypted.field(2)?.only(OCTET_STRING)?;
        Some(Self { etype, cipher })
    }
}

/// Returns whether an encryption type is neither AES nor Camellia. DES, triple DES and RC4 are
/// deprecated (RFC 6649, RFC 8429).
pub(crate) fn is_weak(etype: i64) -> bool {
    !matches!(etype, 17..=20 | 25 | 26)
}

fn text(reader: Reader<'_>) -> Option<String> {
    std::str::from_utf8(reader.only(GENERAL_STRING)?).ok().map(str::to_owned)
}

#[cfg(test)]
pub(crate) mod tests {
    use posthouse_net::der::element;
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    pub(crate) fn framed_krb5(inner: &[u8]) -> Vec<u8> {
        element(0x60, &[element(OBJECT_IDENTIFIER, KRB5), inner.to_vec()].concat())
    }

    pub(crate) fn spnego(mechs: &[&[u8]], token: Option<&[u8]>) -> Vec<u8> {
        let types: Vec<u8> = mechs.iter().flat_map(|oid| element(OBJECT_IDENTIFIER, oid)).collect();
        let mut fields = element(0xa0, &element(SEQUENCE, &types));
        if let Some(token) = token {
            fields.extend(element(0xa2, &element(OCTET_STRING, token)));
        }
        let init = element(0xa0, &element(SEQUENCE, &fields));
        element(0x60, &[element(OBJECT_IDENTIFIER, SPNEGO), init].concat())
    }

    #[test]
    fn tokens_are_classified_and_ap_req_is_extracted() {
        let ap_req = [AP_REQ, b"\x6e\x02\x30\x00"].concat();
        let kerberos = framed_krb5(&ap_req);
        let response_fields = element(0xa2, &element(OCTET_STRING, &kerberos));
        let response = element(0xa1, &element(SEQUENCE, &response_fields));
        let found = Some(&b"\x6e\x02\x30\x00"[..]);
        let spnego_is = |kerberos, ntlm, ap_req| GssToken::Spnego { kerberos, ntlm, ap_req };
        for (bytes, token) in [
            (&kerberos, GssToken::Kerberos(found)),
            (&framed_krb5(b"\x02\x00rest"), GssToken::Kerberos(None)),
            (&spnego(&[KRB5], Some(&kerberos)), spnego_is(true, false, found)),
            (&spnego(&[MS_KRB5, KRB5, NTLMSSP], Some(&kerberos)), spnego_is(true, true, found)),
            (&spnego(&[NTLMSSP], Some(b"NTLMSSP\0")), spnego_is(false, true, None)),
            (&spnego(&[NTLMSSP, KRB5], None), spnego_is(true, true, None)),
            (&spnego(&[KRB5], Some(b"junk")), spnego_is(true, false, None)),
            (&response, GssToken::SpnegoResponse(found)),
            (&b"NTLMSSP\0\x01".to_vec(), GssToken::Ntlm),
            (&b"".to_vec(), GssToken::Unknown),
            (&b"\x60\x80".to_vec(), GssToken::Unknown),
            (&element(0x60, &element(OBJECT_IDENTIFIER, b"\x2a")), GssToken::Unknown),
        ] {
            assert_eq!(GssToken::parse(bytes), token, "{}", bytes.escape_ascii());
        }
        // A truncated token is never recognised.
        for end in 0..kerberos.len() {
            assert_eq!(GssToken::parse(&kerberos[..end]), GssToken::Unknown);
        }
    }

    #[test]
    fn mutated_tokens_never_panic() {
        let mut random = StdRng::seed_from_u64(11);
        let kerberos = framed_krb5(&[AP_REQ, b"\x6e\x02\x30\x00"].concat());
        let seeds = [spnego(&[MS_KRB5, KRB5, NTLMSSP], Some(&kerberos)), kerberos];
        let mut read = 0;
        for round in 0..50_000 {
            let mut bytes = seeds[round % seeds.len()].clone();
            for _ in 0..random.random_range(1..4) {
                let at = random.random_range(0..bytes.len());
                match random.random_range(0..3) {
                    0 => bytes[at] = random.random(),
                    1 => bytes.insert(at, random.random()),
                    _ => bytes.truncate(at.max(1)),
                }
            }
            let token = GssToken::parse(&bytes);
            if let Some(ap_req) = token.ap_req() {
                assert!(ap_req.len() <= bytes.len());
                let _ = TicketHeader::parse(ap_req);
            }
            read += usize::from(token != GssToken::Unknown);
        }
        assert!(read > 1_000, "{read}");
    }
}
