//! Serves the metadata that a node fetches before it accepts an OpenID Connect provider, and a
//! token endpoint that returns the authorization code as the ID token.

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    path::Path,
    sync::Arc,
    thread,
};

use anyhow::Result;
use rustls::{
    ServerConfig, ServerConnection, StreamOwned,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};
use serde_json::{Value, json};

/// Starts the provider and returns its issuer URL.
pub(crate) fn start(certificate: &Path, key: &Path, signing_keys: &[Value]) -> Result<String> {
    let chain = vec![CertificateDer::from_pem_file(certificate)?];
    let config = ServerConfig::builder_with_provider(Arc::new(posthouse_net::tls::provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(chain, PrivateKeyDer::from_pem_file(key)?)?;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let issuer = format!("https://{}", listener.local_addr()?);
    // One document serves as both the metadata and the key set.
    let document = json!({
        "issuer": issuer, "authorization_endpoint": issuer,
        "token_endpoint": format!("{issuer}/token"),
        "jwks_uri": format!("{issuer}/keys"), "keys": signing_keys,
    });
    thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let _ = respond(socket, config.clone(), &document.to_string());
        }
    });
    Ok(issuer)
}

fn read_request_body(stream: impl Read) -> Result<String> {
    let mut reader = BufReader::new(stream);
    let mut length = 0_usize;
    for line in reader.by_ref().lines() {
        let line = line?.to_ascii_lowercase();
        if line.is_empty() {
            break;
        }
        if let Some(value) = line.strip_prefix("content-length:") {
            length = value.trim().parse()?;
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body)?;
    Ok(String::from_utf8(body)?)
}

fn respond(socket: TcpStream, config: ServerConfig, document: &str) -> Result<()> {
    let mut stream = StreamOwned::new(ServerConnection::new(Arc::new(config))?, socket);
    let form = read_request_body(&mut stream)?;
    let body = match form.split('&').find_map(|pair| pair.strip_prefix("code=")) {
        Some(code) => json!({ "id_token": code }).to_string(),
        None => document.to_owned(),
    };
    write!(stream, "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len())?;
    stream.conn.send_close_notify();
    Ok(stream.flush()?)
}
