use super::*;
use crate::flaw::tests::{Authority, HOST, controller};

#[test]
fn the_authority_behind_a_controller_s_own_certificate_is_found() {
    let authority = |name| Authority::new(Authority::params(name));
    let (root, other) = (authority("Root"), authority("Other"));
    let issuing = root.below(Authority::params("Issuing"));
    // This is the same CA with a new key.
    let next = authority("Root");
    let all = [other.der(), root.der(), next.der(), issuing.der()];
    let own = root.issue(controller());
    assert_eq!(signers(&all, &[own], HOST), Ok(vec![root.der(), next.der()]));
    // The server does not send the intermediate certificate.
    let own = issuing.issue(controller());
    let found = signers(&all, std::slice::from_ref(&own), HOST);
    assert_eq!(found, Ok(vec![root.der(), next.der(), issuing.der()]));
    let none = signers(&all[..1], &[own], HOST).unwrap_err();
    assert!(none.0.contains("publishes no authority that signed it"), "{none:?}");
    let by_address = signers(&all, &[root.issue(controller())], "10.0.0.1").unwrap_err();
    assert!(by_address.0.contains("is for another name") && by_address.1.is_some());
}

#[test]
fn only_sources_without_an_authority_are_pinned() {
    let root = Authority::new(Authority::params("Root"));
    let (own, root) = (pem(&root.issue(controller())), pem(&root.der()));
    for (ca, pinned) in
        [(own.clone(), true), (root.clone(), false), (own + &root, false), (String::new(), false)]
    {
        assert_eq!(is_pinned(&ca), pinned);
        assert_eq!(trust_ends(&ca).is_some(), !ca.is_empty());
    }
}
