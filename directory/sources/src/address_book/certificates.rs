//! Selects the S/MIME certificates among those that an entry lists. Active Directory also keeps
//! expired ones there, and those for signing in and for encrypting files.

use std::cmp::Reverse;

use posthouse_directory::Certificates;
use x509_parser::{certificate::X509Certificate, prelude::FromDer};

use crate::{
    ad::LdapEntry,
    options::{EffectiveOptions, Field},
};

/// Returns the valid certificates for mail. The first one is the best for encryption, because some
/// clients use no other.
pub(super) fn read(entry: &LdapEntry, options: &EffectiveOptions) -> Certificates {
    let names = options.attributes(Field::Certificates);
    let values = names.iter().filter_map(|name| entry.attributes.get(&name.to_ascii_lowercase()));
    let mut usable: Vec<_> =
        values.flatten().filter_map(|der| Some((Reverse(preference(der)?), der))).collect();
    usable.sort_unstable();
    usable.dedup();
    Certificates::new(usable.into_iter().map(|(_, der)| der.clone()))
}

/// Returns whether the certificate can encrypt, and when it expires. Returns `None` if it is of no
/// use for mail (RFC 8550 §4.4).
fn preference(der: &[u8]) -> Option<(bool, i64)> {
    let (rest, certificate) = X509Certificate::from_der(der).ok()?;
    let purposes = certificate.extended_key_usage().ok()?;
    let is_for_mail = purposes.is_none_or(|one| one.value.email_protection || one.value.any);
    let usage = certificate.key_usage().ok()?;
    let can_encrypt =
        usage.is_none_or(|one| one.value.key_encipherment() || one.value.key_agreement());
    let expires = certificate.validity().not_after;
    let is_usable = rest.is_empty() && is_for_mail && expires >= x509_parser::time::ASN1Time::now();
    is_usable.then_some((can_encrypt, expires.timestamp()))
}
