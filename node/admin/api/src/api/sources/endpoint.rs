//! Detects changes to a source that would send its stored bind password somewhere else.

use std::collections::BTreeSet;

use posthouse_directory::SourceSpec;
use rustls_pki_types::{CertificateDer, pem::PemObject};

/// Returns the first changed field among those that determine who receives the bind password.
/// Differences in notation do not count.
pub(super) fn changed_field(before: &SourceSpec, after: &SourceSpec) -> Option<&'static str> {
    let controllers = |spec: &SourceSpec| -> BTreeSet<String> {
        spec.controllers.iter().map(|host| host.trim().to_ascii_lowercase()).collect()
    };
    let is_same_name = |a: &str, b: &str| a.trim().eq_ignore_ascii_case(b.trim());
    [
        ("directory_domain", is_same_name(&before.directory_domain, &after.directory_domain)),
        ("controllers", controllers(before) == controllers(after)),
        ("ca", is_same_trust(&before.ca, &after.ca)),
        ("bind_name", before.bind_name.trim() == after.bind_name.trim()),
    ]
    .into_iter()
    .find_map(|(field, is_same)| (!is_same).then_some(field))
}

fn is_same_trust(before: &str, after: &str) -> bool {
    before.trim() == after.trim()
        || certificates(before).is_some_and(|before| Some(before) == certificates(after))
}

/// Returns the DER certificates of a PEM text, or `None` if the text is invalid or has none.
fn certificates(pem: &str) -> Option<BTreeSet<Vec<u8>>> {
    let all = CertificateDer::pem_slice_iter(pem.as_bytes()).map(|der| Some(der.ok()?.to_vec()));
    all.collect::<Option<BTreeSet<_>>>().filter(|all| !all.is_empty())
}
