//! The properties of a TLS connection that authentication uses.

use std::{fmt, sync::Arc};

use rustls::{CommonState, ProtocolVersion, ServerConnection};
use rustls_pki_types::CertificateDer;

/// The exporter label of RFC 9266 §2.
pub(super) const EXPORTER_LABEL: &[u8] = b"EXPORTER-Channel-Binding";
/// The length of a tls-exporter binding, in octets.
const EXPORTER_LEN: usize = 32;
/// The maximum number of certificates that are kept from a client's chain.
const MAX_CHAIN_LEN: usize = 8;

/// The channel bindings and client certificate of a TLS connection.
#[derive(Clone, Debug, Default)]
pub struct TlsSessionInfo {
    /// The tls-server-end-point binding (RFC 5929), a hash of the certificate that the client
    /// received.
    pub end_point: Option<Vec<u8>>,
    /// The tls-exporter binding (RFC 9266). It is `None` with TLS 1.2, where it requires the
    /// extended master secret, whose use rustls does not report.
    pub exporter: Option<Vec<u8>>,
    /// The client's certificate chain, if one was requested and presented.
    pub certificate: Option<ClientChain>,
}

/// A client's certificate followed by its intermediates. The handshake has proved possession of the
/// key. Trust and identity are checked at login.
#[derive(Clone)]
pub struct ClientChain(Arc<[CertificateDer<'static>]>);

impl ClientChain {
    pub(crate) fn new(chain: &[CertificateDer<'static>]) -> Option<Self> {
        let chain: Arc<[_]> = chain.iter().take(MAX_CHAIN_LEN).cloned().collect();
        (!chain.is_empty()).then_some(Self(chain))
    }

    /// Returns the leaf certificate and the intermediates.
    pub(crate) fn split(&self) -> Option<(&CertificateDer<'static>, &[CertificateDer<'static>])> {
        self.0.split_first()
    }
}

impl fmt::Debug for ClientChain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} certificates", self.0.len())
    }
}

impl TlsSessionInfo {
    /// Reads the properties of a connection that has completed its handshake.
    pub(super) fn from_connection(
        connection: &ServerConnection,
        end_point: Option<Vec<u8>>,
    ) -> Self {
        let certificate = connection.peer_certificates().and_then(ClientChain::new);
        Self { end_point, exporter: exporter(connection), certificate }
    }
}

fn exporter(connection: &ServerConnection) -> Option<Vec<u8>> {
    let state: &CommonState = connection;
    if state.protocol_version() != Some(ProtocolVersion::TLSv1_3) {
        return None;
    }
    // RFC 9266 §2 specifies a zero-length context.
    connection.export_keying_material(vec![0; EXPORTER_LEN], EXPORTER_LABEL, Some(&[])).ok()
}
