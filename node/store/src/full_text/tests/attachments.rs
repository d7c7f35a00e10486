//! Tests the indexing of attachment text with an extractor that the test controls.

use std::io;

use futures_util::future::BoxFuture;
use posthouse_cluster::{Environment, GroupId, Node, NodeId, NodeOptions};
use posthouse_mime::compose::{MimeWriter, TransferEncoding};
use tokio::sync::{mpsc, oneshot};

use super::{index_files::is_on_disk, *};
use crate::{Store, StoreOptions, Stores, read::emails::summary::summarise, tests::new_item};
use SearchField::{Any, Body, FileName, Subject};

type Extraction = (Vec<u8>, oneshot::Sender<io::Result<String>>);

/// Passes each file to the test, and waits for its response.
struct FakeExtractor {
    files: mpsc::UnboundedSender<Extraction>,
    version: u32,
}

impl AttachmentExtractor for FakeExtractor {
    fn version(&self) -> u32 {
        self.version
    }

    fn is_supported(&self, _kind: &str, file: &[u8]) -> bool {
        file.starts_with(b"%") || self.version > 0 && file.starts_with(b"<")
    }

    fn extract(&self, file: Vec<u8>) -> BoxFuture<'_, io::Result<String>> {
        let (sender, response) = oneshot::channel();
        self.files.send((file, sender)).unwrap();
        Box::pin(async move { response.await.map_err(io::Error::other)? })
    }
}

fn with_attachment(content: &str) -> String {
    format!(
        "Subject: offer\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\nnote\r\n\
         --b\r\nContent-Type: application/octet-stream\r\n\r\n%{content}\r\n--b--\r\n"
    )
}

/// Processes all batches with each file's content as its text, and returns the number of files.
fn extract_all(indexes: &FullTextIndexes) -> usize {
    extract_with_version(indexes, 0)
}

fn extract_with_version(indexes: &FullTextIndexes, version: u32) -> usize {
    let extractor = FakeExtractor { files: mpsc::unbounded_channel().0, version };
    let mut count = 0;
    while let Some(mut batch) = indexes.next_attachments(&extractor).unwrap() {
        let files = std::mem::take(&mut batch.files);
        count += files.len();
        let texts = files.into_iter().map(|file| String::from_utf8(file).unwrap()).collect();
        indexes.finish_attachments(batch, texts).unwrap();
    }
    count
}

#[test]
fn attachment_text_is_added_once_to_an_existing_index_and_purged_with_its_message() {
    let mut bench = TestBench::with_ada();
    let forwarded = format!("Content-Type: message/rfc822\r\n\r\n{}", with_attachment("pecan"));
    bench.append(ADA, "INBOX", &[with_attachment("green qzwalnut").as_str(), forwarded.as_str()]);
    append(&mut bench, (0..70).map(|number| format!("plain {number}")));
    let indexes = indexes(&bench);
    run_maintenance(&indexes, bench.now);
    assert_eq!(find(&bench, &indexes, WITH_UPDATE, (Any, "qzwalnut")), (vec![], true));
    assert_eq!(extract_all(&indexes), 2);
    for (field, text, expected) in [
        (Any, "offer note qzwal", vec![1]),
        (Body, "note \"green qzwalnut\"", vec![1]),
        (Body, "pecan", vec![2]),
        (Subject, "pecan", vec![]),
        (FileName, "pecan", vec![]),
    ] {
        assert_eq!(find(&bench, &indexes, WITH_UPDATE, (field, text)).0, expected, "{text}");
    }
    // The result of an IMAP search must equal that of reading the message.
    let imap =
        ["walnut", "note"].map(|text| decide(&mut bench, &indexes, Query::Body(text.into()), [1]));
    assert_eq!(imap, [[Some(false)], [Some(true)]]);

    // After a restart, only the new message is extracted.
    drop(indexes);
    bench.append(ADA, "INBOX", &[with_attachment("almond").as_str()]);
    let indexes = super::indexes(&bench);
    run_maintenance(&indexes, bench.now);
    assert_eq!(extract_all(&indexes), 1);
    assert_eq!(find(&bench, &indexes, WITH_UPDATE, (Any, "almond")).0, [73]);

    assert!(is_on_disk(&indexes, "zwalnut"));
    remove(&mut bench, &[1]);
    for days in [1, 9] {
        run_maintenance(&indexes, bench.now.after(Duration::from_secs(days * 24 * 3600)));
    }
    assert!(!is_on_disk(&indexes, "zwalnut"));
}

