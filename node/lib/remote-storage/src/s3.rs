//! Storage in an S3-compatible bucket.

mod listing;

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use md5::{Digest, Md5};
use posthouse_net::xml::Element;
use rusty_s3::{Bucket, Credentials, S3Action};

use self::listing::ListingPage;
use crate::{
    RemoteStorage, Result, StorageEntry, StorageEntryKind, StorageError, StorageErrorKind,
    async_trait,
    http::{HttpClient, Method, Request, Response, StatusCode, header},
    paths,
};

const SIGNATURE_LIFETIME: Duration = Duration::from_secs(3600);
/// The maximum size of a listing page or an error response.
const MAX_RESPONSE_SIZE: usize = 8 << 20;
/// The delays before retrying a request to a busy server.
const RETRY_DELAYS: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(1)];

pub(crate) struct S3Storage {
    client: HttpClient,
    bucket: Bucket,
    key: Credentials,
    root: String,
}

/// Returns the text of an element in an error response. The rest of the response is never shown,
/// because it echoes the request and its signature.
fn error_field(error: Option<&Element>, name: &str) -> String {
    let text =
        error.and_then(|error| error.child_named(name)).map(Element::text).unwrap_or_default();
    text[..text.floor_char_boundary(200)].to_owned()
}

fn response_error(subject: &str, response: &Response<Bytes>) -> StorageError {
    let body = String::from_utf8_lossy(response.body());
    let error = Element::parse_lenient(&body).ok();
    let [code, message] = ["Code", "Message"].map(|name| error_field(error.as_ref(), name));
    let kind = match (response.status().as_u16(), code.as_str()) {
        (507, _) => StorageErrorKind::Full,
        _ if code.contains("Quota") || code.contains("StorageFull") => StorageErrorKind::Full,
        // MinIO responds this way when its disk fills up.
        (500, _) if body.contains("no space left on device") => StorageErrorKind::Full,
        (404, "NoSuchKey") => StorageErrorKind::NotFound,
        // A missing bucket, or a proxy without a backend, does not mean that the file is missing.
        (404 | 408 | 429 | 500..=599, _) | (_, "RequestTimeout" | "BadDigest") => {
            StorageErrorKind::Unavailable
        }
        // The object was moved to an archive storage class. The credentials are not at fault.
        (403, "InvalidObjectState") => StorageErrorKind::Failed,
        (401 | 403, _) => StorageErrorKind::AccessDenied,
        (300..=400, _) => StorageErrorKind::Invalid,
        _ => StorageErrorKind::Failed,
    };
    let message = message.trim_end_matches('.');
    let region =
        response.headers().get("x-amz-bucket-region").and_then(|value| value.to_str().ok());
    let region = region.map(|region| format!(" (the bucket is in {region})")).unwrap_or_default();
    let description = format!("{subject}: {} {code} {message}{region}", response.status().as_u16());
    kind.error(paths::display_path(description.trim_end()))
}

/// Replaces the full key of a listed entry with its name in the folder `prefix`.
fn relative_to(prefix: &str, entry: StorageEntry) -> Result<StorageEntry> {
    let key = &entry.name;
    let name = key.strip_prefix(prefix).ok_or_else(|| {
        let key = paths::display_path(&key[..key.floor_char_boundary(200)]);
        StorageErrorKind::Failed
            .error(format!("the listing of {prefix} contains the unrelated key {key}"))
    })?;
    let folder = name.strip_suffix('/').filter(|_| entry.kind == StorageEntryKind::Folder);
    Ok(StorageEntry { name: folder.unwrap_or(name).to_owned(), ..entry })
}

impl S3Storage {
    pub(crate) fn new(
        bucket: Bucket,
        key: Credentials,
        root: String,
        fingerprint: Option<&str>,
    ) -> Result<Self> {
        Ok(Self {
            client: HttpClient::new(bucket.base_url().as_str(), fingerprint)?,
            bucket,
            key,
            root,
        })
    }

    async fn send(
        &self,
        (method, url): (Method, &str),
        field: Option<(header::HeaderName, String)>,
        (body, max_size): (Bytes, usize),
    ) -> Result<Response<Bytes>> {
        let request = Request::builder().method(method).uri(url);
        let request = field.into_iter().fold(request, |all, (name, value)| all.header(name, value));
        let request = request
            .body(body)
            .map_err(|error| StorageErrorKind::Invalid.error(error.to_string()))?;
        for delay in RETRY_DELAYS {
            let response = self.client.send(request.clone(), max_size).await?;
            if !matches!(response.status().as_u16(), 429 | 500 | 503)
                || response_error("", &response).kind == StorageErrorKind::Full
            {
                return Ok(response);
            }
            tokio::time::sleep(delay).await;
        }
        self.client.send(request, max_size).await
    }

