//! Forwards Kerberos messages to the key distribution centres (KDCs) of a source's realm.

use std::{net::SocketAddr, time::Duration};

use posthouse_directory::SourceSpec;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

use crate::{
    SourceError,
    locate::{self, Controller},
};

const CONNECT: Duration = Duration::from_millis(1_500);
const ANSWER: Duration = Duration::from_secs(4);
/// The maximum number of KDC addresses that are tried.
const MAX_TRIED: usize = 6;

/// Sends a Kerberos message, including its four-octet length prefix (RFC 4120 §7.2.2), to the first
/// server of the source that responds on `port`. Returns the response with its length prefix. The
/// response body may have at most `limit` bytes.
pub async fn ask_kdc(
    spec: &SourceSpec,
    port: u16,
    message: &[u8],
    limit: usize,
) -> Result<Vec<u8>, SourceError> {
    let mut last = None;
    for address in addresses(spec, port).await? {
        match exchange(address, message, limit).await {
            Ok(answer) => return Ok(answer),
            Err(error) => last = Some(format!("{address}: {error}")),
        }
    }
    Err(SourceError::NoControllers {
        domain: spec.directory_domain.clone(),
        cause: last.unwrap_or_else(|| "none are listed".into()),
    })
}

async fn addresses(spec: &SourceSpec, port: u16) -> Result<Vec<SocketAddr>, SourceError> {
    let mut found = Vec::new();
    for controller in locate::controllers(spec).await? {
        // Hosts that do not resolve are skipped.
        if let Ok(more) = locate::addresses(&Controller { port, ..controller }).await {
            found.extend(more);
        }
        if found.len() >= MAX_TRIED {
            break;
        }
    }
    found.truncate(MAX_TRIED);
    Ok(found)
}

async fn exchange(address: SocketAddr, message: &[u8], limit: usize) -> std::io::Result<Vec<u8>> {
    let late = |_| std::io::Error::from(std::io::ErrorKind::TimedOut);
    let mut stream = timeout(CONNECT, TcpStream::connect(address)).await.map_err(late)??;
    let answer = async {
        stream.write_all(message).await?;
        let mut length = [0; 4];
        stream.read_exact(&mut length).await?;
        let wanted = u32::from_be_bytes(length) as usize;
        if wanted > limit {
            return Err(std::io::Error::other("the answer is too long"));
        }
        let mut answer = Vec::with_capacity(wanted + length.len());
        answer.extend(length);
        stream.take(wanted as u64).read_to_end(&mut answer).await?;
        if answer.len() != wanted + length.len() {
            return Err(std::io::ErrorKind::UnexpectedEof.into());
        }
        Ok(answer)
    };
    timeout(ANSWER, answer).await.map_err(late)?
}
