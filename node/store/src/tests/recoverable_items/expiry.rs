//! Tests when recoverable items are purged permanently, and what prevents a purge.

use super::*;

impl TestBench {
    /// Purges all expired items and returns the number of commands that this required.
    pub(super) fn expire(&mut self, retention: DeletedItemRetention) -> usize {
        let request = with_actor(
            retention,
            Request::ChangeRecoverable { mailbox: ADA, change: RecoverableChange::Expire },
        );
        let commands = (1..).find(|_| self.request(request.clone()) == Response::More(false));
        self.sweep_all();
        commands.unwrap()
    }
}

#[test]
fn each_item_and_its_body_expire_after_the_retention_period() {
    let mut bench = TestBench::with_ada();
    let uids = bench.fill("INBOX", &messages(BATCH_SIZE + 1));
    bench.fill("a", &[message("folder")]);
    for request in [bench.remove_request("INBOX", &uids), discard("a")] {
        bench.request_as_ada(request);
    }
    bench.now.0 += DAY_MILLIS;
    bench.append_and_delete("INBOX", "later");
    bench.now.0 += 29 * DAY_MILLIS - 1;
    bench.expire(RETAIN_30_DAYS);
    assert_eq!(bench.recoverable_items().len(), BATCH_SIZE + 3);
    bench.now.0 += 1;
    assert_eq!(bench.expire(RETAIN_30_DAYS), 2);
    assert_eq!(
        (subjects(&bench.recoverable_items()), bench.row_count("bodies")),
        (vec!["later"], 1)
    );
    bench.now.0 += DAY_MILLIS + 1;
    bench.expire(RETAIN_30_DAYS);
    let left = ["items", "bodies", "mailbox_bodies", "properties", "trail", "folders"];
    assert_eq!(left.map(|table| bench.row_count(table)), [0, 0, 0, 0, 0, 6]);
}

#[test]
fn hold_blocks_purges_and_manual_purge_removes_only_selected_items() {
    let mut bench = TestBench::with_ada();
    let uids = bench.fill("INBOX", &messages(3));
    let request = bench.remove_request("INBOX", &uids);
    // A hold retains the items regardless of the retention period.
    bench.request_ok(with_actor(ON_HOLD, request));
    bench.now.0 += 400 * DAY_MILLIS;
    bench.expire(ON_HOLD);
    let taken = bench.change_recoverable(
        ADA,
        ON_HOLD,
        RecoverableChange::Purge(RecoverableFilter::default()),
    );
    assert_eq!((taken.is_on_hold, taken.items), (true, 0));
    // A request that carries no retention policy purges nothing.
    bench.request_ok(Request::ChangeRecoverable {
        mailbox: ADA,
        change: RecoverableChange::Purge(RecoverableFilter::default()),
    });
    let all = bench.recoverable_items();
    assert_eq!(all.len(), 3);
    let one = RecoverableFilter { items: Some(vec![all[1].id]), ..RecoverableFilter::default() };
    assert_eq!(
        bench.change_recoverable(ADA, RETAIN_30_DAYS, RecoverableChange::Purge(one)).items,
        1
    );
    assert_eq!(
        (subjects(&bench.recoverable_items()), bench.row_count("bodies")),
        (vec!["n2", "n0"], 2)
    );
    assert_eq!(
        bench
            .change_recoverable(ADA, RETAIN_30_DAYS, RecoverableChange::Purge(pick_folder("INBOX")))
            .items,
        2
    );
    bench.sweep_all();
    assert_eq!(bench.row_count("bodies"), 0);
}

#[test]
fn recoverable_items_are_bounded_with_or_without_a_hold() {
    for retention in [RETAIN_30_DAYS, ON_HOLD] {
        let mut bench = TestBench::new();
        let quota = Quota { bytes: Some(1000), items: None };
        bench.request_ok(Request::CreateMailbox { mailbox: ADA, quota });
        let (mut deleted, mut refused) = (0, None);
        while deleted < 300 && refused.is_none() {
            let uids = bench.fill("INBOX", &[message(&format!("n{deleted:03}"))]);
            let request = bench.remove_request("INBOX", &uids);
            match bench.request(with_actor(retention, request)) {
                Response::Refused(refusal) => refused = Some(refusal),
                _ => deleted += 1,
            }
        }
        bench.sweep_all();
        let bin = bench.recoverable_items();
        let bytes: u32 = bin.iter().map(|item| item.size).sum();
        assert_eq!(bin[0].summary.subject, format!("n{:03}", deleted - 1));
        if retention.on_hold {
            assert!(matches!(refused, Some(Refusal::Limit(_))) && bin.len() == deleted);
            assert!((20_000..20_100).contains(&bytes), "{bytes}");
        } else {
            assert!(refused.is_none() && (1600..=2000).contains(&bytes), "{bytes}");
            assert_eq!(bench.row_count("bodies"), bin.len() as i64);
        }
    }
}