    fn object_key(&self, path: &str) -> String {
        paths::join(&self.root, path)
    }
}

#[async_trait]
impl RemoteStorage for S3Storage {
    async fn list(&self, folder: &str) -> Result<Vec<StorageEntry>> {
        let mut prefix = self.object_key(folder);
        prefix.extend((!prefix.is_empty()).then_some('/'));
        let (mut all, mut token) = (Vec::new(), None::<String>);
        loop {
            let mut action = self.bucket.list_objects_v2(Some(&self.key));
            action.with_prefix(prefix.as_str());
            action.with_delimiter("/");
            if let Some(token) = token.clone() {
                action.with_continuation_token(token);
            }
            let url = action.sign(SIGNATURE_LIFETIME);
            let response = self
                .send((Method::GET, url.as_str()), None, (Bytes::new(), MAX_RESPONSE_SIZE))
                .await?;
            if response.status() != StatusCode::OK {
                let error = response_error(&format!("{folder}/"), &response);
                // Callers treat `NotFound` as an empty folder. For the root, or partway through a
                // listing, that would hide files, so the error is reported as a failure instead.
                let must_exist = token.is_some() || folder.is_empty();
                return Err(match error.kind {
                    StorageErrorKind::NotFound if must_exist => {
                        StorageErrorKind::Failed.error(error.message)
                    }
                    _ => error,
                });
            }
            let page =
                ListingPage::parse(&String::from_utf8_lossy(response.body())).map_err(|error| {
                    StorageErrorKind::Failed
                        .error(format!("the response is not a valid S3 object listing: {error}"))
                })?;
            for entry in page.entries {
                all.push(relative_to(&prefix, entry)?);
            }
            match page.continuation_token {
                None if all.is_empty() && !folder.is_empty() => {
                    return Err(StorageErrorKind::NotFound
                        .error(format!("{}/ does not exist", paths::display_path(folder))));
                }
                None => return Ok(all),
                next if next == token => {
                    return Err(StorageErrorKind::Failed.error(
                        "the S3 object listing failed: the server repeated its continuation token",
                    ));
                }
                next => token = next,
            }
        }
    }

    async fn read_range(&self, path: &str, offset: u64, length: u64) -> Result<Bytes> {
        let url = self
            .bucket
            .get_object(Some(&self.key), &self.object_key(path))
            .sign(SIGNATURE_LIFETIME);
        let range = (header::RANGE, format!("bytes={offset}-{}", offset + length.max(1) - 1));
        let length = usize::try_from(length).unwrap_or(usize::MAX);
        let sizes = (Bytes::new(), length.max(MAX_RESPONSE_SIZE));
        let response = self.send((Method::GET, url.as_str()), Some(range), sizes).await?;
        let from = match response.status() {
            StatusCode::PARTIAL_CONTENT => 0,
            // The server ignored the range and sent the whole file.
            StatusCode::OK => offset.min(response.body().len() as u64) as usize,
            StatusCode::RANGE_NOT_SATISFIABLE => return Ok(Bytes::new()),
            _ => return Err(response_error(path, &response)),
        };
        let mut content = response.body().slice(from..);
        content.truncate(length);
        Ok(content)
    }

    async fn put(&self, path: &str, content: Bytes) -> Result<()> {
        // Content-MD5 lets the server reject corrupted uploads, and buckets with Object Lock
        // require it.
        let (field, sum) = ("content-md5", STANDARD.encode(Md5::digest(&content)));
        let name = self.object_key(path);
        let mut action = self.bucket.put_object(Some(&self.key), &name);
        action.headers_mut().insert(field, sum.clone());
        let (url, field) =
            (action.sign(SIGNATURE_LIFETIME), (header::HeaderName::from_static(field), sum));
        let response = self
            .send((Method::PUT, url.as_str()), Some(field), (content, MAX_RESPONSE_SIZE))
            .await?;
        if response.status() == StatusCode::OK {
            Ok(())
        } else {
            Err(response_error(path, &response))
        }
    }

    async fn remove(&self, path: &str) -> Result<()> {
        let url = self
            .bucket
            .delete_object(Some(&self.key), &self.object_key(path))
            .sign(SIGNATURE_LIFETIME);
        let response = self
            .send((Method::DELETE, url.as_str()), None, (Bytes::new(), MAX_RESPONSE_SIZE))
            .await?;
        if response.status().is_success() { Ok(()) } else { Err(response_error(path, &response)) }
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
        net::TcpListener,
    };

    use super::*;
    use crate::guarded::GuardedStorage;

