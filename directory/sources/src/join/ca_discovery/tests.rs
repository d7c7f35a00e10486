use super::*;
use crate::cert_error::tests::{HOST, TestCa, server_params};

#[test]
fn issuer_of_a_pinned_certificate_is_found() {
    let authority = |name| TestCa::new(TestCa::params(name));
    let (root, other) = (authority("Root"), authority("Other"));
    let issuing = root.intermediate(TestCa::params("Issuing"));
    // This is the same CA with a new key.
    let next = authority("Root");
    let all = [other.der(), root.der(), next.der(), issuing.der()];
    let leaf = root.issue(server_params());
    assert_eq!(find_issuers(&all, &[leaf], HOST), Ok(vec![root.der(), next.der()]));
    // The server does not send the intermediate certificate.
    let leaf = issuing.issue(server_params());
    let found = find_issuers(&all, std::slice::from_ref(&leaf), HOST);
    assert_eq!(found, Ok(vec![root.der(), next.der(), issuing.der()]));
    let none = find_issuers(&all[..1], &[leaf], HOST).unwrap_err();
    assert!(none.0.contains("publishes no CA that signed the certificate"), "{none:?}");
    let by_address = find_issuers(&all, &[root.issue(server_params())], "10.0.0.1").unwrap_err();
    assert!(by_address.0.contains("does not match the host name") && by_address.1.is_some());
}

#[test]
fn only_sources_without_a_ca_are_pinned() {
    let root = TestCa::new(TestCa::params("Root"));
    let (leaf, root) = (to_pem(&root.issue(server_params())), to_pem(&root.der()));
    for (ca, pinned) in
        [(leaf.clone(), true), (root.clone(), false), (leaf + &root, false), (String::new(), false)]
    {
        assert_eq!(is_pinned(&ca), pinned);
        assert_eq!(trust_expiry(&ca).is_some(), !ca.is_empty());
    }
}
