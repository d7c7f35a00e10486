//! Parses the CMS `SignedData` structure (RFC 5652 §5.1).

use rustls::pki_types::CertificateDer;

use crate::ber::{Element, Malformed};

pub(crate) const DATA: &str = "1.2.840.113549.1.7.1";
const SIGNED_DATA: &str = "1.2.840.113549.1.7.2";

/// Further and larger certificates are ignored, which bounds the cost of parsing them.
const MAX_CERTIFICATES: usize = 32;
const MAX_CERTIFICATE_SIZE: usize = 64 << 10;

pub(crate) struct SignedData<'a> {
    encapsulated: Element<'a>,
    pub(crate) certificates: Vec<CertificateDer<'a>>,
    pub(crate) signer_infos: Vec<Element<'a>>,
}

impl<'a> SignedData<'a> {
    /// Parses a `ContentInfo` of the type `signed-data`.
    pub(crate) fn parse(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let content_info = Element::parse(bytes)?;
        if content_info.child(0)?.oid()? != SIGNED_DATA {
            return Err(Malformed);
        }
        // The version and the list of digest algorithms are not needed.
        let mut fields = content_info.child(1)?.child(0)?.children()?.into_iter().skip(2);
        let encapsulated = fields.next().ok_or(Malformed)?;
        let signer_infos = fields.next_back().ok_or(Malformed)?.children()?;
        if encapsulated.child(0)?.oid()? != DATA {
            return Err(Malformed);
        }
        let certificates = match fields.find(|field| field.has_context_tag(0)) {
            Some(set) => set.children()?,
            None => Vec::new(),
        };
        let certificates = certificates
            .into_iter()
            .filter(|certificate| certificate.encoded().len() <= MAX_CERTIFICATE_SIZE)
            .take(MAX_CERTIFICATES)
            .map(|certificate| CertificateDer::from(certificate.encoded()))
            .collect();
        Ok(Self { encapsulated, certificates, signer_infos })
    }

    /// Returns the encapsulated content, which a detached signature does not have.
    pub(crate) fn content(&self) -> Result<Vec<u8>, Malformed> {
        self.encapsulated.child(1)?.child(0)?.octets()
    }
}
