//! Verifies the signature of one signer (RFC 5652 §5.3 to §5.6).

use std::borrow::Cow;

use ring::digest;
use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm};
use webpki::{EndEntityCert, ring as algorithms};
use x509_parser::{
    certificate::X509Certificate, extensions::ParsedExtension, public_key::PublicKey,
};

use crate::{
    Failure,
    ber::{Element, Malformed},
    signed_data::DATA,
};

const CONTENT_TYPE: &str = "1.2.840.113549.1.9.3";
const MESSAGE_DIGEST: &str = "1.2.840.113549.1.9.4";
const RSASSA_PSS: &str = "1.2.840.113549.1.1.10";
const SHA256: &str = "2.16.840.1.101.3.4.2.1";
const SHA384: &str = "2.16.840.1.101.3.4.2.2";
const SHA512: &str = "2.16.840.1.101.3.4.2.3";

/// The identifier octet of a `SET OF`.
const SET_OF: &[u8] = &[0x31];
const MIN_RSA_MODULUS_BYTES: usize = 256;

type SignatureAlgorithm = &'static dyn SignatureVerificationAlgorithm;

pub(crate) struct SignerInfo<'a> {
    identifier: Element<'a>,
    digest_algorithm: Element<'a>,
    signed_attributes: Option<Element<'a>>,
    signature_algorithm: Element<'a>,
    signature: Vec<u8>,
}

impl<'a> SignerInfo<'a> {
    pub(crate) fn parse(element: &Element<'a>) -> Result<Self, Malformed> {
        // The first field is the version.
        let mut fields = element.children()?.into_iter().skip(1).peekable();
        Ok(Self {
            identifier: fields.next().ok_or(Malformed)?,
            digest_algorithm: fields.next().ok_or(Malformed)?,
            signed_attributes: fields.next_if(|field| field.has_context_tag(0)),
            signature_algorithm: fields.next().ok_or(Malformed)?,
            signature: fields.next().ok_or(Malformed)?.octets()?,
        })
    }

    /// Returns whether the certificate has the signer's key identifier, or its issuer and serial
    /// number.
    pub(crate) fn identifies(&self, certificate: &X509Certificate<'_>) -> bool {
        if self.identifier.has_context_tag(0) {
            return certificate.iter_extensions().any(|extension| {
                matches!(extension.parsed_extension(),
                    ParsedExtension::SubjectKeyIdentifier(id) if id.0 == self.identifier.contents())
            });
        }
        let fields = self.identifier.children().unwrap_or_default();
        let [issuer, serial] = fields.as_slice() else { return false };
        issuer.encoded() == certificate.issuer().as_raw()
            && serial.contents() == certificate.raw_serial()
    }

    /// Checks that the key of the certificate has signed `content`.
    pub(crate) fn verify(
        &self,
        certificate: &X509Certificate<'_>,
        content: &[u8],
    ) -> Result<(), Failure> {
        let (digest_algorithm, candidates) = self.algorithms()?;
        // ring reports a short key as a wrong signature, which would suggest a modified message.
        if let Ok(PublicKey::RSA(key)) = certificate.public_key().parsed()
            && key.modulus.len() < MIN_RSA_MODULUS_BYTES
        {
            return Err(Failure::UnsupportedAlgorithm);
        }
        let signed = self.signed_bytes(digest_algorithm, content)?;
        let der = CertificateDer::from(certificate.as_raw());
        let key = EndEntityCert::try_from(&der).map_err(|_| Failure::Untrusted)?;
        for candidate in candidates {
            match key.verify_signature(candidate, &signed, &self.signature) {
                Ok(()) => return Ok(()),
                Err(webpki::Error::InvalidSignatureForPublicKey) => return Err(Failure::Modified),
                // The candidate is for another type of key.
                Err(_) => {}
            }
        }
        Err(Failure::UnsupportedAlgorithm)
    }

    /// Returns the digest algorithm, and the matching signature algorithm for each type of key.
    fn algorithms(&self) -> Result<(&'static digest::Algorithm, Vec<SignatureAlgorithm>), Failure> {
        let (digest, pss, others) = match self.digest_algorithm.child(0)?.oid()?.as_str() {
            SHA256 => (
                &digest::SHA256,
                algorithms::RSA_PSS_2048_8192_SHA256_LEGACY_KEY,
                vec![
                    algorithms::RSA_PKCS1_2048_8192_SHA256,
                    algorithms::ECDSA_P256_SHA256,
                    algorithms::ECDSA_P384_SHA256,
                ],
            ),
            SHA384 => (
                &digest::SHA384,
                algorithms::RSA_PSS_2048_8192_SHA384_LEGACY_KEY,
                vec![
                    algorithms::RSA_PKCS1_2048_8192_SHA384,
                    algorithms::ECDSA_P256_SHA384,
                    algorithms::ECDSA_P384_SHA384,
                ],
            ),
            SHA512 => (
                &digest::SHA512,
                algorithms::RSA_PSS_2048_8192_SHA512_LEGACY_KEY,
                vec![algorithms::RSA_PKCS1_2048_8192_SHA512],
            ),
            _ => return Err(Failure::UnsupportedAlgorithm),
        };
        if self.signature_algorithm.child(0)?.oid()? != RSASSA_PSS {
            return Ok((digest, others));
        }
        // ring requires the salt to be as long as the digest (RFC 4055 §3.1, `saltLength`).
        let parameters = self.signature_algorithm.child(1)?.children()?;
        match parameters.iter().find(|parameter| parameter.has_context_tag(2)) {
            Some(salt) if salt.child(0)?.integer()? as usize == digest.output_len() => {
                Ok((digest, vec![pss]))
            }
            _ => Err(Failure::UnsupportedAlgorithm),
        }
    }

    /// Returns the input of the signature. This is the content itself, or else the signed
    /// attributes, which must then contain the digest of the content.
    fn signed_bytes<'c>(
        &self,
        algorithm: &'static digest::Algorithm,
        content: &'c [u8],
    ) -> Result<Cow<'c, [u8]>, Failure> {
        let Some(attributes) = &self.signed_attributes else { return Ok(Cow::Borrowed(content)) };
        if attribute(attributes, CONTENT_TYPE)?.oid()? != DATA {
            return Err(Failure::Malformed);
        }
        let actual = digest::digest(algorithm, content);
        if attribute(attributes, MESSAGE_DIGEST)?.contents() != actual.as_ref() {
            return Err(Failure::Modified);
        }
        // The signature covers the attributes with their universal tag instead of the implicit one.
        let untagged = attributes.encoded().get(1..).unwrap_or_default();
        Ok(Cow::Owned([SET_OF, untagged].concat()))
    }
}

/// Returns the value of the attribute with this type.
fn attribute<'a>(attributes: &Element<'a>, oid: &str) -> Result<Element<'a>, Malformed> {
    for attribute in attributes.children()? {
        if attribute.child(0)?.oid()? == oid {
            return attribute.child(1)?.child(0);
        }
    }
    Err(Malformed)
}
