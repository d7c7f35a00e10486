//! Tests how the details and certificates of a person are stored.

use crate::{
    Account, Certificates, Change, NumberKind,
    machine::certificates,
    testing::{TestDirectory, id, user},
};

fn with_certificates(der: &[&[u8]]) -> Account {
    let mut anna = user(10, "anna", &[]);
    let person = anna.person_mut().unwrap();
    person.add_number(NumberKind::Extension, "214".into());
    person.details.certificates = Certificates::new(der.iter().map(|one| one.to_vec()));
    anna
}

fn stored(fixture: &mut TestDirectory) -> Vec<Vec<u8>> {
    certificates::read(fixture.machine.db.connection(), id(10)).unwrap()
}

#[test]
fn details_wait_for_their_level() {
    let feature = |account| Change::PutAccount(Box::new(account)).required_feature();
    assert_eq!(feature(with_certificates(&[])), Some(crate::Feature::PersonDetails));
    assert_eq!(feature(user(10, "anna", &[])), None);
}

#[test]
fn certificates_stay_out_of_the_index_and_follow_their_account() {
    let mut fixture = TestDirectory::new();
    fixture.put(with_certificates(&[b"new", b"old"]));
    let mut read = fixture.account(id(10));
    assert!(read.person_mut().unwrap().details.certificates.take_contents().is_empty());

    read.description = "edited".into();
    fixture.put(read.clone());
    assert_eq!(stored(&mut fixture), [b"new", b"old"]);

    fixture.put(with_certificates(&[b"renewed"]));
    assert_eq!(stored(&mut fixture), [b"renewed"]);

    // Without a digest, the next synchronisation sees that the certificates are missing.
    fixture.put(read);
    assert_eq!(fixture.account(id(10)).person().unwrap().details.certificates.digest(), None);
    assert!(stored(&mut fixture).is_empty());

    fixture.put(with_certificates(&[b"new"]));
    fixture.ok(Change::RemoveAccount(id(10)));
    assert!(stored(&mut fixture).is_empty());
}
