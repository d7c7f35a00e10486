//! Messages of the Kerberos KDC Proxy Protocol (MS-KKDCP §2.2.2), which wrap a TCP-framed Kerberos
//! message in DER.

use posthouse_net::der::{self, GENERAL_STRING, OCTET_STRING, Reader, SEQUENCE, context, element};

/// The maximum size of a Kerberos request or reply, in bytes. Tickets with large PACs stay below 64
/// KiB.
pub const MAX_KDC_MESSAGE: usize = 128 * 1024;

/// The service to which a message is addressed (MS-KKDCP §3.2.5.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KdcService {
    /// An AS-REQ or TGS-REQ, for port 88.
    Kerberos,
    /// A password change request (RFC 3244), for port 464.
    ChangePassword,
}

/// A KDC-PROXY-MESSAGE from a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KdcRequest {
    /// The Kerberos message, including its four-octet length prefix (RFC 4120 §7.2.2).
    pub message: Vec<u8>,
    /// The target realm, if the client specifies one.
    pub realm: Option<String>,
    /// The service to which the message is addressed.
    pub service: KdcService,
}

/// The reason why a message is not forwarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KdcProxyError {
    /// The wrapper does not conform to MS-KKDCP or has trailing data.
    #[error("the request is not a KDC-PROXY-MESSAGE")]
    Malformed,
    /// The Kerberos message is empty or too long, or its length prefix is wrong.
    #[error("the Kerberos message does not match its length prefix")]
    Length,
    /// The message is neither a ticket request nor a password change. No other type is forwarded.
    #[error("this type of Kerberos message is not forwarded")]
    Kind,
}

impl KdcRequest {
    /// Decodes a client's request.
    pub fn decode(bytes: &[u8]) -> Result<Self, KdcProxyError> {
        if bytes.len() > MAX_KDC_MESSAGE + 1024 {
            return Err(KdcProxyError::Length);
        }
        let mut outer = Reader(bytes);
        let mut fields = outer.expect(SEQUENCE).ok_or(KdcProxyError::Malformed)?;
        let message = fields.field(0).and_then(|field| field.only(OCTET_STRING));
        let message = message.ok_or(KdcProxyError::Malformed)?.to_vec();
        let realm = match fields.field(1) {
            Some(field) => Some(realm(field).ok_or(KdcProxyError::Malformed)?),
            None => None,
        };
        // The DC locator hint is ignored, because the domain controllers are already known.
        let _ = fields.field(2);
        if !fields.0.is_empty() || !outer.0.is_empty() {
            return Err(KdcProxyError::Malformed);
        }
        let service = classify(&message)?;
        Ok(Self { message, realm, service })
    }

    /// Encodes a request as a client would.
    pub fn encode(&self) -> Vec<u8> {
        let mut fields = element(context(0), &element(OCTET_STRING, &self.message));
        if let Some(realm) = &self.realm {
            fields.extend(element(context(1), &element(GENERAL_STRING, realm.as_bytes())));
        }
        element(SEQUENCE, &fields)
    }
}

/// Wraps a KDC's reply, which must include its length prefix.
pub fn encode_kdc_reply(message: &[u8]) -> Vec<u8> {
    element(SEQUENCE, &element(context(0), &element(OCTET_STRING, message)))
}

fn realm(field: der::Reader<'_>) -> Option<String> {
    let bytes = field.only(GENERAL_STRING)?;
    let text = std::str::from_utf8(bytes).ok()?;
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    (!text.is_empty() && text.len() <= 255 && text.chars().all(plain)).then(|| text.to_owned())
}

/// Classifies a message as an AS-REQ (RFC 4120 §5.4.1) or TGS-REQ by its tag, or as a password
/// change by its version number (RFC 3244 §2).
fn classify(message: &[u8]) -> Result<KdcService, KdcProxyError> {
    let (length, payload) = message.split_first_chunk::<4>().ok_or(KdcProxyError::Length)?;
    if payload.len() != u32::from_be_bytes(*length) as usize || payload.len() > MAX_KDC_MESSAGE {
        return Err(KdcProxyError::Length);
    }
    const AS_REQ: u8 = der::application(10);
    const TGS_REQ: u8 = der::application(12);
    match payload {
        [AS_REQ | TGS_REQ, ..] => Ok(KdcService::Kerberos),
        [a, b, 0x00, 0x01, ..] | [a, b, 0xff, 0x80, ..]
            if usize::from(u16::from_be_bytes([*a, *b])) == payload.len() =>
        {
            Ok(KdcService::ChangePassword)
        }
        _ => Err(KdcProxyError::Kind),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn framed(payload: &[u8]) -> Vec<u8> {
        [&(payload.len() as u32).to_be_bytes()[..], payload].concat()
    }

    fn request(payload: &[u8], realm: Option<&str>) -> Vec<u8> {
        let request = KdcRequest {
            message: framed(payload),
            realm: realm.map(Into::into),
            service: KdcService::Kerberos,
        };
        request.encode()
    }

    #[test]
    fn ticket_requests_and_password_changes_are_distinguished() {
        for (payload, service) in [
            (&b"\x6a\x03\x02\x01\x05"[..], KdcService::Kerberos),
            (b"\x6c\x03\x02\x01\x05", KdcService::Kerberos),
            (b"\0\x08\0\x01\0\0\x01\x02", KdcService::ChangePassword),
            (b"\0\x08\xff\x80\0\0\x01\x02", KdcService::ChangePassword),
        ] {
            let read = KdcRequest::decode(&request(payload, Some("AD.EXAMPLE.TEST"))).unwrap();
            assert_eq!(read.service, service, "{}", payload.escape_ascii());
            assert_eq!(read.message, framed(payload));
            assert_eq!(read.realm.as_deref(), Some("AD.EXAMPLE.TEST"));
        }
    }

    #[test]
    fn other_messages_are_rejected_with_specific_error() {
        let good = request(b"\x6a\x03\x02\x01\x05", None);
        let trailing = [&good[..], b"\0"].concat();
        let short = element(SEQUENCE, &element(context(0), &element(OCTET_STRING, b"\0\0\0\x09x")));
        for (bytes, expected) in [
            (&b""[..], KdcProxyError::Malformed),
            (b"\x30\x80", KdcProxyError::Malformed),
            (&trailing, KdcProxyError::Malformed),
            (&request(b"\x6a\0", Some("a b")), KdcProxyError::Malformed),
            (&request(b"\x6a\0", Some("")), KdcProxyError::Malformed),
            (&short, KdcProxyError::Length),
            (&request(b"", None), KdcProxyError::Kind),
            (&request(b"\x6e\x03\x02\x01\x05", None), KdcProxyError::Kind),
            (&request(b"GET / HTTP", None), KdcProxyError::Kind),
            (&request(b"\0\x09\0\x01\0\0\x01\x02", None), KdcProxyError::Kind),
            (&vec![0x30; MAX_KDC_MESSAGE + 2048], KdcProxyError::Length),
        ] {
            assert_eq!(KdcRequest::decode(bytes), Err(expected), "{}", bytes.escape_ascii());
        }
    }
}
