//! The server-side TLS handshake for all protocols.

use std::{io, net::IpAddr, sync::Arc};

use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{TlsAcceptor, server::TlsStream};

use super::{
    ServerTls, TlsSessionInfo,
    acme_challenge::{ACME_TLS_ALPN, AcmeChallenges},
    cert_resolver::{CertResolver, ServerCertificates},
};

/// The ALPN protocols for browsers.
const HTTP_ALPN_PROTOCOLS: [&[u8]; 2] = [b"h2", b"http/1.1"];

impl ServerTls {
    /// Performs the handshake with a mail or LDAP client at `from`. The caller must apply a
    /// timeout.
    pub async fn accept<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
        from: IpAddr,
    ) -> io::Result<(TlsStream<S>, TlsSessionInfo)> {
        let config = ServerConfig::clone(&self.0.with_client_auth.read().1);
        self.handshake(stream, from, config, None).await
    }

    /// Performs the handshake with a browser, offering HTTP/2 and requesting no client certificate.
    /// Returns `None` if the connection was an ACME tls-alpn-01 validation, which the handshake has
    /// completed.
    pub async fn accept_web<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
        from: IpAddr,
    ) -> io::Result<Option<(TlsStream<S>, TlsSessionInfo)>> {
        let mut config = self.0.no_client_auth.clone();
        config.alpn_protocols = HTTP_ALPN_PROTOCOLS.map(<[u8]>::to_vec).to_vec();
        let acme_challenges = self.0.acme_challenges.read().clone();
        let acme_challenges = (!acme_challenges.is_empty()).then_some(acme_challenges);
        if acme_challenges.is_some() {
            config.alpn_protocols.push(ACME_TLS_ALPN.to_vec());
        }
        let (stream, tls_info) = self.handshake(stream, from, config, acme_challenges).await?;
        let is_acme = stream.get_ref().1.alpn_protocol() == Some(ACME_TLS_ALPN);
        Ok((!is_acme).then_some((stream, tls_info)))
    }

    async fn handshake<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
        from: IpAddr,
        mut config: ServerConfig,
        acme_challenges: Option<Arc<AcmeChallenges>>,
    ) -> io::Result<(TlsStream<S>, TlsSessionInfo)> {
        let certificates: Arc<ServerCertificates> = self.0.certificates.read().clone();
        let resolver = Arc::new(CertResolver::new(certificates, acme_challenges));
        config.cert_resolver = resolver.clone();
        match TlsAcceptor::from(Arc::new(config)).accept(stream).await {
            Ok(stream) => {
                let tls_info =
                    TlsSessionInfo::from_connection(stream.get_ref().1, resolver.end_point());
                Ok((stream, tls_info))
            }
            Err(error) => {
                self.0.handshake_failures.record(from.to_canonical(), &error);
                Err(error)
            }
        }
    }
}
