//! Storage in an S3-compatible bucket.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use md5::{Digest, Md5};
use rusty_s3::{Bucket, Credentials, S3Action, actions::ListObjectsV2};

use crate::{
    Entry, Error, Fault, Kind, Place, Result, async_trait,
    http::{Client, Method, Request, Response, StatusCode, header},
    names,
};

const VALID: Duration = Duration::from_secs(3600);
/// The maximum size of a listing page or an error response.
const MAX_PAGE: usize = 8 << 20;
/// The delays before retrying a request to a busy server.
const PAUSES: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(1)];

pub(crate) struct S3 {
    client: Client,
    bucket: Bucket,
    key: Credentials,
    root: String,
}

/// Returns the text of an element in an error response. The rest of the response is never shown,
/// because it echoes the request and its signature.
fn element<'a>(body: &'a str, name: &str) -> Option<&'a str> {
    let text = body.split_once(&format!("<{name}>"))?.1.split_once('<')?.0;
    Some(&text[..text.floor_char_boundary(200)])
}

fn complaint(subject: &str, answer: &Response<Bytes>) -> Error {
    let body = String::from_utf8_lossy(answer.body());
    let code = element(&body, "Code").unwrap_or_default();
    let fault = match (answer.status().as_u16(), code) {
        (507, _) => Fault::Full,
        _ if code.contains("Quota") || code.contains("StorageFull") => Fault::Full,
        // MinIO responds this way when its disk fills up.
        (500, _) if body.contains("no space left on device") => Fault::Full,
        (404, "NoSuchKey") => Fault::NotFound,
        // A missing bucket, or a proxy without a backend, does not mean that the file is missing.
        (404 | 408 | 429 | 500..=599, _) | (_, "RequestTimeout" | "BadDigest") => Fault::Away,
        (401 | 403, _) => Fault::Refused,
        (300..=400, _) => Fault::Invalid,
        _ => Fault::Failed,
    };
    let message = element(&body, "Message").unwrap_or_default().trim_end_matches('.');
    let region = answer.headers().get("x-amz-bucket-region").and_then(|value| value.to_str().ok());
    let region = region.map(|region| format!(" (the bucket is in {region})")).unwrap_or_default();
    let said = format!("{subject}: {} {code} {message}{region}", answer.status().as_u16());
    fault.of(names::shown(said.trim_end()))
}

impl S3 {
    pub(crate) fn new(
        bucket: Bucket,
        key: Credentials,
        root: String,
        fingerprint: Option<&str>,
    ) -> Result<Self> {
        Ok(Self {
            client: Client::new(bucket.base_url().as_str(), fingerprint)?,
            bucket,
            key,
            root,
        })
    }

    async fn ask(
        &self,
        (method, url): (Method, &str),
        field: Option<(header::HeaderName, String)>,
        (body, most): (Bytes, usize),
    ) -> Result<Response<Bytes>> {
        let request = Request::builder().method(method).uri(url);
        let request = field.into_iter().fold(request, |all, (name, value)| all.header(name, value));
        let request = request.body(body).map_err(|error| Fault::Invalid.of(error.to_string()))?;
        for pause in PAUSES {
            let answer = self.client.send(request.clone(), most).await?;
            if !matches!(answer.status().as_u16(), 429 | 500 | 503)
                || complaint("", &answer).fault == Fault::Full
            {
                return Ok(answer);
            }
            tokio::time::sleep(pause).await;
        }
        self.client.send(request, most).await
    }

    fn name(&self, path: &str) -> String {
        names::join(&self.root, path)
    }
}

#[async_trait]
impl Place for S3 {
    async fn list(&self, folder: &str) -> Result<Vec<Entry>> {
        let mut prefix = self.name(folder);
        prefix.extend((!prefix.is_empty()).then_some('/'));
        let (mut all, mut token) = (Vec::new(), None::<String>);
        loop {
            let mut action = self.bucket.list_objects_v2(Some(&self.key));
            action.with_prefix(prefix.as_str());
            action.with_delimiter("/");
            if let Some(token) = token.clone() {
                action.with_continuation_token(token);
            }
            let url = action.sign(VALID);
            let answer =
                self.ask((Method::GET, url.as_str()), None, (Bytes::new(), MAX_PAGE)).await?;
            if answer.status() != StatusCode::OK {
                let error = complaint(&format!("{folder}/"), &answer);
                // Callers treat a folder that is not found as empty.
                let is_there = token.is_some() || folder.is_empty();
                return Err(match error.fault {
                    Fault::NotFound if is_there => Fault::Failed.of(error.what),
                    _ => error,
                });
            }
            let page = ListObjectsV2::parse_response(&String::from_utf8_lossy(answer.body()))
                .map_err(|error| Fault::Failed.of(format!("the answer is no listing: {error}")))?;
            let keys = page.contents.iter().map(|file| &file.key);
            let mut keys = keys.chain(page.common_prefixes.iter().map(|below| &below.prefix));
            if let Some(key) = keys.find(|key| !key.starts_with(&prefix)) {
                let key = names::shown(&key[..key.floor_char_boundary(200)]);
                return Err(Fault::Failed.of(format!("the listing of {prefix} has {key}")));
            }
            let own = |key: &str| key.strip_prefix(&prefix).unwrap_or_default().to_owned();
            all.extend(page.contents.iter().map(|file| {
                let at = file.last_modified.as_ref().and_then(|at| at.parse().ok());
                let (size, modified) = (file.size.unwrap_or(0), at.map(jiff::Timestamp::as_second));
                Entry { name: own(&file.key), kind: Kind::File, size, modified }
            }));
            all.extend(page.common_prefixes.iter().map(|below| {
                let name = own(below.prefix.strip_suffix('/').unwrap_or(&below.prefix));
                Entry { name, kind: Kind::Folder, size: 0, modified: None }
            }));
            match page.next_continuation_token {
                None if all.is_empty() && !folder.is_empty() => {
                    return Err(
                        Fault::NotFound.of(format!("{}/ is not there", names::shown(folder)))
                    );
                }
                None => return Ok(all),
                next if next == token => return Err(Fault::Failed.of("the listing does not go on")),
                next => token = next,
            }
        }
    }

