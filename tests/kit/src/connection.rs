//! The client side of a line-based protocol.

use std::net::SocketAddr;

use futures_util::future::BoxFuture;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

use crate::{HOST, TEST_TIMEOUT, TestCertificate};

/// A plaintext or TLS stream.
pub trait Io: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Io for T {}

pub struct LineConnection {
    pub stream: Box<dyn Io>,
    /// The first line from the server, or an empty string if it closed the connection instead.
    pub greeting: String,
    buffer: Vec<u8>,
}

impl LineConnection {
    /// Connects and reads the greeting. With a certificate, the connection uses implicit TLS.
    pub fn open(address: SocketAddr, tls: Option<&TestCertificate>) -> BoxFuture<'_, Self> {
        Box::pin(async move {
            let stream = TcpStream::connect(address).await.unwrap();
            stream.set_nodelay(true).unwrap();
            let mut connection = Self::new(Box::new(stream));
            if let Some(certificate) = tls {
                connection = connection.start_tls(certificate).await;
            }
            connection.greeting = connection.read_line().await.unwrap_or_default();
            connection
        })
    }

    fn new(stream: Box<dyn Io>) -> Self {
        Self { stream, greeting: String::new(), buffer: Vec::new() }
    }

    /// Performs the TLS handshake.
    pub fn start_tls(self, certificate: &TestCertificate) -> BoxFuture<'_, Self> {
        let handshake = certificate.connector.connect(HOST.try_into().unwrap(), self.stream);
        Box::pin(async move { Self::new(Box::new(handshake.await.unwrap())) })
    }

    pub fn send<'a>(&'a mut self, bytes: &'a [u8]) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.stream.write_all(bytes).await.unwrap();
            self.stream.flush().await.unwrap();
        })
    }

    /// Returns the next line without its CRLF, or `None` when the connection is closed.
    pub fn read_line(&mut self) -> BoxFuture<'_, Option<String>> {
        Box::pin(async move {
            loop {
                if let Some(at) = self.buffer.windows(2).position(|pair| pair == b"\r\n") {
                    let line: Vec<u8> = self.buffer.drain(..at + 2).collect();
                    return Some(String::from_utf8_lossy(&line[..at]).into_owned());
                }
                let mut chunk = vec![0; 64 * 1024];
                let read = timeout(TEST_TIMEOUT, self.stream.read(&mut chunk)).await;
                match read.expect("timed out waiting for a line from the server") {
                    Ok(count) if count > 0 => self.buffer.extend_from_slice(&chunk[..count]),
                    _ => return None,
                }
            }
        })
    }

    /// Reads until the connection is closed. The returned lines end with LF.
    pub fn read_to_end(&mut self) -> BoxFuture<'_, String> {
        Box::pin(async move {
            let mut all = String::new();
            while let Some(line) = self.read_line().await {
                all.push_str(&line);
                all.push('\n');
            }
            all
        })
    }
}
