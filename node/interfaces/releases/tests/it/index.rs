use posthouse_releases::{IndexError, Release, ReleaseIndex, SigningKey, fuzz, is_signed};
use proptest::prelude::*;
use serde_json::{Value, json};

use crate::{key, release};

fn index_of(releases: Vec<Release>) -> ReleaseIndex {
    ReleaseIndex { releases, ..ReleaseIndex::default() }
}

#[test]
fn stored_index_is_accepted_and_no_prefix_of_it() {
    for length in 0..=fuzz::INDEX.len() {
        fuzz::index(&fuzz::INDEX[..length]);
    }
}

proptest! {
    #[test]
    fn altered_index_is_refused(position in 0..fuzz::INDEX.len(), byte in 0_u8..128) {
        let mut replaced = fuzz::INDEX.to_vec();
        replaced[position] = byte;
        fuzz::index(&replaced);
        let mut extended = fuzz::INDEX.to_vec();
        extended.insert(position, byte);
        fuzz::index(&extended);
    }
}

#[test]
fn node_trusts_all_successors_of_its_key_and_no_predecessor() {
    let first = key(None);
    let second = key(Some(&first));
    let third = key(Some(&second));
    let keys = [first, second, third];
    for (signer, signing_key) in keys.iter().enumerate() {
        let file = index_of(Vec::new()).sign(signing_key).unwrap();
        for (trusted, trusted_key) in keys.iter().enumerate() {
            let result = ReleaseIndex::verify(&file, &[trusted_key.public_key()]);
            assert_eq!(result.is_ok(), signer >= trusted, "signer {signer}, trusted {trusted}");
        }
    }
}

#[test]
fn rotation_counts_only_if_a_trusted_key_signed_it() {
    let trusted = key(None);
    let successor = key(Some(&trusted));
    let untrusted = key(Some(&key(None)));
    let accepts = |signer: &SigningKey, rotations: Value| {
        let json = json!({ "rotations": rotations }).to_string().into_bytes();
        is_signed(&[trusted.public_key()], b"test", &json, &signer.sign(b"test", &json))
    };
    assert!(accepts(&successor, json!(successor.rotations())));
    let mut redirected = json!(successor.rotations());
    redirected[0]["to"] = json!(untrusted.public_key());
    let mut misattributed = json!(untrusted.rotations());
    misattributed[0]["from"] = json!(trusted.public_key());
    let copied = json!(successor.rotations());
    for rotations in [json!(untrusted.rotations()), copied, redirected, misattributed] {
        assert!(!accepts(&untrusted, rotations.clone()), "{rotations}");
    }
}

#[test]
fn next_release_is_the_newest_compatible_one_and_inherits_security() {
    let index = index_of(vec![
        release("1.10.0"),
        release("1.0.0"),
        Release { security: true, ..release("1.0.0-1") },
        release("1.9.0"),
        Release { readable_since: u32::MAX, ..release("2.0.0") },
    ]);
    for (running, expected) in [
        ("1.0.0", Some(("1.10.0", true))),
        ("1.0.0-1", Some(("1.10.0", false))),
        ("1.10.0", Some(("2.0.0", false))),
        ("2.0.0", None),
        ("3.0.0", None),
    ] {
        let next = index.next_release(running);
        let found = next.as_ref().map(|next| (next.version.as_str(), next.security));
        assert_eq!(found, expected, "{running}");
    }
}

#[test]
fn paths_stay_below_the_index() {
    let key = key(None);
    for path in ["", "/a", "../a", "a/../b", "a//b", "https://example.test/a", "a?b", "a b"] {
        for entry in [
            Release { file: path.to_owned(), ..release("1") },
            Release { notes: Some(path.to_owned()), ..release("1") },
        ] {
            assert_eq!(index_of(vec![entry]).sign(&key), Err(IndexError::InvalidName), "{path}");
        }
    }
    let url = release("1").url("https://example.test/stable/releases.index");
    assert_eq!(url, "https://example.test/stable/1/posthouse.update");
}
