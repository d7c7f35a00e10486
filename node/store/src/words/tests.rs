//! Tests the full-text indexes against a state machine that the test drives directly.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod exact;
mod keeping;
mod questions;
mod running;

use super::*;
use crate::{
    Request, Uid,
    tests::{ADA, Bench, set},
};

const ASKING: Asking = Asking { mailbox: ADA, at: Duration::ZERO, may_write: true };
/// The context of a search that uses the index without updating it.
const LOOKING: Asking = Asking { may_write: false, ..ASKING };

fn indexes(bench: &Bench) -> Indexes {
    Indexes::new(bench.folder.path(), bench.bodies.clone())
}

fn letter(body: &str) -> String {
    format!("Subject: x\r\nContent-Type: text/plain; charset=utf-8\r\n\r\n{body}")
}

fn append(bench: &mut Bench, bodies: impl IntoIterator<Item = impl AsRef<str>>) {
    let letters: Vec<_> = bodies.into_iter().map(|body| letter(body.as_ref())).collect();
    for some in letters.chunks(500) {
        bench.append(ADA, "INBOX", &some.iter().map(String::as_str).collect::<Vec<_>>());
    }
}

fn remove(bench: &mut Bench, uids: &[Uid]) {
    let folder = bench.folder(ADA, "INBOX").id;
    bench.done(Request::Remove { mailbox: ADA, folder, uids: set(uids) });
}

/// Returns the UIDs of the matching messages in all folders, and whether the result is complete.
fn find(
    bench: &Bench,
    indexes: &Indexes,
    asking: Asking,
    words: (Field, &str),
) -> (Vec<Uid>, bool) {
    let found = indexes.matches(asking, &Words { field: words.0, text: words.1.into() }).unwrap();
    let mut statement = bench.reader().prepare("SELECT uid FROM items WHERE body = ?").unwrap();
    let each = found.bodies.iter().map(|body| statement.query_row([body], |row| row.get(0)));
    let mut uids: Vec<Uid> = each.collect::<Result<_, _>>().unwrap();
    uids.sort_unstable();
    (uids, found.complete)
}

/// Runs a full pass of background index maintenance. Returns whether another pass is needed later.
fn visit(indexes: &Indexes, now: Timestamp) -> bool {
    let mut chore = Chore::Begin;
    loop {
        chore = indexes.work(ADA, chore, now).unwrap();
        if let Chore::Done { again } = chore {
            return again;
        }
    }
}
