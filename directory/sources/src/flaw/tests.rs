use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, KeyPair, NameConstraints, date_time_ymd,
};
use rustls_pki_types::pem::PemObject;

use super::*;
use crate::trust::vouch;

pub(crate) const HOST: &str = "dc1.ad.example.test";

pub(crate) struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    pub(crate) fn params(name: &str) -> CertificateParams {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        params
    }

    pub(crate) fn new(params: CertificateParams) -> Self {
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    pub(crate) fn below(&self, params: CertificateParams) -> Self {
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
pub(crate) fn controller() -> CertificateParams {
    let mut params = CertificateParams::new([HOST.to_owned()]).unwrap();
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params
}

fn past(mut params: CertificateParams) -> CertificateParams {
    (params.not_before, params.not_after) = (date_time_ymd(2001, 1, 1), date_time_ymd(2002, 1, 1));
    params
}

#[test]
fn each_certificate_is_refused_for_what_it_is() {
    let root = Authority::new(Authority::params("Root"));
    let (below, old) =
        (root.below(Authority::params("Issuing")), root.below(past(Authority::params("Old one"))));
    let mut only_sales = Authority::params("Sales");
    only_sales.name_constraints = Some(NameConstraints {
        permitted_subtrees: vec![GeneralSubtree::DnsName("sales.test".into())],
        excluded_subtrees: Vec::new(),
    });
    let sales = root.below(only_sales);
    let mut for_clients = controller();
    for_clients.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    let mut nameless = controller();
    nameless.subject_alt_names.clear();
    let mut other = CertificateParams::new(["dc2.ad.example.test".to_owned()]).unwrap();
    other.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let stranger = Authority::new(Authority::params("Stranger"));
    for (chain, part) in [
        (vec![below.issue(controller()), below.der()], ""),
        (vec![root.issue(past(controller()))], "is not valid at this node's time"),
        (vec![old.issue(controller()), old.der()], "signed by CN=Old one, whose own"),
        (vec![sales.issue(controller()), sales.der()], "name constraints"),
        (vec![root.issue(for_clients)], "not made for servers"),
        (vec![root.issue(nameless)], "has no DNS name"),
        (vec![root.issue(other)], "is for another name"),
        (vec![stranger.issue(controller())], "is not from a trusted authority"),
        (vec![below.issue(controller())], "is not from a trusted authority"),
    ] {
        let said = match vouch(&[root.der()], &chain, HOST) {
            Ok(()) => String::new(),
            Err(flaw) => flaw.to_string(),
        };
        assert!(said.contains(part) && said.is_empty() == part.is_empty(), "{part}: {said}");
    }
}

#[test]
fn a_signature_with_sha_1_is_named_with_the_way_to_a_better_one() {
    let pem = include_bytes!("sha1.pem");
    let all: Vec<_> = CertificateDer::pem_slice_iter(pem).map(Result::unwrap).collect();
    let flaw = vouch(&all[1..], &all[..1], HOST).unwrap_err();
    assert_eq!(flaw, Flaw::Weak("SHA-1".into()));
    assert!(flaw.remedy().contains("CNGHashAlgorithm SHA256"));
    let rustls::Error::InvalidCertificate(error) = flaw.clone().into_error() else { panic!() };
    assert_eq!(Flaw::of(&error), flaw);
}
