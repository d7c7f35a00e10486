//! Downloads an update from a URL. Updates are signed, so plain HTTP is acceptable.

use std::{
    io::{self, Read},
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use http_body_util::{BodyExt, Empty};
use hyper::{Request, Response, Uri, body::Bytes, body::Incoming, header};
use tokio::{sync::mpsc, task::JoinHandle, time::timeout};

use crate::web_client::{self, Reach};

const MAX_REDIRECTS: usize = 5;
/// The maximum time to wait for data from the server.
const PATIENCE: Duration = Duration::from_secs(60);
/// The timeout of the whole download, which allows for a slow connection.
const TOTAL: Duration = Duration::from_secs(4 * 3600);
const PIECES: usize = 8;
/// Starts a download. Returns a reader for the data and a task that yields the final result.
pub async fn open(url: &str, reach: Reach) -> Result<(Pieces, JoinHandle<Result<()>>)> {
    let mut url: Uri = url.parse().context("this is not a URL")?;
    ensure!(
        matches!(url.scheme_str(), Some("http" | "https")),
        "this is not a URL of a web server"
    );
    for _ in 0..=MAX_REDIRECTS {
        let answer =
            timeout(PATIENCE, get(&url, reach)).await.context("the server does not answer")??;
        let status = answer.status();
        if status.is_redirection() {
            url = target(&url, &answer)?;
            continue;
        }
        ensure!(status.is_success(), "the server answered {status}");
        let (sender, receiver) = mpsc::channel(PIECES);
        let transfer = async {
            let done = timeout(TOTAL, transfer(answer.into_body(), sender)).await;
            done.context("the transfer takes too long")?
        };
        let transfer = tokio::spawn(transfer);
        return Ok((Pieces { receiver, current: Bytes::new() }, transfer));
    }
    bail!("the server sends around in circles")
}

fn target(from: &Uri, answer: &Response<Incoming>) -> Result<Uri> {
    let location = answer.headers().get(header::LOCATION).and_then(|value| value.to_str().ok());
    let location = location.context("the server does not say where it sends to")?;
    let to: Uri = location.parse()?;
    let known = matches!(to.scheme_str(), Some("http" | "https"));
    let path = location.starts_with('/') && !location.starts_with("//");
    ensure!(known || path, "the server sends to what is neither a URL nor a path");
    if to.authority().is_some() {
        // A redirect must not downgrade HTTPS to HTTP.
        ensure!(
            from.scheme_str() != Some("https") || to.scheme_str() == Some("https"),
            "the server sends to an unprotected place"
        );
        return Ok(to);
    }
    let mut parts = from.clone().into_parts();
    parts.path_and_query = to.path_and_query().cloned();
    Ok(Uri::from_parts(parts)?)
}

async fn get(url: &Uri, reach: Reach) -> Result<Response<Incoming>> {
    let request = Request::get(url).body(Empty::<Bytes>::new())?;
    web_client::ask(request, reach, web_client::system_tls).await
}

async fn transfer(mut body: Incoming, pieces: mpsc::Sender<Bytes>) -> Result<()> {
    loop {
        let frame = timeout(PATIENCE, body.frame()).await.context("the server fell silent")?;
        let Some(frame) = frame else { return Ok(()) };
        let Ok(data) = frame.context("the transfer broke off")?.into_data() else { continue };
        // The reader has been dropped.
        if pieces.send(data).await.is_err() {
            return Ok(());
        }
    }
}

/// A blocking reader for the downloaded data, for use outside the async runtime.
pub struct Pieces {
    receiver: mpsc::Receiver<Bytes>,
    current: Bytes,
}

impl Read for Pieces {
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

    async fn server(answers: Vec<&'static str>) -> String {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            for answer in answers {
                let (mut stream, _) = listener.accept().await.unwrap();
                let _ = stream.read(&mut [0; 1024]).await;
                stream.write_all(answer.as_bytes()).await.unwrap();
            }
        });
        format!("http://{address}/file")
    }

    #[tokio::test]
    async fn redirects_are_followed_and_refusals_are_told() {
        let url = server(vec![
            "HTTP/1.1 302 Found\r\nLocation: /other\r\nContent-Length: 0\r\n\r\n",
            "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello",
        ])
        .await;
        let (mut pieces, transfer) = open(&url, Reach::Any).await.unwrap();
        let text = tokio::task::spawn_blocking(move || io::read_to_string(&mut pieces));
        assert_eq!(text.await.unwrap().unwrap(), "hello");
        transfer.await.unwrap().unwrap();
        let url = server(vec!["HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n"]).await;
        assert!(open(&url, Reach::Any).await.err().unwrap().to_string().contains("404"));
        assert!(open("nonsense", Reach::Any).await.is_err());
    }

    #[tokio::test]
    async fn nothing_but_urls_of_web_servers_and_whole_paths_is_followed() {
        for location in ["other", "//192.0.2.1/file", "ftp://192.0.2.1/file", "../file"] {
            let answer =
                format!("HTTP/1.1 302 Found\r\nLocation: {location}\r\nContent-Length: 0\r\n\r\n");
            let url = server(vec![answer.leak()]).await;
            let error = open(&url, Reach::Any).await.err().unwrap();
            assert!(!format!("{error:#}").contains("reached"), "{location}: {error:#}");
        }
        assert!(open("ftp://127.0.0.1/file", Reach::Any).await.is_err());
    }

    #[tokio::test]
    async fn a_transfer_that_breaks_off_is_an_error() {
        let url = server(vec!["HTTP/1.1 200 OK\r\nContent-Length: 50\r\n\r\nhello"]).await;
        let (mut pieces, transfer) = open(&url, Reach::Any).await.unwrap();
        let text = tokio::task::spawn_blocking(move || io::read_to_string(&mut pieces));
        assert_eq!(text.await.unwrap().unwrap(), "hello");
        assert!(transfer.await.unwrap().is_err());
    }

    #[tokio::test]
    async fn a_server_on_the_machine_itself_is_not_asked_for_others() {
        for host in
            ["127.0.0.1", "localhost", "[::1]", "[::ffff:127.0.0.1]", "169.254.1.1", "0.0.0.0"]
        {
            let error = open(&format!("http://{host}:9/file"), Reach::Others).await.err().unwrap();
            assert!(format!("{error:#}").contains("cannot be reached"), "{host}: {error:#}");
        }
        assert!(Reach::Others.admits("192.0.2.1".parse().unwrap()));
    }
}
