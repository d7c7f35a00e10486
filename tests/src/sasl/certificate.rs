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
        self.sign(mail, CertificateParams::new(vec![])?)
    }

    /// Issues a certificate that names the URL of its revocation list.
    pub fn issue_revocable(&self, mail: &str, serial: u64, url: &str) -> Result<ClientCertificate> {
        let mut own = CertificateParams::new(vec![])?;
        own.serial_number = Some(serial.into());
        own.crl_distribution_points = vec![rcgen::CrlDistributionPoint { uris: vec![url.into()] }];
        self.sign(mail, own)
    }

    /// Returns a revocation list in DER that revokes one serial number.
    pub fn revocation_list(&self, serial: u64) -> Result<Vec<u8>> {
        let this_update = rcgen::date_time_ymd(2000, 1, 1);
        let revoked = rcgen::RevokedCertParams {
            serial_number: serial.into(),
            revocation_time: this_update,
            reason_code: None,
            invalidity_date: None,
        };
        let list = rcgen::CertificateRevocationListParams {
            this_update,
            next_update: rcgen::date_time_ymd(3000, 1, 1),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: vec![revoked],
            key_identifier_method: rcgen::KeyIdMethod::Sha256,
        };
        Ok(list.signed_by(&self.issuer)?.der().to_vec())
    }

    fn sign(&self, mail: &str, mut own: CertificateParams) -> Result<ClientCertificate> {
        let key = KeyPair::generate()?;
        own.subject_alt_names = vec![SanType::Rfc822Name(mail.try_into()?)];
        own.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        let chain = own.signed_by(&key, &self.issuer)?.pem();
        Ok(ClientCertificate { chain, key: key.serialize_pem() })
    }
}
