//! ACME tls-alpn-01 challenges (RFC 8737), with which a CA validates control of a name. They arrive
//! on the HTTPS port of any node.

use std::{collections::HashMap, sync::Arc};

use rustls::{server::ClientHello, sign::CertifiedKey};
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

use super::TlsError;

/// The ALPN protocol that only ACME validation uses.
pub(super) const ACME_TLS_ALPN: &[u8] = b"acme-tls/1";

/// The challenge certificates by host name.
#[derive(Default)]
pub(super) struct AcmeChallenges(HashMap<String, Arc<CertifiedKey>>);

impl AcmeChallenges {
    /// Builds the map from host names, each with a DER certificate and its PKCS #8 key.
    pub(super) fn new(challenges: Vec<(String, Vec<u8>, Vec<u8>)>) -> Result<Self, TlsError> {
        let loaded = challenges.into_iter().map(|(name, certificate, key)| {
            // The key is loaded without checking that it matches the certificate. That check would
            // reject the certificate for its critical ACME extension, which only the CA
            // understands.
            let key =
                rustls::crypto::ring::sign::any_supported_type(&PrivateKeyDer::Pkcs8(key.into()));
            let key = key.map_err(|error| TlsError::Unusable(error.to_string()))?;
            let key = CertifiedKey::new(vec![CertificateDer::from(certificate)], key);
            Ok((name.to_lowercase(), Arc::new(key)))
        });
        loaded.collect::<Result<_, _>>().map(Self)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether the ClientHello is a tls-alpn-01 validation request.
    pub(super) fn is_challenge(hello: &ClientHello<'_>) -> bool {
        hello.alpn().is_some_and(|mut offered| offered.any(|protocol| protocol == ACME_TLS_ALPN))
    }

    pub(super) fn certificate_for(&self, name: &str) -> Option<Arc<CertifiedKey>> {
        self.0.get(&name.to_lowercase()).cloned()
    }
}