#[test]
fn newer_extractor_examines_indexed_mail_once_more() {
    let mut bench = TestBench::with_ada();
    let xml = with_attachment("almond").replace('%', "<");
    bench.append(ADA, "INBOX", &[with_attachment("pecan").as_str(), xml.as_str()]);
    let indexes = indexes(&bench);
    for (version, extracted, found) in
        [(0, 1, vec![]), (1, 2, vec![2]), (1, 0, vec![2]), (0, 0, vec![2])]
    {
        run_maintenance(&indexes, bench.now);
        assert_eq!(extract_with_version(&indexes, version), extracted);
        assert_eq!(find(&bench, &indexes, WITH_UPDATE, (Any, "almond")), (found, true));
        assert_eq!(find(&bench, &indexes, WITH_UPDATE, (Any, "pecan")).0, [1]);
    }
}

#[test]
fn opaque_signed_message_has_a_preview_and_is_searchable() {
    // This is a SignedData structure with indefinite lengths and without signers.
    let content = with_attachment("pecan");
    let signature = [
        b"\x30\x80\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x02\xa0\x80\x30\x80\x02\x01\x01\x31\0"
            .as_slice(),
        b"\x30\x80\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01\xa0\x80\x04\x81",
        &[u8::try_from(content.len()).unwrap()],
        content.as_bytes(),
        b"\0\0\0\0\x31\0\0\0\0\0\0\0",
    ];
    let message = MimeWriter::new()
        .field("Content-Type", "application/pkcs7-mime; smime-type=signed-data")
        .body(TransferEncoding::Base64, &signature.concat());
    assert_eq!(summarise(&message).preview, "note");

    let mut bench = TestBench::with_ada();
    bench.append(ADA, "INBOX", &[std::str::from_utf8(&message).unwrap()]);
    let indexes = indexes(&bench);
    run_maintenance(&indexes, bench.now);
    assert_eq!(extract_all(&indexes), 1);
    assert_eq!(find(&bench, &indexes, WITH_UPDATE, (Body, "note pecan")).0, [1]);
}

async fn count_matches(store: &Store, text: &str) -> usize {
    let query = FullTextQuery { field: Any, text: text.into() };
    store.search_full_text(ADA, &query).await.unwrap().unwrap().bodies.len()
}

/// Appends a message with an attachment, and returns the number of messages that a search finds.
async fn append_and_search(store: &Store, content: &str) -> usize {
    let messages = vec![new_item(with_attachment(content).as_bytes(), 0, &[])];
    store
        .request(Request::Append { mailbox: ADA, folder: "INBOX".into(), messages })
        .await
        .unwrap();
    count_matches(store, "note").await
}

#[tokio::test(flavor = "multi_thread")]
async fn blocked_extractor_delays_neither_append_nor_query_and_only_errors_are_retried() {
    let directory = tempfile::tempdir().unwrap();
    let options = NodeOptions::standalone(NodeId(1), directory.path().join("log"));
    let node = Node::open(Environment::real(), options).await.unwrap();
    let folder = directory.path().join("store");
    let options = StoreOptions { group: GroupId(1), folder, bootstrap: true, readers: 1 };
    let store = Store::open(&node, options).await.unwrap();
    store
        .request(Request::CreateMailbox { mailbox: ADA, quota: Default::default() })
        .await
        .unwrap();
    let (sender, mut extractions) = mpsc::unbounded_channel();
    let stores = Stores::single(store.clone());
    let task = tokio::spawn(
        stores.index_attachments(Arc::new(FakeExtractor { files: sender, version: 0 })),
    );
    let mut next = async |expected: &str| {
        let (file, response) = extractions.recv().await.unwrap();
        assert_eq!(file, expected.as_bytes());
        response
    };

    assert_eq!(append_and_search(&store, "first").await, 1);
    let blocked = next("%first").await;
    assert_eq!(append_and_search(&store, "unreadable").await, 2);
    blocked.send(Err(io::Error::other("cannot start a process"))).unwrap();
    next("%unreadable").await.send(Ok(String::new())).unwrap();
    let retried = next("%first").await;
    // The search restarts the mailbox at its newest message, but the unreadable file is skipped.
    assert_eq!(count_matches(&store, "walnut").await, 0);
    retried.send(Err(io::Error::other("cannot start a process"))).unwrap();
    let retried = next("%first").await;
    assert_eq!(append_and_search(&store, "last").await, 3);
    retried.send(Ok("walnut".into())).unwrap();
    let _blocked = next("%last").await;
    assert_eq!(count_matches(&store, "walnut").await, 1);
    let inbox = stores.mailbox(ADA).folder("INBOX").await.unwrap().id;
    for (word, expected) in [("walnut", &[1][..]), ("note", &[])] {
        let found = stores.mailbox(ADA).search_attachments(inbox, word).await.unwrap();
        assert_eq!(Vec::from_iter(found.uids.iter()), expected);
        assert_eq!(Vec::from_iter(found.unexamined.iter()), [3]);
    }

    task.abort();
    drop((stores, store));
    node.shutdown().await.unwrap();
}
