//! Tests SORT, THREAD and the in-memory caches that they share with SEARCH.

use super::*;
use crate::{SortBy, SortKey, ThreadAlgorithm};

fn message_item(number: usize, fields: &str, body: &str) -> NewItem {
    let message = format!("Message-ID: <{number}@x>\r\n{fields}\r\n\r\n{body}");
    new_item(message.as_bytes(), 0, &[])
}

fn sorted(bench: &mut TestBench, folder: FolderId, keys: &[(SortBy, bool)]) -> Vec<Uid> {
    let keys = keys.iter().map(|(by, reverse)| SortKey { by: *by, reverse: *reverse }).collect();
    let uids = UidSet(vec![ALL]);
    match bench.request(Request::Sort { mailbox: ADA, folder, uids, keys }) {
        Response::Sorted(uids) => uids,
        other => panic!("{other:?}"),
    }
}

fn threads(bench: &mut TestBench, folder: FolderId) -> Vec<(Uid, u32)> {
    let (uids, algorithm) = (UidSet(vec![ALL]), ThreadAlgorithm::References);
    match bench.request(Request::Thread { mailbox: ADA, folder, uids, algorithm }) {
        Response::Threads(threads) => threads,
        other => panic!("{other:?}"),
    }
}

#[test]
fn sort_and_thread_reflect_appends_and_removals() {
    let mut bench = TestBench::with_ada();
    // A message of this size is stored in the body log, so its header must be read from the log.
    let long = "x".repeat(crate::Store::INLINE_BODY);
    let fields = format!("Subject: b\r\nReferences: <1@x>\r\nX-Long: {}", "y".repeat(20_000));
    let messages = vec![
        message_item(1, "Subject: c\r\nDate: 2 Dec 2026 10:00:00 +0000", ""),
        message_item(
            2,
            "Subject: a\r\nReferences: <1@x>\r\nDate: 3 Dec 2026 10:00:00 +0000",
            &long,
        ),
        message_item(3, &fields, &long),
    ];
    let append = |bench: &mut TestBench, messages| {
        bench.request_ok(Request::Append { mailbox: ADA, folder: "INBOX".into(), messages });
    };
    append(&mut bench, messages);
    let folder = bench.folder(ADA, "INBOX").id;
    assert_eq!(sorted(&mut bench, folder, &[(SortBy::Subject, false)]), [2, 3, 1]);
    // A message without a Date field sorts by its arrival time, which is in 2023 in this test.
    assert_eq!(sorted(&mut bench, folder, &[(SortBy::Date, false)]), [3, 1, 2]);
    assert_eq!(threads(&mut bench, folder), [(1, 0), (3, 1), (2, 1)]);
    append(&mut bench, vec![message_item(4, "Subject: b\r\nIn-Reply-To: <2@x>", "")]);
    let both = [(SortBy::Subject, true), (SortBy::Size, false)];
    assert_eq!(sorted(&mut bench, folder, &both), [1, 4, 3, 2]);
    assert_eq!(threads(&mut bench, folder), [(1, 0), (3, 1), (2, 1), (4, 2)]);
    bench.request_ok(Request::Remove { mailbox: ADA, folder, uids: uid_set(&[2]) });
    assert_eq!(sorted(&mut bench, folder, &both), [1, 4, 3]);
    let mut bench = bench.restart();
    assert_eq!(threads(&mut bench, folder), [(4, 0), (1, 0), (3, 1)]);
}

/// An older release stored the subject without decoding its charset. The message itself still has
/// the original bytes.
#[test]
fn search_reads_message_if_stored_subject_is_undecodable() {
    let mut bench = TestBench::with_ada();
    let latin = b"Subject: Gr\xfc\xdfe\r\n\r\nhello";
    let messages = vec![new_item(latin, 0, &[]), new_item(b"Subject: other\r\n\r\nx", 0, &[])];
    bench.request_ok(Request::Append { mailbox: ADA, folder: "INBOX".into(), messages });
    let folder = bench.folder(ADA, "INBOX").id;
    let db = rusqlite::Connection::open(bench.machine.path()).unwrap();
    let mut structure = crate::MessageStructure::parse(latin);
    structure.envelope.subject = Some("Gr\u{fffd}\u{fffd}e".into());
    let bytes = postcard::to_vec(&structure).unwrap();
    let changed = db.execute("UPDATE structures SET bytes = ? WHERE body = 1", [bytes]).unwrap();
    assert_eq!(changed, 1);
    for (needle, expected) in [("grüße", vec![1]), ("nothing", vec![]), ("e", vec![1, 2])] {
        let query = Query::Header("subject".into(), needle.into());
        let response = bench.request(Request::Search { mailbox: ADA, folder, query });
        assert!(
            matches!(&response, Response::Found { uids, .. } if *uids == uid_set(&expected)),
            "{needle}: {response:?}"
        );
    }
}

#[test]
fn search_finds_recipient_beyond_envelope_address_limit() {
    let mut bench = TestBench::with_ada();
    let to: Vec<String> =
        (0..=crate::MessageStructure::MAX_ADDRESSES).map(|n| format!("n{n}@x")).collect();
    let last = to.last().unwrap().clone();
    let message = format!("To: {}\r\n\r\n", to.join(",\r\n "));
    bench.append(ADA, "INBOX", &[&message, "To: n1@x\r\n\r\n"]);
    let folder = bench.folder(ADA, "INBOX").id;
    for (needle, expected) in [(last.as_str(), vec![1]), ("n1@x", vec![1, 2]), ("nobody", vec![])] {
        let query = Query::Header("to".into(), needle.into());
        let response = bench.request(Request::Search { mailbox: ADA, folder, query });
        assert!(
            matches!(&response, Response::Found { uids, .. } if *uids == uid_set(&expected)),
            "{needle}: {response:?}"
        );
    }
}

/// The folder is as large as one that holds years of mail. The limit on CPU time allows for an
/// unoptimised build and only has to catch quadratic behaviour.
#[test]
fn folder_of_20_000_messages_is_sorted_and_threaded_quickly() {
    let mut bench = TestBench::with_ada();
    for part in 0..20 {
        let messages = (0..1000).map(|n| {
            let number = part * 1000 + n;
            let fields = format!(
                "Subject: Re: {}\r\nReferences: <{}@x> <{}@x>",
                number % 7,
                number / 2,
                number + 1
            );
            message_item(number, &fields, "")
        });
        let messages = messages.collect();
        bench.request_ok(Request::Append { mailbox: ADA, folder: "INBOX".into(), messages });
    }
    let folder = bench.folder(ADA, "INBOX").id;
    for _ in 0..2 {
        let started = cpu_time::ThreadTime::now();
        assert_eq!(sorted(&mut bench, folder, &[(SortBy::Subject, false)]).len(), 20_000);
        let found = threads(&mut bench, folder);
        assert_eq!(found.iter().filter(|(uid, _)| *uid > 0).count(), 20_000);
        println!("{:?}", started.elapsed());
        assert!(started.elapsed().as_secs() < 20, "{:?}", started.elapsed());
    }
}
