//! Tests the renewal of synchronisation states.

use std::time::Duration;

use super::*;
use crate::{FolderUse, RenewalScope};

#[test]
fn reverting_to_one_snapshot_twice_reuses_no_value() {
    let mut bench = TestBench::with_ada();
    bench.append_many(ADA, "INBOX", 1);
    let snapshot = bench.copy_database();
    let mut earlier: Vec<(Folder, FolderId)> = Vec::new();
    for hours in 1..=3 {
        let start = bench.folder(ADA, "INBOX");
        assert_eq!(bench.uids(ADA, start.id), [1]);
        bench.append_many(ADA, "INBOX", 5);
        let name = "New".into();
        bench.request(Request::CreateFolder { mailbox: ADA, name, purpose: FolderUse::None });
        let created = bench.folder(ADA, "New").id;
        for (lost, lost_folder) in &earlier {
            assert!(start.uid_validity > lost.uid_validity);
            assert!(start.uid_next > lost.uid_next);
            assert!(start.highest_modseq > lost.highest_modseq);
            assert_ne!(created, *lost_folder);
        }
        earlier.push((bench.folder(ADA, "INBOX"), created));
        bench = bench.roll_back(&snapshot);
        bench.now = bench.now.after(Duration::from_secs(hours * 3600));
        for scope in [RenewalScope::Store, RenewalScope::Mailbox(ADA)] {
            bench.request_ok(Request::RenewSyncState(scope));
        }
    }
}

#[test]
fn skipping_the_downtime_reuses_no_number_and_keeps_the_validity() {
    let mut bench = TestBench::with_ada();
    bench.append_many(ADA, "INBOX", 1);
    let (snapshot, stopped) = (bench.copy_database(), bench.now);
    let mut lost = bench.folder(ADA, "INBOX");
    for minutes in 1..=3 {
        bench = bench.roll_back(&snapshot);
        bench.now = stopped.after(Duration::from_mins(minutes));
        let millis = minutes * 60_000;
        bench.request_ok(Request::RenewSyncState(RenewalScope::Downtime { millis }));
        let start = bench.folder(ADA, "INBOX");
        assert_eq!((start.uid_validity, bench.uids(ADA, start.id)), (lost.uid_validity, vec![1]));
        assert!(start.uid_next > lost.uid_next);
        bench.append_many(ADA, "INBOX", 1);
        assert!(bench.folder(ADA, "INBOX").highest_modseq > lost.highest_modseq);
        bench.append_many(ADA, "INBOX", 50);
        lost = bench.folder(ADA, "INBOX");
    }
}