    async fn read_range(&self, path: &str, offset: u64, length: u64) -> Result<Bytes> {
        let url = self.bucket.get_object(Some(&self.key), &self.name(path)).sign(VALID);
        let range = (header::RANGE, format!("bytes={offset}-{}", offset + length.max(1) - 1));
        let length = usize::try_from(length).unwrap_or(usize::MAX);
        let sizes = (Bytes::new(), length.max(MAX_PAGE));
        let answer = self.ask((Method::GET, url.as_str()), Some(range), sizes).await?;
        let from = match answer.status() {
            StatusCode::PARTIAL_CONTENT => 0,
            // The server ignored the range and sent the whole file.
            StatusCode::OK => offset.min(answer.body().len() as u64) as usize,
            StatusCode::RANGE_NOT_SATISFIABLE => return Ok(Bytes::new()),
            _ => return Err(complaint(path, &answer)),
        };
        let mut content = answer.body().slice(from..);
        content.truncate(length);
        Ok(content)
    }

    async fn put(&self, path: &str, content: Bytes) -> Result<()> {
        // Content-MD5 lets the server reject corrupted uploads, and buckets with Object Lock
        // require it.
        let (field, sum) = ("content-md5", STANDARD.encode(Md5::digest(&content)));
        let name = self.name(path);
        let mut action = self.bucket.put_object(Some(&self.key), &name);
        action.headers_mut().insert(field, sum.clone());
        let (url, field) = (action.sign(VALID), (header::HeaderName::from_static(field), sum));
        let answer =
            self.ask((Method::PUT, url.as_str()), Some(field), (content, MAX_PAGE)).await?;
        if answer.status() == StatusCode::OK { Ok(()) } else { Err(complaint(path, &answer)) }
    }

    async fn remove(&self, path: &str) -> Result<()> {
        let url = self.bucket.delete_object(Some(&self.key), &self.name(path)).sign(VALID);
        let answer =
            self.ask((Method::DELETE, url.as_str()), None, (Bytes::new(), MAX_PAGE)).await?;
        if answer.status().is_success() { Ok(()) } else { Err(complaint(path, &answer)) }
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
        net::TcpListener,
    };

    use super::*;

    /// Lists a folder on a mock server that sends the given responses.
    async fn listed(folder: &str, answers: Vec<(u16, String)>) -> Result<usize> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap()).parse().unwrap();
        tokio::spawn(async move {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            for (status, body) in answers {
                while stream.read_line(&mut String::new()).await.unwrap() > 2 {}
                let head = format!("HTTP/1.1 {status} x\r\nContent-Length: {}", body.len());
                stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await.unwrap();
            }
        });
        let bucket = Bucket::new(url, rusty_s3::UrlStyle::Path, "bucket", "here").unwrap();
        let place = S3::new(bucket, Credentials::new("key", "secret"), String::new(), None)?;
        Ok(place.list(folder).await?.len())
    }

    #[tokio::test]
    async fn a_listing_is_whole_or_fails() {
        let page = |key: &str, rest: &str| {
            let top = "ListBucketResult xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"";
            (200, format!("<{top}><Contents><Key>{key}</Key></Contents>{rest}</ListBucketResult>"))
        };
        let first = || page("a/1", "<NextContinuationToken>on</NextContinuationToken>");
        let none = || (404, "<Error><Code>NoSuchKey</Code></Error>".to_owned());
        assert_eq!(listed("a", vec![first(), page("a/2", "")]).await, Ok(2));
        for (folder, answers) in [
            ("a", vec![first(), none()]),
            ("", vec![none()]),
            ("a", vec![page("a/1", "<IsTruncated>true</IsTruncated>")]),
            // The key is URL-encoded, but the response does not declare the encoding.
            ("a", vec![page("a%2F1", "")]),
        ] {
            assert_eq!(listed(folder, answers).await.unwrap_err().fault, Fault::Failed);
        }
    }
}
