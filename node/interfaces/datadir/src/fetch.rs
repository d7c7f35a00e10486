//! Downloads an update or the release index. Both are signed, so plain HTTP is acceptable.

use std::{
    io::{self, Read},
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use http_body_util::Empty;
use hyper::{Request, Response, Uri, body::Bytes, body::Incoming, header};
use posthouse_net::http;
use tokio::{sync::mpsc, task::JoinHandle, time::timeout};

use crate::web_client::{self, AddressPolicy};

const MAX_REDIRECTS: usize = 5;
/// The maximum time to wait for data from the server.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout of the whole download, which allows for a slow connection.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(4 * 3600);
const BUFFERED_CHUNKS: usize = 8;

/// Starts a download. Returns a reader for the data and a task that yields the final result.
pub async fn open(
    url: &str,
    policy: AddressPolicy,
) -> Result<(DownloadReader, JoinHandle<Result<()>>)> {
    let response = get_following_redirects(url, policy).await?;
    let (sender, receiver) = mpsc::channel(BUFFERED_CHUNKS);
    let transfer = async {
        let done = timeout(DOWNLOAD_TIMEOUT, transfer(response.into_body(), sender)).await;
        done.context("the download timed out")?
    };
    let transfer = tokio::spawn(transfer);
    Ok((DownloadReader { receiver, current: Bytes::new() }, transfer))
}

/// Downloads a file of at most `max_size` bytes into memory.
pub async fn read(
    url: &str,
    policy: AddressPolicy,
    max_size: usize,
    time_limit: Duration,
) -> Result<Bytes> {
    let download = async {
        let response = get_following_redirects(url, policy).await?;
        anyhow::Ok(http::read_body(response, max_size, None).await?.into_body())
    };
    timeout(time_limit, download).await.context("the download timed out")?
}

async fn get_following_redirects(url: &str, policy: AddressPolicy) -> Result<Response<Incoming>> {
    let mut url: Uri = url.parse().context("invalid URL")?;
    ensure!(
        matches!(url.scheme_str(), Some("http" | "https")),
        "the URL must begin with http:// or https://"
    );
    for _ in 0..=MAX_REDIRECTS {
        let response = timeout(READ_TIMEOUT, get(&url, policy))
            .await
            .context("the server did not respond")??;
        let status = response.status();
        if status.is_redirection() {
            url = redirect_target(&url, &response)?;
            continue;
        }
        ensure!(status.is_success(), "the server responded with {status}");
        return Ok(response);
    }
    bail!("too many redirects")
}

fn redirect_target(from: &Uri, response: &Response<Incoming>) -> Result<Uri> {
    let location = response.headers().get(header::LOCATION).and_then(|value| value.to_str().ok());
    let location = location.context("the server sent a redirect without a Location header")?;
    let to: Uri = location.parse()?;
    let known = matches!(to.scheme_str(), Some("http" | "https"));
    let path = location.starts_with('/') && !location.starts_with("//");
    ensure!(known || path, "the server redirected to a location that is neither a URL nor a path");
    if to.authority().is_some() {
        // A redirect must not downgrade HTTPS to HTTP.
        ensure!(
            from.scheme_str() != Some("https") || to.scheme_str() == Some("https"),
            "the server redirected from HTTPS to an unencrypted URL"
        );
        return Ok(to);
    }
    let mut parts = from.clone().into_parts();
    parts.path_and_query = to.path_and_query().cloned();
    Ok(Uri::from_parts(parts)?)
}

async fn get(url: &Uri, policy: AddressPolicy) -> Result<Response<Incoming>> {
    let request = Request::get(url).body(Empty::<Bytes>::new())?;
    web_client::send_request(request, policy, web_client::system_tls).await
}

async fn transfer(mut body: Incoming, chunks: mpsc::Sender<Bytes>) -> Result<()> {
    loop {
        let chunk = timeout(READ_TIMEOUT, http::next_chunk(&mut body)).await;
        let chunk = chunk
            .context("the server stopped sending data")?
            .context("the download was interrupted")?;
        let Some(data) = chunk else { return Ok(()) };
        // Sending fails only if the reader has been dropped, in which case the rest is not needed.
        if chunks.send(data).await.is_err() {
            return Ok(());
        }
    }
}

/// A blocking reader for the downloaded data, for use outside the async runtime.
pub struct DownloadReader {
    receiver: mpsc::Receiver<Bytes>,
    current: Bytes,
}

impl Read for DownloadReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.current.is_empty() {
            let Some(next) = self.receiver.blocking_recv() else { return Ok(0) };
            self.current = next;
        }
        let count = buffer.len().min(self.current.len());
        let taken = self.current.split_to(count);
        buffer[..count].copy_from_slice(&taken);
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    async fn server(responses: Vec<&'static str>) -> String {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            for response in responses {
                let (mut stream, _) = listener.accept().await.unwrap();
                let _ = stream.read(&mut [0; 1024]).await;
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        });
        format!("http://{address}/file")
    }

    #[tokio::test]
    async fn follows_redirects_and_reports_error_statuses() {
        let url = server(vec![
            "HTTP/1.1 302 Found\r\nLocation: /other\r\nContent-Length: 0\r\n\r\n",
            "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello",
        ])
        .await;
        let (mut chunks, transfer) = open(&url, AddressPolicy::Any).await.unwrap();
        let text = tokio::task::spawn_blocking(move || io::read_to_string(&mut chunks));
        assert_eq!(text.await.unwrap().unwrap(), "hello");
        transfer.await.unwrap().unwrap();
        let url = server(vec!["HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n"]).await;
        assert!(open(&url, AddressPolicy::Any).await.err().unwrap().to_string().contains("404"));
        assert!(open("nonsense", AddressPolicy::Any).await.is_err());
    }

    #[tokio::test]
    async fn follows_only_http_urls_and_absolute_paths() {
        for location in ["other", "//192.0.2.1/file", "ftp://192.0.2.1/file", "../file"] {
            let response =
                format!("HTTP/1.1 302 Found\r\nLocation: {location}\r\nContent-Length: 0\r\n\r\n");
            let url = server(vec![response.leak()]).await;
            let error = open(&url, AddressPolicy::Any).await.err().unwrap();
            assert!(!format!("{error:#}").contains("reached"), "{location}: {error:#}");
        }
        assert!(open("ftp://127.0.0.1/file", AddressPolicy::Any).await.is_err());
    }

    #[tokio::test]
    async fn https_url_of_a_plain_server_names_the_cause() {
        let url = server(vec!["HTTP/1.1 400 Bad Request\r\n\r\n"]).await.replace("http:", "https:");
        let error = open(&url, AddressPolicy::Any).await.err().unwrap();
        assert!(error.to_string().contains("does not use TLS"), "{error:#}");
    }

    #[tokio::test]
    async fn truncated_download_is_an_error() {
        let url = server(vec!["HTTP/1.1 200 OK\r\nContent-Length: 50\r\n\r\nhello"]).await;
        let (mut chunks, transfer) = open(&url, AddressPolicy::Any).await.unwrap();
        let text = tokio::task::spawn_blocking(move || io::read_to_string(&mut chunks));
        assert_eq!(text.await.unwrap().unwrap(), "hello");
        assert!(transfer.await.unwrap().is_err());
    }

    #[tokio::test]
    async fn remote_only_policy_rejects_local_addresses() {
        let url = server(vec!["HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\nx"]).await;
        for host in ["127.0.0.1", "localhost", "[::ffff:127.0.0.1]"] {
            let url = url.replace("127.0.0.1", host);
            let error = open(&url, AddressPolicy::RemoteOnly).await.err().unwrap();
            assert!(
                format!("{error:#}").contains("cannot be reached: loopback"),
                "{host}: {error:#}"
            );
        }
        // The server is reachable, so the policy caused these errors.
        assert!(open(&url, AddressPolicy::Any).await.is_ok());
        for address in ["::1", "169.254.1.1", "fe80::1", "0.0.0.0", "::"] {
            assert!(!AddressPolicy::RemoteOnly.allows(address.parse().unwrap()), "{address}");
        }
        assert!(AddressPolicy::RemoteOnly.allows("192.0.2.1".parse().unwrap()));
    }
}
