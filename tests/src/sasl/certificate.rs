//! Issues client certificates for test users.

use anyhow::Result;
use rcgen::{
    BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, SanType,
};

/// A CA that issues client certificates.
pub struct TestCa {
    /// The CA certificate (PEM).
    pub pem: String,
    issuer: Issuer<'static, KeyPair>,
}

/// A user's certificate and private key, both in PEM format.
pub struct ClientCertificate {
    pub chain: String,
    pub key: String,
}

impl TestCa {
    /// Generates a self-signed CA.
    pub fn new() -> Result<Self> {
        let key = KeyPair::generate()?;
        let mut params = CertificateParams::new(vec![])?;
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let pem = params.self_signed(&key)?.pem();
        Ok(Self { pem, issuer: Issuer::new(params, key) })
    }

    /// Issues a client certificate for an email address.
    pub fn issue(&self, mail: &str) -> Result<ClientCertificate> {
        let key = KeyPair::generate()?;
        let mut own = CertificateParams::new(vec![])?;
        own.subject_alt_names = vec![SanType::Rfc822Name(mail.try_into()?)];
        own.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        let chain = own.signed_by(&key, &self.issuer)?.pem();
        Ok(ClientCertificate { chain, key: key.serialize_pem() })
    }
}
