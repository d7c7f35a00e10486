//! A TLS client connection that exposes its channel binding data.

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::{SocketAddr, TcpStream},
    path::Path,
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use ring::digest;
use rustls::{
    ClientConfig, ClientConnection, RootCertStore, StreamOwned,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject},
};

pub(super) const TIMEOUT: Duration = Duration::from_secs(20);

/// The TLS configuration of a test client.
#[derive(Clone)]
pub struct TlsClientConfig(Arc<ClientConfig>);

impl TlsClientConfig {
    /// Trusts the CA in `ca`. If the server requests a client certificate, presents `own`, a
    /// certificate chain and key in PEM format.
    pub fn new(ca: &Path, own: Option<(&str, &str)>) -> Result<Self> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(ca)?)?;
        let provider = Arc::new(posthouse_net::tls::provider());
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots);
        let config = match own {
            None => builder.with_no_client_auth(),
            Some((chain, key)) => {
                let chain = CertificateDer::pem_slice_iter(chain.as_bytes());
                let key = PrivateKeyDer::from_pem_slice(key.as_bytes())?;
                builder.with_client_auth_cert(chain.collect::<Result<_, _>>()?, key)?
            }
        };
        Ok(Self(Arc::new(config)))
    }
}

/// An established TLS connection.
pub struct TlsChannel {
    stream: BufReader<StreamOwned<ClientConnection, TcpStream>>,
    /// The tls-server-end-point binding (RFC 5929), assuming that the certificate is signed with
    /// SHA-256.
    pub end_point: Vec<u8>,
    /// The tls-exporter binding (RFC 9266).
    pub exporter: Vec<u8>,
}

impl TlsChannel {
    /// Connects and verifies the certificate for `localhost`.
    pub fn open(address: SocketAddr, tls: &TlsClientConfig) -> Result<Self> {
        Self::start(TcpStream::connect_timeout(&address, TIMEOUT)?, tls)
    }

    /// Performs the handshake on an open connection.
    pub(super) fn start(socket: TcpStream, tls: &TlsClientConfig) -> Result<Self> {
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.set_nodelay(true)?;
        let connection = ClientConnection::new(tls.0.clone(), ServerName::try_from("localhost")?)?;
        let mut stream = StreamOwned::new(connection, socket);
        while stream.conn.is_handshaking() {
            stream.conn.complete_io(&mut stream.sock)?;
        }
        let certificates = stream.conn.peer_certificates().context("no certificate")?;
        let own = certificates.first().context("no certificate")?;
        let end_point = digest::digest(&digest::SHA256, own).as_ref().to_vec();
        let label = b"EXPORTER-Channel-Binding";
        let exporter = stream.conn.export_keying_material(vec![0; 32], label, Some(&[]))?;
        Ok(Self { stream: BufReader::new(stream), end_point, exporter })
    }

    pub fn send(&mut self, bytes: &[u8]) -> Result<()> {
        let stream = self.stream.get_mut();
        stream.write_all(bytes)?;
        Ok(stream.flush()?)
    }

    /// Reads a line and strips the line ending.
    pub fn line(&mut self) -> Result<String> {
        let mut line = String::new();
        ensure!(self.stream.read_line(&mut line)? > 0, "the connection was closed");
        Ok(line.trim_end_matches(['\r', '\n']).to_owned())
    }

    pub fn set_read_timeout(&mut self, timeout: Duration) -> Result<()> {
        Ok(self.stream.get_ref().sock.set_read_timeout(Some(timeout))?)
    }

    /// Reads until the server closes the connection.
    pub fn read_to_end(&mut self) -> Result<Vec<u8>> {
        let mut remaining = Vec::new();
        match self.stream.read_to_end(&mut remaining) {
            // A close without a TLS close_notify alert is accepted.
            Err(error) if error.kind() != std::io::ErrorKind::UnexpectedEof => Err(error.into()),
            _ => Ok(remaining),
        }
    }

    /// Reads exactly `count` bytes.
    pub fn bytes(&mut self, count: usize) -> Result<Vec<u8>> {
        let mut bytes = vec![0; count];
        self.stream.read_exact(&mut bytes)?;
        Ok(bytes)
    }
}
