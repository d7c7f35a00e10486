//! Tests the release index, the rotation of its key, and a node's checks.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod checker;
mod index;

use posthouse_releases::{Release, SigningKey};

/// Generates a key and reads it back from its files.
fn key(replaces: Option<&SigningKey>) -> SigningKey {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("signing.key");
    SigningKey::generate(&path, replaces).unwrap();
    SigningKey::read(&path).unwrap()
}

fn release(version: &str) -> Release {
    Release {
        version: version.to_owned(),
        file: format!("{version}/posthouse.update"),
        ..Release::default()
    }
}