    /// Opens a bucket on a mock server that sends the given responses.
    async fn mock_storage(responses: Vec<(u16, String)>) -> S3Storage {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap()).parse().unwrap();
        tokio::spawn(async move {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            for (status, body) in responses {
                while stream.read_line(&mut String::new()).await.unwrap() > 2 {}
                let head = format!("HTTP/1.1 {status} x\r\nContent-Length: {}", body.len());
                stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await.unwrap();
            }
        });
        let bucket = Bucket::new(url, rusty_s3::UrlStyle::Path, "bucket", "here").unwrap();
        S3Storage::new(bucket, Credentials::new("key", "secret"), String::new(), None).unwrap()
    }

    async fn list_with_responses(folder: &str, responses: Vec<(u16, String)>) -> Result<usize> {
        Ok(mock_storage(responses).await.list(folder).await?.len())
    }

    #[tokio::test]
    async fn listings_of_compatible_servers_are_read() {
        let google = " xmlns='http://doc.s3.amazonaws.com/2006-03-01'";
        let amazon = " xmlns='http://s3.amazonaws.com/doc/2006-03-01/'";
        for (namespace, in_object, in_page) in [
            (google, "<Generation>17</Generation><MetaGeneration>1</MetaGeneration>", ""),
            ("", "", ""),
            (" xmlns='http://s3.amazonaws.com/doc/2006-03-01'", "", ""),
            (amazon, "<Owner><DisplayName>backup</DisplayName></Owner>", ""),
            (amazon, "", "<MaxKeys>100000</MaxKeys><CommonPrefixes/>"),
        ] {
            let page = |content: &str| {
                let root = format!("<?xml version='1.0'?>\n<ListBucketResult{namespace}>");
                let rest = format!("{in_page}<EncodingType>url</EncodingType>");
                (200, format!("{root}{content}{rest}</ListBucketResult>"))
            };
            let more = |token: &str| {
                let token = format!("<NextContinuationToken>{token}</NextContinuationToken>");
                format!("<IsTruncated>true</IsTruncated>{token}")
            };
            let object = format!(
                "<Contents><Key>a/b+c%2Bd</Key><Size>7</Size>{in_object}\
                 <LastModified>1970-01-01T00:01:00.000Z</LastModified></Contents>"
            );
            let responses = vec![
                page(&(object + &more("1"))),
                // A truncated page can be empty, for example after many delete markers.
                page(&more("2")),
                page("<CommonPrefixes><Prefix>a/e%20f/</Prefix></CommonPrefixes>"),
            ];
            let listed = mock_storage(responses).await.list("a").await.unwrap();
            let listed: Vec<_> =
                listed.iter().map(|it| (&*it.name, it.kind, it.size, it.modified)).collect();
            let file = ("b c+d", StorageEntryKind::File, 7, Some(60));
            assert_eq!(listed, [file, ("e f", StorageEntryKind::Folder, 0, None)], "{namespace}");
        }
    }

    #[tokio::test]
    async fn object_errors_are_classified() {
        let error = |status, code| vec![(status, format!("<Error><Code>{code}</Code></Error>"))];
        let archived = mock_storage(error(403, "InvalidObjectState")).await;
        assert_eq!(archived.read("a", 9).await.unwrap_err().kind, StorageErrorKind::Failed);
        // Unlike Amazon S3, Google Cloud Storage refuses to delete a missing object.
        let backend = mock_storage(error(404, "NoSuchKey")).await;
        assert_eq!(GuardedStorage { backend, name: String::new() }.remove("a").await, Ok(()));
    }

    #[tokio::test]
    async fn listing_is_complete_or_fails() {
        let page = |key: &str, rest: &str| {
            let top = "ListBucketResult xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"";
            (200, format!("<{top}><Contents><Key>{key}</Key></Contents>{rest}</ListBucketResult>"))
        };
        let first = || page("a/1", "<NextContinuationToken>on</NextContinuationToken>");
        let none = || (404, "<Error><Code>NoSuchKey</Code></Error>".to_owned());
        assert_eq!(list_with_responses("a", vec![first(), page("a/2", "")]).await, Ok(2));
        for (folder, responses) in [
            ("a", vec![first(), none()]),
            ("", vec![none()]),
            ("", vec![(200, "<ListAllMyBucketsResult/>".to_owned())]),
            ("a", vec![page("a/1", "<IsTruncated>true</IsTruncated>")]),
            // The key is URL-encoded, but the response does not declare the encoding.
            ("a", vec![page("a%2F1", "")]),
        ] {
            assert_eq!(
                list_with_responses(folder, responses).await.unwrap_err().kind,
                StorageErrorKind::Failed
            );
        }
    }
}
