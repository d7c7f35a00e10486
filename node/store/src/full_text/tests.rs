//! Tests the full-text indexes against a state machine that the test drives directly.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod attachments;
mod displayed_text;
mod index_files;
mod live_store;
mod queries;
mod scan_equivalence;

use super::*;
use crate::{
    Query, Request, Uid,
    tests::{ADA, TestBench, uid_set},
};

const WITH_UPDATE: QueryContext =
    QueryContext { mailbox: ADA, at: Duration::ZERO, may_write: true };
/// The context of a search that uses the index without updating it.
const READ_ONLY: QueryContext = QueryContext { may_write: false, ..WITH_UPDATE };

fn indexes(bench: &TestBench) -> FullTextIndexes {
    FullTextIndexes::new(bench.folder.path(), bench.bodies.clone())
}

fn message(body: &str) -> String {
    format!("Subject: x\r\nContent-Type: text/plain; charset=utf-8\r\n\r\n{body}")
}

fn append(bench: &mut TestBench, bodies: impl IntoIterator<Item = impl AsRef<str>>) {
    let messages: Vec<_> = bodies.into_iter().map(|body| message(body.as_ref())).collect();
    for chunk in messages.chunks(500) {
        bench.append(ADA, "INBOX", &chunk.iter().map(String::as_str).collect::<Vec<_>>());
    }
}

fn remove(bench: &mut TestBench, uids: &[Uid]) {
    let folder = bench.folder(ADA, "INBOX").id;
    bench.request_ok(Request::Remove { mailbox: ADA, folder, uids: uid_set(uids) });
}

/// Returns the UIDs of the matching messages in all folders, and whether the result is complete.
fn find(
    bench: &TestBench,
    indexes: &FullTextIndexes,
    context: QueryContext,
    words: (SearchField, &str),
) -> (Vec<Uid>, bool) {
    let found =
        indexes.matches(context, &FullTextQuery { field: words.0, text: words.1.into() }).unwrap();
    let mut statement = bench.reader().prepare("SELECT uid FROM items WHERE body = ?").unwrap();
    let each = found.bodies.iter().map(|body| statement.query_row([body], |row| row.get(0)));
    let mut uids: Vec<Uid> = each.collect::<Result<_, _>>().unwrap();
    uids.sort_unstable();
    (uids, found.complete)
}

/// Returns what the index decides about these messages of the inbox for one folded criterion.
fn decide<const N: usize>(
    bench: &mut TestBench,
    indexes: &FullTextIndexes,
    criterion: Query,
    uids: [Uid; N],
) -> [Option<bool>; N] {
    let (inbox, criteria) = (bench.folder(ADA, "INBOX").id, [criterion]);
    let known = indexes.match_substrings(WITH_UPDATE, inbox, &criteria).unwrap();
    uids.map(|uid| known.matches(&criteria[0], uid))
}

/// Runs a full pass of background index maintenance. Returns whether another pass is needed later.
fn run_maintenance(indexes: &FullTextIndexes, now: Timestamp) -> bool {
    let mut task = IndexTask::Begin;
    loop {
        task = indexes.run_task(ADA, task, now).unwrap();
        if let IndexTask::Done { again } = task {
            return again;
        }
    }
}