#[test]
fn oldest_item_is_evicted_first_even_after_partial_recovery() {
    let mut bench = TestBench::new();
    let quota = Quota { bytes: Some(1000), items: None };
    bench.request_ok(Request::CreateMailbox { mailbox: ADA, quota });
    let (old, recent) = ("o".repeat(60), "y".repeat(60));
    let uids = bench.fill("a", &[message(&old), message("back")]);
    let request = bench.remove_request("a", &uids);
    bench.request_as_ada(request);
    bench.now.0 += DAY_MILLIS;
    bench.append_and_delete("b", &recent);
    let to_recover = bench.search_recoverable(ADA, &pick_folder("a"), "back", 10)[0].id;
    assert_eq!(
        bench
            .recover(
                RecoverableFilter { items: Some(vec![to_recover]), ..RecoverableFilter::default() },
                None
            )
            .items,
        1
    );
    bench.now.0 += DAY_MILLIS;
    let after_one_more = |number| {
        bench.append_and_delete("INBOX", &format!("n{number}"));
        let bin = bench.recoverable_items();
        [&old, &recent].map(|subject| subjects(&bin).contains(&subject.as_str()))
    };
    assert_eq!(
        (0..40).map(after_one_more).find(|present| *present != [true; 2]),
        Some([false, true])
    );
}

#[test]
fn age_counts_from_when_item_or_its_folder_was_moved() {
    let mut bench = TestBench::with_ada();
    let note = Request::ChangeRecoverable {
        mailbox: ADA,
        change: RecoverableChange::RecordArrivals(Vec::new()),
    };
    let entered_before = |bench: &mut TestBench, folder: &str, before: Timestamp| {
        let folder = bench.folder(ADA, folder).id;
        let response =
            bench.query_recoverable(ADA, RecoverableQuery::ArrivedBefore { folder, before });
        let RecoverableResponse::AgedItems(entered) = response else { panic!() };
        entered.uids.iter().collect::<Vec<_>>()
    };
    for folder in ["INBOX", "Trash", "a/b"] {
        bench.fill(folder, &messages(2));
    }
    let first = bench.now;
    assert!(entered_before(&mut bench, "Trash", first).is_empty());
    bench.request_ok(note.clone());
    bench.now.0 += 10 * DAY_MILLIS;
    let (folder, second) = (bench.folder(ADA, "INBOX").id, bench.now);
    bench.request_as_ada(Request::Move {
        mailbox: ADA,
        folder,
        uids: uid_set(&[1]),
        to: "Trash".into(),
    });
    bench.request_as_ada(rename("a", "c"));
    assert_eq!(entered_before(&mut bench, "c/b", first), [1, 2]);
    bench.request_as_ada(rename("c", "Trash/c"));
    bench.request_ok(note.clone());
    assert!(entered_before(&mut bench, "Trash", Timestamp(first.0 - 1)).is_empty());
    assert_eq!(entered_before(&mut bench, "Trash", Timestamp(second.0 - 1)), [1, 2]);
    assert_eq!(entered_before(&mut bench, "Trash", second), [1, 2, 3]);
    assert!(entered_before(&mut bench, "Trash/c/b", Timestamp(second.0 - 1)).is_empty());
    // Simulate a clock that is far behind.
    bench.fill("Trash", &messages(1));
    bench.now = Timestamp(1);
    bench.request_ok(note);
    assert_eq!(entered_before(&mut bench, "Trash", first), [1, 2]);

    let mut remove = |name| {
        let change = RecoverableChange::RemoveEmpty(bench.folder(ADA, name).id);
        bench.request(with_actor(
            RETAIN_30_DAYS,
            Request::ChangeRecoverable { mailbox: ADA, change },
        ))
    };
    assert_eq!(remove("Trash/c/b"), Response::Refused(Refusal::FolderInUse));
    assert_eq!(remove("Junk"), Response::Done);
}
