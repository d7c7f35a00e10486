use std::{fs, path::Path};

use posthouse_api_types::UpdateCheck;
use posthouse_cluster::Timestamp;
use posthouse_datadir::web_client::AddressPolicy;
use posthouse_releases::{DAY_SECONDS, Installation, ReleaseChecker, ReleaseIndex, SigningKey};
use serde_json::json;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};

use crate::{key, release};

const NOW: Timestamp = Timestamp(100 * DAY_SECONDS * 1000);

fn open(folder: &Path, trusted: &SigningKey) -> ReleaseChecker {
    let keys = vec![trusted.public_key()];
    let installation = Installation { version: "1.0.0".to_owned(), image_built: None, keys };
    ReleaseChecker::open(installation, &folder.join("update"), AddressPolicy::Any)
}

fn index(key: &SigningKey, version: &str, issue_day: u64, expiry_day: u64) -> Vec<u8> {
    let index = ReleaseIndex {
        issued: issue_day * DAY_SECONDS,
        expires: expiry_day * DAY_SECONDS,
        releases: vec![release(version)],
        ..ReleaseIndex::default()
    };
    index.sign(key).unwrap()
}

/// Runs a check against a server that responds with `file`. Returns the status and the request.
async fn check(checker: &ReleaseChecker, file: Vec<u8>) -> (UpdateCheck, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut request = String::new();
        while !request.ends_with("\r\n\r\n") {
            request.push(char::from(stream.read_u8().await.unwrap()));
        }
        let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", file.len());
        // The client closes the connection if the file is too large.
        let _ = stream.write_all(&[head.into_bytes(), file].concat()).await;
        request
    });
    let url = format!("http://{address}/releases.index");
    let result = checker.check(&url, NOW).await;
    let status = checker.status(Some(&url), NOW);
    assert_eq!(result.is_ok(), status.problem.is_empty());
    (status, server.await.unwrap().replace(&address, "SERVER"))
}

#[tokio::test]
async fn request_says_nothing_about_the_node() {
    let folder = tempfile::tempdir().unwrap();
    let key = key(None);
    let checker = open(folder.path(), &key);
    let (status, request) = check(&checker, index(&key, "1.0.0-1", 99, 101)).await;
    assert_eq!(
        request,
        "GET /releases.index HTTP/1.1\r\nhost: SERVER\r\nuser-agent: posthouse\r\n\r\n"
    );
    assert_eq!(status.available.unwrap().version, "1.0.0-1");
    assert_eq!(checker.status(None, NOW), UpdateCheck::default());
}

#[tokio::test]
async fn refused_index_changes_nothing_even_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let trusted = key(None);
    let accepted = index(&trusted, "1.1.0", 90, 101);
    check(&open(folder.path(), &trusted), accepted.clone()).await;
    for (file, reason) in [
        (index(&key(None), "9", 99, 101), "not signed by a trusted key"),
        (index(&trusted, "9", 99, 100), "has expired"),
        (index(&trusted, "9", 89, 101), "is older than"),
        (index(&trusted, "9", 102, 200), "in the future"),
        (b"<html>".to_vec(), "not a release index"),
        (vec![b' '; 2 << 20], "length limit exceeded"),
    ] {
        let checker = open(folder.path(), &trusted);
        let (status, _) = check(&checker, file).await;
        assert!(status.problem.contains(reason), "{reason}: {status:?}");
        assert_eq!(status.available.unwrap().version, "1.1.0", "{reason}");
        assert_eq!(check(&checker, accepted.clone()).await.0.problem, "", "{reason}");
    }
}

#[tokio::test]
async fn index_of_a_replaced_key_is_forgotten() {
    let folder = tempfile::tempdir().unwrap();
    let old = key(None);
    let new = key(Some(&old));
    check(&open(folder.path(), &old), index(&old, "9", 100, 200)).await;
    let (status, _) = check(&open(folder.path(), &new), index(&new, "1.1.0", 99, 200)).await;
    assert_eq!(status.available.unwrap().version, "1.1.0");
}

#[test]
fn images_have_an_age_without_a_url_and_packages_have_none() {
    let folder = tempfile::tempdir().unwrap();
    assert_eq!(Installation::read(folder.path()).image_built, None);
    for (kind, age) in [("appliance", Some(91)), ("container", Some(91)), ("package", None)] {
        let file = json!({ "version": "1.0.0-2", "built": 9 * DAY_SECONDS, "kind": kind });
        fs::write(folder.path().join("release.json"), file.to_string()).unwrap();
        let installation = Installation::read(folder.path());
        let checker = ReleaseChecker::open(installation, folder.path(), AddressPolicy::Any);
        assert_eq!(checker.running_version(), "1.0.0-2");
        assert_eq!(checker.status(None, NOW).image_age_days, age, "{kind}");
    }
}
