//! Serves the metadata that a node fetches before it accepts an OpenID Connect provider.

use std::{
    io::{BufRead, BufReader, Write},
    net::{TcpListener, TcpStream},
    path::Path,
    sync::Arc,
    thread,
};

use anyhow::Result;
use rustls::{
    ServerConfig, ServerConnection, StreamOwned,
    crypto::ring::default_provider,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};
use serde_json::{Value, json};

/// Starts the provider and returns its issuer URL.
pub(crate) fn start(certificate: &Path, key: &Path, signing_keys: &[Value]) -> Result<String> {
    let chain = vec![CertificateDer::from_pem_file(certificate)?];
    let config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(chain, PrivateKeyDer::from_pem_file(key)?)?;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let issuer = format!("https://{}", listener.local_addr()?);
    // One document serves as both the metadata and the key set.
    let document = json!({
        "issuer": issuer, "authorization_endpoint": issuer, "token_endpoint": issuer,
        "jwks_uri": format!("{issuer}/keys"), "keys": signing_keys,
    });
    thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let _ = respond(socket, config.clone(), &document.to_string());
        }
    });
    Ok(issuer)
}

fn respond(socket: TcpStream, config: ServerConfig, body: &str) -> Result<()> {
    let mut stream = StreamOwned::new(ServerConnection::new(Arc::new(config))?, socket);
    for line in BufReader::new(&mut stream).lines() {
        if line?.is_empty() {
            break;
        }
    }
    write!(stream, "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len())?;
    stream.conn.send_close_notify();
    Ok(stream.flush()?)
}
