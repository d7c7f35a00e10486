//! The settings of a source that determine who receives its bind password.

use std::collections::BTreeSet;

use posthouse_api_types::SourceTlsMode;
use posthouse_directory::{SourceKind, SourceSpec, SourceTls};
use rustls_pki_types::{CertificateDer, pem::PemObject};

use crate::Problem;

pub(in crate::api) const fn tls_name(tls: SourceTls) -> SourceTlsMode {
    match tls {
        SourceTls::Ldaps => SourceTlsMode::Ldaps,
        SourceTls::StartTls => SourceTlsMode::StartTls,
        SourceTls::Kerberos => SourceTlsMode::Kerberos,
    }
}

pub(in crate::api) fn protection(
    kind: SourceKind,
    name: SourceTlsMode,
) -> Result<SourceTls, Problem> {
    match name {
        SourceTlsMode::Ldaps => Ok(SourceTls::Ldaps),
        SourceTlsMode::StartTls => Ok(SourceTls::StartTls),
        SourceTlsMode::Kerberos if kind == SourceKind::ActiveDirectory => Ok(SourceTls::Kerberos),
        SourceTlsMode::Kerberos => {
            Err(Problem::invalid("tls", "Kerberos sealing needs Active Directory")
                .remedy("Use LDAPS or StartTLS."))
        }
    }
}

/// Returns the first changed field among those that determine who receives the bind password.
/// Differences in notation do not count.
pub(super) fn changed_field(before: &SourceSpec, after: &SourceSpec) -> Option<&'static str> {
    let controllers = |spec: &SourceSpec| -> BTreeSet<String> {
        spec.controllers.iter().map(|host| host.trim().to_ascii_lowercase()).collect()
    };
    let is_same_name = |a: &str, b: &str| a.trim().eq_ignore_ascii_case(b.trim());
    let is_sealed = |spec: &SourceSpec| spec.tls == SourceTls::Kerberos;
    [
        ("directory_domain", is_same_name(&before.directory_domain, &after.directory_domain)),
        ("controllers", controllers(before) == controllers(after)),
        ("tls", is_sealed(before) == is_sealed(after)),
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
