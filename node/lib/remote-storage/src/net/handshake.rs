//! Starts TLS with a configured server, and decides whether its certificate is trusted.

use std::{
    io,
    sync::{Arc, LazyLock},
};

use parking_lot::Mutex;
use posthouse_net::{
    Stream,
    tls::{self, Mismatch, ServerCertificate},
};
use rustls::{
    RootCertStore,
    client::{verify_server_cert_signed_by_trust_anchor, verify_server_name},
    server::ParsedCertificate,
};
use rustls_pki_types::{ServerName, UnixTime};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::{CONNECT_TIMEOUT, fingerprint, older_ciphers, parse_fingerprint, strip_brackets};
use crate::{Result, StorageError, StorageErrorKind};

static ROOTS: LazyLock<RootCertStore> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
});

const ALLOW_OLDER_CIPHERS: &str = "For Windows Server 2012 R2 or older, select \"Allow older \
    ciphers\" for this source of the migration (--allow-older-ciphers)";

/// Whether a server may use TLS 1.0 and 1.1, CBC cipher suites and RSA key exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OlderCiphers {
    /// The server is not a migration source, so there is no such permission.
    Never,
    /// The administrator can give the permission, and has not.
    NotAllowed,
    Allowed,
}

impl OlderCiphers {
    /// Returns the value for a migration source.
    pub fn of_source(is_allowed: bool) -> Self {
        if is_allowed { Self::Allowed } else { Self::NotAllowed }
    }
}

/// A connection to a server whose certificate is trusted.
pub struct TlsConnection {
    pub stream: Box<dyn Stream>,
    /// The server's certificate in DER form.
    pub certificate: Option<Vec<u8>>,
}

/// Starts TLS on a connection to `host`. With a fingerprint, only that certificate is trusted,
/// regardless of its names and validity period. Otherwise the system's CAs are used.
/// [`StorageErrorKind::Untrusted`] carries the fingerprint of a rejected certificate.
pub async fn start_tls(
    stream: Box<dyn Stream>,
    host: &str,
    fingerprint: Option<&str>,
    older_ciphers: OlderCiphers,
) -> Result<TlsConnection> {
    let trust = Trust { host: host.to_owned(), pinned: parse_fingerprint(fingerprint)? };
    let name = ServerName::try_from(strip_brackets(host).to_owned()).map_err(|_| {
        StorageErrorKind::Invalid.error(format!("{host} is not a valid server name"))
    })?;
    let handshake = async move {
        match older_ciphers {
            OlderCiphers::Never => with_rustls(stream, name, trust, Mismatch::REMEDY).await,
            OlderCiphers::NotAllowed => with_rustls(stream, name, trust, ALLOW_OLDER_CIPHERS).await,
            OlderCiphers::Allowed => with_openssl(stream, name, trust).await,
        }
    };
    // On the heap, the state of the handshake does not enlarge the future of every caller.
    timeout(CONNECT_TIMEOUT, Box::pin(handshake)).await.map_err(|_| {
        StorageErrorKind::Unavailable.error(format!("The TLS handshake with {host} timed out"))
    })?
}

/// `remedy` is the advice for a server that shares no protocol version or cipher suite with rustls.
async fn with_rustls(
    stream: Box<dyn Stream>,
    name: ServerName<'static>,
    trust: Trust,
    remedy: &'static str,
) -> Result<TlsConnection> {
    let host = trust.host.clone();
    let rejected = Arc::new(Mutex::new(None));
    let record = rejected.clone();
    let config = tls::with_verifier(move |server| {
        trust
            .verify(&server)
            .inspect_err(|error| *record.lock() = Some(trust.rejection(&server, error)))
    });
    let config = config.map_err(|error| StorageErrorKind::Failed.error(error.to_string()))?;
    let stream = TlsConnector::from(config).connect(name, stream).await.map_err(|error| {
        rejected.lock().take().unwrap_or_else(|| handshake_error(&host, &error, remedy))
    })?;
    let chain = stream.get_ref().1.peer_certificates();
    let certificate = chain.and_then(<[_]>::first).map(|first| first.to_vec());
    Ok(TlsConnection { stream: Box::new(stream), certificate })
}

fn handshake_error(host: &str, error: &io::Error, remedy: &'static str) -> StorageError {
    let (kind, cause) = match Mismatch::of(error) {
        Some(cause @ Mismatch::Closed) => {
            (StorageErrorKind::Unavailable, format!("{cause}. {remedy}"))
        }
        Some(cause) => (StorageErrorKind::Incompatible { remedy }, cause.to_string()),
        None if error.kind() == io::ErrorKind::InvalidData => {
            let remedy = "Check that the server uses TLS on this port";
            (StorageErrorKind::Incompatible { remedy }, error.to_string())
        }
        None => (StorageErrorKind::Unavailable, error.to_string()),
    };
    kind.error(format!("The TLS handshake with {host} failed: {cause}"))
}

/// Verifies the certificate after the handshake, and before anything else is sent.
async fn with_openssl(
    stream: Box<dyn Stream>,
    name: ServerName<'static>,
    trust: Trust,
) -> Result<TlsConnection> {
    let unverified = older_ciphers::connect(stream, &name).await;
    let unverified = unverified.map_err(|error| {
        error.kind().error(format!("The TLS handshake with {} failed: {error}", trust.host))
    })?;
    let server = ServerCertificate {
        end_entity: &unverified.end_entity,
        intermediates: &unverified.intermediates,
        server_name: &name,
        now: UnixTime::now(),
        algorithms: tls::provider().signature_verification_algorithms,
    };
    trust.verify(&server).map_err(|error| trust.rejection(&server, &error))?;
    let certificate = Some(unverified.end_entity.to_vec());
    Ok(TlsConnection { stream: unverified.stream, certificate })
}

/// The certificates that are trusted for a host, whichever library performs the handshake.
struct Trust {
    host: String,
    pinned: Option<String>,
}

impl Trust {
    /// Verifies a certificate against the pinned fingerprint, or against the system's CAs if there
    /// is none.
    fn verify(&self, server: &ServerCertificate<'_>) -> std::result::Result<(), rustls::Error> {
        match &self.pinned {
            Some(pinned) if *pinned == fingerprint(server.end_entity).replace(':', "") => Ok(()),
            Some(_) => Err(rustls::CertificateError::ApplicationVerificationFailure.into()),
            None => {
                let parsed = ParsedCertificate::try_from(server.end_entity)?;
                let (chain, algorithms) = (server.intermediates, server.algorithms.all);
                verify_server_cert_signed_by_trust_anchor(
                    &parsed, &ROOTS, chain, server.now, algorithms,
                )?;
                verify_server_name(&parsed, server.server_name)
            }
        }
    }

    fn rejection(&self, server: &ServerCertificate<'_>, error: &rustls::Error) -> StorageError {
        let reason = match self.pinned {
            Some(_) => "it does not match the configured fingerprint".to_owned(),
            None => error.to_string(),
        };
        let (host, fingerprint) = (&self.host, fingerprint(server.end_entity));
        let what = format!(
            "The certificate of {host} is not trusted ({reason}). Its SHA-256 fingerprint is \
             {fingerprint}"
        );
        StorageErrorKind::Untrusted { fingerprint }.error(what)
    }
}
