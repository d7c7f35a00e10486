//! Tests the size limit of the response cache that deduplicates requests.

use super::*;
use crate::FlagChange;

const MAX_CACHE_BYTES: i64 = 64 << 20;

fn cached_bytes(bench: &TestBench) -> i64 {
    let sql = "SELECT sum(length(answer)) FROM requests";
    bench.reader().query_row(sql, [], |row| row.get(0)).unwrap()
}

/// Toggles a flag on all items. Each item has the maximum number of keywords, so the response takes
/// megabytes.
fn toggle_flag(
    bench: &mut TestBench,
    folder: FolderId,
    number: u128,
    since: Option<u64>,
) -> (Call, Response) {
    let change = if number.is_multiple_of(2) { FlagChange::Add } else { FlagChange::Remove };
    let request = Request::SetFlags {
        mailbox: ADA,
        folder,
        uids: UidSet(vec![ALL]),
        change,
        flags: flags(Flags::FLAGGED, &[]),
        unchanged_since: since,
    };
    let call = Call { id: RequestId(1 << 100 | number), at: bench.now, request };
    let response = bench.call(call.clone());
    (call, response)
}

/// Makes a conditional change that conflicts on every second one of 6,000 items, so that the
/// response lists each conflict separately. Returns the call and the set of all UIDs.
fn change_with_many_conflicts(bench: &mut TestBench) -> (Call, UidSet) {
    let count = 6000;
    bench.append_many(ADA, "Archive", count as usize);
    let folder = bench.folder(ADA, "Archive");
    let change = |uids, system, unchanged_since| Request::SetFlags {
        mailbox: ADA,
        folder: folder.id,
        uids,
        change: FlagChange::Add,
        flags: flags(system, &[]),
        unchanged_since,
    };
    let even = UidSet::from_uids((1..=count).filter(|uid| uid % 2 == 0));
    bench.request_ok(change(even.clone(), Flags::SEEN, None));
    let request = change(UidSet(vec![ALL]), Flags::ANSWERED, Some(folder.highest_modseq));
    let call = Call { id: RequestId(1 << 101), at: bench.now, request };
    let response = bench.call(call.clone());
    let Response::Flagged { changed, conflicting } = response else { panic!("{response:?}") };
    assert_eq!((changed.len(), conflicting), (count as usize / 2, even));
    (call, UidSet(vec![(1, count)]))
}

#[test]
fn full_cache_shortens_responses_and_applies_no_request_twice() {
    let mut bench = TestBench::with_ada();
    let long = |number: usize| format!("{number}{}", "k".repeat(Flags::MAX_KEYWORD_BYTES - 4));
    let words: Vec<String> = (0..Flags::MAX_KEYWORDS).map(long).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let items = 500;
    for _ in 0..items {
        let messages = vec![new_item(b"Subject: x\r\n\r\n", 0, &words)];
        bench.request_ok(Request::Append { mailbox: ADA, folder: "INBOX".into(), messages });
    }
    let folder = bench.folder(ADA, "INBOX").id;
    let many_conflicts = change_with_many_conflicts(&mut bench);
    // Another client has changed one of the items.
    let known = bench.folder(ADA, "INBOX").highest_modseq;
    let change = Request::SetFlags {
        mailbox: ADA,
        folder,
        uids: UidSet(vec![(7, 7)]),
        change: FlagChange::Add,
        flags: flags(Flags::SEEN, &[]),
        unchanged_since: None,
    };
    bench.request_ok(change);
    let before = cached_bytes(&bench);
    let mut calls = vec![toggle_flag(&mut bench, folder, 0, Some(known))];
    let each = cached_bytes(&bench) - before;
    assert!(each > 1 << 20, "{each}");
    let many = MAX_CACHE_BYTES / each + 4;
    for number in 1..many as u128 {
        calls.push(toggle_flag(&mut bench, folder, number, None));
        assert!(cached_bytes(&bench) <= MAX_CACHE_BYTES, "{}", cached_bytes(&bench));
    }
    assert!(cached_bytes(&bench) > MAX_CACHE_BYTES / 2, "no more than needed is shortened");
    bench = bench.restart();
    let state = bench.items(ADA, folder);
    let (call, all) = many_conflicts;
    let untouched = bench.folder(ADA, "Archive");
    assert_eq!(bench.call(call), Response::Flagged { changed: Vec::new(), conflicting: all });
    assert_eq!(bench.folder(ADA, "Archive"), untouched, "nor what was forgotten");
    for (number, (call, first)) in calls.into_iter().enumerate() {
        let again = bench.call(call);
        if number < 3 {
            // A shortened response keeps the conflicts, because the caller must handle the items
            // that were skipped.
            let conflicting = if number == 0 { uid_set(&[7]) } else { UidSet::default() };
            let short = Response::Flagged { changed: Vec::new(), conflicting };
            assert_eq!(again, short, "{number}");
        } else if number + 3 > many as usize {
            assert_eq!(again, first, "{number}");
        }
    }
    assert_eq!(bench.items(ADA, folder), state, "nothing was done again");
    let counted = "SELECT value FROM counters WHERE name = 'answer-bytes'";
    let counted: i64 = bench.reader().query_row(counted, [], |row| row.get(0)).unwrap();
    assert_eq!(counted, cached_bytes(&bench));
}
