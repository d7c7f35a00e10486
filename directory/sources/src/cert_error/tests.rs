use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, KeyPair, NameConstraints, date_time_ymd,
};
use rustls_pki_types::pem::PemObject;

use super::*;
use crate::trust::verify_chain;

pub(crate) const HOST: &str = "dc1.ad.example.test";

pub(crate) struct TestCa(CertifiedIssuer<'static, KeyPair>);

impl TestCa {
    pub(crate) fn params(name: &str) -> CertificateParams {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        params
    }

    pub(crate) fn new(params: CertificateParams) -> Self {
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    pub(crate) fn intermediate(&self, params: CertificateParams) -> Self {
        let key = KeyPair::generate().unwrap();
        Self(CertifiedIssuer::signed_by(params, key, &self.0).unwrap())
    }

    pub(crate) fn der(&self) -> CertificateDer<'static> {
        self.0.der().clone()
    }

    pub(crate) fn issue(&self, params: CertificateParams) -> CertificateDer<'static> {
        params.signed_by(&KeyPair::generate().unwrap(), &self.0).unwrap().der().clone()
    }
}

/// Returns the parameters of a domain controller's certificate.
pub(crate) fn server_params() -> CertificateParams {
    let mut params = CertificateParams::new([HOST.to_owned()]).unwrap();
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params
}

fn expired(mut params: CertificateParams) -> CertificateParams {
    (params.not_before, params.not_after) = (date_time_ymd(2001, 1, 1), date_time_ymd(2002, 1, 1));
    params
}

#[test]
fn each_invalid_certificate_gets_a_specific_error() {
    let root = TestCa::new(TestCa::params("Root"));
    let (below, old) = (
        root.intermediate(TestCa::params("Issuing")),
        root.intermediate(expired(TestCa::params("Old one"))),
    );
    let mut only_sales = TestCa::params("Sales");
    only_sales.name_constraints = Some(NameConstraints {
        permitted_subtrees: vec![GeneralSubtree::DnsName("sales.test".into())],
        excluded_subtrees: Vec::new(),
    });
    let sales = root.intermediate(only_sales);
    let mut for_clients = server_params();
    for_clients.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    let mut nameless = server_params();
    nameless.subject_alt_names.clear();
    let mut other = CertificateParams::new(["dc2.ad.example.test".to_owned()]).unwrap();
    other.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let untrusted = TestCa::new(TestCa::params("Untrusted"));
    for (chain, part) in [
        (vec![below.issue(server_params()), below.der()], ""),
        (vec![root.issue(expired(server_params()))], "has expired or is not yet valid"),
        (vec![old.issue(server_params()), old.der()], "signed by CN=Old one, whose own"),
        (vec![sales.issue(server_params()), sales.der()], "name constraints"),
        (vec![root.issue(for_clients)], "not a server certificate"),
        (vec![root.issue(nameless)], "has no DNS name"),
        (vec![root.issue(other)], "does not match the host name"),
        (vec![untrusted.issue(server_params())], "is not issued by a trusted CA"),
        (vec![below.issue(server_params())], "is not issued by a trusted CA"),
    ] {
        let message = match verify_chain(&[root.der()], &chain, HOST) {
            Ok(()) => String::new(),
            Err(reason) => reason.to_string(),
        };
        assert!(
            message.contains(part) && message.is_empty() == part.is_empty(),
            "{part}: {message}"
        );
    }
}

#[test]
fn sha1_signature_is_reported_with_a_remedy() {
    let pem = include_bytes!("sha1.pem");
    let all: Vec<_> = CertificateDer::pem_slice_iter(pem).map(Result::unwrap).collect();
    let reason = verify_chain(&all[1..], &all[..1], HOST).unwrap_err();
    assert_eq!(reason, ServerCertError::WeakSignature("SHA-1".into()));
    assert!(reason.remedy().contains("CNGHashAlgorithm SHA256"));
    let rustls::Error::InvalidCertificate(error) = reason.clone().into_rustls() else { panic!() };
    assert_eq!(ServerCertError::from_rustls(&error), reason);
}
