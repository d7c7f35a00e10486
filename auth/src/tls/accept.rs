//! The server-side TLS handshake for all protocols.

use std::{io, net::IpAddr, sync::Arc};

use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{TlsAcceptor, server::TlsStream};

use super::{
    ServerTls, TlsFacts,
    question::{PROTOCOL, Questions},
    shown::{Certificates, Chooser},
};

/// The ALPN protocols for browsers.
const WEB: [&[u8]; 2] = [b"h2", b"http/1.1"];

impl ServerTls {
    /// Performs the handshake with a mail or LDAP client at `from`. The caller must apply a
    /// timeout.
    pub async fn accept<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
        from: IpAddr,
    ) -> io::Result<(TlsStream<S>, TlsFacts)> {
        let config = ServerConfig::clone(&self.0.asking.read().1);
        self.handshake(stream, from, config, None).await
    }

    /// Performs the handshake with a browser, offering HTTP/2 and requesting no client certificate.
    /// Returns `None` if the connection was an ACME tls-alpn-01 validation, which the handshake has
    /// completed.
    pub async fn accept_web<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
        from: IpAddr,
    ) -> io::Result<Option<(TlsStream<S>, TlsFacts)>> {
        let mut config = self.0.plain.clone();
        config.alpn_protocols = WEB.map(<[u8]>::to_vec).to_vec();
        let questions = self.0.questions.read().clone();
        let questions = (!questions.is_empty()).then_some(questions);
        if questions.is_some() {
            config.alpn_protocols.push(PROTOCOL.to_vec());
        }
        let (stream, facts) = self.handshake(stream, from, config, questions).await?;
        let asked = stream.get_ref().1.alpn_protocol() == Some(PROTOCOL);
        Ok((!asked).then_some((stream, facts)))
    }

    async fn handshake<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
        from: IpAddr,
        mut config: ServerConfig,
        questions: Option<Arc<Questions>>,
    ) -> io::Result<(TlsStream<S>, TlsFacts)> {
        let certificates: Arc<Certificates> = self.0.certificates.read().clone();
        let chooser = Arc::new(Chooser::new(certificates, questions));
        config.cert_resolver = chooser.clone();
        match TlsAcceptor::from(Arc::new(config)).accept(stream).await {
            Ok(stream) => {
                let facts = TlsFacts::of(stream.get_ref().1, chooser.end_point());
                Ok((stream, facts))
            }
            Err(error) => {
                self.0.misfits.note(from.to_canonical(), &error);
                Err(error)
            }
        }
    }
}
